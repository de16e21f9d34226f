// A node's network endpoint in its ring. Messages for the node arrive here, whether it is running or down.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/control/in_flight_calls.hpp>
#include <kvilt/detail/ring/control/node_record.hpp>
#include <kvilt/detail/ring/isolation/isolated_file_system.hpp>
#include <kvilt/detail/ring/isolation/isolated_node.hpp>
#include <kvilt/detail/ring/leader/replica_pin.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/detail/ring/protocol/refuse_when_down.hpp>

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Whether the ring keeps a slow disk from delaying requests, provided that its executor dedicates threads.
template <class Ring>
inline constexpr bool isolates_disks = Ring::Threads::many && Ring::P::on_disk;

// Requires an engine of a ring that has a supervisor.
template <class Engine>
NodeDisk& isolated_disk_of(Engine& engine) {
    return *static_cast<const IsolatedFileSystem&>(*engine.disk().files).disk();
}

// The part of a NodeSlot that does not depend on the type of the node.
template <ThreadsTag Threads>
class NodeSlotBase : public Endpoint {
public:
    using CallGuard = typename InFlightCalls<Threads>::CallGuard;

    explicit NodeSlotBase(const Clock& clock) : clock_(clock) { record_.down_since_us = to_us(clock.monotonic_time()); }
    virtual ~NodeSlotBase() = default;

    void open() noexcept { in_flight_.open(); }
    // Records the time first, because other threads see the node as down while this waits for the calls in flight.
    void close() {
        if (is_running()) {
            const std::uint64_t now_us = to_us(clock_.monotonic_time());
            change_record([&](NodeRecord& record) { record.down_since_us = now_us; });
        }
        in_flight_.close();
    }

    // Thread-safe.
    NodeRecord record() const {
        const std::lock_guard lock(record_mutex_);
        count_missed_writes();
        return record_;
    }
    void change_record(detail::FunctionRef<void(NodeRecord&)> change) {
        const std::lock_guard lock(record_mutex_);
        count_missed_writes();
        change(record_);
    }
    // Returns how long the node has been down. Meaningful only while it is down.
    std::uint64_t down_us() const {
        const std::uint64_t since_us = record().down_since_us; // first, since another thread may store a later time
        return to_us(clock_.monotonic_time()) - since_us;
    }
    void set_directory(const std::string& directory) {
        change_record([&](NodeRecord& record) { record.directory = directory; });
    }
    // Records why the node could not be started.
    void set_down_reason(const Error& why) {
        change_record([&](NodeRecord& record) { record.down_reason = why; });
    }

    // Reports damage to health() and to maintenance. Ignores other errors.
    void note_error(const Error& error) {
        if (is_damage(error)) change_record([&](NodeRecord& record) { record.damage = error; });
    }

    // A thread may use member() while it holds a CallGuard that converts to true.
    InFlightCalls<Threads>& in_flight() noexcept { return in_flight_; }

    bool is_running() const noexcept { return in_flight_.is_open(); }

    // Null unless the ring isolates its disks.
    IsolatedNode* isolated() const noexcept { return Threads::many ? isolated_ : nullptr; }

    [[KVILT_ALWAYS_INLINE]] Liveness liveness() const noexcept {
        if (!is_running()) return Liveness::dead;
        if (may_be_failing_.load(std::memory_order_relaxed) && is_failing()) [[unlikely]]
            return Liveness::suspect;
        return isolated() != nullptr && isolated()->is_suspect() ? Liveness::suspect : Liveness::alive;
    }
    // Returns whether the node is running but cannot write. If so, liveness() asks again until it has recovered.
    [[KVILT_NOINLINE]] bool is_failing() const noexcept {
        const CallGuard guard(in_flight_);
        const bool failing = guard && !can_write();
        if (may_be_failing_.load() != failing) may_be_failing_.store(failing);
        return failing;
    }
    // Returns whether a call into the running node would probably block for a long time, or fail because its disk has
    // been quarantined.
    bool is_congested() const {
        if constexpr (Threads::many)
            return isolated_ != nullptr && (isolated_->is_congested() || isolated_->is_quarantined());
        return false;
    }
    // Returns whether the node's queue has dropped writes that anti-entropy has not repaired yet.
    bool lacks_dropped_writes() const {
        if (isolated() == nullptr) return false;
        const NodeRecord now = record();
        return isolated()->missed_writes() != 0 && now.dirty_epoch != now.settled_epoch;
    }

    // Stays true after a crash, until the node has closed cleanly or other nodes have synced its writes.
    bool may_have_unsynced_writes() const noexcept { return unsynced_.load() != 0; }
    void set_may_have_unsynced_writes(bool may) noexcept { unsynced_.store(may ? still_running : 0); }
    // If the node is down and may have unsynced writes, returns the number of the run that made them, and otherwise 0.
    std::uint64_t crashed_run() const noexcept {
        const std::uint64_t run = unsynced_.load();
        return run == still_running ? 0 : run;
    }
    // Has no effect if the node has restarted since crashed_run() returned `run`.
    void note_synced_elsewhere(std::uint64_t run) noexcept { unsynced_.compare_exchange_strong(run, 0); }

protected:
    void set_isolated(IsolatedNode& isolated) noexcept { isolated_ = &isolated; }

    // Resets the record for a new run. An empty `directory` keeps the recorded one.
    void record_start(bool is_first_run, bool lost_nothing, const std::string& directory) {
        change_record([&](NodeRecord& record) {
            const bool in_doubt = !is_first_run && (record.runs != 0 || !lost_nothing);
            const std::uint64_t settled = is_first_run ? record.dirty_epoch : record.settled_epoch;
            if (!directory.empty()) record.directory = directory;
            record = {.directory = std::move(record.directory),
                      .down_since_us = record.down_since_us, // the node counts as down until open()
                      .runs = record.runs + 1,
                      .dirty_epoch = record.dirty_epoch + in_doubt,
                      .settled_epoch = settled,
                      .damage = is_first_run ? std::nullopt : record.damage};
        });
    }
    void record_stop(bool has_hints) {
        change_record([&](NodeRecord& record) {
            record.down_since_us = to_us(clock_.monotonic_time());
            record.is_down_with_hints = has_hints;
            if (may_have_unsynced_writes()) unsynced_.store(record.runs);
        });
    }

private:
    static constexpr std::uint64_t still_running = ~std::uint64_t{0};

    virtual bool can_write() const noexcept = 0; // requires a CallGuard

    void count_missed_writes() const noexcept {
        if (isolated() == nullptr) return;
        const std::uint64_t missed = isolated()->missed_writes();
        record_.dirty_epoch += missed - std::exchange(counted_misses_, missed);
    }

    mutable InFlightCalls<Threads> in_flight_{};
    mutable typename Threads::template Atomic<bool> may_be_failing_{false};
    std::atomic<std::uint64_t> unsynced_{0}; // still_running, or the result of crashed_run()
    IsolatedNode* isolated_ = nullptr;
    const Clock& clock_;
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename Threads::Mutex record_mutex_{};
    mutable NodeRecord record_{};
    mutable std::uint64_t counted_misses_ = 0;
};

// A node that is down refuses updates and ignores other requests. Messages may arrive from any thread, but attach() and
// detach() need external synchronization.
template <class Ring>
class NodeSlot final : public NodeSlotBase<typename Ring::Threads> {
public:
    using Base = NodeSlotBase<typename Ring::Threads>;
    using typename Base::CallGuard;

    using Base::Base;

    // Gives the slot a queue. Call this before the first message.
    IsolatedNode& isolate(std::size_t queue_bytes_max)
        requires isolates_disks<Ring>
    {
        this->set_isolated(isolation_.emplace(*this, queue_bytes_max));
        return *isolation_;
    }

    // The threads of the queue have no ClientRequest, so they take the direct path.
    void receive(const Message& request, ReplySink& sink) override {
        if constexpr (isolates_disks<Ring>)
            if (ClientRequest* const client = ClientRequest::current()) {
                if (!receive_without_waiting(request, sink)) isolation_->defer(request, sink, *client);
                return;
            }
        if (const CallGuard guard(this->in_flight()); guard) return member_->receive(request, sink);
        refuse_when_down(request, sink);
    }

    // Installs a running node. It becomes reachable immediately if `opens` is set, and otherwise after open().
    void attach(std::unique_ptr<Member<Ring>> member, bool opens = true) {
        member_ = std::move(member);
        if constexpr (Ring::P::durable) this->set_may_have_unsynced_writes(!member_->engine().syncs({}));
        std::string directory;
        if constexpr (Ring::P::on_disk) directory = member_->engine().disk().directory;
        this->record_start(member_->metadata().is_first_run(), member_->metadata().lost_nothing(), directory);
        if constexpr (isolates_disks<Ring>)
            if (isolation_) isolation_->begin_run(isolated_disk_of(member_->engine()).shared_from_this());
        if (opens) this->open();
    }

    // Undoes detach(). The node has missed writes in the meantime.
    void reattach(std::unique_ptr<Member<Ring>> member) {
        NodeRecord before = this->record();
        attach(std::move(member));
        this->change_record([&](NodeRecord& record) {
            before.down_reason.reset();
            before.is_down_with_hints = false;
            before.runs = record.runs;
            before.dirty_epoch = record.dirty_epoch + 1;
            record = before;
        });
    }

    // Closes the slot, waits for calls in flight, and returns the node, or null if it was down.
    std::unique_ptr<Member<Ring>> detach() {
        if constexpr (isolates_disks<Ring>)
            if (isolation_) isolation_->discard();
        this->close();
        if constexpr (Ring::has_commits) pins_.unset_all();
        if constexpr (isolates_disks<Ring>)
            if (isolation_) isolation_->end_run();
        if (member_ != nullptr) this->record_stop(member_->hints().count() != 0);
        return std::move(member_);
    }

    // Calls act(Member&) and returns true if the node is running.
    template <class Act>
    bool with(Act act) {
        const CallGuard guard(this->in_flight());
        if (guard) act(*member_);
        return static_cast<bool>(guard);
    }
    // For threads with a CallGuard, and for the thread that attaches and detaches the node.
    Member<Ring>* member() noexcept { return member_.get(); }

    auto& pins() noexcept { return pins_; }

private:
    struct NoIsolation {};
    struct NoPins {};

    bool can_write() const noexcept override { return member_->can_write(); }

    // Returns false if the request has had no effect, and must be queued.
    [[KVILT_ALWAYS_INLINE]] bool receive_without_waiting(const Message& request, ReplySink& sink) {
        const CallGuard guard(this->in_flight());
        if (!guard) {
            refuse_when_down(request, sink);
            return true;
        }
        const bool is_durable = member_->engine().syncs({.sync = request.sync});
        if (!isolation_->may_try(request, is_durable)) return false;
        const detail::NoWait no_wait(is_durable);
        member_->receive(request, sink);
        return !no_wait.must_repeat();
    }

    std::unique_ptr<Member<Ring>> member_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<Ring::has_commits, ReplicaPins<engine::EngineOf<typename Ring::P>>,
                                                   NoPins> pins_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<isolates_disks<Ring>, std::optional<IsolatedNode>, NoIsolation>
        isolation_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
