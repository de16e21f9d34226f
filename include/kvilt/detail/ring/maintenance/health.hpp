// Implements ClusterAdmin::health(), which describes each problem of a ring and its remedy.
// docs/design/ring_control_plane.md
#pragma once

#include <kvilt/detail/ring/maintenance/repair_scheduler.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Uses in-memory state and looks up each node's directory, so it is cheap to poll.
class HealthCheck {
public:
    HealthCheck(RingCore& ring, const NodeDirectories& directories, const RepairScheduler& scheduler, bool is_changing)
        : ring_(ring), directories_(directories), scheduler_(scheduler), is_changing_(is_changing) {}

    std::vector<HealthProblem> run() {
        std::vector<std::string> occupied;
        for (const NodeId node : ring_.members()) {
            const std::size_t first = problems_.size();
            const auto replica = ring_.slot(node).enter();
            const ReplicaState state = ring_.slot(node).read_state();
            replica ? check_running(node, state, *replica) : check_down(node, state);
            if (const auto& why = state.retry().last_error())
                add_failure(first, node, "the last maintenance of " + name_of(node), *why);
            occupied.push_back(state.directory());
        }
        for (const auto& [node, wanted, reason, actual] : directories_.misplacements())
            if (actual.empty() ? !History::has(occupied, wanted) : History::has(occupied, actual))
                add(Kind::node_misplaced, ring_.known(node) ? node : no_node,
                    (ring_.known(node) ? name_of(node) + " is not in " : "no node is in ") + wanted + ", because " +
                        reason + (ring_.traits().members_can_change ? ", or move a node there with replace()" : ""));
        if (const auto compared = scheduler_.outcome(Task::anti_entropy); !compared)
            add_failure(problems_.size(), no_node, "anti-entropy", compared.error());
        // A directory that is merely missing needs no attention: the next open() with all nodes creates it.
        if (const auto root = scheduler_.outcome(Task::store_directory); !root && root.error() != Errc::not_found)
            add(Kind::directory_failed, no_node,
                "the ring is running without the store's own directory (" + root.error().message() +
                    "): no data is affected; if its disk has failed, mount a replacement at the same path");
        if (ring_.network().any_cut()) check_links();
        if (members_are_changing(ring_)) check_moves();
        // As long as there is another problem, it may be what keeps anti-entropy from confirming these nodes.
        for (const NodeId node : problems_.empty() ? ring_.members() : std::vector<NodeId>())
            if (!ring_.is_current(node)) add_stale(node);
        for (HealthProblem& problem : problems_) replace_engine_advice(problem.text, "");
        return std::move(problems_);
    }

private:
    using History = engine::DirectoryHistory;
    using Kind = HealthProblem::Kind;
    using Task = RepairScheduler::Task;

    void add(Kind kind, NodeId node, std::string text) { problems_.push_back({kind, node, no_node, std::move(text)}); }

    // `text` continues a sentence that starts with the name of the node.
    void note(Kind kind, NodeId node, const std::string& text) { add(kind, node, name_of(node) + " " + text); }

    static std::string count(std::uint64_t number, const std::string& one) {
        return std::to_string(number) + " " + one + (number == 1 ? "" : "s");
    }
    static std::string duration(std::uint64_t us) {
        const std::uint64_t seconds = us / 1'000'000;
        if (seconds < 120) return count(seconds, "second");
        if (seconds < 120 * 60) return count(seconds / 60, "minute");
        return seconds < 48 * 3600 ? count(seconds / 3600, "hour") : count(seconds / 86400, "day");
    }

    static std::string progress_of(const ReplicaState& state) {
        if (!state.progress()) return {};
        const auto [cells, bytes, expected] = *state.progress();
        return "; copied so far: " + count(cells, "key") + ", " + std::to_string(bytes >> 20) +
               (expected > bytes ? " of about " + std::to_string((expected >> 20) + 1) : "") + " MiB";
    }

    void check_running(NodeId node, const ReplicaState& state, const Replica& replica) {
        if (check_disk(node, state)) return;
        if (const auto& why = state.retry().last_error(); why && Bytes(why->operation) == judge_restore)
            return note(Kind::node_needed, node, "is running, but cannot be repaired: " + why->reason());
        if (const auto writable = replica.storage().check_writable(); !writable)
            note(Kind::node_read_only, node,
                 "is read-only: " + writable.error().subject + "; " + maintenance() + " tries to resume or repair it" +
                     if_disk_lost);
        else if (directories_.is_displaced(replica.storage().disk()))
            note(Kind::node_misplaced, node,
                 "is running, but " + state.directory() +
                     " no longer leads to its files: put its disk back, or mount an empty one there and rebuild() the "
                     "node");
        if (replica.storage().rejects_puts()) add_full(node);
        if (!replica.knows_members())
            note(Kind::node_outdated, node,
                 "missed a membership change and is not serving requests: call maintain() or continue_moves()");
        if (state.files() == NodeFiles::damaged) add_damage(node, state);
        if (const std::uint64_t hints = state.counters().hints; hints != 0)
            note(Kind::hints_waiting, node,
                 "is holding hints for " + count(hints, "write") +
                     " to nodes that were down or unreachable: it delivers them when those nodes start, or on the next "
                     "maintain() or repair()");
        if (state.dropped_hints() != 0)
            note(Kind::hints_refused, node,
                 "had no room to store hints for " + count(state.dropped_hints(), "write") +
                     ", so other nodes are missing data: call maintain() or repair() once all nodes are running, and "
                     "raise hint_bytes_max");
        if (state.failed_writes() != 0)
            note(Kind::replicas_differ, node,
                 "failed to store " + count(state.failed_writes(), "write") + ": once it can write, " + maintenance() +
                     " compares it with the other replicas" + (ring_.may_be_full(node) ? "" : if_disk_lost) +
                     progress_of(state));
        else if (!state.has_all(Writes::reachable) || ring_.is_lagging(node))
            add_stale(node);
    }

    void add_full(NodeId node) {
        const RingTraits& traits = ring_.traits();
        if (!traits.is_on_disk) return note(Kind::node_full, node, "has used up its memory budget: erase some data");
        note(Kind::node_full, node,
             std::string("is rejecting writes because its disk is full") +
                 (traits.has_tables ? "" : " or its memory budget is used up") +
                 ": erase some data, free some space, or move the node to a larger disk " +
                 (traits.members_can_change ? "with replace() or " : "") +
                 "by closing the store, copying its directory, and mounting the copy at the same path");
    }

    void add_stale(NodeId node) {
        note(Kind::replicas_differ, node,
             "was down, slow, unreachable or stopped without close(), and may be missing writes: reads from a single "
             "replica can be stale until " +
                 maintenance() + " or repair() compares it with the others" +
                 progress_of(ring_.slot(node).read_state()));
    }

    void add_damage(NodeId node, const ReplicaState& state) {
        note(Kind::node_damaged, node,
             "has encountered corrupt data or I/O errors (" +
                 (state.damage() ? state.damage()->reason() : "in " + count(state.new_corruption_errors(), "request")) +
                 "): " + maintenance() + " verifies its files and repairs them from the other replicas");
    }

    std::string maintenance() const {
        return scheduler_.is_scheduled() ? "background maintenance" : "the next maintain()";
    }

    // Appends the error of a maintenance task to the first problem since `first`, or reports it separately.
    void add_failure(std::size_t first, NodeId node, const std::string& task, const Error& error) {
        if (first == problems_.size())
            add(Kind::maintenance_failed, node,
                task + " failed, and " + maintenance() + " tries again: " + error.reason());
        else if (!problems_[first].text.contains(error.reason()))
            problems_[first].text += "; " + task + " failed: " + error.reason();
    }

    // Returns true if the disk has been quarantined, which makes all other problems of the node irrelevant.
    bool check_disk(NodeId node, const ReplicaState& state) {
        const IsolatedNode* const isolated = ring_.slot(node).isolated();
        if (isolated == nullptr) return false;
        if (!isolated->is_slow() && !isolated->is_quarantined()) {
            const auto disk = isolated->current_run().disk;
            if (const std::uint64_t stalled_us = disk ? disk->measure().stalled_us : 0; stalled_us >= 1'000'000)
                add(Kind::node_slow, node,
                    "the disk of " + name_of(node) + " (" + state.directory() + ") has not responded for " +
                        duration(stalled_us) + ", and too few others are healthy to avoid it: requests may time out");
            return false;
        }
        note(Kind::node_slow, node,
             "is suspect because its disk (" + state.directory() + ") has a latency of " +
                 std::to_string(isolated->latency_us() / 1'000) +
                 " ms: requests avoid it, and it returns by itself if the disk recovers" + if_disk_stays_slow_);
        return isolated->is_quarantined();
    }

    void check_down(NodeId node, const ReplicaState& state) {
        const std::string since = " for " + duration(ring_.slot(node).down_us());
        const auto& why = state.down_reason();
        const std::string down = " and has been down" + since + " (" + why.value_or(Error()).reason() + "): ";
        if (state.progress()) {
            note(Kind::node_incomplete, node, "is being filled from the other replicas" + progress_of(state));
        } else if (state.files() == NodeFiles::foreign) {
            note(Kind::node_foreign, node,
                 "has found other data in its directory, which it leaves untouched," + down +
                     "mount its own disk there, or an empty one and rebuild() the node");
        } else if (state.files() == NodeFiles::damaged) {
            const auto& failed = state.retry().last_error(); // only an attempt finds out which keys are damaged
            const auto refill = plan_restore(known_facts(ring_, node)); // which rebuild() tries if the repair fails
            const bool is_needed = failed && (needs_consent(*failed) || (!refill && needs_consent(refill.error())));
            note(is_needed ? Kind::node_needed : Kind::node_lost, node,
                 "has damaged files" + down + (state.is_stopped() ? "rebuild()" : maintenance()) +
                     " repairs them from the other replicas");
        } else if (state.files() != NodeFiles::intact && state.files() != NodeFiles::inaccessible) {
            add_lost(node, down);
        } else if (state.phase() == NodePhase::stalled) {
            note(Kind::node_slow, node,
                 "has been down" + since + " because its disk (" + state.directory() +
                     ") is hung: it restarts by itself if the disk recovers" + if_disk_stays_slow_);
        } else if (state.is_stopped()) {
            note(Kind::node_stopped, node, "has been stopped" + since + ": it misses writes until you start() it");
        } else {
            note(Kind::node_down, node,
                 "has been down" + since + (why ? " (" + why->message() + ")" : "") + ": it misses writes until " +
                     maintenance() + " or start() can restart it" + (why && is_damage(*why) ? if_disk_lost : ""));
        }
        if (!ring_.traits().has_leader && ring_.upkeep().has_tombstones.load())
            add(Kind::tombstones_kept, node,
                "tombstones cannot be purged because " + name_of(node) +
                    " is down: they take up space until it is started or rebuilt");
    }

    // Advises a rebuild only if the ring would carry it out.
    void add_lost(NodeId node, const std::string& down) {
        const Result<RestorePlan> plan = plan_restore(known_facts(ring_, node));
        const auto is_damaged = [this](NodeId peer) {
            return ring_.slot(peer).read_state().files() == NodeFiles::damaged;
        };
        const char* const first =
            std::ranges::any_of(ring_.members(node), is_damaged)
                ? "first try rebuild(), which lets the damaged nodes repair each other and loses nothing. If it fails, "
                : "";
        if (!plan && plan.error() == Errc::corruption)
            return note(Kind::node_needed, node,
                        "may have had the only copy of some writes" + down + first + plan.error().subject);
        note(Kind::node_lost, node,
             "has lost its data" + down +
                 (plan ? count(plan->shards, "shard") + (plan->shards == 1 ? " has" : " have") +
                             " lost a replica; start() the node if its disk comes back, otherwise rebuild() it" +
                             (ring_.traits().members_can_change ? ", or replace() it with another disk" : "")
                       : plan.error().subject));
    }

    void check_moves() {
        const std::size_t first = problems_.size();
        const std::size_t shards = ring_.placement().shards_with_dead_replicas();
        if (shards != 0)
            add(Kind::under_replicated, no_node,
                count(shards, "shard") + (shards == 1 ? " has" : " have") +
                    " too few replicas: maintain() creates the missing ones gradually, and continue_moves() creates "
                    "them now");
        else if (!is_changing_)
            add(Kind::moves_waiting, no_node,
                "nodes have joined or left, and some shards have yet to move: maintain() moves them gradually, and "
                "continue_moves() moves them now");
        if (const auto moved = scheduler_.outcome(Task::move_shards); !moved && first != problems_.size())
            add_failure(first, no_node, "the last move", moved.error());
        for (const NodeId node : ring_.members())
            if (const auto replica = ring_.slot(node).enter(); replica && !replica->incoming_moves().empty())
                note(Kind::node_incomplete, node,
                     is_changing_
                         ? "is receiving its shards"
                         : "has not received the data for " + count(replica->incoming_moves().size(), "shard") +
                               " assigned to it, so reads have one replica fewer: call continue_moves(), which reports "
                               "what "
                               "is blocking the move, or stop() and remove() the node");
    }

    void check_links() {
        const char* const cut = " cannot reach each other: their replicas cannot be compared until you heal() the link";
        for (const NodeId a : ring_.members())
            for (const NodeId b : ring_.members())
                if (a < b && !ring_.network().connected(a, b))
                    problems_.push_back({Kind::nodes_cut_off, a, b, name_of(a) + " and " + name_of(b) + cut});
    }

    static constexpr const char* if_disk_lost =
        "; if its disk has failed, mount a replacement at the same path and rebuild() the node";
    RingCore& ring_;
    const char* const if_disk_stays_slow_ =
        ring_.traits().members_can_change
            ? "; otherwise replace() it"
            : "; otherwise close the store, mount another disk at the same path, reopen it and rebuild() the node";
    const NodeDirectories& directories_;
    const RepairScheduler& scheduler_;
    bool is_changing_; // a caller is moving shards
    std::vector<HealthProblem> problems_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
