// Replaces operator new and calloc to count allocations and to fail the allocation that a test selects. A double free
// aborts the program.
#include "allocations.hpp"

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <new>

namespace {

bool fails() noexcept {
    if (allocations_exempt) return false;
    ++allocations_of_thread;
    const std::size_t number = allocations.fetch_add(1, std::memory_order_relaxed) + 1;
    const std::size_t wanted = allocation_to_fail;
    return number == wanted || (wanted != 0 && number > wanted && later_allocations_fail);
}

// Lies before each allocated block.
struct alignas(16) Head {
    static constexpr std::uint64_t alive = 0x616c'6c6f'6361'7465;
    std::uint64_t state;
};

void* allocate(std::size_t bytes) {
    void* const block = fails() ? nullptr : std::malloc(sizeof(Head) + bytes);
    if (block == nullptr) throw std::bad_alloc();
    return ::new (block) Head{Head::alive} + 1;
}

void release(void* at) noexcept {
    if (at == nullptr) return;
    Head* const head = static_cast<Head*>(at) - 1;
    const volatile std::uint64_t& state = head->state; // volatile, so that the compiler does not remove the store below
    if (state != Head::alive) {
        std::fputs("a block is freed twice\n", stderr);
        std::abort();
    }
    const_cast<volatile std::uint64_t&>(state) = 0;
    std::free(head);
}

} // namespace

[[gnu::noinline]] void* operator new(std::size_t bytes) { return allocate(bytes); }
[[gnu::noinline]] void operator delete(void* at) noexcept { release(at); }
[[gnu::noinline]] void operator delete(void* at, std::size_t) noexcept { release(at); }

[[gnu::noinline]] void* operator new(std::size_t bytes, std::align_val_t alignment) {
    const auto unit = static_cast<std::size_t>(alignment);
    void* const block = fails() ? nullptr : std::aligned_alloc(unit, (bytes + unit - 1) / unit * unit);
    return block != nullptr ? block : throw std::bad_alloc();
}
[[gnu::noinline]] void operator delete(void* at, std::align_val_t) noexcept { std::free(at); }
[[gnu::noinline]] void operator delete(void* at, std::size_t, std::align_val_t) noexcept { std::free(at); }

#ifdef __GLIBC__ // kvilt::Pages allocates its smaller blocks with calloc
extern "C" void* __libc_calloc(std::size_t, std::size_t) noexcept; // NOLINT: the C library's name
extern "C" void* calloc(std::size_t count, std::size_t bytes) noexcept {
    return fails() ? nullptr : __libc_calloc(count, bytes);
}
#endif
