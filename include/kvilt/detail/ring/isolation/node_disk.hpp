// Runs the calls to one node's disk on threads of their own, so that a caller can stop waiting for them.
// docs/decisions/0075-finish-requests-at-their-quorum.md
//
// A thread that is stuck in the kernel cannot be cancelled, and keeps every lock that it holds. The I/O threads of this
// class hold no locks and use no memory of the engine. A hung disk can therefore be *quarantined*: all calls fail at
// once, and the engine unwinds as it does after any I/O error.
//
// 1. A quarantine is permanent. To the files, it looks like a process crash with some system calls still in progress.
// 2. A call owns everything that it uses, because it may outlive its caller, the engine and the ring.
// 3. The lock on the directory is released only after the last call has returned, so that no late write can reach the
//    files of the next engine.
#pragma once

#include <kvilt/detail/env/no_wait.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/ring/isolation/client_request.hpp>
#include <kvilt/detail/ring/isolation/elastic_threads.hpp>
#include <kvilt/detail/ring/isolation/write_lane.hpp>
#include <kvilt/env/file_system.hpp>
#include <kvilt/replication/concept.hpp>

#include <array>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The time in microseconds that a failure drill adds to each call that reaches the device.
using InjectedDelay = std::atomic<std::uint64_t>;

// Thread-safe. Must be owned by a shared_ptr, and shut_down() must be called before the last outside owner releases it.
class NodeDisk : public std::enable_shared_from_this<NodeDisk> {
public:
    enum class CallKind : std::uint8_t {
        sync,
        buffered, // normally touches only the page cache, so drills do not delay it
        other,
    };

    // The supervisor quarantines a disk that holds up a client's thread for this long while the others respond. If they
    // do not, the client quarantines it at its request timeout.
    static constexpr std::uint64_t client_patience_us = 1'000'000;

    NodeDisk(std::string directory, std::shared_ptr<const InjectedDelay> delay_us, std::shared_ptr<WriteLanes> lanes,
             const replication::SlowDiskOptions& options)
        : directory_(std::move(directory)), delay_us_(std::move(delay_us)),
          request_timeout_us_(to_us(options.request_timeout)), writes_inline_(options.write_on_calling_thread),
          lanes_(std::move(lanes)) {}

    const std::string& directory() const noexcept { return directory_; }

    // Calls act(), which returns a Result, on an I/O thread. Fails with quarantine_error() if the disk is quarantined
    // first.
    template <class Act>
    auto run(CallKind kind, Act act) -> decltype(act()) {
        if (is_quarantined()) return quarantine_error();
        const auto call = std::make_shared<CallOf<Act>>(kind, std::move(act));
        if (!submit_and_wait(call)) return quarantine_error();
        if (call->thrown) std::rethrow_exception(call->thrown);
        if (!call->result) return quarantine_error();
        return std::move(*call->result);
    }

    // Like run(), for a query that cannot report an error. Returns `otherwise` if it fails.
    template <class Value, class Query>
    Value query(Value otherwise, Query ask) noexcept {
        KVILT_TRY_BLOCK {
            if (auto answer = run(CallKind::buffered, [ask] { return Result<Value>(ask()); }); answer.ok())
                return std::move(*answer);
        }
        KVILT_CATCH(...) {}
        return otherwise;
    }

    // The fast path for a write on a client's thread. Returns nothing if the caller must use run() instead.
    std::optional<Result<void>> write_for_client(const std::shared_ptr<File>& file, std::uint64_t offset, Bytes bytes) {
        if (writes_inline_ && !detail::NoWait::is_durable())
            return run_inline([&] { return file->write_at(offset, bytes); });
        WriteLane* const lane = is_quarantined() ? nullptr : lanes_->post(*file, offset, bytes);
        if (lane == nullptr) return std::nullopt;
        if (lane->spin_for_result() || lane->sleep_for_result(client_poll_us) || wait_for_lane(*lane, file))
            return lane->take_result();
        return Result<void>(quarantine_error());
    }

    // Destroys `file` on an I/O thread, even after a quarantine, because closing a file can wait for the device.
    void dispose(std::shared_ptr<void> file) noexcept {
        if (file == nullptr) return;
        KVILT_TRY_BLOCK {
            auto close = [file = std::move(file)] { return Result<void>(); };
            submit_and_wait(std::make_shared<CallOf<decltype(close)>>(CallKind::buffered, std::move(close)));
        }
        KVILT_CATCH(...) {} // unwinding has closed the file
    }

    // Calls act() on this thread. If that gets stuck, the stall is measured, but a quarantine cannot end it.
    template <class Act>
    Result<void> run_inline(Act act) {
        if (is_quarantined()) return quarantine_error();
        struct Counted {
            ~Counted() { disk.inline_ended_.fetch_add(1); }
            NodeDisk& disk;
        } const counted{*this};
        inline_begun_.fetch_add(1);
        return act();
    }

    // Lets probe() use the file system of the engine that has locked the directory.
    void set_probe_target(std::shared_ptr<FileSystem> files) {
        const std::lock_guard lock(mutex_);
        probe_target_ = std::move(files);
    }

    // Starts measuring the disk in the background, unless it has synced within the last `interval_us`. The probe writes
    // a file of its own: syncing a clean file may not reach the device, and syncing one of the engine's files could
    // consume an error that the engine must see.
    void probe(std::uint64_t interval_us) {
        std::unique_lock lock(mutex_);
        if (probe_target_ == nullptr || is_quarantined() || !probe_.expired() ||
            steady_us() < last_sync_us_ + interval_us)
            return;
        const auto write_and_sync = [files = probe_target_,
                                     name = detail::join_path(directory_, "latency-probe")]() -> Result<void> {
            std::string path = name;
            KVILT_TRY_ASSIGN(file, detail::create_temporary(*files, path));
            if (file->write_at(0, "kvilt")) (void)file->sync();
            file.reset();
            return files->remove(path);
        };
        const auto call = std::make_shared<CallOf<decltype(write_and_sync)>>(CallKind::sync, write_and_sync);
        probe_ = call;
        (void)submit(call);
    }

    // Runs check() on an I/O thread, and waits briefly for its answer. If that is late, or the previous check is still
    // stuck, returns the last answer instead, or true if there is none. Every call must ask the same question.
    bool poll(std::function<bool()> check) {
        const auto ask = [this, check = std::move(check)] { return polled_.exchange(check()); };
        const auto call = std::make_shared<CallOf<decltype(ask)>>(CallKind::buffered, ask);
        std::unique_lock lock(mutex_);
        const auto previous = poll_.lock();
        const std::uint64_t until_us = call->began_us + poll_wait_us;
        const bool is_stuck = previous && !previous->has_ended && previous->began_us + poll_wait_us <= call->began_us;
        if (is_stuck || is_quarantined() || !submit(call)) return polled_.load();
        if (!previous || previous->has_ended) poll_ = call;
        while (!call->has_ended && steady_us() < until_us) wait_until(call->ended, lock, until_us);
        return polled_.load();
    }

    // Waits for the calls in progress, and releases `lock`. After a quarantine, the last of those calls releases it
    // instead.
    void unlock_directory(std::shared_ptr<DirectoryLock> directory_lock) noexcept {
        std::unique_lock lock(mutex_);
        std::shared_ptr<FileSystem> probed = std::move(probe_target_);
        idle_.wait(lock, [this] { return calls_.empty() || is_quarantined(); });
        if (!calls_.empty()) parked_lock_ = std::move(directory_lock);
        lock.unlock();
        dispose(std::move(probed));
        dispose(std::move(directory_lock));
    }

    struct Measurement {
        std::uint64_t stalled_us = 0;     // for how long the oldest call has made no progress
        std::uint64_t latency_us = 0;     // the median of the last syncs, or stalled_us if that is longer
        std::uint64_t client_wait_us = 0; // for how long a client's thread has been waiting for one call
    };
    // Call this regularly, because it notices a stuck inline call only by comparing two measurements, and takes a long
    // gap between them for a suspension of the process.
    Measurement measure() {
        const std::lock_guard lock(mutex_);
        const std::uint64_t now_us = steady_us();
        const std::uint64_t ended = inline_ended_.load();
        if (std::exchange(inline_seen_, ended) != ended || inline_begun_.load() == ended)
            inline_stall_ = PolledStopwatch(now_us);
        std::uint64_t since_us = now_us - inline_stall_.elapsed_us(now_us);
        std::uint64_t client_since_us = now_us;
        for (const auto& call : calls_) {
            const std::uint64_t began_us = now_us - call->age.elapsed_us(now_us);
            if (call->is_for_client) client_since_us = std::min(client_since_us, began_us);
            // A large sync may take long on a healthy disk, which completes small ones meanwhile. But the sync of a
            // single file can also hang, so the others count as progress only for a while.
            const std::uint64_t progress_us = call->kind == CallKind::sync ? last_sync_us_ : 0;
            since_us = std::min(since_us, std::clamp(progress_us, began_us, began_us + sync_credit_us));
        }
        auto sorted = sync_us_;
        std::sort(sorted.begin(), sorted.end());
        return {now_us - since_us, std::max(now_us - since_us, sorted[sorted.size() / 2]), now_us - client_since_us};
    }

    void quarantine() noexcept {
        const std::lock_guard lock(mutex_);
        quarantined_.store(true);
        for (const auto& call : calls_) call->ended.notify_one();
        idle_.notify_all();
    }
    bool is_quarantined() const noexcept { return quarantined_.load(); }
    // Whether calls from before the quarantine are still in progress.
    bool is_hung() const {
        const std::lock_guard lock(mutex_);
        return is_quarantined() && (!calls_.empty() || has_inline_call());
    }
    bool has_inline_call() const noexcept {
        const std::uint64_t ended = inline_ended_.load();
        return inline_begun_.load() != ended;
    }
    std::unexpected<Error> quarantine_error() const {
        return std::unexpected(Error{Errc::io, os::timed_out, "wait for the disk", directory_});
    }

    // Ends the I/O threads. If one is stuck, they are detached instead, and end when their calls have returned.
    void shut_down() noexcept {
        std::unique_lock lock(mutex_);
        idle_.wait(lock, [this] { return calls_.empty() || is_quarantined(); });
        const bool is_stuck = !calls_.empty();
        stopping_ = true;
        probe_target_.reset();
        std::vector<detail::Thread> threads = threads_.release();
        lock.unlock();
        lanes_.reset();
        work_.notify_all();
        for (detail::Thread& thread : threads) is_stuck ? thread.detach() : thread.join();
    }

private:
    static constexpr std::size_t threads_max = 64;
    static constexpr std::uint64_t sync_credit_us = 2'000'000;
    static constexpr std::uint64_t client_poll_us = 10'000;
    static constexpr std::uint64_t poll_wait_us = 50'000;

    struct Call {
        explicit Call(CallKind of) : kind(of) {}
        virtual ~Call() = default;
        virtual void execute() noexcept {} // a plain Call stands for a write that runs in a lane
        virtual void drop_result() noexcept {}

        CallKind kind;
        std::uint64_t began_us = steady_us();
        PolledStopwatch age{began_us}; // polled by measure()
        bool is_for_client = detail::NoWait::is_active() || ClientRequest::current() != nullptr;
        bool has_ended = false;
        std::condition_variable ended{};
    };
    template <class Act>
    struct CallOf final : Call {
        CallOf(CallKind of, std::remove_const_t<Act> given) : Call(of), act(std::move(given)) {}
        void execute() noexcept override {
            KVILT_TRY_BLOCK { result.emplace((*act)()); }
            KVILT_CATCH(...) { thrown = std::current_exception(); }
            act.reset(); // this may close a file
        }
        void drop_result() noexcept override { result.reset(); }

        std::optional<std::remove_const_t<Act>> act;
        std::optional<std::invoke_result_t<Act&>> result{};
        std::exception_ptr thrown{};
    };

    // Requires the lock. Returns false if there is no I/O thread and none can be started.
    bool submit(const std::shared_ptr<Call>& call) {
        if (waiting_.size() >= threads_.idle() && threads_.size() < threads_max)
            threads_.start([self = shared_from_this()] { self->work(); }); // or the existing threads take the call
        if (threads_.size() == 0) return false;
        calls_.reserve(calls_.size() + 1);
        waiting_.push_back(call);
        calls_.push_back(call);
        work_.notify_one();
        return true;
    }

    // Returns false if the disk was quarantined before the call ended.
    bool submit_and_wait(const std::shared_ptr<Call>& call) {
        std::unique_lock lock(mutex_);
        if (!submit(call)) {
            lock.unlock();
            call->execute();
            return true;
        }
        if (!call->is_for_client) {
            call->ended.wait(lock, [&] { return call->has_ended || is_quarantined(); });
            return call->has_ended;
        }
        PolledStopwatch waited = begin_client_wait();
        while (!call->has_ended && !is_quarantined()) {
            if (const std::uint64_t now_us = steady_us(); waited.elapsed_us(now_us) < request_timeout_us_) {
                wait_until(call->ended, lock, now_us + client_poll_us);
                continue;
            }
            lock.unlock();
            quarantine();
            return false;
        }
        return call->has_ended;
    }

    // The wait also counts towards the timeout of the client's request.
    static PolledStopwatch begin_client_wait() noexcept {
        if (ClientRequest* const request = ClientRequest::current()) (void)request->deadline_us();
        return PolledStopwatch(steady_us());
    }

    // Waits for a write that is slow, and lets measure() see it. Returns false if the disk was quarantined first.
    [[KVILT_NOINLINE]] bool wait_for_lane(WriteLane& lane, const std::shared_ptr<File>& file) {
        std::shared_ptr<Call> call;
        std::function<void()> on_return;
        KVILT_TRY_BLOCK {
            call = std::make_shared<Call>(CallKind::buffered);
            on_return = [self = shared_from_this(), call, kept = file]() mutable {
                kept.reset();
                std::unique_lock lock(self->mutex_);
                self->finish(call, lock);
            };
            const std::lock_guard lock(mutex_);
            calls_.push_back(call);
        }
        KVILT_CATCH(...) { // without memory, the write cannot be left behind
            while (!lane.sleep_for_result(client_poll_us)) {
            }
            return true;
        }
        PolledStopwatch waited = begin_client_wait();
        while (!is_quarantined() && !lane.sleep_for_result(client_poll_us))
            if (waited.elapsed_us(steady_us()) >= request_timeout_us_) quarantine();
        if (is_quarantined() && lane.abandon(std::move(on_return))) return false;
        std::unique_lock lock(mutex_);
        finish(call, lock);
        return true;
    }

    void work() {
        std::unique_lock lock(mutex_);
        while (threads_.wait(work_, lock, [this] { return stopping_ || !waiting_.empty(); }) && !waiting_.empty()) {
            const std::shared_ptr<Call> call = std::move(waiting_.front());
            waiting_.pop_front();
            lock.unlock();
            if (call->kind != CallKind::buffered) delay(*call);
            call->execute();
            lock.lock();
            if (is_quarantined()) { // the caller may have left, and the result may be a file whose closing hangs
                lock.unlock();
                call->drop_result();
                lock.lock();
            }
            finish(call, lock);
        }
    }

    // Reads the delay again and again, so that a drill can end a hang.
    void delay(const Call& call) const {
        constexpr std::uint64_t step_us = 10'000;
        for (;;) {
            const std::uint64_t wanted_us = delay_us_->load();
            const std::uint64_t waited_us = wanted_us == 0 ? 0 : steady_us() - call.began_us;
            if (waited_us >= wanted_us) return;
            std::this_thread::sleep_for(std::chrono::microseconds(std::min(wanted_us - waited_us, step_us)));
        }
    }

    void finish(const std::shared_ptr<Call>& call, std::unique_lock<std::mutex>& lock) {
        while (calls_.size() == 1 && parked_lock_ != nullptr) { // releasing it is a system call, which may hang too
            std::shared_ptr<DirectoryLock> parked = std::move(parked_lock_);
            lock.unlock();
            parked.reset();
            lock.lock();
        }
        if (call->kind == CallKind::sync) {
            last_sync_us_ = steady_us();
            sync_us_[syncs_++ % sync_us_.size()] = last_sync_us_ - call->began_us;
        }
        std::erase(calls_, call);
        call->has_ended = true;
        call->ended.notify_one();
        if (calls_.empty()) idle_.notify_all();
    }

    const std::string directory_;
    const std::shared_ptr<const InjectedDelay> delay_us_;
    const std::uint64_t request_timeout_us_;
    const bool writes_inline_;
    std::shared_ptr<WriteLanes> lanes_; // null after shut_down()
    std::atomic<bool> quarantined_{false};
    std::atomic<bool> polled_{true};
    std::atomic<std::uint64_t> inline_begun_{0};
    std::atomic<std::uint64_t> inline_ended_{0};

    mutable std::mutex mutex_{}; // guards all of the following, and is never held during a call
    std::condition_variable work_{};
    std::condition_variable idle_{};
    std::deque<std::shared_ptr<Call>> waiting_{};
    std::vector<std::shared_ptr<Call>> calls_{}; // waiting or running
    ElasticThreads threads_{};
    bool stopping_ = false;
    std::shared_ptr<DirectoryLock> parked_lock_{};
    std::shared_ptr<FileSystem> probe_target_{};
    std::weak_ptr<Call> probe_{}, poll_{};
    std::array<std::uint64_t, 3> sync_us_{}; // the durations of the last syncs
    std::size_t syncs_ = 0;
    std::uint64_t last_sync_us_ = 0; // when the last sync ended
    std::uint64_t inline_seen_ = 0;  // inline_ended_ at the last measurement
    PolledStopwatch inline_stall_{steady_us()};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
