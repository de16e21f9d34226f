// Watches the disks of a ring in one process, and runs the gossip between its nodes.
// docs/decisions/0075-finish-requests-at-their-quorum.md
//
// On each tick, the supervisor measures every disk, updates each node's DiskHealth, and runs each node's SWIM instance.
// A node whose disk is slow or rejects writes reports itself as suspect. Requests avoid the nodes that most other nodes
// suspect.
//
// 1. The supervisor never waits for a disk, an engine or the request gate, so it keeps working while they are stuck.
// 2. It quarantines a disk only if that disk is an outlier or its node is being stopped. If all disks stall together,
//    as on a shared device, crashing their nodes would gain nothing.
#pragma once

#include <kvilt/detail/env/in_process_network.hpp>
#include <kvilt/detail/ring/gossip/failure_detector.hpp>
#include <kvilt/detail/ring/gossip/swim_protocol.hpp>
#include <kvilt/detail/ring/isolation/disk_health.hpp>
#include <kvilt/detail/ring/isolation/isolated_node.hpp>
#include <kvilt/detail/ring/isolation/node_disks.hpp>

#include <deque>
#include <functional>
#include <list>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Thread-safe. The nodes, the disks and the network must outlive it.
class Supervisor {
    struct Waiter {
        std::string directory;
        std::uint64_t timeout_us;
        std::uint64_t ticks = 0; // its age, which does not grow while the whole process is stalled
    };

public:
    Supervisor(NodeDisks& disks, const detail::InProcessNetwork& network, const replication::SlowDiskOptions& options)
        : disks_(disks), network_(network), options_(options) {}

    Result<void> start(Executor& executor) {
        KVILT_TRY(detail::start_worker(worker_, executor, [this] { tick(); }));
        worker_->tick_every(tick_interval);
        return {};
    }

    // Hold this lock while the network grows, and for add().
    std::unique_lock<std::mutex> pause() { return std::unique_lock(mutex_); }
    // Nodes must be added in the order of their numbers. `is_failing` says whether the node cannot write.
    void add(IsolatedNode& node, std::function<bool()> is_failing, std::function<bool()> is_reclaiming) {
        nodes_.push_back({.node = &node,
                          .is_failing = std::move(is_failing),
                          .is_reclaiming = std::move(is_reclaiming),
                          .health = new_health()});
    }

    // Returns what `observer` has heard about `node`, or nothing if the gossip has not reached a verdict yet.
    std::optional<Liveness> view(NodeId observer, NodeId node) const {
        const std::lock_guard lock(mutex_);
        if (observer.number >= nodes_.size() || !nodes_[observer.number].swim) return std::nullopt;
        const PeerStatus status = nodes_[observer.number].swim->state(node).status;
        if (status == PeerStatus::unknown) return std::nullopt;
        return liveness_of(status);
    }

    RequestTimers& timers() noexcept { return timers_; }

    static constexpr std::uint64_t short_timeout_us = 2'000'000;

    // Marks work that holds up an operator or the clients while it waits for a disk. Does nothing without a supervisor.
    class [[nodiscard]] ScopedTimeout {
    public:
        // Shortens the disk timeout of all running nodes to short_timeout_us.
        explicit ScopedTimeout(Supervisor* supervisor) : ScopedTimeout(supervisor, {}, short_timeout_us) {}
        // For a node that is being stopped: quarantines its disk after `timeout_us`, even if that is no outlier. If the
        // disk is found to be slow in the meantime, short_timeout_us applies instead.
        ScopedTimeout(Supervisor* supervisor, std::string directory, std::uint64_t timeout_us)
            : supervisor_(supervisor) {
            if (supervisor_ == nullptr) return;
            const std::lock_guard lock(supervisor_->mutex_);
            waiter_ = supervisor_->waiters_.insert(supervisor_->waiters_.end(), {std::move(directory), timeout_us});
        }
        ScopedTimeout(const ScopedTimeout&) = delete;
        ScopedTimeout& operator=(const ScopedTimeout&) = delete;
        ~ScopedTimeout() {
            if (supervisor_ == nullptr) return;
            const std::lock_guard lock(supervisor_->mutex_);
            supervisor_->waiters_.erase(waiter_);
        }

    private:
        Supervisor* supervisor_;
        std::list<Waiter>::iterator waiter_{};
    };

private:
    static constexpr Duration tick_interval = 25ms;
    static constexpr std::uint64_t probe_interval_us = 250'000;
    // A waiter that is younger than this is probably not waiting for the stalled disk.
    static constexpr std::uint64_t shorten_after_ticks = 20;
    // The time that a restarted node has to refute the news of its death.
    static constexpr std::uint64_t grace_us = 1'000'000;

    struct Watched {
        IsolatedNode* node;
        std::function<bool()> is_failing, is_reclaiming;
        DiskHealth health;
        IsolatedNode::Run run{};
        std::uint64_t started_us = 0;
        NodeDisk::Measurement measured{};
        std::optional<SwimProtocol> swim{}; // empty while the node is down
        std::uint64_t blocking_request = 0; // see NodeQueue::request_blocking_update()
        std::uint64_t update_wait_us = 0;   // for how long that request has been the same, counted in ticks
    };

    DiskHealth new_health() const { return DiskHealth({.latency_us_min = to_us(options_.latency_min)}); }

    void tick() {
        const std::lock_guard lock(mutex_);
        const std::uint64_t now_us = steady_us();
        follow_restarts(now_us);
        judge_disks(now_us);
        time_queued_updates();
        if (is_making_room()) timers_.restart_timeouts(now_us);
        for (Waiter& waiter : waiters_) ++waiter.ticks;
        for (const auto& disk : disks_.all())
            if (!disk->is_quarantined() && must_quarantine(*disk)) disk->quarantine();
        gossip(now_us);
        for (std::uint32_t number = 0; number < nodes_.size(); ++number) {
            const Watched& each = nodes_[number];
            if (!each.swim) continue;
            const bool is_slow = each.health.is_slow() || each.run.disk->is_quarantined();
            const bool is_suspect = (is_slow || now_us - each.started_us > grace_us) && most_suspect(NodeId{number});
            each.node->assess(each.run, {is_suspect, is_slow, each.measured.latency_us});
        }
    }

    void follow_restarts(std::uint64_t now_us) {
        std::vector<NodeId> running, started;
        for (std::uint32_t number = 0; number < nodes_.size(); ++number) {
            Watched& each = nodes_[number];
            const std::uint64_t before = std::exchange(each.run, each.node->current_run()).number;
            if (each.run.disk != nullptr) running.push_back(NodeId{number});
            if (each.run.number == before) continue;
            each.swim.reset();
            if (each.run.disk != nullptr) started.push_back(NodeId{number});
        }
        for (const NodeId node : started) {
            Watched& each = nodes_[node.number];
            each.health = new_health();
            each.started_us = now_us;
            each.swim.emplace(node, SwimOptions::every(100ms), now_us, now_us).join(running, now_us);
        }
    }

    // The latency that `disk` is compared with.
    std::uint64_t typical_beside(const NodeDisk& disk) const {
        std::vector<std::uint64_t> others_us;
        for (const Watched& each : nodes_)
            if (each.swim && each.run.disk->directory() != disk.directory())
                others_us.push_back(each.measured.latency_us);
        return typical_latency_us(std::move(others_us));
    }

    // Healthy disks are never probed, so an idle ring does no I/O. Once a disk looks slow, all disks are, because
    // the latencies of the others may be out of date.
    void judge_disks(std::uint64_t now_us) {
        for (Watched& each : nodes_)
            if (each.swim) each.measured = each.run.disk->measure();
        bool is_any_in_doubt = false;
        for (Watched& each : nodes_) {
            if (!each.swim) continue;
            each.health.observe(now_us, each.measured.latency_us, typical_beside(*each.run.disk),
                                each.node->queue().has_backlog());
            each.swim->set_healthy(!each.health.is_slow() && !each.run.disk->is_quarantined() && !each.is_failing(),
                                   now_us);
            is_any_in_doubt = is_any_in_doubt || each.health.is_outlier() || each.health.is_slow();
        }
        for (Watched& each : nodes_)
            if (each.swim && is_any_in_doubt) each.run.disk->probe(probe_interval_us);
    }

    // A write to a single store waits for as long as reclaiming space takes. So does a request, unless a disk hangs.
    bool is_making_room() const {
        bool is_reclaiming = false;
        for (const Watched& each : nodes_) {
            if (!each.swim) continue;
            if (each.measured.stalled_us >= timers_.timeout_us() / 2) return false;
            is_reclaiming = is_reclaiming || each.is_reclaiming();
        }
        return is_reclaiming;
    }

    void time_queued_updates() {
        for (Watched& each : nodes_) {
            const std::uint64_t request = each.node->queue().request_blocking_update();
            const bool is_stuck = std::exchange(each.blocking_request, request) == request && request != 0;
            each.update_wait_us = is_stuck ? each.update_wait_us + to_us(tick_interval) : 0;
        }
    }

    std::ptrdiff_t count_working_beside(const NodeDisk& disk) const {
        return std::count_if(nodes_.begin(), nodes_.end(), [&](const Watched& each) {
            return each.swim && each.run.disk.get() != &disk && !each.run.disk->is_quarantined() && !each.is_failing();
        });
    }

    // Returns whether the disk of a stopping node hangs while the others respond or have been closed. DiskHealth cannot
    // tell, because it compares only running nodes.
    bool hangs_alone(const NodeDisk& disk, std::uint64_t stalled_us) const {
        bool is_alone = true;
        for (const auto& other : disks_.all()) {
            if (other->directory() == disk.directory()) continue;
            if (stalled_us > probe_interval_us) other->probe(probe_interval_us);
            is_alone = is_alone && other->measure().stalled_us < stalled_us / 4;
        }
        const auto is_healthy_peer = [&](const Waiter& waiter) {
            return waiter.directory != disk.directory() && waiter.timeout_us > short_timeout_us;
        };
        return is_alone && stalled_us >= std::max(short_timeout_us, to_us(options_.latency_min)) &&
               (count_working_beside(disk) != 0 || std::any_of(waiters_.begin(), waiters_.end(), is_healthy_peer));
    }

    bool must_quarantine(NodeDisk& disk) const {
        const NodeDisk::Measurement measured = disk.measure();
        const std::uint64_t stalled_us = measured.stalled_us;
        if (stalled_us == 0) return false;
        if (stalled_us > probe_interval_us) disk.probe(probe_interval_us); // tells a large sync from a hung disk
        const bool is_outlier = typical_beside(disk) < stalled_us / 4;
        if (is_outlier && stalled_us >= to_us(options_.disk_timeout)) return true;
        const bool is_dispensable = is_outlier && count_working_beside(disk) >= 2; // or clients had better wait
        if (is_dispensable && measured.client_wait_us >= NodeDisk::client_patience_us) return true;
        const auto node = std::find_if(nodes_.begin(), nodes_.end(),
                                       [&](const Watched& each) { return each.run.disk.get() == &disk; });
        const bool is_running = node != nodes_.end();
        if (is_running && is_dispensable && std::min(node->update_wait_us, stalled_us) >= NodeDisk::client_patience_us)
            return true;
        const bool is_known_hung = is_running && node->health.is_slow() && stalled_us >= short_timeout_us;
        // Maintenance probes and reads the directory of a running node through a NodeDisk of its own.
        const bool has_running_node = std::any_of(nodes_.begin(), nodes_.end(), [&](const Watched& each) {
            return each.run.disk != nullptr && each.run.disk->directory() == disk.directory();
        });
        return std::any_of(waiters_.begin(), waiters_.end(), [&](const Waiter& waiter) {
            if (waiter.directory == disk.directory())
                return is_known_hung || stalled_us >= waiter.timeout_us || hangs_alone(disk, stalled_us);
            return waiter.directory.empty() && has_running_node && is_outlier && stalled_us >= waiter.timeout_us &&
                   waiter.ticks > shorten_after_ticks;
        });
    }

    // Delivers each packet at once, unless its link is cut.
    void gossip(std::uint64_t now_us) {
        std::deque<std::pair<NodeId, SwimOutput::Packet>> in_flight;
        const auto act_at = [&](NodeId node, auto act) {
            if (node.number >= nodes_.size() || !nodes_[node.number].swim) return;
            SwimOutput output;
            act(*nodes_[node.number].swim, output);
            for (SwimOutput::Packet& packet : output.packets) in_flight.emplace_back(node, std::move(packet));
        };
        for (std::uint32_t number = 0; number < nodes_.size(); ++number)
            act_at(NodeId{number}, [&](SwimProtocol& swim, SwimOutput& output) { swim.tick(now_us, output); });
        for (; !in_flight.empty(); in_flight.pop_front()) {
            const SwimOutput::Packet& packet = in_flight.front().second;
            if (!network_.reachable(in_flight.front().first, packet.to)) continue;
            act_at(packet.to, [&](SwimProtocol& swim, SwimOutput& out) { swim.receive(packet.bytes, now_us, out); });
        }
    }

    bool most_suspect(NodeId node) const {
        std::size_t observers = 0, suspicious = 0;
        for (std::uint32_t number = 0; number < nodes_.size(); ++number) {
            if (number == node.number || !nodes_[number].swim) continue;
            ++observers;
            suspicious += nodes_[number].swim->state(node).status > PeerStatus::alive;
        }
        return 2 * suspicious > observers;
    }

    NodeDisks& disks_;
    const detail::InProcessNetwork& network_;
    const replication::SlowDiskOptions options_;
    RequestTimers timers_{to_us(options_.request_timeout)};
    mutable std::mutex mutex_{};
    std::deque<Watched> nodes_{};
    std::list<Waiter> waiters_{};
    std::unique_ptr<Worker> worker_; // declared last, because it uses the other fields
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
