// The bounded queue of requests for one node, and the threads that serve it.
// docs/decisions/0075-finish-requests-at-their-quorum.md
//
// 1. Requests are applied in the order in which they were queued. One thread at a time has the *turn*, so a read sees
//    the writes before it, and a follower receives its leader's writes in order.
// 2. A write passes the turn on when it starts waiting for its sync, and a read when it begins. Writes therefore share
//    their syncs (group commit), and reads wait for the device concurrently.
// 3. The size of the queued and running requests exceeds `bytes_max` only if there is just one. Reads cannot wait for
//    room, so a limited number of them enter a full queue without being counted.
// 4. Every request ends in exactly one call of Mailbox::deliver().
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/env/no_wait.hpp>
#include <kvilt/detail/ring/isolation/elastic_threads.hpp>
#include <kvilt/detail/ring/isolation/mailbox.hpp>
#include <kvilt/detail/ring/protocol/refuse_when_down.hpp>
#include <kvilt/env/network.hpp>

#include <condition_variable>
#include <deque>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Whether a request leaves the node's data unchanged.
constexpr bool only_reads(MessageKind kind) noexcept {
    return kind == MessageKind::read || kind == MessageKind::read_page || kind == MessageKind::group_status ||
           kind == MessageKind::make_room;
}

// Thread-safe. Threads are started on demand, and end when they are idle.
class NodeQueue {
public:
    using KeepWaiting = detail::FunctionRef<bool()>; // polled every few milliseconds

    NodeQueue(Endpoint& node, std::size_t bytes_max) : node_(node), bytes_max_(bytes_max) {
        running_.reserve(threads_max);
    }
    NodeQueue(const NodeQueue&) = delete;
    NodeQueue& operator=(const NodeQueue&) = delete;
    ~NodeQueue() {
        discard();
        std::unique_lock lock(mutex_);
        stopping_ = true;
        const auto threads = threads_.release();
        lock.unlock();
        work_.notify_all();
        for (const detail::Thread& thread : threads) thread.join();
    }

    // Whether a direct call could overtake a request that has not been applied yet.
    bool has_unapplied() const noexcept { return unapplied_.load(std::memory_order_acquire) != 0; }
    std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }
    // Whether more requests are waiting than the threads can take at once.
    bool has_backlog() const noexcept { return unapplied_.load(std::memory_order_relaxed) > threads_max; }
    // The number of writes that ended in an exception, which only running out of memory causes.
    std::uint64_t failures() const noexcept { return failures_.load(); }

    // The number of the next request to be applied if it is an update or has one behind it, and otherwise zero. Unlike
    // other requests, a leaderless update cannot move on to another replica while it is queued.
    std::uint64_t request_blocking_update() const {
        const std::lock_guard lock(mutex_);
        const std::uint64_t next = last_number_ + 1 - unapplied_.load();
        return next <= last_update_ ? next : 0;
    }

    // Copies the request into the queue. `mailbox` may be null. Returns false if there is no room and the caller has
    // stopped waiting, or if no thread can be started.
    bool push(const Message& request, const std::shared_ptr<Mailbox>& mailbox, KeepWaiting keep_waiting) {
        std::size_t cost = request.bytes() + overhead_bytes;
        std::unique_lock lock(mutex_);
        while (bytes() != 0 && bytes() + cost > bytes_max_) {
            if (only_reads(request.kind) && extra_reads_ < extra_reads_max) {
                cost = 0;
                break;
            }
            if (!keep_waiting()) return false;
            wait_until(finished_, lock, steady_us() + poll_us);
        }
        if (threads_.size() == 0 && !start_thread()) return false;
        jobs_.push_back({std::make_unique<OwnedMessage>(request), mailbox, cost, ++last_number_});
        if (request.kind == MessageKind::update && !request.dry_run && request.leader == no_node)
            last_update_ = last_number_;
        if (mailbox != nullptr) mailbox->expect();
        extra_reads_ += cost == 0;
        bytes_.fetch_add(cost, std::memory_order_relaxed);
        unapplied_.fetch_add(1);
        if (jobs_.size() == 1 && !turn_is_taken_) wake_thread();
        return true;
    }

    // Waits for the requests that have been queued so far.
    void drain(KeepWaiting keep_waiting) {
        if (bytes() == 0) return;
        std::unique_lock lock(mutex_);
        for (const std::uint64_t last = last_number_; oldest_number() <= last && keep_waiting();)
            wait_until(finished_, lock, steady_us() + poll_us);
    }

    // Drops the requests that have not started, and waits for the others. Returns whether it has dropped any write.
    bool discard() noexcept {
        std::unique_lock lock(mutex_);
        bool any_write = false;
        for (; !jobs_.empty(); jobs_.pop_front()) {
            const Job& job = jobs_.front();
            any_write = any_write || !only_reads(job.request->message().kind);
            if (job.mailbox != nullptr) job.mailbox->deliver(refusal_of(job));
            release(job);
            unapplied_.fetch_sub(1);
        }
        finished_.notify_all();
        const std::uint64_t last = last_number_;
        finished_.wait(lock, [&] { return oldest_number() > last; });
        return any_write;
    }

private:
    static constexpr std::size_t threads_max = 32, extra_reads_max = 512;
    static constexpr std::size_t overhead_bytes = 1'536; // the copy of a message, and its share of a mailbox
    static constexpr std::uint64_t poll_us = 5'000;

    struct Job {
        std::unique_ptr<OwnedMessage> request;
        std::shared_ptr<Mailbox> mailbox;
        std::size_t cost;
        std::uint64_t number;
    };

    // One job on its thread.
    struct Execution final : ReplySink, detail::SyncObserver {
        Execution(NodeQueue& of, bool wanted) : queue(of), wants_reply(wanted) {}

        void reply(const Message& message) override {
            if (wants_reply) answer = std::make_unique<OwnedMessage>(message);
        }
        void before_sync() noexcept override {
            if (!std::exchange(has_turn, false)) return;
            const std::lock_guard lock(queue.mutex_);
            queue.end_turn();
            if (!queue.jobs_.empty()) queue.wake_thread();
        }

        NodeQueue& queue;
        bool wants_reply;
        bool has_turn = true;
        std::unique_ptr<OwnedMessage> answer{};
    };

    std::unique_ptr<OwnedMessage> refusal_of(const Job& job) noexcept {
        Execution execution(*this, true);
        KVILT_TRY_BLOCK { refuse_when_down(job.request->message(), execution); }
        KVILT_CATCH(...) {} // a lost reply
        return std::move(execution.answer);
    }

    // The following functions require the lock.

    std::uint64_t oldest_number() const noexcept {
        if (!running_.empty()) return running_.front();
        return jobs_.empty() ? ~std::uint64_t{0} : jobs_.front().number;
    }
    void release(const Job& job) noexcept {
        extra_reads_ -= job.cost == 0;
        bytes_.fetch_sub(job.cost, std::memory_order_relaxed);
    }
    void end_turn() noexcept {
        turn_is_taken_ = false;
        unapplied_.fetch_sub(1);
    }
    void wake_thread() noexcept {
        if (running_.size() < threads_.size())
            work_.notify_one();
        else if (threads_.size() < threads_max)
            start_thread(); // otherwise the next thread that finishes continues
    }
    bool start_thread() noexcept {
        return threads_.start([this] { work(); });
    }

    void work() {
        std::unique_lock lock(mutex_);
        const auto has_work = [this] { return stopping_ || (!jobs_.empty() && !turn_is_taken_); };
        while (threads_.wait(work_, lock, has_work) && !stopping_) {
            const Job job = std::move(jobs_.front());
            jobs_.pop_front();
            turn_is_taken_ = true;
            running_.push_back(job.number);
            lock.unlock();
            Execution execution(*this, job.mailbox != nullptr && job.mailbox->is_open());
            execute(job.request->message(), execution);
            lock.lock();
            if (execution.has_turn) end_turn();
            std::erase(running_, job.number);
            release(job);
            finished_.notify_all();
            if (job.mailbox != nullptr) job.mailbox->deliver(std::move(execution.answer));
        }
    }

    void execute(const Message& request, Execution& execution) noexcept {
        const bool reads = only_reads(request.kind);
        if (reads && !execution.wants_reply) return;
        if (reads) execution.before_sync();
        KVILT_TRY_BLOCK { node_.receive(request, execution); }
        KVILT_CATCH(...) { failures_.fetch_add(reads ? 0 : 1); }
    }

    Endpoint& node_;
    const std::size_t bytes_max_;
    std::atomic<std::size_t> unapplied_{0}; // the jobs that are queued or have the turn
    std::atomic<std::size_t> bytes_{0};     // modified under the lock
    std::atomic<std::uint64_t> failures_{0};

    mutable std::mutex mutex_{};
    std::condition_variable work_{};
    std::condition_variable finished_{};
    std::deque<Job> jobs_{};
    std::vector<std::uint64_t> running_{}; // the numbers of the jobs that have started, in ascending order
    std::uint64_t last_number_ = 0;
    std::uint64_t last_update_ = 0;
    std::size_t extra_reads_ = 0; // see rule 3
    bool turn_is_taken_ = false;
    bool stopping_ = false;
    ElasticThreads threads_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
