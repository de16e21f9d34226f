// The state that shields clients from one node's disk: its queue, and what the supervisor has found out about it.
#pragma once

#include <kvilt/detail/ring/isolation/client_request.hpp>
#include <kvilt/detail/ring/isolation/node_disk.hpp>
#include <kvilt/detail/ring/isolation/node_queue.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Lives as long as the node's slot, across restarts. Thread-safe.
class IsolatedNode {
public:
    // The threads of the queue call `node`.
    IsolatedNode(Endpoint& node, std::size_t queue_bytes_max) : queue_(node, queue_bytes_max) {}

    // Whether to try a client's request on the client's thread, within a NoWait scope. `is_durable` says that the node
    // syncs the request's write.
    [[KVILT_ALWAYS_INLINE]] bool may_try(const Message& request, bool is_durable) const noexcept {
        if (only_reads(request.kind)) return !queue_.has_unapplied();
        if (is_suspect() || latency_us() >= NodeDisk::client_patience_us) return false;
        if (request.only_if_ready) return !is_durable || request.sync_deferred;
        if (is_durable) return false;
        // Merging a cell is commutative, so it may overtake the queue. Otherwise, a node that has fallen behind once
        // would keep receiving all writes through its queue.
        if (request.kind == MessageKind::write) return true;
        return (request.kind == MessageKind::update || request.kind == MessageKind::append_write) &&
               !queue_.has_unapplied();
    }

    // Queues a request that may have to wait for the disk, or replies at once that the node is busy. A full queue
    // applies backpressure unless the node is suspect, so healthy replicas never miss a write.
    [[KVILT_NOINLINE]] void defer(const Message& request, ReplySink& sink, ClientRequest& client) {
        const bool reads = only_reads(request.kind);
        const auto keep_waiting = [&] { return !reads && !is_suspect() && steady_us() < client.deadline_us(); };
        if (!request.only_if_ready) {
            if (queue_.push(request, client.mailbox_for(sink), keep_waiting)) return;
            if (!reads) note_missed_write();
        }
        sink.reply(busy_reply_to(request));
    }

    // Waits for the requests that have been queued so far. Gives up and returns false if the node is or becomes
    // suspect, unless `even_if_suspect` is set.
    bool drain(bool even_if_suspect = false) {
        bool waits = even_if_suspect || !is_suspect();
        if (waits) queue_.drain([&] { return waits = even_if_suspect || !is_suspect(); });
        return waits;
    }
    // Afterwards, no thread of the queue is inside the node until the next request.
    void discard() noexcept {
        if (queue_.discard()) note_missed_write();
    }
    const NodeQueue& queue() const noexcept { return queue_; }

    // The number of events after which the node lacks writes that it was sent.
    std::uint64_t missed_writes() const noexcept { return missed_writes_.load() + queue_.failures(); }
    // Whether the node may be behind a leader: it has rejected a write, or requests have avoided it for a while.
    // It stays so until a catch-up that began after the last note_lagging() has succeeded.
    bool is_lagging() const noexcept { return lags_.load() != lags_repaired_.load(); }
    void note_lagging() noexcept { lags_.fetch_add(1); }
    void begin_catch_up() noexcept { lags_in_repair_ = lags_.load(); }
    void end_catch_up() noexcept { lags_repaired_.store(lags_in_repair_); }

    // The disk of the running engine, or null while the node is down. Each start begins a new run.
    struct Run {
        std::shared_ptr<NodeDisk> disk{};
        std::uint64_t number = 0;
    };
    Run current_run() const {
        const std::lock_guard lock(mutex_);
        return run_;
    }
    void begin_run(std::shared_ptr<NodeDisk> disk) {
        const std::lock_guard lock(mutex_);
        run_ = {std::move(disk), run_.number + 1};
        assign({});
    }
    void end_run() { begin_run(nullptr); }
    bool is_quarantined() const {
        const Run run = current_run();
        return run.disk != nullptr && run.disk->is_quarantined();
    }

    struct Assessment {
        bool is_suspect = false; // in the eyes of most other nodes
        bool is_slow = false;    // in its own eyes
        std::uint64_t latency_us = 0;
    };
    // Has no effect if the node has stopped or restarted since `run`.
    void assess(const Run& run, const Assessment& assessment) {
        const std::lock_guard lock(mutex_);
        if (run.number != run_.number) return;
        if (is_suspect() && !assessment.is_suspect) note_lagging();
        assign(assessment);
    }
    bool is_suspect() const noexcept { return suspect_.load(std::memory_order_relaxed); }
    bool is_slow() const noexcept { return slow_.load(); }
    std::uint64_t latency_us() const noexcept { return latency_us_.load(); }
    // Whether work that calls the node directly would wait for long. A disk that is merely slower than the others is
    // not congested, so that its node still gets repaired.
    bool is_congested() const noexcept { return is_slow() && (queue_.has_backlog() || latency_us() >= congested_us); }

private:
    static constexpr std::uint64_t congested_us = 400'000;

    void note_missed_write() noexcept { missed_writes_.fetch_add(1); }
    void assign(const Assessment& assessment) noexcept {
        suspect_.store(assessment.is_suspect);
        slow_.store(assessment.is_slow);
        latency_us_.store(assessment.latency_us);
    }

    std::atomic<bool> suspect_{false};
    std::atomic<bool> slow_{false};
    std::atomic<std::uint64_t> lags_{0}, lags_repaired_{0};
    std::uint64_t lags_in_repair_ = 0;
    std::atomic<std::uint64_t> latency_us_{0};
    std::atomic<std::uint64_t> missed_writes_{0};
    mutable std::mutex mutex_{};
    Run run_{};
    NodeQueue queue_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
