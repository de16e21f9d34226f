// Starts and stops the nodes of a ring: all of them when it opens and closes, and single ones in between.
#pragma once

#include <kvilt/detail/ring/control/in_parallel.hpp>
#include <kvilt/detail/ring/control/ring_nodes.hpp>
#include <kvilt/detail/ring/open/node_opener.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>

#include <algorithm>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

template <class Ring>
class Cluster;
template <class Ring>
class MemberChanges;

// Whether the files of a node that is being stopped will be opened again.
enum class NodeFiles : bool { abandoned, needed };

// Has no state of its own. While the ring is open, single nodes start and stop under the cluster's operator_mutex().
template <class Ring>
class NodeLifecycle {
    using P = typename Ring::P;
    using C = typename Ring::Conflict;
    using Engine = engine::EngineOf<P>;
    using Node = Member<Ring>;
    using Gate = typename RingNodes<Ring>::Gate;

public:
    explicit NodeLifecycle(Cluster<Ring>& cluster)
        : cluster_(cluster), nodes_(cluster.nodes()), opener_(cluster.opener()) {}

    // ---- The whole ring

    Result<void> start_ring() {
        KVILT_TRY(isolate_disks());
        KVILT_TRY(opener_.begin(nodes_.placement()));
        nodes_.grow(nodes_.placement().nodes());
        const bool may_lack_quorum = opener_.damaged_nodes() > 1;
        KVILT_TRY(start_nodes());
        cluster_.scheduler().mark_unsettled_nodes_dirty();
        if (may_lack_quorum) KVILT_TRY(cluster_.scheduler().repair_at_open());
        KVILT_TRY(opener_.update_root(nodes_.placement().members()));
        if (marks_first_ttl<C> && cluster_.ttl_state().in_use()) (void)opener_.add_ttl_marker(); // the nodes have it
        (void)share_generations(); // a node that misses them learns them later
        deliver_hints_after_opening();
        opener_.end_watch();
        if constexpr (members_can_change<Ring>) // if a source is down, the moves complete when the change is resumed
            (void)cluster_.members().complete_moves([](const auto&, std::size_t) {});
        if constexpr (replication_factor_can_change<Ring>)
            KVILT_TRY(MemberChanges<Ring>(cluster_).change_replication_factor());
        if constexpr (!Ring::has_leader)
            if (opener_.reads_may_miss()) {
                KVILT_TRY(reconcile_for_read_quorum());
                opener_.set_all_written();
                KVILT_TRY(begin_generation());
            }
        if constexpr (isolates_disks<Ring>)
            if (nodes_.supervisor() != nullptr) KVILT_TRY(cluster_.scheduler().start_healing());
        return {};
    }

    Result<void> close_ring() {
        const auto short_timeout = before_stopping_all();
        nodes_.drain();
        cluster_.scheduler().stop();
        const auto reserve = opener_.use_reserve();
        cluster_.scheduler().save_unsettled_nodes();
        Result<void> covered = cluster_.engine_calls().check_running_nodes_suffice("close");
        (void)begin_generation(); // on failure, closing the affected node reports the error
        std::vector<std::unique_ptr<Node>> members;
        std::vector<std::shared_ptr<NodeDisk>> disks;
        for (std::uint32_t node = 0; node < nodes_.slot_count(); ++node) {
            if (const IsolatedNode* const isolated = nodes_.slot(NodeId{node}).isolated())
                disks.push_back(isolated->current_run().disk);
            members.push_back(nodes_.slot(NodeId{node}).detach());
        }
        const auto close_one = [&](std::size_t number) -> Result<void> {
            if (members[number] == nullptr) return {};
            return close_detached(NodeId{static_cast<std::uint32_t>(number)}, *members[number]);
        };
        auto results = in_parallel(cluster_.environment().executor, members.size(), close_one);
        for (const auto& disk : disks)
            if (disk != nullptr && disk->is_quarantined()) return disk->quarantine_error();
        for (Result<void>& closed : results) KVILT_TRY(std::move(closed));
        return covered;
    }

    // Stops a ring that was not closed, with at most one write per node to record the shutdown. If it fails, the node
    // is reconciled with the others after the next open.
    void abandon_ring() noexcept {
        std::list<Supervisor::ScopedTimeout> short_timeout;
        KVILT_TRY_BLOCK {
            short_timeout = before_stopping_all();
            nodes_.drain();
        }
        KVILT_CATCH(...) {}
        cluster_.scheduler().stop();
        KVILT_TRY_BLOCK { cluster_.scheduler().save_unsettled_nodes(); }
        KVILT_CATCH(...) {}
        for (std::uint32_t node = 0; node < nodes_.slot_count(); ++node) {
            const std::unique_ptr<Node> member = nodes_.slot(NodeId{node}).detach();
            if (member == nullptr || nodes_.slot(NodeId{node}).lacks_dropped_writes()) continue;
            KVILT_TRY_BLOCK { (void)member->metadata().mark_ended(*cluster_.environment().clock); }
            KVILT_CATCH(...) {}
        }
    }

    // ---- Stopping one node

    // Bounds the time for which stopping `node` waits for its disk, and for work that holds the operator's lock. If the
    // node's files are still needed and its disk is not known to be slow, that disk gets the full timeout. Keep the
    // result until the node has stopped.
    std::list<Supervisor::ScopedTimeout> before_stopping(NodeId node, NodeFiles files) const {
        std::list<Supervisor::ScopedTimeout> short_timeout;
        if constexpr (isolates_disks<Ring>) {
            if (nodes_.supervisor() == nullptr) return short_timeout;
            if (files == NodeFiles::abandoned) short_timeout.emplace_back(nodes_.supervisor());
            const NodeSlot<Ring>* const slot = nodes_.find_slot(node);
            const auto disk = slot != nullptr ? slot->isolated()->current_run().disk : nullptr;
            if (disk == nullptr) {
                // A restart on a disk that is still slow would hold the operator's lock for many calls.
                if (const NodeRecord record = slot != nullptr ? slot->record() : NodeRecord();
                    record.stalled || (record.down_reason && *record.down_reason == Errc::io))
                    nodes_.disks().quarantine(record.directory);
                return short_timeout;
            }
            std::uint64_t timeout_us = to_us(nodes_.slow_disk_options().disk_timeout);
            if (files == NodeFiles::abandoned || slot->is_congested())
                timeout_us = std::min(timeout_us, Supervisor::short_timeout_us);
            short_timeout.emplace_back(nodes_.supervisor(), disk->directory(), timeout_us);
        }
        return short_timeout;
    }

    // A node cannot be stopped while a client's thread is stuck inside it, which takes `write_on_calling_thread`.
    Result<void> check_stoppable([[maybe_unused]] NodeId node) const {
        if constexpr (isolates_disks<Ring>)
            if (nodes_.slot(node).is_congested())
                if (const auto disk = nodes_.slot(node).isolated()->current_run().disk; disk && disk->has_inline_call())
                    return failure(Errc::unavailable, "stop node",
                                   "an unsynced write to node " + std::to_string(node.number) +
                                       " is stuck in the kernel: try again when it has returned");
        return {};
    }

    // Records a clean close only if the node has all writes. Otherwise, its next run is compared with the others.
    Result<void> close_detached(NodeId node, Node& member) const {
        KVILT_TRY(nodes_.slot(node).lacks_dropped_writes() ? member.engine().close() : member.close());
        nodes_.slot(node).set_may_have_unsynced_writes(false);
        return {};
    }

    // ---- Starting one node

    // Checks whether a node that is down could be started, without starting it.
    Result<void> check_startable(NodeId node) const {
        if constexpr (P::on_disk) {
            KVILT_TRY_ASSIGN(engine, opener_.open_engine(node, false));
            return opener_.admit(node, *engine);
        }
        return failure(Errc::not_found, "open node", "the node kept its data only in memory");
    }
    // Opens a node from its files. Errc::not_found or Errc::corruption: the node must be rebuilt.
    Result<std::unique_ptr<Node>> open_existing(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opener_.open_engine(node, false));
        if constexpr (P::on_disk) {
            KVILT_TRY(opener_.admit(node, *engine));
            KVILT_TRY(opener_.ring_identity().advance_generation(node, *engine));
        }
        if constexpr (members_can_change<Ring>) KVILT_TRY(cluster_.members().adopt_newer_members(*engine));
        return open_member(node, std::move(engine));
    }
    // Opens a node with a new, empty engine. Its directory must not contain an engine.
    Result<std::unique_ptr<Node>> create_empty(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opener_.open_engine(node, true));
        return open_member(node, std::move(engine));
    }
    Result<void> mark_complete(NodeId node, Node& member) {
        if constexpr (P::on_disk) KVILT_TRY(opener_.ring_identity().replace_node(node, member.engine()));
        return member.metadata().set_complete();
    }

    // ---- Metadata that every node stores

    // Starts a new generation on every running node, or only on `one`, and announces it; see RingIdentity. Continues
    // after an error and returns the first one.
    Result<void> begin_generation(NodeId one = no_node) {
        if constexpr (P::on_disk) {
            RingIdentity& identity = opener_.ring_identity();
            std::vector<NodeId> begun;
            Result<void> first = nodes_.each([&](NodeId node, Node& member) -> Result<void> {
                if (one != no_node && one != node) return {};
                KVILT_TRY(identity.write_generation(node, member.engine()));
                begun.push_back(node);
                return {};
            });
            const auto make_durable = [&](std::size_t number) {
                Result<void> done = failure(Errc::unavailable, "begin generation", "the node is down");
                nodes_.slot(begun[number]).with([&](Node& member) { done = member.metadata().make_durable(); });
                return done;
            };
            std::vector<Result<void>> durable =
                in_parallel(cluster_.environment().executor, begun.size(), make_durable);
            for (std::size_t number = 0; number < begun.size(); ++number)
                if (durable[number])
                    identity.publish_generation(begun[number]);
                else if (first)
                    first = std::move(durable[number]);
            KVILT_TRY(first);
        }
        return share_generations();
    }
    // Stores the current generations on every running node.
    Result<void> share_generations() {
        if constexpr (P::on_disk)
            return nodes_.each(
                [&](NodeId node, Node& member) { return opener_.ring_identity().save(node, member.engine()); });
        return {};
    }

    // A node that is skipped or fails to store the marker gets it at its next start.
    void share_ttl_marker() {
        (void)nodes_.each([this](NodeId, Node& member) -> Result<void> {
            if constexpr (isolates_disks<Ring>)
                if (nodes_.supervisor() != nullptr && isolated_disk_of(member.engine()).measure().stalled_us > 100'000)
                    return {};
            return cluster_.ttl_state().share_marker(member);
        });
    }

private:
    Result<void> isolate_disks() {
        if constexpr (isolates_disks<Ring>) {
            if (opener_.isolated_disks() == nullptr) return {};
            const auto options = ring::slow_disk_options_of<Ring>(cluster_.options());
            KVILT_TRY(nodes_.isolate(opener_.isolated_disks(), *cluster_.environment().executor, options));
        }
        return {};
    }

    std::list<Supervisor::ScopedTimeout> before_stopping_all() const {
        std::list<Supervisor::ScopedTimeout> all;
        if (nodes_.supervisor() == nullptr) return all;
        const typename Gate::Pass pass(nodes_.gate());
        for (std::uint32_t node = 0; node < nodes_.slot_count(); ++node) {
            all.splice(all.end(), before_stopping(NodeId{node}, NodeFiles::needed));
            // Maintenance may be starting or repairing a node that is down.
            if (const auto& slot = nodes_.slot(NodeId{node}); nodes_.known(NodeId{node}) && !slot.is_running())
                all.emplace_back(nodes_.supervisor(), slot.record().directory, Supervisor::short_timeout_us);
        }
        return all;
    }

    Result<void> start_nodes() {
        std::uint64_t time = 0;
        std::uint64_t fence_epoch = nodes_.placement().members_version();
        std::vector<std::unique_ptr<Engine>> engines = opener_.take_engines();
        for (std::uint32_t node = 0; node < engines.size(); ++node) {
            if constexpr (P::on_disk) nodes_.slot(NodeId{node}).set_directory(opener_.directory_of(NodeId{node}));
            if (engines[node] == nullptr) {
                nodes_.slot(NodeId{node}).set_down_reason(*opener_.down_reason(NodeId{node}));
                continue;
            }
            NodeMetadata<P> metadata(*engines[node]);
            KVILT_TRY_ASSIGN(last_time, metadata.read("time"));
            KVILT_TRY_ASSIGN(fenced, metadata.read("era"));
            time = std::max(time, last_time);
            fence_epoch = std::max(fence_epoch, fenced);
        }
        cluster_.start_front(time, fence_epoch);
        if (marks_first_ttl<C> ? opener_.has_ttl_marker() : HasDeadlines<C>) cluster_.ttl_state().set_in_use();
        return start_all(std::move(engines));
    }

    // Starts the nodes whose engines are open, with a single sync per node for all startup metadata.
    Result<void> start_all(std::vector<std::unique_ptr<Engine>> engines) {
        std::vector<std::unique_ptr<Node>> members(engines.size());
        std::vector<Result<void>> started(engines.size());
        for (std::uint32_t node = 0; node < engines.size(); ++node) {
            if (engines[node] == nullptr) continue;
            auto member = prepare_member(NodeId{node}, std::move(engines[node]));
            if (member)
                members[node] = std::move(*member);
            else
                started[node] = std::unexpected(std::move(member).error());
        }
        const auto make_durable = [&](std::size_t node) -> Result<void> {
            if (members[node] == nullptr) return std::move(started[node]);
            return members[node]->metadata().make_durable();
        };
        started = in_parallel(cluster_.environment().executor, members.size(), make_durable);
        bool any = false;
        Result<void> first;
        for (std::uint32_t node = 0; node < members.size(); ++node) {
            if (!started[node]) {
                if (!opener_.can_go_on_without(started[node].error())) return started[node];
                nodes_.slot(NodeId{node}).set_down_reason(started[node].error());
                if (first) first = std::move(started[node]);
            } else if (members[node] != nullptr) {
                if constexpr (P::on_disk) opener_.ring_identity().publish_generation(NodeId{node});
                nodes_.slot(NodeId{node}).attach(std::move(members[node]));
                nodes_.slot(NodeId{node}).change_record([](NodeRecord& record) {
                    record.inherited_epoch = record.dirty_epoch;
                });
                any = true;
            }
        }
        return any ? Result<void>{} : first;
    }

    // Also moves the node to the current fence epoch, in case it missed a fence while it was down.
    Result<std::unique_ptr<Node>> open_member(NodeId node, std::unique_ptr<Engine> engine) {
        KVILT_TRY_ASSIGN(member, prepare_member(node, std::move(engine)));
        KVILT_TRY(member->metadata().make_durable());
        return member;
    }
    Result<std::unique_ptr<Node>> prepare_member(NodeId node, std::unique_ptr<Engine> engine) {
        KVILT_TRY_ASSIGN(member, Node::prepare(node, std::move(engine), cluster_.context()));
        if constexpr (marks_first_ttl<C>) KVILT_TRY(cluster_.ttl_state().share_marker(*member));
        if (member->metadata().fence_epoch() < cluster_.front_coordinator().fence_epoch())
            KVILT_TRY(member->enter_fence_epoch(cluster_.front_coordinator().fence_epoch()));
        return member;
    }

    // Runs during open() if existing data was written to fewer replicas than the current read quorum relies on.
    Result<void> reconcile_for_read_quorum() {
        const Result<void> repaired = cluster_.scheduler().repairer().reconcile_members();
        if (repaired) return {};
        return failure(Errc::unavailable, "open store",
                       "existing data is on fewer replicas than the new read quorum requires, and repairing it needs "
                       "all nodes to be running (" +
                           repaired.error().message() +
                           "): open the store with its previous policies and repair or rebuild the nodes first");
    }

    // Delivers the hints left by the previous run, and prunes long vector clocks. Failures are left to the next repair.
    void deliver_hints_after_opening() {
        bool must_prune = false;
        for (std::uint32_t node = 0; node < nodes_.placement().nodes(); ++node)
            nodes_.slot(NodeId{node}).with([&](Node& member) { must_prune |= member.hints().has_long_stamps(); });
        cluster_.scheduler().deliver_hints_to(no_node);
        std::uint64_t bytes = 0;
        if (must_prune && nodes_.placement().copies() == Ring::Replication::replication_factor)
            (void)cluster_.scheduler().repairer().purge(bytes);
    }

    Cluster<Ring>& cluster_;
    RingNodes<Ring>& nodes_;
    NodeOpener<Ring>& opener_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
