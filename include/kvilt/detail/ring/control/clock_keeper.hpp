// Keeps the TTL clock of a ring on the disks of its nodes.
// docs/decisions/0122-expire-by-one-ring-wide-clock.md
// docs/decisions/0129-keep-the-ttl-clock-without-leaders-too.md
#pragma once

#include <kvilt/detail/ring/control/ring_core.hpp>
#include <kvilt/detail/ring/isolation/client_request.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Sends a clock record to all running nodes. Like the clock itself, it ignores cut links. Requires a gate pass.
class ClockWrite final : public Operation {
public:
    // Waits for at least `needed` nodes. Beyond a majority, it waits only briefly for suspects.
    ClockWrite(RingCore& ring, Bytes record, std::size_t needed = 0)
        : Operation(0), ring_(ring), record_(record), needed_(needed) {}

    // Whether the chosen nodes suffice to serve any shard. Without leaders, a single node can, at level::one.
    static bool have_quorum(const RingCore& ring, detail::FunctionRef<bool(NodeId)> is_chosen) {
        const RingTraits& traits = ring.traits();
        if (!traits.has_leader) return std::ranges::any_of(ring.members(), is_chosen);
        const std::size_t quorum = std::min<std::size_t>(traits.write.needed, traits.copies / 2 + 1);
        for (ShardId shard = 0; shard < ring.placement().shards(); ++shard)
            if (std::cmp_greater_equal(std::ranges::count_if(ring.placement().replicas(shard), is_chosen), quorum))
                return true;
        return false;
    }

    void start() override {
        for (const NodeId node : members_)
            (void)ring_.network().send({.kind = MessageKind::save_clock, .from = node, .to = node, .payload = record_},
                                       *this);
    }
    void reply(const Message& message) override {
        if (!message.is_busy) (message.error ? failed_ : saved_).push_back(message.from);
        hedge();
    }
    // Waits for a majority of every shard, but not for suspects if other shards can do without them. Without leaders,
    // it also waits for a write quorum, which every read meets, but only briefly once any node has the record.
    void hedge() override {
        const auto has_answered = [this](NodeId node) { return among(saved_, node) || among(failed_, node); };
        const RingTraits& traits = ring_.traits();
        const bool is_patient = traits.has_leader || steady_us() - began_us_ < patience_us;
        if (needed_ != 0) {
            const bool awaits_suspects = is_patient || needed_ <= traits.copies / 2 + 1;
            const auto may_answer = [&](NodeId node) {
                const Liveness liveness = ring_.liveness(node);
                return !has_answered(node) &&
                       (awaits_suspects ? liveness != Liveness::dead : liveness == Liveness::alive);
            };
            if (saved() >= needed_ || std::ranges::none_of(members_, may_answer)) finish();
            return;
        }
        const auto is_awaited = [&](NodeId node) {
            return is_patient && ring_.liveness(node) == Liveness::alive && !has_answered(node);
        };
        const std::size_t missing = members_.size() - saved_.size();
        if ((2 * missing < traits.copies && (traits.has_leader || missing + traits.write.needed <= traits.copies)) ||
            (std::ranges::none_of(members_, is_awaited) && is_saved()))
            finish();
    }
    void expire() override { finish(); }

    bool is_saved() const {
        return have_quorum(ring_, [this](NodeId node) { return among(saved_, node); });
    }
    std::size_t saved() const noexcept { return saved_.size(); }

    void run_to_end() {
        std::optional<ClientRequest> request;
        if (ring_.supervisor() != nullptr)
            request.emplace(*this, ClientRequest::Kind::write, ring_.supervisor()->timers());
        start();
        if (request && !done()) request->wait();
    }

private:
    // Nodes are suspected only if most others are faster, so a hung majority never is.
    static constexpr std::uint64_t patience_us = 1'000'000;

    RingCore& ring_;
    Bytes record_;
    std::size_t needed_;
    std::uint64_t began_us_ = steady_us();
    std::vector<NodeId> members_ = ring_.members(), saved_{}, failed_{};
};

// The ring has one engine::ExpiryClock, and the metadata record `clock` of its nodes takes the place of the CLOCK file.
//
// 1. A time is durable once a majority of every shard's replicas has synced a record that covers it. A shard that has
//    lost its majority does not hold up the others: it suffices that all working nodes have, if they can serve a shard.
//    With neither leaders nor a WAL, a sync would be a flush, so the record is only as durable as every other write.
// 2. On a full disk, the record uses the reserve. If even that fails, the time does not become durable.
// 3. The record with the highest version supersedes the others. A version is the time of writing, made unique.
// 4. A node gets the latest record before it starts, so a new disk replaces the copy on a lost one. If the node has a
//    later record, the clock moves forward first, because the node may have dropped cells by it.
// 5. Cells are hidden, dropped or replaced by tombstones only by the durable time, so none of that needs a sync. A
//    request that meets a cell which has expired since then fails with Errc::clock_ahead and has no effect. Its client
//    persists the clock and repeats it.
// 6. Without leaders, one node can suffice for rule 1, and reads that need more of them consult ClockCopies.
//
// Thread-safe.
class ClockKeeper final : engine::ClockStorage, ClockCopies::Writer {
public:
    explicit ClockKeeper(RingCore& ring) : ring_(ring) {
        if (is_stored_) clock().store_in(*this);
        copies().writer = this;
    }

    // ---- Starting and stopping nodes

    // While the ring opens, call learn() for all nodes, then share_with() for each, and resume() after they have
    // synced.
    Result<void> learn(const NodeMetadata& metadata) {
        if (!is_stored_) return {};
        KVILT_TRY_ASSIGN(record, metadata.read_text("clock"));
        const std::lock_guard lock(mutex_);
        if (ClockRecord::version(record) > ClockRecord::version(record_)) learned_ = record_ = record;
        return {};
    }
    // Does not sync. If the write fails, maintain() repeats it.
    void share_with(NodeMetadata& metadata) { (void)metadata.save_clock(latest()); }
    void resume() {
        std::unique_lock lock(mutex_);
        const std::string learned = std::exchange(learned_, {});
        lock.unlock();
        if (!learned.empty() && clock().started()) { // only the starting node has it, and may have removed values by it
            note_saved_on(1);
            copies().use(ClockRecord::version(learned));
        }
        if (!learned.empty()) clock().restore(ClockRecord::state(learned), ClockRecord::version(learned));
        if (is_in_use()) clock().start();
    }

    // Call when the ring shuts down, before share_with(). The next run then need not jump ahead.
    void settle() {
        if (is_stored_ && is_in_use() && clock().started() && has_quorum()) next_record(clock().freeze());
    }

    // ---- The running ring

    // Call before a write with this deadline, which may be no_deadline, once the ring uses TTLs.
    void before_write(Deadline deadline) {
        if (!is_stored_) return;
        if (!is_busy_.load(std::memory_order_relaxed)) is_busy_.store(true);
        if (ring_.supervisor() == nullptr && is_due(next_tick_us_)) tick(); // the ring may have no thread for it
        if (deadline == no_deadline) return;
        const RequestGate::Pass pass(ring_.gate());
        clock().note_deadline(clock().now(), deadline);
    }

    // Writes the current time to the working nodes without a sync, which a backup of their files does not need.
    void write_unsynced() {
        if (!is_stored_ || !is_in_use()) return;
        const auto short_timeout = ring_.scoped_timeout();
        const std::lock_guard members(ring_.members_mutex()); // or maintain() would sync the nodes that come last
        std::unique_lock lock(mutex_); // or a concurrent save() could be superseded by a record that covers less
        const std::uint64_t version = ClockRecord::version(record_);
        const Deadline now = clock().now();
        const std::string state = clock().extend(version != 0 ? ClockRecord::state(record_) : Bytes());
        const std::string record = record_ = ClockRecord::encode(std::max(now, version + 1), state);
        lock.unlock();
        each_working([&](Replica& replica) { (void)replica.metadata().save_clock(record); });
    }

    // Does for all engines what the timer does for an unreplicated one, at most once a second. Returns true if an
    // engine without a worker thread has more to do. These two need external synchronization.
    bool maintain() {
        if (!is_in_use() || (!is_due(next_maintenance_us_) && !has_more_)) return false;
        if (!ring_.traits().has_tables) reclaim(); // finds out when new segments are due
        if (is_stored_) tick();
        return has_more_ = reclaim();
    }
    void make_maintenance_due() noexcept { next_maintenance_us_.store(0); }

private:
    engine::ReplicaClock::Source& clock() const noexcept { return ring_.ttl_state().clock->source(); }
    ClockCopies& copies() const noexcept { return ring_.ttl_state().clock_copies; }
    bool is_in_use() const noexcept { return ring_.ttl_state().in_use(); }
    bool has_quorum() const {
        return ClockWrite::have_quorum(ring_, [this](NodeId node) { return ring_.is_running(node); });
    }

    bool is_due(std::atomic<std::uint64_t>& next_us) const {
        const std::uint64_t now_us = ring_.now_us();
        return now_us >= next_us.load() && now_us >= next_us.exchange(now_us + to_us(1s));
    }

    std::string latest() {
        const std::lock_guard lock(mutex_);
        return record_;
    }
    std::string next_record(Bytes state) {
        const Deadline now = clock().now();
        const std::lock_guard lock(mutex_);
        return record_ = ClockRecord::encode(std::max(now, ClockRecord::version(record_) + 1), state);
    }

    // The caller has taken its gate pass before the clock's lock, for which other holders of a pass may wait.
    bool save(Bytes state) override {
        if (!has_quorum()) return false;
        const std::string record = next_record(state);
        ClockWrite write(ring_, record);
        write.run_to_end();
        if (write.is_saved()) note_saved_on(write.saved());
        return write.is_saved();
    }
    void note_saved_on(std::size_t nodes) {
        if (ring_.traits().has_leader) return;
        const Deadline durable = clock().durable_now();
        const std::lock_guard lock(mutex_);
        copies().note_only_on(nodes, durable);
    }

    // Does not take the clock's lock, so requests that need only one node do not wait for it.
    bool copy_to(std::size_t nodes) override {
        const Deadline durable = clock().durable_now();
        const std::string record = latest();
        ClockWrite write(ring_, record, nodes);
        write.run_to_end();
        const std::lock_guard lock(mutex_);
        copies().note_latest_on(write.saved(), record == record_ ? no_deadline : durable);
        return write.saved() >= nodes;
    }

    void each_working(detail::FunctionRef<void(Replica&)> act) const {
        for (const ReplicaSlot* const slot : ring_.all_slots())
            if (const auto replica = slot->enter(); replica && !slot->is_congested()) act(*replica);
    }

    void tick() {
        const std::string record = latest();
        const bool is_busy = is_busy_.exchange(false);
        Deadline due = 0;
        each_working([&](Replica& replica) {
            NodeMetadata& metadata = replica.metadata();
            if (metadata.clock_version() < ClockRecord::version(record) && metadata.save_clock(record) &&
                ring_.traits().syncs_clock)
                (void)metadata.make_durable();
            if (ring_.traits().has_leader) due = std::max(due, replica.storage().latest_expiry(clock().now(), is_busy));
        });
        const RequestGate::Pass pass(ring_.gate());
        clock().tick();
        clock().persist(due);
    }

    bool reclaim() const {
        if (!ring_.traits().has_leader) return false; // see ExpiryReclaimer
        bool has_more = false;
        each_working([&](Replica& replica) { has_more |= replica.storage().reclaim_expired(); });
        return has_more;
    }

    RingCore& ring_;
    const bool is_stored_ = ring_.traits().is_on_disk;
    std::atomic<std::uint64_t> next_tick_us_{0}, next_maintenance_us_{0};
    std::atomic<bool> is_busy_{false}; // a client has written since the last tick
    bool has_more_ = false;
    std::mutex mutex_{}; // guards the two fields below, and changes of copies()
    std::string record_{};
    std::string learned_{}; // from a node, and not yet known to the clock
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
