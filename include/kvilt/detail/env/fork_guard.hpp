// Guards objects against use in a forked child. The child has a copy of the parent's memory but none of its threads, so
// destructors would wait for threads that do not exist and remove files that the parent is still writing. Objects are
// therefore destroyed only in the process that created them. They cannot be read either, because the child shares the
// mapped WAL, which the parent recycles.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/process/process.hpp>

#include <atomic>
#include <cstdint>
#include <new>

namespace kvilt::inline KVILT_ABI::detail {

// Remembers the process that created an object.
class CreatorProcess {
public:
    bool is_current() const noexcept { return created_at_ == *forks_; }

    // Returns an error in a forked child.
    Result<void> check_is_current() const {
        if (is_current()) [[likely]]
            return {};
        return inherited();
    }

    [[KVILT_COLD, KVILT_NOINLINE]] static std::unexpected<Error> inherited() {
        return failure(Errc::closed, "use store",
                       "the parent process opened the store before fork(): open it in this process instead");
    }

private:
    const std::uint32_t* forks_ = &Process::current().forks;
    std::uint32_t created_at_ = *forks_;
};

// Says whether a store or handle may be used. A single comparison detects both close() and fork().
class OpenFlag {
public:
    // An open flag that stays open in a forked child.
    constexpr OpenFlag() noexcept = default;
    OpenFlag(const OpenFlag& other) noexcept { *this = other; }
    OpenFlag& operator=(const OpenFlag& other) noexcept { // NOLINT: self-assignment is harmless
        forks_ = other.forks_;
        open_at_.store(other.open_at_.load(std::memory_order_relaxed), std::memory_order_relaxed);
        return *this;
    }

    // Makes an open flag read as closed in every child that is forked from now on.
    void close_at_fork() noexcept {
        forks_ = &Process::current().forks;
        open_at_.store(*forks_, std::memory_order_relaxed);
    }
    void close() noexcept { open_at_.store(~std::uint32_t{0}, std::memory_order_relaxed); }

    [[KVILT_ALWAYS_INLINE]] bool is_open() const noexcept {
        return open_at_.load(std::memory_order_relaxed) == *forks_;
    }

private:
    static constexpr std::uint32_t no_forks = 0;

    const std::uint32_t* forks_ = &no_forks;
    std::atomic<std::uint32_t> open_at_{0};
};

// Leaks an object that a forked child must not destroy. It stays reachable, so leak checkers do not report it.
[[KVILT_COLD, KVILT_NOINLINE]] inline void leak(const void* object) noexcept {
    struct Leaked {
        const void* object;
        Leaked* next;
    };
    static constinit std::atomic<Leaked*> all{nullptr};
    auto* leaked = new (std::nothrow) Leaked{object, all.load()};
    while (leaked != nullptr && !all.compare_exchange_weak(leaked->next, leaked)) {
    }
}

} // namespace kvilt::inline KVILT_ABI::detail
