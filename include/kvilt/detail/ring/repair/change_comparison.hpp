// Anti-entropy from the change logs of two nodes, whose cost does not depend on the size of the store.
#pragma once

#include <kvilt/detail/ring/control/ring_core.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Reads both logs from their common marks, and exchanges the cells for which they disagree. Afterwards, each node has
// everything that the other had at the start. Errc::unavailable: the marks are gone. Requires operator_mutex().
class ChangeComparison final : public Operation {
public:
    using Marks = std::array<PeerMark, 2>;

    // Returns the newest marks that two running nodes share.
    static std::optional<Marks> common_marks(const RingCore& ring, NodeId node, NodeId peer) {
        std::optional<Marks> found;
        if (!ring.known(node) || !ring.known(peer) || !ring.is_running(node) || !ring.is_running(peer)) return found;
        for (const PeerMark& ours : ring.slot(node).replica()->change_log().marks())
            if (ours.peer == peer.number)
                for (const PeerMark& theirs : ring.slot(peer).replica()->change_log().marks())
                    if (theirs.peer == node.number && theirs.token == ours.token) found = Marks{ours, theirs};
        return found;
    }

    ChangeComparison(const RingCore& ring, NodeId node, NodeId peer, const Marks& marks)
        : Operation(0), ring_(ring), nodes_{node, peer}, read_(marks),
          ends_{replica(0).metadata().writes(), replica(1).metadata().writes()} {}

    void run_part(std::uint64_t bytes) override {
        if (exchange_ == nullptr || exchange_->done()) {
            if (Result<void> read = read_logs(); !read) finish(std::move(read));
            return;
        }
        exchange_->run_part(bytes);
        if (!exchange_->result() ||
            (exchange_->done() && read_[0].position >= ends_[0] && read_[1].position >= ends_[1]))
            finish(exchange_->result());
    }
    RepairTotals totals() const noexcept override {
        const RepairTotals last = exchange_ != nullptr ? exchange_->totals() : RepairTotals();
        return {earlier_.bytes + last.bytes, earlier_.cells + last.cells};
    }

private:
    void start() override {
        while (!done()) run_part(1_MiB);
    }
    void reply(const Message&) override {}
    void expire() override {}

    Replica& replica(std::size_t side) const { return *ring_.slot(nodes_[side]).replica(); }

    Result<void> check_marks() const {
        const auto marks = common_marks(ring_, nodes_[0], nodes_[1]);
        if (marks && marks->front().token == read_[0].token && ring_.can_communicate(nodes_[0], nodes_[1]) &&
            replica(0).knows_members() && replica(1).knows_members())
            return {};
        return failure(Errc::unavailable, "repair",
                       name_of(nodes_[0]) + " cannot compare its recent writes with " + name_of(nodes_[1]));
    }

    Result<void> read_logs() {
        KVILT_TRY(check_marks());
        ChangeLog::Digests logs[2];
        for (const std::size_t side : {0U, 1U})
            if (auto read = replica(side).change_log().read(read_[side].position, ends_[side])) {
                logs[side] = std::move(*read);
            } else {
                if (!is_damage(read.error())) return std::unexpected(read.error());
                ring_.slot(nodes_[side]).report()->on_error(read.error());
                replica(side).change_log().void_marks();
            }
        KVILT_TRY(check_marks());
        earlier_ = totals();
        std::vector<RepairKey> sent_by[2];
        for (const std::size_t side : {0U, 1U})
            for (const auto& [key, change] : logs[side]) {
                earlier_.bytes += side * (key.size() + sizeof change.digest);
                const auto other = logs[1 - side].find(key);
                if (other != logs[1 - side].end() && other->second == change) continue;
                const ShardId shard = ring_.placement().shard_of(key);
                if (!ring_.placement().holds(shard, nodes_[0]) || !ring_.placement().holds(shard, nodes_[1])) continue;
                sent_by[side].emplace_back(shard, key);
                if (change.was_purged) sent_by[1 - side].emplace_back(shard, key); // undoes half a purge
            }
        for (auto& keys : sent_by) std::sort(keys.begin(), keys.end()); // neighbours share a block
        exchange_ = replica(0).exchange_with(nodes_[1], std::move(sent_by[0]), std::move(sent_by[1]));
        return {};
    }

    const RingCore& ring_;
    NodeId nodes_[2];
    Marks read_; // their positions advance
    Sequence ends_[2];
    AnyOperation exchange_{};
    RepairTotals earlier_{}; // without exchange_
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
