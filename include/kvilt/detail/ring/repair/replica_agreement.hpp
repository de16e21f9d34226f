// Proves that nodes of a leaderless ring have each other's writes, and records that as marks in their change logs.
// docs/decisions/0121-log-and-index-the-keys-of-leaderless-rings.md
#pragma once

#include <kvilt/detail/ring/repair/replica_repairer.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// 1. The positions are taken first. Every request that has written before them then ends, and leaves the queues.
// 2. A node that still has no gap has therefore received those writes. An orderly shutdown relies on the same proof.
//    Two nodes that may lack older writes, which only absent nodes could rule out, also compare their logs.
// 3. The previous marks stay until both nodes have synced the new ones.
//
// The caller holds operator_mutex() for the lifetime of the object, so no node restarts and no gap closes.
class ReplicaAgreement : ControlContext {
public:
    explicit ReplicaAgreement(const ControlContext& context) : ControlContext(context) {
        if (!ring_.traits().logs_changes) return;
        nodes_ = nodes_where(ring_.members(), [this](NodeId node) { return takes_part(node); });
        for (const NodeId a : nodes_)
            for (const NodeId b : nodes_) {
                if (!(a < b)) continue;
                const bool has_marks = ChangeComparison::common_marks(ring_, a, b).has_value();
                if (!has_marks && !both_have(Writes::promised, a, b)) continue;
                pairs_.emplace(a, b);
                is_due_ = is_due_ || !has_marks || log(a).needs_mark() || log(b).needs_mark();
            }
    }

    // Both return false if they should be repeated later.
    bool renew() { return pairs_.empty() || (prove() && record()); }
    bool renew_if_due() { return !is_due_ || renew(); }

    // Returns true if any one of `sources` can stand for all of them in a copy that starts now.
    bool prove_for(const std::vector<NodeId>& sources) {
        for (const NodeId a : sources)
            for (const NodeId b : sources)
                if (!among(nodes_, a) || (a < b && !pairs_.contains({a, b}))) return false;
        if (ring_.placement().is_moving() || !prove()) return false;
        for (const NodeId source : sources) log(source).extend();
        return true;
    }
    // Call when that copy is complete, and before its node starts. Whatever the copy has taken from one source is on
    // the others too, unless they have missed a write since.
    void record_copy(NodeId node, Replica& copy, const std::vector<NodeId>& sources) {
        if (!has_no_gaps_after_requests() || !take_position(node, copy)) return;
        for (const NodeId source : sources) pairs_.insert(std::minmax(node, source));
        (void)record();
    }

private:
    struct Part {
        Replica* replica = nullptr;
        Sequence position = 0;
        bool is_durable = false;
    };

    ChangeLog& log(NodeId node) const { return ring_.slot(node).replica()->change_log(); }
    bool both_have(Writes writes, NodeId a, NodeId b) const {
        return ring_.is_current(a, writes) && ring_.is_current(b, writes);
    }
    bool takes_part(NodeId node) const {
        const Replica* const replica = ring_.slot(node).replica();
        return lifecycle_.is_working(node) && !ring_.is_cut_off(node) && ring_.is_current(node, Writes::reachable) &&
               replica->knows_members() && replica->incoming_moves().empty() && !replica->storage().device_full();
    }

    bool take_position(NodeId node, Replica& replica) {
        const Result<Sequence> position = replica.change_log().begin_marks();
        if (position.ok()) parts_[node] = {&replica, *position};
        return position.ok();
    }

    bool has_no_gaps_after_requests() const {
        const auto short_timeout = ring_.scoped_timeout();
        if (ring_.traits().has_threads && !ring_.gate().wait_for_earlier_requests(500ms)) return false;
        for (const NodeId node : nodes_)
            if (IsolatedNode* const isolated = ring_.slot(node).isolated()) isolated->drain(/*even_if_suspect=*/true);
        return std::ranges::all_of(nodes_, [this](NodeId node) { return takes_part(node); });
    }

    bool prove() {
        for (const NodeId node : nodes_)
            if (!take_position(node, *ring_.slot(node).replica())) return false;
        if (!has_no_gaps_after_requests()) return false;
        RepairWork work;
        for (const auto& [a, b] : pairs_) {
            const auto marks = ChangeComparison::common_marks(ring_, a, b);
            if (both_have(Writes::promised, a, b) && (!marks || both_have(Writes::acknowledged, a, b))) continue;
            if (!marks) return false;
            if (ChangeComparison logs(ring_, a, b, *marks); !ReplicaRepairer(*this).advance(logs, work)) return false;
        }
        return true;
    }

    bool record() {
        const auto short_timeout = ring_.scoped_timeout();
        std::uint64_t token = ring_.environment().random->next();
        for (const auto& [node, part] : parts_) token = mix(token, part.position);
        bool is_recorded = true;
        for (auto& [node, part] : parts_) {
            std::vector<PeerMark> marks;
            for (const auto& [a, b] : pairs_)
                if (a == node || b == node) marks.push_back({(a == node ? b : a).number, token, part.position});
            part.is_durable = part.replica->change_log().add_marks(marks) && part.replica->storage().make_durable();
        }
        for (const auto& entry : parts_) {
            const Part& part = entry.second;
            const auto dropped = part.replica->change_log().drop_marks([&](const PeerMark& mark) {
                const NodeId peer{static_cast<std::uint32_t>(mark.peer)};
                if (!pairs_.contains(std::minmax(entry.first, peer)))
                    return !ring_.known(peer) ||
                           (!lifecycle_.is_working(peer) && part.replica->change_log().is_far_behind(mark));
                return (mark.token != token) == (part.is_durable && parts_.at(peer).is_durable);
            });
            is_recorded = is_recorded && part.is_durable && dropped;
        }
        return is_recorded;
    }

    std::vector<NodeId> nodes_{};
    std::set<std::pair<NodeId, NodeId>> pairs_{}; // the lower number first
    std::map<NodeId, Part> parts_{};
    bool is_due_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
