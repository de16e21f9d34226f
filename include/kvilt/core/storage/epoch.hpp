// Epoch-based reclamation (EBR), which frees memory once no reader can still see it. It covers index nodes, memtables,
// WAL segments and SSTables.
//
// A writer first unlinks an object and then retires it. Readers hold pins, and collect() frees the retired objects that
// no pin protects. Short pins serve point reads and cost one compare-and-swap in the thread's own cache line. Long pins
// serve scans: they protect only the objects that existed when the pin was taken, so an hour-long scan does not hold on
// to every memtable that was created and flushed in the meantime.
//
// Invariants:
//  1. The epoch starts at 1 and only grows. A slot whose epoch is 0 holds no pin.
//  2. An object is unreachable for new readers before it is retired. retire() tags it with the current epoch and then
//     increments the epoch, so an unchanged epoch proves that nothing was retired.
//  3. A short pin taken in epoch E protects every object with retire_epoch >= E.
//  4. A long pin taken in epoch E protects every object with birth_epoch <= E <= retire_epoch. An object's birth epoch
//     must not be later than the epoch in which it was published.
//  5. A reader publishes its short pin before it loads a pointer, and both the pin's store and the collector's loads
//     are seq_cst. Either the collector sees the pin, or the reader cannot reach the retired object.
//  6. pin_long() registers its pin and then rereads the epoch, retrying on a change, so no object is retired between
//     choosing the epoch and registering the pin.
//  7. Free functions run without mutex_ held, so they may retire further objects.
//  8. With threads::Many, a short pin owns the slot that it changed from 0. The thread's number only says where to look
//     first, so pins may end in any order and on any thread, as they do on fibers.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/process/thread_number.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

namespace kvilt::inline KVILT_ABI::ext {

/// A value of the counter in Epochs. It starts at 1 and grows each time an object is retired.
using ReclaimEpoch = std::uint64_t;

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

// The slots in which threads publish their short pins. A single thread needs only one slot.
template <class Threads>
class ShortPins {
public:
    struct Slot {
        ReclaimEpoch epoch = 0;
        // 1 minus the number of pins, so that one instruction counts a pin and detects the first.
        std::ptrdiff_t vacant = 1;
    };

    Slot& enter(const typename Threads::template Atomic<ReclaimEpoch>& epoch) noexcept {
        if (--slot_.vacant == 0) slot_.epoch = epoch.load();
        return slot_;
    }
    static void leave(Slot& slot) noexcept { ++slot.vacant; }
    ReclaimEpoch oldest(ReclaimEpoch none) const noexcept { return slot_.vacant == 1 ? none : slot_.epoch; }
    std::size_t held_by_this_thread() const noexcept { return static_cast<std::size_t>(1 - slot_.vacant); }

private:
    Slot slot_{};
};

// With multiple threads, each thread has its own cache line, with slots for two nested pins. Slots are allocated in
// blocks on demand and freed only by the destructor.
template <class Threads>
    requires Threads::many
class ShortPins<Threads> {
public:
    struct Slot {
        std::atomic<ReclaimEpoch> epoch{0};
        std::atomic<std::uint64_t> thread{0}; // only the owning pin writes this field and the ones below
        std::atomic<std::uint64_t> reads{0};  // see Epochs::reads()
        std::uint64_t reads_reported = 0;
    };

    ~ShortPins() {
        for (auto& block : blocks_) delete block.load();
    }

    // Out of line for the same reason as ThreadState::current().
    [[KVILT_NOINLINE]] Slot& enter(const std::atomic<ReclaimEpoch>& epoch) {
        const ThreadNumber::Place* const known = ThreadNumber::place_if_assigned();
        if (known == nullptr) [[unlikely]]
            return enter_any(epoch);
        const ThreadNumber::Place& place = *known;
        if (Block* const block = blocks_[place.block].load(std::memory_order_acquire)) [[likely]]
            if (Slot& slot = block->at_offset(place.line_offset); claim(slot, epoch, place)) [[likely]]
                return slot;
        return enter_any(epoch);
    }
    static void leave(Slot& slot) noexcept {
        KVILT_ASSERT(slot.epoch.load(std::memory_order_relaxed) != 0);
        slot.thread.store(0, std::memory_order_relaxed);
        slot.epoch.store(0, std::memory_order_release);
    }
    ReclaimEpoch oldest(ReclaimEpoch none) const noexcept {
        ReclaimEpoch epoch = none;
        for (const auto& pointer : blocks_) {
            const Block* block = pointer.load(std::memory_order_seq_cst); // seq_cst for invariant 5
            if (block == nullptr) continue;
            for (const Slot& slot : *block)
                if (const ReclaimEpoch seen = slot.epoch.load(std::memory_order_seq_cst); seen != 0)
                    epoch = std::min(epoch, seen);
        }
        return epoch;
    }
    std::size_t held_by_this_thread() const noexcept {
        std::size_t held = 0;
        const std::uint64_t thread = ThreadState::current().id;
        for (const auto& pointer : blocks_)
            if (const Block* block = pointer.load(std::memory_order_acquire); block != nullptr)
                for (const Slot& slot : *block) held += slot.thread.load(std::memory_order_relaxed) == thread;
        return held;
    }
    std::uint64_t reads() const noexcept {
        std::uint64_t sum = 0;
        for (const auto& pointer : blocks_)
            if (const Block* block = pointer.load(std::memory_order_acquire); block != nullptr)
                for (const Slot& slot : *block) sum += slot.reads.load(std::memory_order_relaxed);
        return sum;
    }

private:
    static constexpr std::size_t slots_per_thread = 2;
    static constexpr std::size_t block_slots = slots_per_thread * ThreadNumber::block;
    struct alignas(64) Block : std::array<Slot, block_slots> {
        static_assert(slots_per_thread * sizeof(Slot) == 64);
        Slot& at_offset(std::size_t bytes) noexcept {
            return *reinterpret_cast<Slot*>(reinterpret_cast<char*>(this) + bytes);
        }
    };

    [[KVILT_ALWAYS_INLINE]] static bool claim(Slot& slot, const std::atomic<ReclaimEpoch>& epoch,
                                              const ThreadNumber::Place& place) noexcept {
        ReclaimEpoch unused = 0;
        if (!slot.epoch.compare_exchange_strong(unused, epoch.load(std::memory_order_acquire))) return false;
        slot.thread.store(place.thread, std::memory_order_relaxed);
        return true;
    }
    [[KVILT_NOINLINE]] Slot& enter_any(const std::atomic<ReclaimEpoch>& epoch) {
        const ThreadNumber::Place& place = ThreadNumber::place();
        const std::size_t first = place.block * block_slots + place.in_block * slots_per_thread;
        for (std::size_t n = first; n < first + blocks_.size() * block_slots; ++n) {
            Slot& slot = block_at(n / block_slots % blocks_.size())[n % block_slots];
            if (slot.epoch.load(std::memory_order_relaxed) == 0 && claim(slot, epoch, place)) return slot;
        }
        throw_bad_alloc();
    }
    Block& block_at(std::size_t number) {
        Block* block = blocks_[number].load(std::memory_order_acquire);
        if (block != nullptr) return *block;
        auto fresh = std::make_unique<Block>();
        return blocks_[number].compare_exchange_strong(block, fresh.get()) ? *fresh.release() : *block;
    }

    std::array<std::atomic<Block*>, ThreadNumber::blocks_max> blocks_{};
};

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

/// Epoch-based memory reclamation, which lets readers traverse a data structure without locks.
///
/// A reader holds a Pin or a LongPin while it uses shared objects. A writer unlinks an object and passes it to
/// retire(), and a later collect() frees it once no pin protects it. The destructor frees all remaining objects, so
/// every pin must be released first.
///
/// Thread-safe with `threads::Many`, for up to 32,768 short pins at a time; a further one throws `std::bad_alloc`.
/// Callers of retire() and collect() must not hold a lock that a `free` function takes.
template <ThreadsTag Threads>
class Epochs {
public:
    Epochs() = default;
    Epochs(const Epochs&) = delete;
    Epochs& operator=(const Epochs&) = delete;
    ~Epochs() {
        for (Retired& item : retired_) item.free(item.context, item.object);
    }

    /// A scoped pin for a short read, such as a point lookup. It protects every object that is retired while it is
    /// held.
    ///
    /// Pins can be nested, and may be destroyed in any order and on any thread. Holding one for long delays all
    /// reclamation; use a LongPin for scans.
    class [[nodiscard]] Pin {
    public:
        /// Pins the current epoch for the calling thread.
        explicit Pin(Epochs& epochs) : slot_(epochs.short_pins_.enter(epochs.epoch_)) {}
        Pin(const Pin&) = delete;
        Pin& operator=(const Pin&) = delete;
        ~Pin() { Pins::leave(slot_); }

        /// Adds `reads` lookups to the total that Epochs::reads() returns. Writes only to this thread's cache line.
        void count(std::uint64_t reads) const noexcept
            requires(Threads::many)
        {
            slot_.reads.store(slot_.reads.load(std::memory_order_relaxed) + reads, std::memory_order_relaxed);
        }
        /// Returns true once for every `reads` lookups that this thread counts, measured from the last time that it
        /// returned true.
        bool once_every(std::uint64_t reads) const noexcept
            requires(Threads::many)
        {
            const std::uint64_t now = slot_.reads.load(std::memory_order_relaxed);
            if (now - slot_.reads_reported < reads) [[likely]]
                return false;
            slot_.reads_reported = now;
            return true;
        }

    private:
        using Pins = detail::ShortPins<Threads>;
        typename Pins::Slot& slot_;
    };

    /// A pin for a long read, such as a scan. It protects only the objects that existed when it was taken.
    ///
    /// Created by pin_long(). A long pin is movable, and any thread may release it.
    class [[nodiscard]] LongPin {
    public:
        /// Creates an empty pin that protects nothing.
        LongPin() = default;
        /// Takes over the pin of `other`, leaving `other` empty.
        LongPin(LongPin&& other) noexcept : epochs_(std::exchange(other.epochs_, nullptr)), epoch_(other.epoch_) {}
        /// Releases the current pin and takes over the pin of `other`.
        LongPin& operator=(LongPin&& other) noexcept {
            if (this != &other) {
                release();
                epochs_ = std::exchange(other.epochs_, nullptr);
                epoch_ = other.epoch_;
            }
            return *this;
        }
        ~LongPin() { release(); }

        /// Empties this object without releasing the pin. A forked child uses this because the pin belongs to its
        /// parent.
        void forget() noexcept { epochs_ = nullptr; }

        /// Releases the pin early. Does nothing if the pin is empty.
        ///
        /// @return true if the pin was protecting a retired object, which collect() may now be able to free.
        bool release() noexcept {
            if (epochs_ == nullptr) return false;
            Epochs& epochs = *std::exchange(epochs_, nullptr);
            const std::lock_guard lock(epochs.mutex_);
            auto pin = epochs.long_pins_.begin();
            while (*pin != epoch_) ++pin;
            epochs.long_pins_.erase(pin);
            for (const Retired& item : epochs.retired_)
                if (item.held_by(epoch_)) return true;
            return false;
        }

    private:
        friend Epochs;
        LongPin(Epochs& epochs, ReclaimEpoch epoch) : epochs_(&epochs), epoch_(epoch) {}
        Epochs* epochs_ = nullptr;
        ReclaimEpoch epoch_ = 0;
    };

    /// Returns the current epoch.
    ///
    /// A pinned reader can compare the result with the epoch that it saw under its previous pin. If the two are equal,
    /// nothing has been retired in between, so the pointers loaded under the previous pin are still valid.
    ReclaimEpoch now() const noexcept { return epoch_.load(std::memory_order_seq_cst); }

    /// Returns whether the calling thread holds a short pin.
    bool pinned_by_this_thread() const noexcept { return short_pins_.held_by_this_thread() != 0; }

    /// Returns the total number of lookups that all threads have counted with Pin::count().
    std::uint64_t reads() const noexcept
        requires(Threads::many)
    {
        return short_pins_.reads();
    }

    /// Loads `root` and takes a long pin that protects everything reachable from it.
    ///
    /// When the writer publishes a new root, it must take the root's birth epoch from now(). That call must come after
    /// the writer's last retire(), and before the new pointer is stored in `root`.
    template <class Pointer>
    std::pair<LongPin, Pointer> pin_long(const typename Threads::template Atomic<Pointer>& root) {
        for (;;) {
            const ReclaimEpoch epoch = epoch_.load(std::memory_order_seq_cst);
            LongPin pin = pin_at(epoch);
            const Pointer pointer = root.load(std::memory_order_seq_cst);
            if (epoch_.load(std::memory_order_seq_cst) == epoch) return {std::move(pin), pointer};
        }
    }
    /// Takes a long pin that protects all objects that exist now.
    LongPin pin_long() {
        for (;;) {
            const ReclaimEpoch epoch = epoch_.load(std::memory_order_seq_cst);
            LongPin pin = pin_at(epoch);
            if (epoch_.load(std::memory_order_seq_cst) == epoch) return pin;
        }
    }

    /// Schedules `free(context, object)` to be called once no reader can see `object`.
    ///
    /// The object must already be unreachable for new readers. `birth_epoch` is the epoch in which the object was
    /// published. Passing 0 is always safe, but then even long pins that predate the object delay its release. May
    /// throw `std::bad_alloc`; see reserve().
    void retire(ReclaimEpoch birth_epoch, void* context, void* object, void (*free)(void* context, void* object)) {
        const std::lock_guard lock(mutex_);
        const ReclaimEpoch retire_epoch = epoch_.fetch_add(1, std::memory_order_seq_cst);
        retired_.push_back({birth_epoch, retire_epoch, context, object, free});
    }

    /// Retires `object` like retire(), and frees it with `delete`.
    template <class Object>
    void retire_delete(ReclaimEpoch birth_epoch, Object* object) {
        retire(birth_epoch, nullptr, object, [](void*, void* pointer) { delete static_cast<Object*>(pointer); });
    }

    /// Preallocates room so that the next `count` calls to retire(), from any thread, do not throw.
    [[KVILT_NOINLINE]] void reserve(std::size_t count) {
        const std::lock_guard lock(mutex_);
        const std::size_t wanted = retired_.size() + count;
        if (wanted > retired_.capacity()) retired_.reserve(std::max(wanted, 2 * retired_.capacity()));
    }

    /// Frees all retired objects that no pin protects. The `free` functions run on the calling thread and may retire
    /// more objects.
    void collect() {
        detail::LeanVector<Retired> ready;
        {
            const std::lock_guard lock(mutex_);
            if (retired_.empty()) return;
            ready.reserve(retired_.size()); // allocate now: nothing may throw below
            const ReclaimEpoch oldest_short = short_pins_.oldest(~ReclaimEpoch{0});
            std::size_t kept = 0;
            for (const Retired& item : retired_) {
                bool held = item.retire_epoch >= oldest_short;
                for (const ReclaimEpoch pin : long_pins_) held = held || item.held_by(pin);
                if (held)
                    retired_[kept++] = item;
                else
                    ready.push_back(item);
            }
            while (retired_.size() > kept) retired_.pop_back();
        }
        for (Retired& item : ready) item.free(item.context, item.object);
    }

    /// Returns true if no pin is held. The caller may then free an unreachable object immediately instead of retiring
    /// it, provided that it calls advance_epoch() afterwards.
    bool idle() const noexcept
        requires(!Threads::many)
    {
        return short_pins_.oldest(0) == 0 && long_pins_.empty();
    }
    /// Increments the epoch after an object was freed without retire(), so that readers who compare now() notice the
    /// change.
    void advance_epoch() noexcept { epoch_.fetch_add(1); }

    /// Returns the number of retired objects that have not been freed yet.
    std::size_t waiting() const {
        const std::lock_guard lock(mutex_);
        return retired_.size();
    }

private:
    struct Retired {
        ReclaimEpoch birth_epoch;
        ReclaimEpoch retire_epoch;
        void* context;
        void* object;
        void (*free)(void*, void*);

        bool held_by(ReclaimEpoch long_pin) const noexcept {
            return birth_epoch <= long_pin && long_pin <= retire_epoch;
        }
    };

    LongPin pin_at(ReclaimEpoch epoch) {
        const std::lock_guard lock(mutex_);
        long_pins_.push_back(epoch);
        return LongPin(*this, epoch);
    }

    typename Threads::template Atomic<ReclaimEpoch> epoch_{1};
    detail::ShortPins<Threads> short_pins_;
    mutable typename Threads::Mutex mutex_;
    std::vector<ReclaimEpoch> long_pins_;
    detail::LeanVector<Retired> retired_;
};

/// @cond
KVILT_PRECOMPILED(Epochs<threads::One>);
KVILT_PRECOMPILED(Epochs<threads::Many>);
/// @endcond

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
