// Holds the current contents of a MemoryWorld file in a zero-filled region of address space that never moves or grows.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/os/virtual_memory.hpp>
#include <kvilt/testing/detail/memory_world/memory_pages.hpp>

#include <algorithm>
#include <mutex>
#include <new>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

struct AddressSpace {
    char* data = nullptr;
    std::size_t bytes = 0;
};

// Zeroes and reuses the address space of small files. A simulation opens hundreds of thousands of files, and without
// this pool, half of its run time was spent mapping fresh memory for them. Thread-safe.
class AddressSpacePool {
public:
    static constexpr std::size_t count_max = 64;
    static constexpr std::size_t touched_bytes_max = std::size_t{1} << 20;

    // Never destroyed, since environments may have static storage duration.
    static AddressSpacePool& instance() {
        static auto* spare = new AddressSpacePool;
        return *spare;
    }

    // Returns at least `bytes` bytes. Throws std::bad_alloc.
    AddressSpace acquire(std::size_t bytes) {
        {
            const std::lock_guard lock(mutex_);
            const auto fits = std::find_if(spare_.rbegin(), spare_.rend(),
                                           [bytes](const AddressSpace& space) { return space.bytes >= bytes; });
            if (fits != spare_.rend()) {
                std::swap(*fits, spare_.back());
                const AddressSpace found = spare_.back();
                spare_.pop_back();
                return found;
            }
        }
        void* const at = detail::os::reserve_pages(bytes);
        if (at == nullptr) detail::throw_bad_alloc();
        return {static_cast<char*>(at), bytes};
    }

    // The caller guarantees that it wrote nothing past the first `touched_bytes`.
    void release(AddressSpace space, std::size_t touched_bytes) noexcept {
        if (reuses_ && touched_bytes <= touched_bytes_max) {
            std::memset(space.data, 0, touched_bytes);
            const std::lock_guard lock(mutex_);
            if (spare_.size() < count_max) {
                spare_.push_back(space);
                return;
            }
        }
        detail::os::free_pages(space.data, space.bytes);
    }

private:
    AddressSpacePool() { spare_.reserve(count_max); }

    // Recycling is disabled under AddressSanitizer so that it can report reads from a destroyed mapping.
#ifdef KVILT_ADDRESS_SANITIZER
    static constexpr bool reuses_ = false;
#else
    static constexpr bool reuses_ = true;
#endif
    std::mutex mutex_;
    std::vector<AddressSpace> spare_;
};

// Only touched pages consume memory. Throws std::bad_alloc.
class Image {
public:
    explicit Image(std::size_t bytes) : space_(AddressSpacePool::instance().acquire(bytes)) {}
    Image(const Image&) = delete;
    Image& operator=(const Image&) = delete;
    ~Image() { AddressSpacePool::instance().release(space_, used_bytes_); }

    char* data() const noexcept { return space_.data; }

    // Marks the bytes below `end` as used, which must be done before writing to them. `end` is rounded up to a whole
    // page, because the last page of a mapping is writable even past the end of the file.
    void extend_used(std::size_t end) {
        end = pages_for(end) * page_bytes;
        if (end <= used_bytes_) return;
        if (!detail::os::commit_pages(data() + used_bytes_, end - used_bytes_)) detail::throw_bad_alloc();
        used_bytes_ = end;
    }

private:
    AddressSpace space_;
    std::size_t used_bytes_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond
