// Changes a ring's membership and moves shards accordingly, a few at a time.
// docs/decisions/0042-move-shards-with-a-versioned-member-table-and-a-fence.md
#pragma once

#include <kvilt/detail/ring/operations/sequential_operation.hpp>
#include <kvilt/detail/ring/placement/member_plan.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// To change a ring, run this operation with the change until applied(), and then without a change until settled().
// After each run, every node for which Member::receives() is true runs Member::receive_shards() and, if that succeeds,
// Member::finish_receiving(); any node may call Member::erase_given_up(). All of these steps start from the state that
// the nodes have recorded, so any node may run them at any time, including after crashes and failures. Concurrent runs
// are safe, but may make each other fail.
//
// 1. Promise: every member durably promises to ignore older tables, and returns its latest table.
// 2. Adopt: if all moving shards have been received, the next table lists new moves. Every member records it and then
//    rejects messages that use the previous table. Sources learn it first and receivers last, so once a receiver
//    accepts writes, no majority of the previous replicas can still answer.
//
// If a node does not answer, the operation fails and must be rerun when the node is back. The only nodes not asked are
// one that is being removed or replaced, and those in `lost`, which have also lost their disks.
//
// In a ring with leaders, a receiver does not count as a replica until the next table commits its move:
// docs/decisions/0045-never-merge-replica-groups.md
template <class Coordinator>
class MemberTableOperation final : public SequentialOperation<Coordinator> {
public:
    // Lists up to `moves_max` moves at once.
    explicit MemberTableOperation(Coordinator& coordinator, MemberChange change = {}, std::size_t moves_max = 64,
                                  std::vector<NodeId> lost = {})
        : SequentialOperation<Coordinator>(coordinator, "change members"), change_(std::move(change)),
          moves_max_(moves_max), lost_(std::move(lost)), table_(coordinator.placement().members()),
          table_known_by_all_(true), promised_epoch_(std::max(coordinator.fence_epoch(), table_.version) + 1) {}

    // Valid after success.
    const MemberTable& table() const noexcept { return table_; } // the latest table
    bool applied() const noexcept { return applied_; }           // the table includes the change
    bool settled() const noexcept { return settled_; }           // no moves are in progress or needed

private:
    Result<void> send_next() override {
        if (!is_adopt_phase_) {
            for (std::uint32_t node = 0; node < table_.members.size(); ++node)
                if (must_learn(table_, NodeId{node}) && !among(asked_, NodeId{node})) {
                    asking_ = NodeId{node};
                    times_ = this->coordinator().encode_latest_time();
                    this->ask(
                        asking_,
                        {.kind = MessageKind::read_members, .new_fence_epoch = promised_epoch_, .context = times_});
                    return {};
                }
            KVILT_TRY(make_next_table());
            if (this->done()) return {};
        }
        asking_ = next_recipient();
        if (asking_ == no_node) {
            this->finish();
            return {};
        }
        times_ = this->coordinator().encode_latest_time();
        this->ask(asking_, {.kind = MessageKind::adopt_members,
                            .new_fence_epoch = table_.version,
                            .context = times_,
                            .payload = encoded_table_});
        return {};
    }

    // A node that receives shards may have a new clock, which must not be behind purged tombstones.
    Result<void> handle_reply(const Message& reply) override {
        this->coordinator().adopt_times(reply.context);
        // That node now rejects older epochs.
        this->coordinator().learn_fence_epoch(is_adopt_phase_ ? table_.version : promised_epoch_);
        if (is_adopt_phase_) {
            std::erase(yet_to_adopt_, asking_);
            return {};
        }
        asked_.push_back(asking_);
        received_.resize(std::max<std::size_t>(received_.size(), asking_.number + 1));
        received_[asking_.number] = reply.received_version;
        if (reply.has_hints) with_hints_.push_back(asking_);
        std::uint64_t version = 0;
        if (!reply.payload.empty()) {
            auto table = MemberTable::decode(reply.payload);
            if (!table) return failure(Errc::corruption, "change members", "a response is malformed");
            version = table->version;
            if (version > table_.version) {
                table_ = std::move(*table);
                table_known_by_all_ = asked_.size() == 1;
            }
        }
        table_known_by_all_ = table_known_by_all_ && version == table_.version;
        return {};
    }

    bool must_learn(const MemberTable& table, NodeId node) const noexcept {
        return table.is_member(node) && !(is_urgent() && change_.node == node) && !among(lost_, node);
    }
    // Returns whether the change concerns a node that is down. That node cannot finish receiving shards, so the change
    // does not wait for it.
    bool is_urgent() const noexcept {
        return change_.kind == MemberChange::Kind::remove || change_.kind == MemberChange::Kind::replace;
    }

    Result<void> make_next_table() {
        MemberTable next = table_;
        const bool received = std::all_of(next.moves.begin(), next.moves.end(), [&](const ShardMove& move) {
            return move.to.number < received_.size() && received_[move.to.number] == next.moves_version;
        });
        if (received) end_moves(next);
        keep_hints(next);
        if (Coordinator::has_leader && is_urgent()) undo_moves(next, change_.node);
        if (change_.kind == MemberChange::Kind::reverse) reverse_moves(next, Coordinator::has_leader);
        // If the first table already changed the replication factor, nodes without a table could not tell which shards
        // to drop.
        const bool needs_first_table = next.version == 0 && change_.kind == MemberChange::Kind::copies;
        if ((received || is_urgent()) && !needs_first_table) {
            if constexpr (SplittingMap<typename Coordinator::Placement::Map>)
                if (change_.kind == MemberChange::Kind::split)
                    change_.splits = this->coordinator().placement().splits_at(next, change_.keys);
            KVILT_TRY(enter_change(next));
            applied_ = is_complete(change_, next);
        }
        const bool never_changed = next.version == 0 && change_.kind == MemberChange::Kind::none;
        const bool has_no_data = change_.kind == MemberChange::Kind::replace; // so the node cannot be a source
        const bool may_begin = received && !never_changed && !has_no_data && !needs_first_table;
        if (may_begin && next.moves.empty()) list_moves(next);
        const bool all_gone = std::none_of(next.members.begin(), next.members.end(), [](const auto& member) {
            return member.state == MemberState::leaving || member.state == MemberState::dead;
        });
        settled_ = received && next.moves.empty() && all_gone && !needs_first_table && !has_no_data;
        if (table_known_by_all_ && next.encode() == table_.encode() && !needs_first_table) {
            this->finish();
            return {};
        }
        next.version = promised_epoch_ + 1;
        if (next.moves != table_.moves) next.moves_version = next.version;
        for (NodeId node{0}; node.number < next.members.size(); ++node.number)
            if (must_learn(next, node) || must_learn(table_, node)) yet_to_adopt_.push_back(node);
        table_ = std::move(next);
        encoded_table_ = table_.encode();
        is_adopt_phase_ = true;
        return {};
    }

    // In a ring with leaders all shards of a group move together.
    Result<void> enter_change(MemberTable& next) {
        if constexpr (Coordinator::has_leader)
            if (change_.kind == MemberChange::Kind::move) {
                const auto& placement = this->coordinator().placement();
                MemberTable groups = placement.by_group(next);
                MemberChange of_groups = change_;
                for (ShardMove& move : of_groups.moves) {
                    if (move.shard >= next.shards()) return apply(change_, next); // which rejects it
                    move.shard = placement.unit_of(move.shard);
                }
                KVILT_TRY(apply(of_groups, groups));
                next = placement.by_shard(groups);
                return {};
            }
        return apply(change_, next, !this->coordinator().placement().shard_sizes().empty());
    }
    void list_moves(MemberTable& next) {
        if constexpr (Coordinator::has_leader) {
            const auto& placement = this->coordinator().placement();
            MemberTable groups = placement.by_group(next);
            begin_moves(groups, (moves_max_ * groups.shards() + next.shards() - 1) / next.shards(),
                        placement.unit_sizes());
            next = placement.by_shard(groups);
        } else {
            begin_moves(next, moves_max_, this->coordinator().placement().shard_sizes());
        }
    }

    // A leaving node remains a member until it has delivered its hints and no node sends it new ones. One that
    // is being replaced remains too, or else the change would be refused and its moves could never end.
    void keep_hints(MemberTable& next) const {
        for (std::uint32_t node = 0; node < table_.members.size(); ++node) {
            const bool goes =
                table_.members[node].state == MemberState::leaving && next.members[node].state == MemberState::gone;
            const bool is_replaced = change_.kind == MemberChange::Kind::replace && change_.node == NodeId{node};
            if (goes && (is_replaced || !table_known_by_all_ || among(with_hints_, NodeId{node})))
                next.members[node].state = MemberState::leaving;
        }
    }

    // Returns a node whose move sources all know the table. Nodes that are no longer members come last, because they
    // may become unreachable soon.
    NodeId next_recipient() const noexcept {
        for (const bool member : {true, false})
            for (const NodeId node : yet_to_adopt_) {
                if (table_.is_member(node) != member) continue;
                const bool waits = std::any_of(table_.moves.begin(), table_.moves.end(), [&](const ShardMove& move) {
                    return move.to == node && among(yet_to_adopt_, move.from);
                });
                if (!waits) return node;
            }
        return yet_to_adopt_.empty() ? no_node : yet_to_adopt_.front();
    }

    MemberChange change_;
    std::size_t moves_max_;
    std::vector<NodeId> lost_;
    MemberTable table_;            // the latest known table, later the next one
    bool table_known_by_all_;      // among the nodes that have answered
    std::uint64_t promised_epoch_; // fence epoch of the promises; the new table's version is one higher
    bool is_adopt_phase_ = false;
    bool applied_ = false;
    bool settled_ = false;
    NodeId asking_ = no_node;
    std::vector<NodeId> asked_{};
    std::vector<std::uint64_t> received_{}; // NodeMembers::received_version() of each node
    std::vector<NodeId> with_hints_{};
    std::vector<NodeId> yet_to_adopt_{};
    std::string encoded_table_{}; // table_, encoded
    std::string times_{};         // must stay valid until the message is sent
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
