// Implements ClusterAdmin::health(), which describes each problem of a ring and its remedy.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/control/node_record.hpp>
#include <kvilt/detail/ring/control/ring_nodes.hpp>
#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/ring/reports.hpp>

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Uses only in-memory state, so it is cheap to poll and never waits for a disk.
template <class Cluster>
class HealthCheck {
public:
    explicit HealthCheck(Cluster& cluster) : cluster_(cluster) {}

    std::vector<HealthProblem> run() {
        for (NodeId node{0}; node.number < nodes(); ++node.number) {
            if (!cluster_.known(node)) continue;
            const std::size_t first = problems_.size();
            if (!check_running(node)) check_down(node);
            if (const auto why = cluster_.node_slot(node).record().why_not_mended)
                add_failure(first, node, "the last maintenance of " + name_of(node), *why);
        }
        if (const auto compared = cluster_.upkeep().outcome(MaintenanceTask::anti_entropy); !compared)
            add_failure(problems_.size(), no_node, "anti-entropy", compared.error());
        // A directory that is merely missing needs no attention: the next open() with all nodes creates it.
        if (const auto root = cluster_.upkeep().outcome(MaintenanceTask::store_directory);
            !root && root.error() != Errc::not_found)
            add(HealthProblem::Kind::directory_failed, no_node,
                "the ring is running without the store's own directory (" + root.error().message() +
                    "): no data is affected; if its disk has failed, mount a replacement at the same path");
        if (cluster_.network().any_cut()) check_links();
        if (cluster_.members().members_are_changing()) check_moves();
        for (HealthProblem& problem : problems_) problem.text = without_engine_advice(std::move(problem.text));
        return std::move(problems_);
    }

private:
    std::uint32_t nodes() const { return static_cast<std::uint32_t>(cluster_.placement().nodes()); }

    void add(HealthProblem::Kind kind, NodeId node, std::string text) {
        problems_.push_back({kind, node, no_node, std::move(text)});
    }

    static std::string name_of(NodeId node) { return "node " + std::to_string(node.number); }
    static std::string count(std::uint64_t number, const std::string& one) {
        return std::to_string(number) + " " + one + (number == 1 ? "" : "s");
    }
    static std::string duration(std::uint64_t us) {
        const std::uint64_t seconds = us / 1'000'000;
        if (seconds < 120) return count(seconds, "second");
        if (seconds < 120 * 60) return count(seconds / 60, "minute");
        return seconds < 48 * 3600 ? count(seconds / 3600, "hour") : count(seconds / 86400, "day");
    }

    bool check_running(NodeId node) {
        return cluster_.node_slot(node).with([&](auto& member) {
            const NodeRecord record = cluster_.node_slot(node).record();
            if (check_disk(node, record)) return;
            if (const auto writable = member.engine().check_writable(); !writable)
                add(HealthProblem::Kind::node_read_only, node,
                    name_of(node) + " is read-only: " + writable.error().subject + "; " + maintenance() +
                        " tries to resume or repair it" + if_disk_lost);
            if (member.engine().device_full())
                add(HealthProblem::Kind::node_full, node,
                    name_of(node) +
                        " is rejecting writes because its disk is full: free some space, or move the node to a larger "
                        "disk " +
                        (members_can_change<typename Cluster::Ring> ? "with replace() or " : "") +
                        "by closing the store, copying its directory, and mounting the copy at the same path");
            if (!member.knows_members())
                add(HealthProblem::Kind::node_outdated, node,
                    name_of(node) +
                        " missed a membership change and is not serving requests: call maintain() or continue_moves()");
            check_damage(node, record, member.corruption_errors());
            if (const std::uint64_t hints = member.hints().count(); hints != 0)
                add(HealthProblem::Kind::hints_waiting, node,
                    name_of(node) + " is holding hints for " + count(hints, "write") +
                        " to nodes that were down or unreachable: it delivers them when those nodes start, or on the "
                        "next maintain() or repair()");
            if (member.hints().dropped() > record.settled_refusals)
                add(HealthProblem::Kind::hints_refused, node,
                    name_of(node) + " had no room to store hints for " +
                        count(member.hints().dropped() - record.settled_refusals, "write") +
                        ", so other nodes are missing data: call maintain() or repair() once all nodes are running, "
                        "and raise hint_bytes_max");
            if (member.failed_writes() > record.settled_failed_writes)
                add(HealthProblem::Kind::replicas_differ, node,
                    name_of(node) + " failed to store " +
                        count(member.failed_writes() - record.settled_failed_writes, "write") +
                        ": once it can write, " + maintenance() + " compares it with the other replicas" +
                        if_disk_lost);
            else if (record.dirty_epoch != record.settled_epoch)
                add(HealthProblem::Kind::replicas_differ, node,
                    name_of(node) +
                        " was down, slow, unreachable or stopped without close(), and may be missing writes: reads "
                        "from a single replica can be stale until " +
                        maintenance() + " or repair() compares it with the others");
        });
    }

    void check_damage(NodeId node, const NodeRecord& record, std::uint64_t errors) {
        if (!record.damage && errors <= record.settled_corruptions) return;
        add(HealthProblem::Kind::node_damaged, node,
            name_of(node) + " has encountered corrupt data or I/O errors (" +
                (record.damage ? record.damage->reason()
                               : "in " + count(errors - record.settled_corruptions, "request")) +
                "): " + maintenance() + " verifies its files and repairs them from the other replicas");
    }

    std::string maintenance() const {
        return cluster_.scheduler().is_scheduled() ? "background maintenance" : "the next maintain()";
    }

    // Appends the error of a maintenance task to the first problem since `first`, or reports it separately.
    void add_failure(std::size_t first, NodeId node, const std::string& task, const Error& error) {
        if (first == problems_.size())
            add(HealthProblem::Kind::maintenance_failed, node,
                task + " failed, and " + maintenance() + " tries again: " + error.reason());
        else if (!problems_[first].text.contains(error.reason()))
            problems_[first].text += "; " + task + " failed: " + error.reason();
    }

    // Returns true if the disk has been quarantined, which makes all other problems of the node irrelevant.
    bool check_disk(NodeId node, const NodeRecord& record) {
        const IsolatedNode* const isolated = cluster_.node_slot(node).isolated();
        if (isolated == nullptr) return false;
        if (!isolated->is_slow() && !isolated->is_quarantined()) {
            const auto disk = isolated->current_run().disk;
            if (const std::uint64_t stalled_us = disk ? disk->measure().stalled_us : 0; stalled_us >= 1'000'000)
                add(HealthProblem::Kind::node_slow, node,
                    "the disk of " + name_of(node) + " (" + record.directory + ") has not responded for " +
                        duration(stalled_us) + ", and too few others are healthy to avoid it: requests may time out");
            return false;
        }
        add(HealthProblem::Kind::node_slow, node,
            name_of(node) + " is suspect because its disk (" + record.directory + ") has a latency of " +
                std::to_string(isolated->latency_us() / 1'000) +
                " ms: requests avoid it, and it returns by itself if the disk recovers" + if_disk_stays_slow);
        return isolated->is_quarantined();
    }

    void check_down(NodeId node) {
        const NodeRecord record = cluster_.node_slot(node).record();
        const std::string since = " for " + duration(cluster_.node_slot(node).down_us());
        if (record.down_reason && *record.down_reason == Errc::corruption) {
            add(HealthProblem::Kind::node_lost, node,
                name_of(node) + " has damaged files and has been down" + since + " (" + record.down_reason->reason() +
                    "): " + (record.stopped ? "rebuild()" : maintenance()) + " repairs them from the other replicas");
        } else if (record.down_reason && *record.down_reason == Errc::not_found) {
            add(HealthProblem::Kind::node_lost, node,
                name_of(node) + " has lost its data and has been down" + since + " (" + record.down_reason->reason() +
                    "): " + describe_shards(node));
        } else if (record.stalled && !record.stopped) {
            add(HealthProblem::Kind::node_slow, node,
                name_of(node) + " has been down" + since + " because its disk (" + record.directory +
                    ") is hung: it restarts by itself if the disk recovers" + if_disk_stays_slow);
        } else if (record.stopped) {
            add(HealthProblem::Kind::node_stopped, node,
                name_of(node) + " has been stopped" + since + ": it misses writes until you start() it");
        } else {
            add(HealthProblem::Kind::node_down, node,
                name_of(node) + " has been down" + since +
                    (record.down_reason ? " (" + record.down_reason->message() + ")" : std::string()) +
                    ": it misses writes until " + maintenance() + " or start() can restart it" +
                    (record.down_reason && is_damage(*record.down_reason) ? if_disk_lost : ""));
        }
        if (cluster_.upkeep().has_tombstones.load())
            add(HealthProblem::Kind::tombstones_kept, node,
                "tombstones cannot be purged because " + name_of(node) +
                    " is down: they take up space until it is started or rebuilt");
    }

    static constexpr const char* if_disk_lost =
        "; if its disk has failed, mount a replacement at the same path and rebuild() the node";
    static constexpr const char* if_disk_stays_slow =
        members_can_change<typename Cluster::Ring>
            ? "; otherwise replace() it"
            : "; otherwise close the store, mount another disk at the same path, reopen it and rebuild() the node";

    // Describes how many shards of a lost node are under-replicated or have no running replica, and the remedy.
    std::string describe_shards(NodeId node) const {
        const auto& placement = cluster_.placement();
        std::uint64_t all = 0, none = 0;
        for (ShardId shard = 0; shard < placement.shards(); ++shard) {
            if (!placement.is_replica(shard, node)) continue;
            ++all;
            bool any = false;
            for (const NodeId replica : placement.replicas(shard))
                any = any || cluster_.node_slot(replica).is_running();
            none += !any;
        }
        return count(all, "shard") + (all == 1 ? " has" : " have") + " lost a replica" +
               (none == 0 ? "; start() the node if its disk comes back, otherwise rebuild() it"
                          : ", and " + std::to_string(none) +
                                " of them have no running replica; make every effort to start() one of their nodes, "
                                "because rebuild({...}) deletes any data that remains");
    }

    void check_moves() {
        const std::size_t first = problems_.size();
        const std::size_t shards = cluster_.placement().shards_with_dead_replicas();
        if (shards != 0)
            add(HealthProblem::Kind::under_replicated, no_node,
                count(shards, "shard") + (shards == 1 ? " has" : " have") +
                    " too few replicas: maintain() creates the missing ones gradually, and continue_moves() creates "
                    "them now");
        else if (cluster_.upkeep().changes.load() == 0)
            add(HealthProblem::Kind::moves_waiting, no_node,
                "nodes have joined or left, and some shards have yet to move: maintain() moves them gradually, and "
                "continue_moves() moves them now");
        if (const auto moved = cluster_.upkeep().outcome(MaintenanceTask::move_shards);
            !moved && first != problems_.size())
            add_failure(first, no_node, "the last move", moved.error());
        if constexpr (Cluster::Ring::has_member_table)
            if (cluster_.upkeep().changes.load() == 0)
                for (std::uint32_t node = 0; node < nodes(); ++node) check_received(NodeId{node});
    }

    void check_received(NodeId node) {
        if (!cluster_.known(node)) return;
        cluster_.node_slot(node).with([&](auto& member) {
            if (member.receives_shards())
                add(HealthProblem::Kind::node_incomplete, node,
                    name_of(node) + " has not received the data for " + count(member.received_moves(), "shard") +
                        " assigned to it, so reads have one replica fewer: call continue_moves(), which reports what "
                        "is blocking the move, or stop() and remove() the node");
        });
    }

    void check_links() {
        for (std::uint32_t a = 0; a < nodes(); ++a)
            for (std::uint32_t b = a + 1; b < nodes(); ++b)
                if (cluster_.known(NodeId{a}) && cluster_.known(NodeId{b}) &&
                    !cluster_.network().connected(NodeId{a}, NodeId{b}))
                    problems_.push_back(
                        {HealthProblem::Kind::nodes_cut_off, NodeId{a}, NodeId{b},
                         name_of(NodeId{a}) + " and " + name_of(NodeId{b}) +
                             " cannot reach each other: their replicas cannot be compared until you heal() the link"});
    }

    Cluster& cluster_;
    std::vector<HealthProblem> problems_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
