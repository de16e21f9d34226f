// Epoch-based reclamation: decides when memory that readers may still see can be freed. There is a counter of epochs,
// the pins of readers, and a list of retired objects, each of which is freed when no pin protects it. Index nodes,
// memtables, log segments and table files all use it.
//
// There are two kinds of pins. A short pin (for one get or view) protects everything that is retired after it was
// taken. A long pin (for a scan) protects only what existed already when it was taken: so a scan of an hour does not
// keep memtables that were created and retired meanwhile.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_number.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

namespace kvilt {

using ReclaimEpoch = std::uint64_t;

namespace detail {

// Where threads announce their short pins. With a single thread: a depth and an epoch.
template <class Threads>
class ShortPins {
public:
    struct Slot {
        ReclaimEpoch epoch = 0;
        std::size_t depth = 0;
    };

    Slot& enter(const typename Threads::template Atomic<ReclaimEpoch>& epoch) noexcept {
        if (slot_.depth++ == 0) slot_.epoch = epoch.load();
        return slot_;
    }
    static void leave(Slot& slot) noexcept { --slot.depth; }
    ReclaimEpoch oldest(ReclaimEpoch none) const noexcept { return slot_.depth == 0 ? none : slot_.epoch; }
    bool held_by_this_thread() const noexcept { return slot_.depth != 0; }

private:
    Slot slot_{};
};

// With many threads: a slot of one cache line for each thread, in blocks that are allocated on demand and never freed
// before the end.
template <class Threads>
    requires Threads::many
class ShortPins<Threads> {
public:
    struct alignas(64) Slot {
        std::atomic<ReclaimEpoch> epoch{0};
        std::size_t depth = 0;               // written only by the thread that owns the slot, as are the members below
        std::atomic<std::uint64_t> reads{0}; // see Epochs::reads()
        std::uint64_t reads_reported = 0;
    };

    ~ShortPins() {
        for (auto& block : blocks_) delete block.load();
    }

    Slot& enter(const std::atomic<ReclaimEpoch>& epoch) {
        Slot& slot = current();
        if (slot.depth++ == 0) slot.epoch.store(epoch.load(std::memory_order_acquire), std::memory_order_seq_cst);
        return slot;
    }
    static void leave(Slot& slot) noexcept {
        if (--slot.depth == 0) slot.epoch.store(0, std::memory_order_release);
    }
    ReclaimEpoch oldest(ReclaimEpoch none) const noexcept {
        ReclaimEpoch epoch = none;
        for (const auto& pointer : blocks_) {
            const Block* block = pointer.load(std::memory_order_seq_cst); // seq_cst, as for the epochs in the block
            if (block == nullptr) continue;
            for (const Slot& slot : *block)
                if (const ReclaimEpoch seen = slot.epoch.load(std::memory_order_seq_cst); seen != 0)
                    epoch = std::min(epoch, seen);
        }
        return epoch;
    }
    bool held_by_this_thread() const noexcept {
        if (!PerThread<ThreadNumber>::exists()) return false; // place() would allocate
        const ThreadNumber::Place& place = ThreadNumber::place();
        const Block* block = blocks_[place.block].load(std::memory_order_acquire);
        return block != nullptr && (*block)[place.in_block].depth != 0;
    }
    std::uint64_t reads() const noexcept {
        std::uint64_t sum = 0;
        for (const auto& pointer : blocks_)
            if (const Block* block = pointer.load(std::memory_order_acquire); block != nullptr)
                for (const Slot& slot : *block) sum += slot.reads.load(std::memory_order_relaxed);
        return sum;
    }

private:
    using Block = std::array<Slot, ThreadNumber::block>;

    [[gnu::always_inline]] Slot& current() {
        const ThreadNumber::Place& place = ThreadNumber::place();
        Block* block = blocks_[place.block].load(std::memory_order_acquire);
        if (block == nullptr) [[unlikely]]
            block = make_block(place.block);
        return (*block)[place.in_block];
    }
    [[gnu::noinline]] Block* make_block(std::size_t number) {
        auto& pointer = blocks_.at(number == ThreadNumber::blocks_max ? number + 1 : number);
        auto fresh = std::make_unique<Block>();
        Block* block = nullptr;
        return pointer.compare_exchange_strong(block, fresh.get()) ? fresh.release() : block;
    }

    // For 16,384 threads at a time; one more throws std::out_of_range. The last pointer stays null.
    std::array<std::atomic<Block*>, ThreadNumber::blocks_max + 1> blocks_{};
};

} // namespace detail

// Thread-safe under threads::Many. The caller of `retire` or `collect` must not hold a lock that a `free` function
// takes.
template <ThreadsTag Threads>
class Epochs {
public:
    Epochs() = default;
    Epochs(const Epochs&) = delete;
    Epochs& operator=(const Epochs&) = delete;
    ~Epochs() {
        for (Retired& item : retired_) item.free(item.context, item.object);
    }

    class [[nodiscard]] Pin {
    public:
        explicit Pin(Epochs& epochs) : slot_(epochs.short_pins_.enter(epochs.epoch_)) {}
        Pin(const Pin&) = delete;
        Pin& operator=(const Pin&) = delete;
        ~Pin() { Pins::leave(slot_); }

        // Adds to the sum that Epochs::reads() returns. Writes no cache line of another thread.
        void count(std::uint64_t reads) const noexcept
            requires(Threads::many)
        {
            slot_.reads.store(slot_.reads.load(std::memory_order_relaxed) + reads, std::memory_order_relaxed);
        }
        // Returns true once for every `reads` look-ups that this thread has counted.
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

    // Protects what exists when it is taken. Movable; any thread may release it.
    class [[nodiscard]] LongPin {
    public:
        LongPin() = default;
        LongPin(LongPin&& other) noexcept : epochs_(std::exchange(other.epochs_, nullptr)), epoch_(other.epoch_) {}
        LongPin& operator=(LongPin&& other) noexcept {
            if (this != &other) {
                release();
                epochs_ = std::exchange(other.epochs_, nullptr);
                epoch_ = other.epoch_;
            }
            return *this;
        }
        ~LongPin() { release(); }

        // Drops the pin without releasing it: for a forked child, because the pin belongs to the parent.
        void forget() noexcept { epochs_ = nullptr; }

        // Returns whether the pin protected something that is retired: then collect() may be able to free it.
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

    // The current epoch. A reader that holds a pin and sees the same epoch as under its previous pin may continue to
    // use what it saw then, because nothing was retired in between.
    ReclaimEpoch now() const noexcept { return epoch_.load(std::memory_order_seq_cst); }

    // Whether the calling thread holds a short pin.
    bool pinned_by_this_thread() const noexcept { return short_pins_.held_by_this_thread(); }

    // The sum of all look-ups that pins have counted.
    std::uint64_t reads() const noexcept
        requires(Threads::many)
    {
        return short_pins_.reads();
    }

    // Loads `root` and takes a pin that protects everything reachable from it. This needs a publisher that reads now()
    // as birth epoch of its new object after its last retire() and before it stores `root`.
    template <class Pointer>
    std::pair<LongPin, Pointer> pin_long(const typename Threads::template Atomic<Pointer>& root) {
        for (;;) {
            const ReclaimEpoch epoch = epoch_.load(std::memory_order_seq_cst);
            LongPin pin = pin_at(epoch);
            const Pointer pointer = root.load(std::memory_order_seq_cst);
            if (epoch_.load(std::memory_order_seq_cst) == epoch) return {std::move(pin), pointer};
        }
    }
    LongPin pin_long() {
        for (;;) {
            const ReclaimEpoch epoch = epoch_.load(std::memory_order_seq_cst);
            LongPin pin = pin_at(epoch);
            if (epoch_.load(std::memory_order_seq_cst) == epoch) return pin;
        }
    }

    // Retires `object`, which new readers can no longer reach: `free(context, object)` is called when no reader sees it
    // any more. `birth_epoch` is the epoch in which it was published; 0 is always safe.
    void retire(ReclaimEpoch birth_epoch, void* context, void* object, void (*free)(void* context, void* object)) {
        const std::lock_guard lock(mutex_);
        const ReclaimEpoch retire_epoch = epoch_.fetch_add(1, std::memory_order_seq_cst);
        retired_.push_back({birth_epoch, retire_epoch, context, object, free});
    }

    template <class Object>
    void retire_delete(ReclaimEpoch birth_epoch, Object* object) {
        retire(birth_epoch, nullptr, object, [](void*, void* pointer) { delete static_cast<Object*>(pointer); });
    }

    // Reserves room for `count` calls of retire(), so that they do not throw, unless other threads use up the room
    // first.
    [[gnu::noinline]] void reserve(std::size_t count) {
        const std::lock_guard lock(mutex_);
        const std::size_t wanted = retired_.size() + count;
        if (wanted > retired_.capacity()) retired_.reserve(std::max(wanted, 2 * retired_.capacity()));
    }

    // Frees all retired objects that no pin protects. A `free` function may retire more objects.
    void collect() {
        std::vector<Retired> ready;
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

    // Whether there is no pin: then the caller may free at once what has become unreachable, without retire().
    bool idle() const noexcept
        requires(!Threads::many)
    {
        return short_pins_.oldest(0) == 0 && long_pins_.empty();
    }
    // To be called after such freeing: readers that compare now() must see a new epoch.
    void advance_epoch() noexcept { epoch_.fetch_add(1); }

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
    std::vector<Retired> retired_;
};

KVILT_PRECOMPILED(Epochs<threads::One>);
KVILT_PRECOMPILED(Epochs<threads::Many>);

} // namespace kvilt
