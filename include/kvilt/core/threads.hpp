// The threading models. The user passes one to the memtable policy, and the rest of the store follows that choice.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <atomic>
#include <concepts>
#include <mutex>
#include <utility>

namespace kvilt::inline KVILT_ABI::threads {

/// The single-threaded model: only one thread at a time may use the store, though it can be handed between threads.
///
/// Locks compile to nothing, atomics are plain variables, and background work runs inline during calls. Unless `NDEBUG`
/// is defined, the program aborts if two threads enter the store at the same time.
struct One {
    /// False, because this model does not allow concurrent use.
    static constexpr bool many = false;

    /// A mutex that does nothing.
    struct Mutex {
        /// Returns immediately.
        void lock() noexcept {}
        /// Returns immediately.
        void unlock() noexcept {}
        /// Always succeeds.
        bool try_lock() noexcept { return true; }
    };

    /// A plain variable with a subset of the `std::atomic` interface. Memory orders are ignored.
    template <class T>
    class Atomic {
    public:
        /// Value-initializes the variable.
        Atomic() noexcept = default;
        /// Initializes the variable to `value`.
        explicit Atomic(T value) noexcept : value_(value) {}
        /// Not copyable, like `std::atomic`.
        Atomic(const Atomic&) = delete;
        /// Not assignable, like `std::atomic`.
        Atomic& operator=(const Atomic&) = delete;

        /// Returns the current value.
        T load(std::memory_order = std::memory_order_seq_cst) const noexcept { return value_; }
        /// Replaces the current value.
        void store(T value, std::memory_order = std::memory_order_seq_cst) noexcept { value_ = value; }
        /// Replaces the current value and returns the previous one.
        T exchange(T value, std::memory_order = std::memory_order_seq_cst) noexcept {
            return std::exchange(value_, value);
        }
        /// Adds `by` and returns the previous value.
        T fetch_add(T by, std::memory_order = std::memory_order_seq_cst) noexcept {
            const T before = value_;
            value_ = static_cast<T>(value_ + by);
            return before;
        }
        /// Subtracts `by` and returns the previous value.
        T fetch_sub(T by, std::memory_order = std::memory_order_seq_cst) noexcept {
            const T before = value_;
            value_ = static_cast<T>(value_ - by);
            return before;
        }
        /// Stores `value` and returns true if the variable equals `expected`; otherwise loads it into `expected`.
        bool compare_exchange_weak(T& expected, T value, std::memory_order = std::memory_order_seq_cst) noexcept {
            const bool equal = value_ == expected;
            (equal ? value_ : expected) = equal ? value : value_;
            return equal;
        }

    private:
        T value_{};
    };
};

/// The multi-threaded model: any thread may use the store. Writers share a briefly held lock; readers take no locks.
struct Many {
    /// True, because this model allows concurrent use.
    static constexpr bool many = true;
    /// The mutex type that policies use to guard shared state.
    using Mutex = std::mutex;
    /// The atomic type that policies use for shared variables.
    template <class T>
    using Atomic = std::atomic<T>;
};

} // namespace kvilt::inline KVILT_ABI::threads

namespace kvilt::inline KVILT_ABI::ext {

/// Satisfied by a threading model: threads::One or threads::Many.
template <class T>
concept ThreadsTag = requires {
    { T::many } -> std::convertible_to<bool>;
    typename T::Mutex;
    typename T::template Atomic<int>;
};

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

template <class T>
consteval bool refuse_as_threads() {
    static_assert(ext::ThreadsTag<T>,
                  "kvilt: the argument of a memtable is kvilt::threads::One or kvilt::threads::Many.");
    return false;
}

// ThreadsTag for the arguments that users write, which reports a mistake in one sentence.
template <class T>
concept CheckedThreads = ext::ThreadsTag<T> || detail::refuse_as_threads<T>();

} // namespace kvilt::inline KVILT_ABI::detail

#include <kvilt/detail/core/restore_macros.def>
