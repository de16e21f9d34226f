// A byte buffer with inline storage, for encoding a key or value without a heap allocation.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstring>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail {

// Has the append functions of std::string. The contents move to the heap once they exceed `inline_bytes` bytes.
template <std::size_t inline_bytes>
class SmallBuffer {
public:
    SmallBuffer() noexcept {} // NOLINT: leaves inline_ uninitialized
    SmallBuffer(const SmallBuffer&) = delete;
    SmallBuffer& operator=(const SmallBuffer&) = delete;

    [[KVILT_ALWAYS_INLINE]] void append(const char* bytes, std::size_t count) {
        const std::size_t at = size_;
        if (count > capacity_ - at) [[unlikely]]
            grow(count);
        if (count != 0) std::memcpy(data_ + at, bytes, count); // empty input may be a null pointer
        size_ = at + count;
    }
    [[KVILT_ALWAYS_INLINE]] void push_back(char byte) { append(&byte, 1); }
    void clear() noexcept { size_ = 0; }
    std::size_t size() const noexcept { return size_; }

    operator Bytes() const noexcept { return {data_, size_}; } // NOLINT: intentionally implicit

private:
    [[KVILT_NOINLINE]] void grow(std::size_t count) {
        const std::size_t capacity = size_ + count + capacity_; // at least doubles, and leaves room after a long field
        std::unique_ptr<char[]> larger(new char[capacity]);
        std::memcpy(larger.get(), data_, size_);
        heap_ = std::move(larger);
        data_ = heap_.get();
        capacity_ = capacity;
    }

    char inline_[inline_bytes];
    char* data_ = inline_;
    std::size_t size_ = 0;
    std::size_t capacity_ = inline_bytes;
    std::unique_ptr<char[]> heap_{};
};

} // namespace kvilt::inline KVILT_ABI::detail
