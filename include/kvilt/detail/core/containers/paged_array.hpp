// A growing array whose memory goes back to the system as soon as it is freed.
#pragma once

#include <kvilt/detail/core/containers/pages.hpp>

#include <cstring>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

// For the arrays of several megabytes that background jobs build again and again. glibc keeps such blocks after they
// are freed, in a separate heap for each thread, and fragments them. With a pool of threads, that took several times
// the memory in use, and got a process killed in a small container. Throws std::bad_alloc, and is then unchanged.
template <class T>
class PagedArray {
    static_assert(std::is_trivially_copyable_v<T> && sizeof(T) <= 4_KiB);

public:
    PagedArray() = default;
    PagedArray(PagedArray&& other) noexcept : pages_(std::move(other.pages_)), size_(std::exchange(other.size_, 0)) {}
    PagedArray& operator=(PagedArray&& other) noexcept {
        std::swap(pages_, other.pages_);
        std::swap(size_, other.size_);
        return *this;
    }

    void push_back(T element) {
        if (size_ == pages_.bytes() / sizeof(T)) [[unlikely]]
            grow();
        reinterpret_cast<T*>(pages_.data())[size_++] = element;
    }
    void clear() noexcept { size_ = 0; } // keeps the memory

    std::size_t size() const noexcept { return size_; }
    bool empty() const noexcept { return size_ == 0; }
    const T* begin() const noexcept { return reinterpret_cast<const T*>(pages_.data()); }
    const T* end() const noexcept { return begin() + size_; }
    const T& operator[](std::size_t at) const noexcept { return begin()[at]; }

private:
    [[KVILT_NOINLINE]] void grow() {
        ZeroedPages larger(empty() ? 4_KiB : 2 * pages_.bytes());
        if (!empty()) std::memcpy(larger.data(), pages_.data(), size_ * sizeof(T));
        pages_ = std::move(larger);
    }

    ZeroedPages pages_{};
    std::size_t size_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail
