// Lets one thread close a Database while other threads use it.
// docs/decisions/0108-put-a-gate-between-a-database-and-its-store.md
//
// A call holds a Pass while it is inside the store. Whatever stays in the store between calls, such as a cursor, is a
// Resource. close() refuses new passes, waits for the others, and then releases all resources.
//
// Invariants:
//   1. A pass counts itself before it reads the phase, and close() sets the phase before it reads the counts. Both are
//      seq_cst, so one of them sees the other. Resource::Use does the same with the two flags of its resource.
//   2. Entering never waits, not even for a nested call. close() therefore cannot starve.
//   3. A resource is attached under a pass, and is released once. While close() waits, owners still release their own,
//      because a running call may need a transaction's connection or its turn as the only writer.
//   4. The thread's number only chooses a cache line. Passes and resources may end on any thread, as they do on fibers.
//   5. The gate outlives its passes and resources. A forked child takes none of its locks.
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/detail/core/process/thread_number.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

#include <atomic>
#include <cstddef>

namespace kvilt::inline KVILT_ABI::detail {

[[KVILT_COLD, KVILT_NOINLINE]] inline std::unexpected<Error> store_is_closed() {
    return failure(Errc::closed, "use store", "the store was closed or moved from; open it again");
}

class CallGate {
    struct Line;

public:
    class [[nodiscard]] Pass {
    public:
        // A store without a gate admits every call.
        explicit Pass(CallGate* gate) noexcept {
            if (gate != nullptr) enter(*gate, gate->find_line());
        }
        // Faster, but only for the start of a virtual function: see ThreadState::current().
        [[KVILT_ALWAYS_INLINE]] explicit Pass(CallGate& gate) noexcept { enter(gate, gate.own_line()); }
        Pass(const Pass&) = delete;
        Pass& operator=(const Pass&) = delete;
        [[KVILT_ALWAYS_INLINE]] ~Pass() {
            if (is_counted_) line_->calls.fetch_sub(1, std::memory_order_release);
        }

        explicit operator bool() const noexcept { return is_admitted_; }
        Result<void> check() const {
            if (is_admitted_) return {};
            return store_is_closed();
        }

    private:
        [[KVILT_ALWAYS_INLINE]] void enter(const CallGate& gate, Line& line) noexcept {
            line_ = &line;
            line.calls.fetch_add(1);
            is_counted_ = is_admitted_ = gate.is_open();
            if (!is_admitted_) [[unlikely]]
                line.calls.fetch_sub(1);
        }

        Line* line_ = nullptr;
        bool is_counted_ = false;
        bool is_admitted_ = true;
    };

    // In the order of their release.
    enum class Kind : unsigned char { other, snapshot, transaction };

    // Calls release(object) when it is destroyed or its gate closes, whichever comes first. Declare it after the
    // members that the function uses.
    class Resource {
    public:
        using Release = void (*)(void* object) noexcept;

        // A cheaper pass, for a resource that only one thread uses at a time.
        class [[nodiscard]] Use {
        public:
            [[KVILT_ALWAYS_INLINE]] explicit Use(const Resource& resource) noexcept : in_use_(resource.in_use_) {
                in_use_.store(true);
                is_admitted_ = !resource.is_closed_.load();
            }
            Use(const Use&) = delete;
            Use& operator=(const Use&) = delete;
            [[KVILT_ALWAYS_INLINE]] ~Use() { in_use_.store(false, std::memory_order_release); }

            [[KVILT_ALWAYS_INLINE]] explicit operator bool() const noexcept { return is_admitted_; }

        private:
            std::atomic<bool>& in_use_;
            bool is_admitted_;
        };

        Resource(void* object, Release release) noexcept : object_(object), release_(release) {}
        Resource(const Resource&) = delete;
        Resource& operator=(const Resource&) = delete;
        KVILT_DECL ~Resource();

        // Does nothing if `gate` is null.
        KVILT_DECL void attach(CallGate* gate, Kind kind = Kind::other) noexcept;

    private:
        friend CallGate;

        void* object_;
        Release release_;
        CallGate* gate_ = nullptr;
        Line* line_ = nullptr;
        Resource* newer_ = nullptr;
        Resource* older_ = nullptr;
        Kind kind_ = Kind::other;
        mutable std::atomic<bool> in_use_{false};
        std::atomic<bool> is_closed_{false};
    };

    [[KVILT_ALWAYS_INLINE]] bool is_open() const noexcept { return phase_.load() == open; }

    // Whether this thread, or one that shares its line, holds a pass.
    bool may_be_inside() noexcept { return find_line().calls.load() + lines_[shared_line].calls.load() != 0; }

    // One thread calls close(), closes the store, and then calls finish().
    KVILT_DECL void close() noexcept;
    void finish() noexcept { phase_.store(finished); }
    // Returns at once in a callback, for which the closing thread may be waiting.
    KVILT_DECL void wait_until_finished() const noexcept;

private:
    enum Phase : std::uint32_t { open, draining, releasing, released, finished };

    struct alignas(64) Line {
        std::atomic<std::uint64_t> calls{0};
        SpinLock lock{}; // guards the list until the phase is `releasing`
        Resource* newest = nullptr;
    };

    [[KVILT_ALWAYS_INLINE]] Line& own_line() noexcept {
        const ThreadNumber::Place* const place = ThreadNumber::place_if_assigned();
        if (place == nullptr) [[unlikely]]
            return lines_[shared_line];
        return *reinterpret_cast<Line*>(reinterpret_cast<char*>(lines_) + place->line_offset);
    }
    [[KVILT_NOINLINE]] Line& find_line() noexcept {
        KVILT_TRY_BLOCK { return lines_[ThreadNumber::place().in_block]; }
        KVILT_CATCH(const std::bad_alloc&) {}
        return lines_[shared_line];
    }
    KVILT_DECL static bool close_line(Line& line) noexcept;
    KVILT_DECL void drain() noexcept;
    KVILT_DECL void wait_for(Phase phase) const noexcept;

    // For threads without a number. They get one with their first local read, and assigning it here slows every call.
    static constexpr std::size_t shared_line = ThreadNumber::block - 1;
    static constexpr std::uint64_t poll_ns = 200'000;

    Line lines_[ThreadNumber::block]{};
    std::atomic<std::uint32_t> phase_{open};
    CreatorProcess creator_{};
};

// Only a type-erased backend has a gate.
template <class Backend>
CallGate* gate_of([[maybe_unused]] const Backend& backend) noexcept {
    if constexpr (Backend::provides.has(Trait::type_erased))
        return backend.any().gate;
    else
        return nullptr;
}

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/call_gate.ipp>
#endif
