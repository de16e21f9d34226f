// Admission control for full disks: finds out whether a write quorum has room, before anything is written.
// docs/decisions/0120-admit-a-write-only-if-a-quorum-has-room.md
#pragma once

#include <kvilt/detail/ring/leader/commit.hpp>
#include <kvilt/detail/ring/quorum/write_operation.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The space that a write takes on each replica.
struct RoomNeed {
    explicit RoomNeed(const WriteRequest& request) : written_key(request.key) {
        if (request.commit != nullptr)
            for_each_write(request.commit->records,
                           [this](const LogRecord& one) { add(one.kind(), one.key(), one.value()); });
        else
            add(request.kind, request.key, request.cell != nullptr ? request.cell->value : request.value);
    }

    // As in a single store, range erases and changes to the catalogue may use the last part of the reserve.
    bool uses_reserve() const noexcept { return drops && !grows; }
    // Whether the smallest reserve may be unable to complete the write.
    bool is_large() const noexcept { return bytes > 32_KiB; }

    Bytes written_key;
    std::size_t bytes = 512; // a generous estimate, which includes the stamps and the replica's own records
    bool grows = false, drops = false;

private:
    void add(RecordKind kind, Bytes key, Bytes value) noexcept {
        const bool is_drop = kind == RecordKind::range_tombstone || is_catalogue_update(key, value);
        bytes += 2 * key.size() + value.size() + 96;
        grows = grows || (kind == RecordKind::put && !is_drop);
        drops = drops || is_drop;
    }
};

// Asks the replicas to make room for a write, and ends as soon as a write quorum has. It fails only for full or silent
// replicas; the write itself reports any other obstacle. The room is not locked, so a concurrent write can take it.
template <class Coordinator>
class RoomCheck final : public Operation {
public:
    static bool is_needed(const Coordinator& coordinator, ShardId shard, const RoomNeed& need) {
        return is_any_full(coordinator, shard) || need.is_large();
    }

    RoomCheck(Coordinator& coordinator, ShardId shard, ConsistencyLevel level, const RoomNeed& need)
        : Operation(coordinator.next_operation()), coordinator_(coordinator), replicas_(coordinator, shard, level),
          plan_(R::write_plan(level, coordinator.replication())),
          request_{.kind = MessageKind::make_room,
                   .placement_version = coordinator.placement().placement_version(),
                   .fence_epoch = coordinator.fence_epoch(),
                   .operation = tag(0),
                   .shard = shard,
                   .page_bytes = static_cast<std::uint32_t>(std::min<std::size_t>(need.bytes, 1_GiB)),
                   .write_kind = need.grows ? RecordKind::put : RecordKind::tombstone,
                   .uses_reserve = need.uses_reserve(),
                   .key = need.written_key} {}

    void start() override {
        if (!plan_) return finish();
        replicas_.count_alive(coordinator_);
        // The next read would force a weaker write on a majority.
        if constexpr (Coordinator::has_leader && R::provides.has(Capability::reads_see_writes))
            if (is_any_full(coordinator_, request_.shard)) plan_->needed = std::max(plan_->needed, R::majority);
        for (const bool includes_full : {false, true}) // these come last, because they may take long
            for (auto& target : replicas_.targets()) {
                if (done() || target.state != State::idle) continue;
                if (!includes_full && coordinator_.may_be_full(target.replica)) continue;
                replicas_.ask(target, target.replica);
                if (!target.alive || !coordinator_.send(request_, target.replica, *this))
                    count(target.replica, has_fallback());
            }
    }

    void reply(const Message& message) override {
        coordinator_.learn_from(message);
        if (message.is_busy && !coordinator_.suspects(message.from)) return count(message.from, true); // a write waits
        if (message.error != Errc::full) return count(message.from, !message.error || has_fallback());
        refusal_ = name_of(message.from) + " has no room: erase some data (" + std::string(message.payload) + ")";
        count(message.from, false);
    }

    void expire() override {
        if (!refusal_.empty()) return fail(Errc::full, "write", refusal_ + "; nothing was written");
        if (replicas_.count(State::asked) == 0 || has_fallback()) return finish();
        fail(Errc::unavailable, "write", "too few replicas are responding; nothing was written: try again");
    }

private:
    using R = typename Coordinator::Replication;
    using Replicas = typename ReplicaSetsOf<R>::ForWrite;
    using State = typename Replicas::State;

    static bool is_any_full(const Coordinator& coordinator, ShardId shard) {
        for (const NodeId replica : coordinator.placement().replicas(shard))
            if (coordinator.may_be_full(replica)) return true;
        return false;
    }

    // A fallback node stands in for a replica that is down, but not for a full one, which may never take its hints.
    bool has_fallback() const {
        if (!plan_->uses_fallback_nodes || coordinator_.placement().nodes() == R::replication_factor) return false;
        for (const NodeId node : coordinator_.placement().fallback_nodes(request_.shard))
            if (!replicas_.includes(node) && coordinator_.alive(node) && !coordinator_.may_be_full(node)) return true;
        return false;
    }

    void count(NodeId replica, bool has_room) {
        replicas_.record_reply(replica, has_room);
        if (replicas_.counted(replicas_.count(State::answered)) >= plan_->needed) finish();
    }

    Coordinator& coordinator_;
    Replicas replicas_;
    Result<WritePlan> plan_;
    Message request_;
    std::string refusal_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
