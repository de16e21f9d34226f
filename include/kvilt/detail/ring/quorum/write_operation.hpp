// Quorum write of one key.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>
#include <kvilt/detail/ring/quorum/replica_set.hpp>
#include <kvilt/ring/reports.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct Commit;

// The bytes must stay valid until the operation is done.
struct WriteRequest {
    Bytes key{};
    RecordKind kind = RecordKind::put;
    Bytes value{};
    Bytes context{}; // from the read whose values this write replaces
    ConsistencyLevel level = ConsistencyLevel::standard;
    bool sync = false;
    Deadline deadline = no_deadline;
    const Cell* cell = nullptr; // if set, a policy that needs the current value stores this cell instead of making one
    // Only in rings with leaders.
    Commit* commit = nullptr;
    std::span<const std::weak_ptr<const detail::SchemaCheck>> schema_checks{};
    bool uses_reserve = false; // see RoomNeed
};

// Observer for callers that do not need the written cell.
struct IgnoredCell {
    void operator()(const std::optional<Cell>&) const noexcept {}
};

// Runs in up to three phases:
// 1. `versions` reads the newest version, if the plan requires it.
// 2. `update` has one replica create the cell, if the conflict policy needs the current one.
// 3. `write` sends the cell to every replica.
// A failure in `versions` means that nothing was written. After that, if too few replicas answer, the outcome is
// unknown.
//
// Invariants:
// 1. At most one cell is created. Another node gets the update only after the previous one has definitely refused it.
// 2. Each replica counts toward the quorum at most once, either itself or through one fallback node.
// 3. Errc::unavailable means that no node has the cell.
template <class Coordinator>
class WriteOperation final : public Operation {
public:
    using C = typename Coordinator::Conflict;
    using R = typename Coordinator::Replication;
    static constexpr std::size_t copies = R::replication_factor;

    WriteOperation(Coordinator& coordinator, const WriteRequest& request)
        : WriteOperation(coordinator, request, coordinator.placement().shard_of(request.key)) {}
    // For callers that know the shard of the key.
    WriteOperation(Coordinator& coordinator, const WriteRequest& request, ShardId shard)
        : Operation(coordinator.next_operation()), coordinator_(coordinator), request_(request), shard_(shard),
          replicas_(coordinator, shard, request.level), placement_version_(coordinator.placement().placement_version()),
          fence_epoch_(coordinator.fence_epoch()), plan_(R::write_plan(request.level, coordinator.replication())) {}

    void start() override {
        if (!plan_) return finish(std::unexpected(plan_.error()));
        const std::size_t alive = replicas_.count_alive(coordinator_);
        if (!plan_->uses_fallback_nodes) {
            const std::size_t needed = std::max(plan_->needed, plan_->versions_needed);
            if (alive < needed) return refuse(alive, needed);
        }
        if constexpr (C::needs_current_value)
            request_.cell == nullptr ? begin_update() : write_given_cell();
        else if (plan_->version_first)
            begin_versions();
        else
            stamp_and_write();
    }

    void reply(const Message& message) override {
        coordinator_.learn_from(message);
        switch (static_cast<Phase>(phase_of(message) % 4)) {
        case Phase::versions:
            return on_version(message);
        case Phase::update:
            return on_update(message);
        case Phase::write:
            return on_acknowledgement(message);
        case Phase::dry_run:
            return take_dry_run(message);
        }
    }

    // Sends the write to fallback nodes for the suspects among the replicas, if the plan allows that.
    void hedge() override {
        if (done() || phase_ != Phase::write || !plan_->uses_fallback_nodes) return;
        Message write = write_message();
        for (auto& target : replicas_.targets()) {
            if (target.state != State::asked || target.asked != target.replica ||
                !coordinator_.suspects(target.replica))
                continue;
            // The replica's own reply no longer counts afterwards, so another suspect is no improvement.
            if (const NodeId fallback = first_fallback(); fallback != no_node && !coordinator_.suspects(fallback))
                write_to(write, target, fallback);
        }
    }

    // Sends the write to fallback nodes for replicas that have not answered, if the plan allows that.
    void retry() override {
        if (!done() && phase_ == Phase::dry_run) return send_update(choose_updater(false), false);
        if (done() || phase_ != Phase::write || finish_in_reserve() || !plan_->uses_fallback_nodes) return;
        Message write = write_message();
        for (auto& target : replicas_.targets())
            if (target.state != State::answered && target.asked == target.replica) write_to_fallback(write, target);
    }

    void expire() override {
        if (done()) return;
        // A rejection with Errc::unavailable is reported as Errc::outcome_unknown, because `unavailable` guarantees
        // that nothing was written. A duplicated request may have been applied before its second copy was rejected, and
        // a hint may have been stored.
        if (phase_ == Phase::write && refusal_ && *refusal_ != Errc::unavailable && written_.replicas == 0 &&
            replicas_.count(State::asked) == 0 && updater_ == no_node)
            return fail(*refusal_, "write", "every reachable replica rejected the write: " + refusal_reason_);
        const std::string so_far = std::to_string(replicas_.counted(written_.replicas)) + " of " +
                                   std::to_string(plan_->needed) + " required nodes responded";
        if (phase_ == Phase::write ? !sent_ : phase_ == Phase::versions || !sent_)
            return fail(Errc::unavailable, "write",
                        so_far + "; nothing was written: try again when more nodes are running");
        fail(Errc::outcome_unknown, "write",
             so_far + (refusal_ ? ", and one rejected the write: " + refusal_reason_ : "") +
                 "; the write may have taken effect or may still do so: repeat it only if it is idempotent");
    }

    const WriteSummary& written() const noexcept { return written_; }
    // Returns the written cell, which may point into the request. Valid once the operation is done.
    const std::optional<Cell>& cell() const noexcept { return cell_; }

private:
    enum class Phase : std::uint8_t { versions, update, write, dry_run };
    // The update that no replica may decline has its own tag, so that a duplicate of an earlier refusal is ignored.
    static constexpr unsigned last_update_phase = 4 + static_cast<unsigned>(Phase::update);
    using Replicas = typename ReplicaSetsOf<R>::ForWrite;
    using State = typename Replicas::State;
    using Target = typename Replicas::Target;

    Message message(MessageKind kind, Phase phase) {
        return {.kind = kind,
                .placement_version = placement_version_,
                .fence_epoch = fence_epoch_,
                .operation = tag(static_cast<unsigned>(phase)),
                .shard = shard_,
                .sync = request_.sync,
                .uses_reserve = request_.uses_reserve,
                .key = request_.key};
    }

    // Returns whether the refusal concerns only the node that sent it: its storage has failed, or it has missed the
    // latest member table.
    bool is_fault_of_node(const Message& message) const noexcept {
        return is_storage_failure(*message.error) || message.placement_version < placement_version_;
    }
    // Such a node is not chosen again as the updater or as a fallback node.
    [[KVILT_NOINLINE]] void note_refusal(const Message& message) {
        if (!refusal_) refusal_reason_ = message.payload;
        if (!refusal_) refusal_ = message.error;
        if (is_fault_of_node(message)) failed_.push_back(message.from);
    }
    bool has_failed(NodeId node) const noexcept { return !failed_.empty() && among(failed_, node); }

    void refuse(std::size_t alive, std::size_t needed) {
        KVILT_ASSERT(!sent_); // invariant 3
        if (refusal_) return fail(*refusal_, "write", refusal_reason_);
        fail(Errc::unavailable, "write",
             std::to_string(alive) + " of " + replicas_.describe() + " are reachable, but " + std::to_string(needed) +
                 " are required; nothing was written");
    }

    // ---- versions

    void begin_versions() {
        phase_ = Phase::versions;
        asking_ = true; // replies may come within send()
        Message ask = message(MessageKind::read, Phase::versions);
        ask.sync = false; // a version is only compared, so it need not be durable
        for (auto& target : replicas_.targets()) {
            if (!target.alive) continue;
            replicas_.ask(target, target.replica);
            coordinator_.send(ask, target.replica, *this);
        }
        asking_ = false;
        if (versions_known()) stamp_and_write();
    }

    bool versions_known() const { return !done() && replicas_.count(State::answered) >= plan_->versions_needed; }

    [[KVILT_NOINLINE]] void on_version(const Message& message) {
        if (phase_ != Phase::versions || done()) return;
        if (replicas_.record_reply(message.from, !message.error) == nullptr || message.error) return;
        if (message.cell) coordinator_.adopt(*message.cell);
        if (!asking_ && versions_known()) stamp_and_write();
    }

    // ---- update

    // Asks only one replica at a time, because a second one would make a different cell. Once a replica has accepted
    // the request, the write depends on it. So where requests can wait in queues, each replica may decline in turn, and
    // the one that accepts leaves its sync to the next phase, in which any W replicas suffice.
    void begin_update() {
        if (!coordinator_.is_concurrent()) return send_update(choose_updater(false), false);
        const NodeId ready = choose_updater(true);
        ready != no_node ? send_update(ready, true) : begin_dry_run();
    }

    // All replicas have declined, as happens when they all start a new log segment. Any of their disks may be hung, so
    // the update goes to the first replica that completes a dry run.
    [[KVILT_NOINLINE]] void begin_dry_run() {
        phase_ = Phase::dry_run;
        Message ask = message(MessageKind::update, Phase::dry_run);
        ask.dry_run = true;
        ask.write_kind = request_.kind;
        ask.context = request_.context;
        ask.payload = request_.value;
        bool has_asked = false;
        for (const auto& target : replicas_.targets())
            if (phase_ == Phase::dry_run && target.alive && !has_failed(target.replica) &&
                !coordinator_.placement().may_lack(shard_, target.replica))
                has_asked = coordinator_.send(ask, target.replica, *this) || has_asked;
        if (!has_asked && phase_ == Phase::dry_run) send_update(choose_updater(false), false);
    }

    [[KVILT_NOINLINE]] void take_dry_run(const Message& message) {
        if (phase_ != Phase::dry_run || done() || has_failed(message.from)) return;
        if (!message.error) return send_update(message.from, false);
        if (!is_fault_of_node(message)) return;
        note_refusal(message);
        if (choose_updater(false) == no_node) send_update(no_node, false);
    }

    // Without a `chosen` replica, it asks a fallback node if the plan allows that. Errc::full may stand for a limit of
    // the key, which a fallback node would not notice. Nor can it check a version, or create the next one.
    void send_update(NodeId chosen, bool may_decline) {
        KVILT_ASSERT(!sent_ && !cell_); // invariant 1
        phase_ = Phase::update;
        const bool is_concurrent = coordinator_.is_concurrent();
        NodeId hinted_for = no_node;
        if (chosen == no_node && !C::total_order && plan_->uses_fallback_nodes && refusal_ != Errc::full) {
            hinted_for = replicas_.targets().front().replica;
            chosen = first_fallback();
        }
        if (chosen == no_node) return refuse(0, plan_->needed);
        Message ask = message(MessageKind::update, Phase::update);
        ask.hinted_for = hinted_for;
        ask.write_kind = request_.kind;
        ask.sync_deferred = is_concurrent && hinted_for == no_node;
        ask.only_if_ready = may_decline;
        ask.context = request_.context;
        ask.payload = request_.value;
        ask.deadline = request_.deadline;
        if (!may_decline && is_concurrent) ask.operation = tag(last_update_phase);
        update_tag_ = ask.operation;
        updater_ = chosen;
        sent_ = true; // even if the reply is lost
        coordinator_.send(ask, chosen, *this);
    }

    // Prefers a replica that has the whole shard, then one that is not suspect, and then the coordinator's own. With
    // `only_ready`, it considers only complete replicas that are not suspect and have not declined.
    NodeId choose_updater(bool only_ready) {
        NodeId chosen = no_node;
        int best = -1;
        for (const auto& target : replicas_.targets()) {
            if (!target.alive || has_failed(target.replica)) continue;
            const bool complete = !coordinator_.placement().may_lack(shard_, target.replica);
            if (only_ready && (!complete || target.is_suspect || target.state == State::failed)) continue;
            const int rank =
                4 * complete + 2 * !target.is_suspect + (complete && target.replica == coordinator_.self());
            if (rank <= best) continue;
            best = rank;
            chosen = target.replica;
        }
        return chosen;
    }

    [[KVILT_NOINLINE]] void on_update(const Message& message) {
        if (phase_ != Phase::update || done() || message.from != updater_ || message.operation != update_tag_) return;
        if (message.is_busy && phase_of(message) != last_update_phase) {
            for (auto& target : replicas_.targets())
                if (target.replica == updater_) target.state = State::failed;
            sent_ = false;
            return begin_update();
        }
        if (message.error == Errc::closed) { // see refuse_when_down()
            for (auto& target : replicas_.targets())
                if (target.replica == updater_) target.alive = false;
            failed_.push_back(updater_);
            sent_ = false;
            return begin_update();
        }
        if (message.error && is_fault_of_node(message)) {
            note_refusal(message);
            sent_ = false;
            return begin_update();
        }
        if (message.error) return fail(*message.error, "write", std::string(message.payload));
        if (!message.cell)
            return fail(Errc::corruption, "write", "a replica's response to an update contains no value");
        answered_.assign(*message.cell);
        cell_ = answered_.cell();
        updater_must_sync_ = message.sync_deferred;
        write_to_all();
    }

    // ---- write

    void stamp_and_write() {
        WriteStamp stamp = coordinator_.stamp();
        stamp.deadline = request_.deadline;
        auto cell = C::write(nullptr, request_.context, stamp, request_.kind, request_.value, scratch_);
        if (!cell) return finish(std::unexpected(std::move(cell).error()));
        cell_ = *cell;
        write_to_all();
    }

    [[KVILT_NOINLINE]] void write_given_cell() {
        cell_ = *request_.cell;
        write_to_all();
    }

    void write_to_all() {
        phase_ = Phase::write;
        replicas_.reset();
        Message write = write_message();
        for (auto& target : replicas_.targets()) {
            if (target.replica == updater_ && !updater_must_sync_) {
                replicas_.ask(target, target.replica);
                replicas_.record_reply(target.replica, true);
                ++written_.replicas;
            } else if (target.alive) {
                write_to(write, target, target.replica);
            } else {
                write_to_fallback(write, target);
            }
        }
        conclude();
    }

    Message write_message() {
        Message write = message(MessageKind::write, Phase::write);
        write.cell = cell_;
        return write;
    }

    void write_to(Message& write, Target& target, NodeId node) {
        write.hinted_for = node == target.replica ? no_node : target.replica;
        replicas_.ask(target, node);
        sent_ = true;
        if (!coordinator_.send(write, node, *this) && target.state == State::asked) target.state = State::failed;
    }

    // Sends the write to a healthy node in place of a replica that is down. It counts toward the quorum only if the
    // plan allows a sloppy quorum; otherwise it is just a hint.
    void write_to_fallback(Message& write, Target& target) {
        const NodeId node = first_fallback();
        if (plan_->uses_fallback_nodes)
            node == no_node ? void() : write_to(write, target, node);
        else
            send_hint(target, node == no_node ? first_other_replica(target) : node);
    }

    // Sends no hint for a removed replica, whose successor gets the write from the other replicas.
    void send_hint(const Target& target, NodeId hint_holder) {
        if (hint_holder == no_node || !coordinator_.placement().is_member(target.replica)) return;
        Message hint = write_message();
        hint.operation = 0;
        hint.hinted_for = target.replica;
        hint.sync_deferred = target.alive; // another sync for each write would slow down the replicas that keep up
        IgnoredReplies ignored;
        sent_ = true; // the hint may be delivered later
        written_.hints += coordinator_.send(hint, hint_holder, ignored);
    }

    // Both prefer nodes that are not suspect.
    NodeId first_other_replica(const Target& besides) {
        NodeId suspect = no_node;
        for (const auto& target : replicas_.targets()) {
            if (!target.alive || &target == &besides) continue;
            if (!target.is_suspect) return target.replica;
            if (suspect == no_node) suspect = target.replica;
        }
        return suspect;
    }
    NodeId first_fallback() {
        NodeId suspect = no_node;
        if (coordinator_.placement().nodes() == copies) return no_node;
        for (const NodeId node : coordinator_.placement().fallback_nodes(shard_)) {
            if (replicas_.includes(node) || has_failed(node)) continue;
            const Liveness liveness = coordinator_.liveness(node);
            if (liveness == Liveness::alive) return node;
            if (liveness == Liveness::suspect && suspect == no_node) suspect = node;
        }
        return suspect;
    }

    void on_acknowledgement(const Message& message) {
        if (phase_ != Phase::write) return;
        Target* const target = replicas_.record_reply(message.from, !message.error);
        if (target == nullptr) return;
        if (message.is_busy) return hand_off(*target);
        if (message.error) return on_rejection(message, *target);
        const bool hint = target->asked != target->replica;
        written_.hints += hint;
        if (!hint || plan_->uses_fallback_nodes) ++written_.replicas;
        conclude();
    }

    // The replica's queue is full, so it is treated as if it were down.
    [[KVILT_NOINLINE]] void hand_off(Target& target) {
        Message write = write_message();
        if (target.asked == target.replica) write_to_fallback(write, target);
    }

    // A strict quorum leaves no hint, because the replica counts its failed writes and is repaired by anti-entropy.
    [[KVILT_NOINLINE]] void on_rejection(const Message& message, Target& target) {
        note_refusal(message);
        if (message.error == Errc::full && message.from == target.replica) full_.push_back(message.from);
        if (!plan_->uses_fallback_nodes || !has_failed(message.from)) return;
        Message write = write_message();
        write_to_fallback(write, target);
    }

    // A write that one node has stored cannot be taken back, so the full replicas that its quorum needs store it in
    // their reserves. RoomCheck keeps further writes away. Returns false if there is no such replica.
    [[KVILT_NOINLINE]] bool finish_in_reserve() {
        if (full_.empty() || written_.replicas + written_.hints == 0 || std::exchange(has_used_reserve_, true))
            return false;
        Message write = write_message();
        write.uses_reserve = true;
        for (auto& target : replicas_.targets())
            if (!done() && target.state == State::failed && among(full_, target.replica))
                write_to(write, target, target.replica);
        return true;
    }

    void conclude() {
        KVILT_ASSERT(written_.replicas == replicas_.count(State::answered)); // invariant 2
        if (replicas_.counted(written_.replicas) >= plan_->needed) finish();
    }

    Coordinator& coordinator_;
    WriteRequest request_;
    ShardId shard_;
    Replicas replicas_;
    PlacementVersion placement_version_; // of the placement that chose the replicas
    std::uint64_t fence_epoch_;
    Result<WritePlan> plan_;
    Phase phase_ = Phase::versions;
    NodeId updater_ = no_node;
    std::uint64_t update_tag_ = 0;
    bool updater_must_sync_ = false; // it has the cell, but counts only after it has acknowledged it as a write
    bool sent_ = false;
    bool asking_ = false;
    std::optional<Errc> refusal_{}; // the first rejection
    std::string refusal_reason_{};
    std::vector<NodeId> failed_{};
    std::vector<NodeId> full_{}; // replicas that had no room for the cell
    bool has_used_reserve_ = false;
    std::string scratch_{}; // backing storage for the cell
    CellBuffer answered_{}; // the cell that a replica created in `update`
    std::optional<Cell> cell_{};
    WriteSummary written_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
