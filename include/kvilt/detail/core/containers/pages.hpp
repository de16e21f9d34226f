// Zeroed memory for arenas, hash tables and in-memory log segments. Large blocks come straight from the kernel.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/env/os/virtual_memory.hpp>

#include <cstdint>
#include <cstdlib>
#include <new>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Owns zeroed memory whose size is a multiple of 4096 bytes, aligned to 128 bytes. Blocks under 128 KiB come from
// calloc(), because a new mapping costs page faults, and unmapping interrupts every CPU that the process has run on.
// Throws std::bad_alloc.
class ZeroedPages {
public:
    ZeroedPages() = default;
    explicit ZeroedPages(std::size_t bytes) : bytes_(round_up(bytes, 4096)) {
        if (bytes_ == 0) return; // the system rejects a length of zero
        if (bytes_ < mapped_bytes_min)
            allocate();
        else
            map();
    }
    ZeroedPages(ZeroedPages&& other) noexcept
        : block_(std::exchange(other.block_, nullptr)), data_(std::exchange(other.data_, nullptr)),
          bytes_(std::exchange(other.bytes_, 0)) {}
    ZeroedPages& operator=(ZeroedPages&& other) noexcept {
        std::swap(block_, other.block_);
        std::swap(data_, other.data_);
        std::swap(bytes_, other.bytes_);
        return *this;
    }
    ~ZeroedPages() {
        if (block_ != nullptr)
            std::free(block_);
        else if (data_ != nullptr)
            os::free_pages(data_, bytes_);
    }

    char* data() const noexcept { return data_; }
    std::size_t bytes() const noexcept { return bytes_; }

    static constexpr bool can_split = os::frees_parts;

    // Splits off the last `bytes`, a multiple of the system's page size. Requires can_split, and a mapped block.
    ZeroedPages take_back(std::size_t bytes) noexcept {
        ZeroedPages back;
        bytes_ -= bytes;
        back.data_ = data_ + bytes_;
        back.bytes_ = bytes;
        if (bytes_ == 0) data_ = nullptr;
        return back;
    }

private:
    static constexpr std::size_t mapped_bytes_min = 128_KiB; // the usual mmap threshold of allocators
    static constexpr std::size_t alignment = 128;

    void allocate() {
        block_ = std::calloc(1, bytes_ + alignment); // does not touch pages that are fresh from the kernel
        if (block_ == nullptr) throw_bad_alloc();
        data_ = static_cast<char*>(block_) + (alignment - reinterpret_cast<std::uintptr_t>(block_) % alignment);
    }

    void map() {
        data_ = static_cast<char*>(os::allocate_pages(bytes_));
        if (data_ == nullptr) throw_bad_alloc();
    }

    void* block_ = nullptr; // the result of calloc(), or null if the memory is mapped
    char* data_ = nullptr;
    std::size_t bytes_ = 0;
};

// Lets the system reclaim the whole pages within a part of a heap block, whose contents are unspecified afterwards.
inline void discard_pages(const char* data, std::size_t bytes) noexcept {
    constexpr std::uintptr_t page_bytes_max = 64_KiB;
    const auto address = reinterpret_cast<std::uintptr_t>(data);
    const std::uintptr_t begin = round_up(address, page_bytes_max);
    const std::uintptr_t end = (address + bytes) / page_bytes_max * page_bytes_max;
    if (begin < end) os::discard_pages(const_cast<char*>(data) + (begin - address), end - begin);
}

} // namespace kvilt::inline KVILT_ABI::detail
