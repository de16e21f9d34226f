// A node's place in its ring. It owns the node's state and, while the node runs, its Replica.
#pragma once

#include <kvilt/detail/ring/control/in_flight_calls.hpp>
#include <kvilt/detail/ring/control/replica.hpp>
#include <kvilt/detail/ring/isolation/isolated_file_system.hpp>
#include <kvilt/detail/ring/isolation/isolated_node.hpp>
#include <kvilt/ring/node_status.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Thread-safe, but attach() and detach() need external synchronization. NodeSlot adds the path of requests.
class ReplicaSlot : public Endpoint {
public:
    // Shared by all slots. Grows when a node starts or stops, and is odd while one drops its queue but still seems up.
    using Restarts = std::atomic<std::uint32_t>;

    ReplicaSlot(const Clock& clock, Restarts& restarts)
        : restarts_(restarts), clock_(clock), state_(to_us(clock.monotonic_time())) {}
    virtual ~ReplicaSlot() = default;

    // Converts to true if the node is running, and then keeps it from stopping.
    class Entered : public InFlightCalls::CallGuard {
    public:
        explicit Entered(const ReplicaSlot& slot) : CallGuard(slot.in_flight_), slot_(slot) {}
        Replica& operator*() const noexcept { return *slot_.replica_; }
        Replica* operator->() const noexcept { return slot_.replica_.get(); }

    private:
        const ReplicaSlot& slot_;
    };
    Entered enter() const { return Entered(*this); }
    InFlightCalls& in_flight() noexcept { return in_flight_; }
    // For the thread that attaches and detaches the node. Null while it is down.
    Replica* replica() const noexcept { return replica_.get(); }
    bool is_running() const noexcept { return in_flight_.is_open(); }

    // Locks the state for one event, as in `slot.report()->on_missed_write()`.
    struct Reporter {
        ReplicaState* operator->() const noexcept { return &state; }
        std::lock_guard<std::mutex> lock;
        ReplicaState& state;
    };
    Reporter report() const { return {std::lock_guard(mutex_), state_}; }

    // Requests only count their failures, which become events here.
    ReplicaState read_state() const {
        const Entered running = enter();
        const Reporter reporter = report();
        if (running) reporter->on_counters(running->counters());
        if (const std::uint64_t dropped = dropped_writes(); std::exchange(dropped_writes_seen_, dropped) != dropped)
            reporter->on_missed_write();
        return state_;
    }
    std::uint64_t dropped_writes() const noexcept { return isolated_ != nullptr ? isolated_->missed_writes() : 0; }
    // Meaningful only while the node is down.
    std::uint64_t down_us() const {
        const std::uint64_t since_us = report()->down_since_us(); // first, since another thread may store a later time
        return to_us(clock_.monotonic_time()) - since_us;
    }

    void attach(std::unique_ptr<Replica> replica, ReplicaState::Start how) {
        KVILT_ASSERT(replica_ == nullptr && replica != nullptr);
        const engine::StoreDirectory* const disk = replica->storage().disk();
        if (disk != nullptr) report()->on_directory_change(disk->directory);
        replica_ = std::move(replica);
        unsynced_.store(replica_->storage().defers_syncs() ? still_running : 0);
        report()->on_start(how, replica_->is_torn());
        if (isolated_ != nullptr)
            isolated_->begin_run(static_cast<const IsolatedFileSystem&>(*disk->files).disk()->shared_from_this());
        in_flight_.open();
        restarts_.fetch_add(2);
    }
    // Waits for the calls in flight, and returns the node, or null if it was down.
    std::unique_ptr<Replica> detach() {
        if (replica_ == nullptr) return nullptr;
        restarts_.fetch_add(1);
        if (isolated_ != nullptr) isolated_->discard();
        const std::uint64_t now_us = to_us(clock_.monotonic_time());
        report()->on_stop(now_us); // first, because other threads see the node as down during the wait
        restarts_.fetch_add(1);
        in_flight_.close();
        release_snapshots();
        if (isolated_ != nullptr) isolated_->end_run();
        report()->on_counters(replica_->counters());
        if (may_have_unsynced_writes()) unsynced_.store(report()->run());
        return std::move(replica_);
    }

    // Gives the slot a queue. Call this before the first message.
    IsolatedNode& isolate(std::size_t bytes) { return *(isolated_ = std::make_unique<IsolatedNode>(*this, bytes)); }
    // Both are null unless the ring isolates its disks, and the disk also while the node is down.
    IsolatedNode* isolated() const noexcept { return isolated_.get(); }
    std::shared_ptr<NodeDisk> disk() const { return isolated_ != nullptr ? isolated_->current_run().disk : nullptr; }
    bool is_quarantined() const { return isolated_ != nullptr && isolated_->is_quarantined(); }

    [[KVILT_ALWAYS_INLINE]] Liveness liveness() const noexcept {
        if (!is_running()) return Liveness::dead;
        if (may_be_failing_.load(std::memory_order_relaxed) && is_failing()) [[unlikely]]
            return Liveness::suspect;
        return isolated() != nullptr && isolated()->is_suspect() ? Liveness::suspect : Liveness::alive;
    }
    // Returns whether the node is running but cannot write. If so, liveness() asks again until it has recovered.
    [[KVILT_NOINLINE]] bool is_failing() const noexcept {
        const Entered running = enter();
        const bool failing = running && !running->can_write();
        if (may_be_failing_.load() != failing) may_be_failing_.store(failing);
        return failing;
    }
    bool is_reclaiming() const noexcept {
        const Entered running = enter();
        return running && running->storage().is_reclaiming();
    }
    // Returns whether a call into the running node would probably block for a long time, or fail because its disk has
    // been quarantined.
    bool is_congested() const { return isolated_ != nullptr && (isolated_->is_congested() || is_quarantined()); }

    // Stays true after a crash, until the node has closed cleanly or other nodes have synced its writes.
    bool may_have_unsynced_writes() const noexcept { return unsynced_.load() != 0; }
    // If the node is down and may have unsynced writes, returns the number of the run that made them, and otherwise 0.
    std::uint64_t crashed_run() const noexcept {
        const std::uint64_t run = unsynced_.load();
        return run == still_running ? 0 : run;
    }
    // Has no effect if the node has restarted since crashed_run() returned `run`.
    void note_synced_elsewhere(std::uint64_t run) noexcept { unsynced_.compare_exchange_strong(run, 0); }

protected:
    virtual void release_snapshots() {}

    std::unique_ptr<IsolatedNode> isolated_{}; // its threads call receive(), so the derived class must destroy it

private:
    static constexpr std::uint64_t still_running = ~std::uint64_t{0};

    std::unique_ptr<Replica> replica_{};
    mutable InFlightCalls in_flight_{};
    mutable std::atomic<bool> may_be_failing_{false};
    std::atomic<std::uint64_t> unsynced_{0}; // still_running, or the result of crashed_run()
    Restarts& restarts_;
    const Clock& clock_;
    mutable std::mutex mutex_{}; // guards the two fields below
    mutable ReplicaState state_;
    mutable std::uint64_t dropped_writes_seen_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
