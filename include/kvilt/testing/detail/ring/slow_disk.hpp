// The timing of a simulated node's disk, and the queue of requests that wait for it. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/ring/isolation/disk_health.hpp>
#include <kvilt/detail/ring/isolation/node_queue.hpp>
#include <kvilt/testing/detail/ring/ring_network.hpp>
#include <kvilt/testing/detail/ring/running_operations.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Configures how the nodes of a RingSimulation behave during Fault::Kind::slow_disk and Fault::Kind::hung_disk.
struct SlowDisks {
    /// The maximum number of requests that wait for one disk. Must be at least 1. Further requests are rejected as
    /// busy. A longer queue rejects fewer requests, and completes more of them after their timeout.
    std::size_t requests_max = 8;
    unsigned power_lost_percent = 0;     ///< The chance, in percent, that a delayed sync ends in a power loss.
    unsigned unsynced_kept_percent = 30; ///< The percentage of unsynced changes that survive that power loss.
};

/// Counts the effects of slow and hung disks in a RingSimulation.
struct SlowDiskCounts {
    std::uint64_t delayed = 0;    ///< Requests that waited for a disk.
    std::uint64_t late = 0;       ///< Requests that completed after waiting for longer than a client's timeout.
    std::uint64_t busy = 0;       ///< Requests that were rejected as busy.
    std::uint64_t lost_syncs = 0; ///< Crashes that occurred while a write was visible and its sync was delayed.
    std::uint64_t suspicions = 0; ///< The number of times that a node found its own disk to be slow.

    /// Adds the counts of `other`.
    void add(const SlowDiskCounts& other) noexcept {
        delayed += other.delayed;
        late += other.late;
        busy += other.busy;
        lost_syncs += other.lost_syncs;
        suspicions += other.suspicions;
    }
};

/// @cond
// Plays the role of ring::IsolatedNode in virtual time. An engine's sync is a function call, which cannot take
// virtual time. So a request runs to its end at once, and this class delays the two effects of its sync:
//
// 1. It copies the disk just before the sync. Until the sync is due, a crash starts from that copy, so the write is
//    visible but not durable.
// 2. It holds the reply until the sync is due. The engine already believes that its data is durable, so every later
//    reply that could depend on this belief is held, too.
// 3. Up to `in_progress_max` requests share a sync. Further writes wait in a FIFO queue without being applied.
// 4. Maintenance overtakes the queue, as it does in a store, and waits only while the disk hangs. Like any other sync
//    outside the queue, it makes all earlier writes durable.
//
// This class does not depend on the ring's type, so it is compiled only once. Not thread-safe.
class SlowDisk {
public:
    class Owner {
    public:
        virtual void execute(const Message& request, ReplySink& sink) = 0;
        virtual MemoryWorld& world() noexcept = 0;
        // Must crash the node and call reset().
        virtual void lose_power(const CrashChoice& choice) = 0;

    protected:
        ~Owner() = default;
    };

    struct Context {
        NodeId node;
        RingNetwork& network;
        SlowDiskCounts& counts;
        SlowDisks options;
        bool has_leader;
        std::uint64_t seed;
    };

    SlowDisk(Owner& owner, const Context& context) : owner_(owner), context_(context), random_(context.seed) {}
    SlowDisk(const SlowDisk&) = delete; // not movable: timers refer to it
    SlowDisk& operator=(const SlowDisk&) = delete;

    // ---- faults, which outlast restarts of the node

    // Sets the average duration of a sync. 0 ends the fault.
    void set_latency(std::uint64_t latency_us) noexcept { latency_us_ = latency_us; }
    void set_hung(bool is_hung) {
        is_hung_ = is_hung;
        hung_since_us_ = now_us();
        schedule_sync();
    }
    void stop_faults() {
        context_.options.power_lost_percent = 0;
        health_ = new_health();
        set_latency(0);
        set_hung(false);
    }

    // ---- local health

    bool is_degraded() const noexcept { return latency_us_ != 0 || is_hung_ || has_work(); }
    // The latency that a probe of the disk would measure now.
    std::uint64_t measure_us() const noexcept {
        return healthy_latency_us + latency_us_ + (is_hung_ ? now_us() - hung_since_us_ : 0);
    }
    void assess(std::uint64_t typical_us) noexcept {
        const bool was_slow = is_slow();
        health_.observe(now_us(), measure_us(), typical_us, !queue_.empty());
        context_.counts.suspicions += is_slow() && !was_slow;
    }
    bool is_slow() const noexcept { return health_.is_slow(); }

    // ---- requests

    // Returns false if the request need not wait, in which case the caller must execute it.
    bool take(const Message& request) {
        if (request.only_if_ready && (is_slow() || !has_free_thread() || is_full())) return reject(request);
        if (!is_degraded() || reads_memory(request)) return false;
        if (is_maintenance(request.kind)) {
            if (is_hung_)
                maintenance_.push_back(std::make_unique<OwnedMessage>(request));
            else
                settle();
            return is_hung_;
        }
        if (is_full()) return reject(request);
        if (ring::only_reads(request.kind) || (has_free_thread() && !waits_for_term(request)))
            execute(request, now_us());
        else
            queue_.push_back({std::make_unique<OwnedMessage>(request), now_us()});
        return true;
    }

    // Call this before each sync of the node's engine. A request's second sync shows that its first one has completed.
    void before_sync() {
        if (!is_executing_) return settle();
        if (std::exchange(has_synced_, true) || before_sync_ == nullptr) before_sync_ = owner_.world().kill();
    }
    // Makes the delayed sync take effect now. Its replies are still held.
    void settle() noexcept { before_sync_.reset(); }

    // Returns the disk as a power loss would leave it now.
    std::unique_ptr<MemoryWorld> crash(const CrashChoice& choice) {
        context_.counts.lost_syncs += before_sync_ != nullptr;
        return (before_sync_ != nullptr ? *before_sync_ : owner_.world()).crash(choice);
    }
    // Call this when the node's process ends.
    void reset() {
        queue_.clear();
        held_.clear();
        maintenance_.clear();
        settle();
        health_ = new_health();
        begins_term_ = is_scheduled_ = false;
        ++run_;
    }

private:
    static constexpr std::size_t in_progress_max = 3;
    static constexpr std::uint64_t healthy_latency_us = 100;

    struct Waiting {
        std::unique_ptr<OwnedMessage> message; // null if a request has produced no reply
        std::uint64_t since_us;
    };
    struct KeepReply final : ReplySink {
        void reply(const Message& message) override { kept = std::make_unique<OwnedMessage>(message); }
        std::unique_ptr<OwnedMessage> kept{};
    };

    // Scaled to simulations, whose faults last for tens of milliseconds.
    static ring::DiskHealth new_health() noexcept {
        return ring::DiskHealth({.latency_us_min = 1'000, .sustain_us = 4'000});
    }

    std::uint64_t now_us() const noexcept { return context_.network.links().queue().now_us(); }
    bool has_work() const noexcept { return !held_.empty() || !maintenance_.empty(); }
    bool has_free_thread() const noexcept { return queue_.empty() && held_.size() < in_progress_max; }
    bool is_full() const noexcept { return queue_.size() + held_.size() >= context_.options.requests_max; }

    // A node holds the group's lock while it syncs the start of its term. If it stamped a write meanwhile, a power loss
    // could make it start that term again, and repeat the stamp.
    bool waits_for_term(const Message& request) const noexcept {
        return begins_term_ && request.kind == MessageKind::update;
    }

    // Whether the reply makes no promise about durability.
    bool reads_memory(const Message& request) const noexcept {
        if (request.kind == MessageKind::digests || request.kind == MessageKind::keys) return true;
        return ring::only_reads(request.kind) && !request.sync && !context_.has_leader;
    }
    static bool is_maintenance(MessageKind kind) noexcept {
        using enum MessageKind;
        return kind == exchange || kind == fence || kind == list_tombstones || kind == confirm_tombstones ||
               kind == drop_tombstones || kind == read_members || kind == adopt_members;
    }

    bool reject(const Message& request) {
        ++context_.counts.busy;
        context_.network.reply_sink().reply(busy_reply_to(request));
        return true;
    }

    void execute(const Message& request, std::uint64_t since_us) {
        KeepReply sink;
        is_executing_ = true;
        owner_.execute(request, sink);
        is_executing_ = false;
        const bool is_independent = sink.kept != nullptr && sink.kept->message().sync_deferred && !begins_term_;
        if (!std::exchange(has_synced_, false) && (held_.empty() || is_independent))
            return complete({std::move(sink.kept), since_us});
        begins_term_ = begins_term_ || request.kind == MessageKind::begin_term;
        held_.push_back({std::move(sink.kept), since_us});
        schedule_sync();
    }

    void complete(const Waiting& reply) {
        context_.counts.delayed += now_us() != reply.since_us;
        context_.counts.late += now_us() - reply.since_us > OperationTimeouts{}.expire_us;
        if (reply.message != nullptr) context_.network.reply_sink().reply(reply.message->message());
    }

    void schedule_sync() {
        if (is_hung_ || !has_work() || std::exchange(is_scheduled_, true)) return;
        context_.network.links().after(context_.node, 1 + random_.below(2 * latency_us_ + 1), [this, run = run_] {
            if (run != run_) return;
            is_scheduled_ = false;
            if (!is_hung_) finish_sync();
        });
    }

    void finish_sync() {
        if (before_sync_ != nullptr && random_.below(100) < context_.options.power_lost_percent)
            return owner_.lose_power(CrashChoice::seeded(random_.next(), context_.options.unsynced_kept_percent));
        settle();
        begins_term_ = false;
        for (const Waiting& reply : std::exchange(held_, {})) complete(reply);
        for (const auto& request : std::exchange(maintenance_, {}))
            owner_.execute(request->message(), context_.network.reply_sink());
        for (; !queue_.empty() && held_.size() < in_progress_max; queue_.pop_front()) {
            const Message& request = queue_.front().message->message();
            if (waits_for_term(request)) break;
            execute(request, queue_.front().since_us);
        }
    }

    Owner& owner_;
    Context context_;
    DeterministicRandom random_;
    ring::DiskHealth health_ = new_health();
    std::uint64_t latency_us_ = 0;
    bool is_hung_ = false;
    std::uint64_t hung_since_us_ = 0;
    std::deque<Waiting> queue_{};                              // requests that have not been applied
    std::vector<Waiting> held_{};                              // replies that wait for the delayed sync
    std::vector<std::unique_ptr<OwnedMessage>> maintenance_{}; // requests that wait for the end of a hang
    std::unique_ptr<MemoryWorld> before_sync_{};               // null unless a sync has yet to take effect
    bool begins_term_ = false;                                 // the delayed sync includes the start of a term
    bool is_scheduled_ = false;
    bool is_executing_ = false;
    bool has_synced_ = false; // the executing request has called the device
    std::uint64_t run_ = 0;   // invalidates the timers of earlier processes
};
/// @endcond

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
