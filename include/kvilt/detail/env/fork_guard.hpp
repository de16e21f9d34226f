// Guards objects against use in a forked child. The child has a copy of the parent's memory but none of its threads, so
// destructors would wait for threads that do not exist and remove files that the parent is still writing. Objects are
// therefore destroyed only in the process that created them.
#pragma once

#include <kvilt/core/result.hpp>

#include <atomic>
#include <cstdint>
#include <new>

namespace kvilt::detail {

// Incremented in the child on each fork, once the process has locked a directory or opened a remote store.
inline constinit std::atomic<std::uint32_t> forks{0};

// Remembers the process that created an object.
class CreatorProcess {
public:
    bool is_current() const noexcept { return forks_ == forks.load(std::memory_order_relaxed); }

    // Returns an error in a forked child.
    Result<void> check_is_current() const {
        if (is_current()) [[likely]]
            return {};
        return inherited();
    }

private:
    [[gnu::cold, gnu::noinline]] static std::unexpected<Error> inherited() {
        return failure(Errc::closed, "use store",
                       "the parent process opened the store before fork(): open it in this process instead");
    }

    std::uint32_t forks_ = forks.load(std::memory_order_relaxed);
};

// Leaks an object that a forked child must not destroy. It stays reachable, so leak checkers do not report it.
[[gnu::cold, gnu::noinline]] inline void leak(const void* object) noexcept {
    struct Leaked {
        const void* object;
        Leaked* next;
    };
    static constinit std::atomic<Leaked*> all{nullptr};
    auto* leaked = new (std::nothrow) Leaked{object, all.load()};
    while (leaked != nullptr && !all.compare_exchange_weak(leaked->next, leaked)) {
    }
}

} // namespace kvilt::detail
