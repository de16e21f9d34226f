// Quorum read of one key.
#pragma once

#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>
#include <kvilt/detail/ring/quorum/expired_values.hpp>
#include <kvilt/detail/ring/quorum/replica_set.hpp>

#include <array>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Counts the nodes that took part in a read.
struct ReadSummary {
    std::size_t replies = 0;
    std::size_t repaired = 0; // replicas to which the read sent a newer cell
};

enum class ReadFor : bool { value, removal };

// Runs in up to three steps:
// 1. `read` asks as many replicas as the quorum needs, and more if some do not answer.
// 2. `write_back` sends the joined cell to enough replicas before the read returns. It runs if the plan requires it, or
//    if the read finds an expired value.
// 3. Read repair then sends the joined cell to the replicas that returned stale data.
//
// A fallback node has only the writes of the current outage. It can supply a value, but cannot show that there is no
// other. So "absent", level `all` and the read before a removal need a quorum of *witnesses*: the key's own replicas,
// and fallback nodes with a cell that supersedes all earlier ones. A merged value, such as a counter, needs one
// witness.
template <class Coordinator>
class ReadOperation final : public Operation {
public:
    using C = typename Coordinator::Conflict;
    using R = typename Coordinator::Replication;
    static constexpr std::size_t copies = R::replication_factor;

    // `key` must stay valid until the operation is done.
    ReadOperation(Coordinator& coordinator, Bytes key, ConsistencyLevel level)
        : ReadOperation(coordinator, key, level, coordinator.placement().shard_of(key)) {}
    // For callers that know the shard of the key.
    ReadOperation(Coordinator& coordinator, Bytes key, ConsistencyLevel level, ShardId shard)
        : Operation(coordinator.next_operation()), coordinator_(coordinator), key_(key), shard_(shard),
          replicas_(coordinator, shard, level), placement_version_(coordinator.placement().placement_version()),
          fence_epoch_(coordinator.fence_epoch()), plan_(R::read_plan(level, coordinator.replication())),
          needs_witnesses_(level == ConsistencyLevel::all) {}

    // Call before start() if a write will remove the values that this read finds. Raises the quorum to `count`.
    void require_witnesses(std::size_t count) noexcept {
        needs_witnesses_ = true;
        if (plan_) plan_->needed = std::max(plan_->needed, count);
    }
    // Call before start() to join a cell into the result. It counts toward no quorum.
    void include(const std::optional<Cell>& hinted) {
        if (hinted) coordinator_.adopt(*hinted), joined_.add(*hinted);
    }

    void start() override {
        if (!plan_) return finish(std::unexpected(plan_.error()));
        const std::size_t alive = replicas_.count_alive(coordinator_);
        if (alive < plan_->needed && !plan_->uses_fallback_nodes)
            return fail(Errc::unavailable, "read",
                        std::to_string(alive) + " of " + replicas_.describe() + " are reachable, but " +
                            std::to_string(plan_->needed) + " are required");
        asking_ = true; // replies may come within send()
        Message read = read_message();
        std::size_t expected = 0;
        for (auto& target : replicas_.targets())
            if (target.replica == coordinator_.self() && !target.is_suspect)
                expected += ask(read, target, target.replica);
        const std::size_t wanted = replicas_.to_ask(plan_->needed);
        for (bool any = false; expected < wanted; any = true) { // suspects come last
            for (auto& target : replicas_.targets())
                if (expected < wanted && target.state == State::idle && target.alive && (any || !target.is_suspect))
                    expected += ask(read, target, target.replica);
            if (any) break;
        }
        asking_ = false;
        proceed();
    }

    void reply(const Message& message) override {
        coordinator_.learn_from(message);
        if (phase_ == Phase::read && phase_of(message) == 0)
            on_reply(message);
        else if (phase_ == Phase::write_back && phase_of(message) == 1)
            on_acknowledgement(message);
    }

    void hedge() override { ask_others(false); }
    void retry() override { ask_others(true); }

    void expire() override {
        if (done()) return;
        const bool none_answered = phase_ == Phase::read && count_witnesses() == 0;
        if (saw_corruption_ && none_answered)
            return fail(Errc::corruption, "read", "every replica that responded has corrupt data: repair the nodes");
        if (saw_storage_failure_ && none_answered)
            return fail(Errc::unavailable, "read", "no replica that responded can read its disk: see health()");
        fail(Errc::unavailable, "read",
             std::to_string(count_witnesses()) + " of " + std::to_string(plan_->needed) + " required nodes responded" +
                 (has_fallbacks_ ? ", not counting fallback nodes: start the key's replicas" : ""));
    }

    // Returns the join of all replies, or nullopt if no replica has the key. Valid once the operation is done.
    const std::optional<Cell>& cell() const noexcept { return joined_.cell(); }
    const ReadSummary& summary() const noexcept { return summary_; }

private:
    enum class Phase : std::uint8_t { read, write_back };
    using Replicas = typename ReplicaSetsOf<R>::ForRead;
    using State = typename Replicas::State;
    using Target = typename Replicas::Target;

    static bool asked_fallback(const Target& target) noexcept {
        return target.asked != no_node && target.asked != target.replica;
    }

    Message message(MessageKind kind, Phase phase) const {
        return {.kind = kind,
                .placement_version = placement_version_,
                .fence_epoch = fence_epoch_,
                .operation = tag(static_cast<unsigned>(phase)),
                .shard = shard_,
                .key = key_};
    }

    // If later reads must not return an older value, the replicas sync the cell before they answer.
    Message read_message() const {
        Message read = message(MessageKind::read, Phase::read);
        read.sync = plan_->write_back;
        return read;
    }

    // Returns false if no reply will come.
    bool ask(Message& read, Target& target, NodeId node) {
        read.hinted_for = node == target.replica ? no_node : target.replica;
        replicas_.ask(target, node);
        if (!coordinator_.send(read, node, *this) && target.state == State::asked) target.state = State::failed;
        return target.state != State::failed;
    }
    void ask_fallback(Message& read, Target& target) {
        has_fallbacks_ = true;
        for (const NodeId node : coordinator_.placement().fallback_nodes(shard_))
            if (!replicas_.includes(node) && coordinator_.alive(node)) return void(ask(read, target, node));
    }
    // A replica that answers late takes its place back from the fallback node.
    [[KVILT_NOINLINE]] void reinstate(NodeId replica) {
        for (Target& target : replicas_.targets()) {
            if (done() || target.replica != replica || !asked_fallback(target)) continue;
            summary_.replies -= target.state == State::answered;
            replicas_.ask(target, replica);
        }
    }

    // Asks the remaining replicas, and then fallback nodes if the plan allows them. A fallback node rarely has the key,
    // so it does not replace a replica that is merely late, unless `gives_up` is set.
    void ask_others(bool gives_up) {
        if (done() || phase_ != Phase::read) return;
        asking_ = true;
        Message read = read_message();
        for (auto& target : replicas_.targets())
            if (target.state == State::idle && coordinator_.alive(target.replica)) ask(read, target, target.replica);
        if (plan_->uses_fallback_nodes && (gives_up || count_dependable() < plan_->needed))
            for (auto& target : replicas_.targets())
                if (target.state != State::answered && !asked_fallback(target) && (gives_up || !is_dependable(target)))
                    ask_fallback(read, target);
        asking_ = false;
        proceed();
    }
    bool is_dependable(const Target& target) const {
        return target.state == State::answered ||
               (target.state == State::asked && !coordinator_.suspects(target.asked));
    }
    std::size_t count_dependable() {
        std::size_t count = 0;
        for (const Target& target : replicas_.targets()) count += is_dependable(target);
        return count;
    }

    void on_reply(const Message& message) {
        if (has_fallbacks_ && !message.error) reinstate(message.from);
        Target* target = replicas_.record_reply(message.from, !message.error);
        if (target == nullptr) return;
        if (message.error) {
            saw_corruption_ = saw_corruption_ || *message.error == Errc::corruption;
            saw_storage_failure_ = saw_storage_failure_ || is_storage_failure(*message.error);
            if (!asking_) ask_others(!coordinator_.is_concurrent());
            return;
        }
        ++summary_.replies;
        auto& version = versions_[static_cast<std::size_t>(target - replicas_.targets().data())];
        version = JoinedCell<C>::nothing;
        if (message.cell) {
            coordinator_.adopt(*message.cell);
            version = joined_.add(*message.cell);
        }
        if (!asking_) proceed();
    }

    std::size_t count_witnesses() {
        std::size_t count = 0;
        for (std::size_t at = 0; at < replicas_.targets().size(); ++at)
            if (const Target& target = replicas_.targets()[at]; target.state == State::answered)
                count += !asked_fallback(target) || (C::total_order && versions_[at] != JoinedCell<C>::nothing);
        return replicas_.counted(count);
    }
    [[KVILT_NOINLINE]] bool lacks_witnesses() {
        if (needs_witnesses_ || !cell() || C::values(*cell()) == 0) return count_witnesses() < plan_->needed;
        return !C::provides.has(Capability::siblings) && count_witnesses() == 0;
    }

    void proceed() {
        if (done() || phase_ != Phase::read || replicas_.counted(summary_.replies) < plan_->needed) return;
        if constexpr (HasDeadlines<C>)
            if (!replace_expired()) return finish(ExpiryTime::not_durable_error(clock_copies_needed(*plan_)));
        if (has_fallbacks_ && lacks_witnesses()) return;
        joined_version_ = joined_.version();
        const bool all_agree = count_agreeing() == summary_.replies;
        if constexpr (HasDeadlines<C>)
            if (!all_agree && !plan_->write_back && coordinator_.uses_ttls() && may_hide_expired<C>(*joined_.cell())) {
                plan_->write_back_needed = ring::tombstones_needed<R>(*plan_, coordinator_.replication());
                return write_back();
            }
        if (plan_->write_back && joined_version_ != JoinedCell<C>::nothing &&
            !(all_agree && plan_->agreement_is_enough))
            return write_back();
        finish();
        if (plan_->repair && !all_agree) repair();
    }

    // Removes expired values from the result, which then differs from the cell of every replica. Returns false
    // if one of them must not be removed yet, or may have been removed too early for this read's level.
    bool replace_expired() {
        const std::optional<Cell>& cell = joined_.cell();
        if (!coordinator_.uses_ttls() || !cell) return true;
        if (may_hide_expired<C>(*cell) && coordinator_.may_have_expired_early(clock_copies_needed(*plan_)))
            return false;
        if (C::deadline(*cell) == no_deadline) return true;
        const ExpiryTime time = coordinator_.expiry_time(clock_copies_needed(*plan_));
        std::string scratch;
        if (C::deadline(*cell) <= time.durable) joined_.add(time.remove_expired<C>(*cell, scratch));
        return !time.is_pending(C::deadline(*joined_.cell()));
    }

    std::size_t count_agreeing() {
        std::size_t agreeing = 0;
        for (std::size_t at = 0; at < replicas_.targets().size(); ++at)
            agreeing += replicas_.targets()[at].state == State::answered && versions_[at] == joined_version_;
        return agreeing;
    }

    // ---- write-back: enough replicas must have the result before the read returns

    void write_back() {
        phase_ = Phase::write_back;
        for (std::size_t at = 0; at < replicas_.targets().size(); ++at)
            is_up_to_date_[at] = replicas_.targets()[at].state == State::answered && versions_[at] == joined_version_;
        replicas_.reset();
        asking_ = true;
        for (std::size_t at = 0; at < replicas_.targets().size(); ++at) {
            Target& target = replicas_.targets()[at];
            if (is_up_to_date_[at]) {
                replicas_.ask(target, target.replica);
                replicas_.record_reply(target.replica, true);
            } else if (coordinator_.alive(target.replica)) {
                replicas_.ask(target, target.replica);
                ++summary_.repaired;
                send_result(target.replica, *this, tag(1), plan_->write_back);
            }
        }
        asking_ = false;
        conclude_write_back();
    }

    void on_acknowledgement(const Message& message) {
        if (replicas_.record_reply(message.from, !message.error) != nullptr && !asking_) conclude_write_back();
    }
    void conclude_write_back() {
        if (replicas_.counted(replicas_.count(State::answered)) >= plan_->write_back_needed) finish();
    }

    // ---- read repair: stale replicas receive the result afterwards

    void repair() {
        IgnoredReplies ignored;
        for (std::size_t at = 0; at < replicas_.targets().size(); ++at) {
            const Target& target = replicas_.targets()[at];
            if (target.state != State::answered || versions_[at] == joined_version_) continue;
            if (target.asked != target.replica) continue; // a fallback node delivers its hint itself
            ++summary_.repaired;
            send_result(target.replica, ignored, 0, false);
        }
    }

    void send_result(NodeId node, ReplySink& sink, std::uint64_t operation, bool sync) {
        Message write = message(MessageKind::write, Phase::write_back);
        write.operation = operation;
        write.cell = joined_.cell();
        write.sync = sync;
        coordinator_.send(write, node, sink);
    }

    Coordinator& coordinator_;
    Bytes key_;
    ShardId shard_;
    Replicas replicas_;
    PlacementVersion placement_version_; // of the placement that chose the replicas
    std::uint64_t fence_epoch_;
    Result<ReadPlan> plan_;
    bool needs_witnesses_;
    bool has_fallbacks_ = false;
    Phase phase_ = Phase::read;
    bool asking_ = false;
    bool saw_corruption_ = false;
    bool saw_storage_failure_ = false;
    JoinedCell<C> joined_{};
    std::size_t joined_version_ = JoinedCell<C>::nothing; // of joined_
    std::array<std::size_t, copies> versions_{};          // what JoinedCell::add returned for each target
    std::array<bool, copies> is_up_to_date_{};
    ReadSummary summary_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
