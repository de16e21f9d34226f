// Starts and stops the nodes of a ring: all of them when it opens and closes, and single ones in between.
#pragma once

#include <kvilt/detail/ring/control/clock_keeper.hpp>
#include <kvilt/detail/ring/control/ring_core.hpp>
#include <kvilt/detail/ring/open/node_mounts.hpp>
#include <kvilt/detail/ring/open/node_opener.hpp>

#include <functional>
#include <list>
#include <set>

namespace kvilt::inline KVILT_ABI::detail::ring {

// While the ring is open, single nodes start and stop under operator_mutex().
class NodeLifecycle {
public:
    using Timeouts = std::list<Supervisor::ScopedTimeout>;

    NodeLifecycle(RingCore& ring, RingProtocol& protocol, NodeOpener& opener)
        : ring_(ring), protocol_(protocol), opener_(opener) {}

    ClockKeeper& clock_keeper() noexcept { return clock_keeper_; }

    // ---- The whole ring

    // Starts the nodes whose engines are open, with a single sync per node for all startup metadata.
    Result<void> start_all() {
        std::vector<std::unique_ptr<NodeEngine>> engines = opener_.take_engines();
        KVILT_TRY(start_front(engines));
        std::vector<Result<std::unique_ptr<Replica>>> replicas;
        for (NodeId node{0}; node.number < engines.size(); ++node.number) {
            ring_.slot(node).report()->on_directory_change(opener_.directory_of(node));
            auto& engine = engines[node.number];
            if (engine == nullptr && ring_.known(node))
                static_cast<void>(note_failed_open(node, *opener_.down_reason(node)));
            replicas.push_back(engine != nullptr ? prepare(node, std::move(engine)) : std::unique_ptr<Replica>());
        }
        const auto started =
            in_parallel(ring_.environment().executor, replicas.size(), [&](std::size_t at) -> Result<void> {
                if (!replicas[at]) return std::unexpected(replicas[at].error());
                return *replicas[at] != nullptr ? (*replicas[at])->metadata().make_durable() : Result<void>();
            });
        Result<void> first;
        for (NodeId node{0}; node.number < replicas.size(); ++node.number) {
            if (const Result<void>& result = started[node.number]; !result) {
                if (!opener_.can_go_on_without(result.error())) return result;
                static_cast<void>(note_failed_open(node, result.error()));
                if (first) first = result;
            } else if (*replicas[node.number] != nullptr) {
                opener_.ring_identity().publish_generation(node);
                ring_.slot(node).attach(std::move(*replicas[node.number]), ReplicaState::Start::with_ring);
            }
        }
        clock_keeper_.resume();
        hear_running_nodes();
        generation_nodes_ = working_nodes();
        opener_.has_running_rival = std::bind_front(&NodeLifecycle::has_running_rival, this);
        return ring_.down_nodes() == ring_.members() ? first : Result<void>();
    }

    // Call before the first request, which the nodes that are still down will miss.
    void begin_service() {
        is_serving_ = true;
        for (const NodeId node : ring_.down_nodes()) ring_.slot(node).report()->on_missed_write();
        marked_writes_ = count_writes();
    }
    bool is_serving() const noexcept { return is_serving_; }
    bool is_working(NodeId node) const {
        return ring_.is_running(node) && !ring_.slot(node).is_congested() && !ring_.slot(node).is_failing();
    }

    // A node that has not been able to start may still tell what the others had missed.
    void hear_damaged_node(const ReplicaSource& source) {
        if (silent_nodes() < ring_.promised_copies() || ring_.slot(source.node).read_state().run() != 0) return;
        const std::uint64_t end = NodeMetadata::end_of_run(ring_.clock(), source.number("incarnation").value_or(0));
        const auto unsettled = source.metadata("unsettled");
        const bool was_orderly = source.number("closed") == 1U || (end != 0 && source.number("ended") == end);
        const bool is_latest = source.number("witness") == opener_.ring_identity().generation(source.node);
        hear(source.node, unsettled && was_orderly && is_latest, unsettled.value_or(""));
    }

    // Stops running nodes in an orderly way, and returns the first error. Unless it `closes` them, it only records the
    // shutdown, without a sync. A node that cannot record it counts as killed at its next start.
    Result<void> shut_down(const std::vector<NodeId>& nodes, bool closes) {
        std::vector<std::uint64_t> dropped;
        for (const NodeId node : nodes) dropped.push_back(ring_.slot(node).dropped_writes());
        std::string unsettled;
        for (const NodeId node : ring_.members()) {
            const ReplicaState state = ring_.slot(node).read_state();
            if (!ring_.is_current(node) || !state.has_all(Writes::reachable)) coding::append(unsettled, node.number);
            if (ring_.promised_copies() == 1 && !state.has_all(Writes::since_open))
                coding::append(unsettled, ~node.number);
        }
        std::vector<std::unique_ptr<Replica>> replicas;
        for (const NodeId node : nodes) replicas.push_back(ring_.slot(node).detach());
        const auto end_one = [&](std::size_t at) -> Result<void> {
            if (replicas[at] == nullptr) return {};
            ReplicaSlot& slot = ring_.slot(nodes[at]);
            NodeMetadata& metadata = replicas[at]->metadata();
            clock_keeper_.share_with(metadata);
            const bool is_orderly = slot.dropped_writes() == dropped[at] &&
                                    metadata.write_own("unsettled", unsettled) &&
                                    metadata.write("witness", opener_.ring_identity().generation(nodes[at]));
            if (!closes) return is_orderly ? metadata.mark_ended(ring_.clock()) : Result<void>();
            KVILT_TRY(is_orderly ? replicas[at]->close() : replicas[at]->storage().close());
            slot.note_synced_elsewhere(slot.crashed_run());
            return {};
        };
        for (Result<void>& ended : in_parallel(closes ? ring_.environment().executor : nullptr, nodes.size(), end_one))
            KVILT_TRY(std::move(ended));
        return {};
    }

    // ---- Stopping one node

    // Bounds the time for which stopping `node` waits for its disk, and for work that holds the operator's lock. If the
    // node's files are still needed and its disk is not known to be slow, that disk gets the full timeout. Keep the
    // result until the node has stopped.
    Timeouts before_stopping(NodeId node, bool needs_files) const {
        Timeouts timeouts;
        const ReplicaSlot* const slot = ring_.find_slot(node);
        if (ring_.supervisor() == nullptr || slot == nullptr) return timeouts;
        if (!needs_files) timeouts.emplace_back(ring_.supervisor());
        const ReplicaState state = slot->read_state();
        std::uint64_t timeout_us = to_us(ring_.traits().slow_disks.disk_timeout);
        if (!needs_files || slot->is_congested()) timeout_us = std::min(timeout_us, Supervisor::short_timeout_us);
        if (const auto disk = slot->disk())
            timeouts.emplace_back(ring_.supervisor(), disk->directory(), timeout_us);
        else if (state.phase() == NodePhase::stalled || (state.down_reason() && *state.down_reason() == Errc::io))
            ring_.disks()->quarantine(state.directory()); // a restart on a slow disk would hold the lock for many calls
        return timeouts;
    }
    Timeouts before_stopping_all() const {
        Timeouts all;
        const RequestGate::Pass pass(ring_.gate());
        for (const NodeId node : ring_.members()) {
            all.splice(all.end(), before_stopping(node, /*needs_files=*/true));
            if (!ring_.is_running(node)) // maintenance may be starting or repairing it
                all.emplace_back(ring_.supervisor(), ring_.slot(node).read_state().directory(),
                                 Supervisor::short_timeout_us);
        }
        return all;
    }

    // A node cannot be stopped while a client's thread is stuck inside it, which takes `write_on_calling_thread`.
    Result<void> check_stoppable(NodeId node) const {
        const auto disk = ring_.slot(node).disk();
        if (!ring_.slot(node).is_congested() || disk == nullptr || !disk->has_inline_call()) return {};
        return failure(Errc::unavailable, "stop node",
                       "an unsynced write to " + name_of(node) +
                           " is stuck in the kernel: try again when it has returned");
    }
    // Stops the node without writing anything.
    Result<void> kill(NodeId node) {
        KVILT_TRY(check_stoppable(node));
        (void)ring_.slot(node).detach();
        return {};
    }

    // ---- Starting one node

    // Verifies all files of a running node, or checks that one that is down could start. Updates its state.
    Result<void> examine(NodeId node) {
        ReplicaSlot& slot = ring_.slot(node);
        if (!slot.is_running()) {
            const auto engine = opener_.reopen_engine(node);
            if (!engine) return note_failed_open(node, engine.error());
            // Damage may keep an engine from writing, and so its node from starting, although it opens.
            if (const auto why = slot.read_state().down_reason();
                why && (*why == Errc::read_only || *why == Errc::corruption))
                if (const auto read = (*engine)->verify(); !read.ok()) return note_failed_open(node, read.error());
            slot.report()->on_files_examined(NodeFiles::intact, {});
            return {};
        }
        (void)slot.read_state(); // the verification disproves only the errors that have been counted so far
        const auto verified = verify_files(slot.replica()->storage());
        verified.ok() ? slot.report()->on_verified() : slot.report()->on_error(verified.error());
        return verified.ok() ? Result<void>() : std::unexpected(verified.error());
    }

    // Starts a node from its files. It is then missing the writes since it stopped. The errors of other nodes are left
    // to health().
    Result<void> start(NodeId node, ReplicaState::Start how = ReplicaState::Start::later) {
        auto replica = open_existing(node);
        if (!replica && replica.error() == Errc::read_only) {
            static_cast<void>(note_failed_open(node, replica.error()));
            KVILT_TRY(examine(node)); // damage may be the cause
        }
        if (!replica) return note_failed_open(node, replica.error());
        KVILT_TRY(stop_old_copies());
        ring_.slot(node).attach(std::move(*replica), how);
        for (const NodeId other : ring_.members(node)) // the node may have the keys for which a repair was refused
            if (const auto why = ring_.slot(other).read_state().retry().last_error(); why && *why == Errc::corruption)
                ring_.slot(other).report()->on_attempt({}, 0, 0);
        return is_serving_ ? share_generations(node) : Result<void>();
    }

    // An old copy of a node can start while all nodes that know better are down. Call after reading the files of one.
    Result<void> stop_old_copies() {
        for (const NodeId node : ring_.members()) {
            if (!ring_.traits().is_on_disk || !ring_.is_running(node)) continue;
            const Result<void> current = opener_.ring_identity().check_current(node);
            if (current) continue;
            KVILT_TRY(kill(node));
            static_cast<void>(note_failed_open(node, current.error()));
            for (const NodeId each : ring_.members()) ring_.slot(each).report()->on_missed_write(); // it has vouched
        }
        return {};
    }

    Result<void> check_mounted(const std::string& directory) const {
        return opener_.root() ? mounts_.check_mounted(*opener_.root(), directory) : Result<void>();
    }
    // Opens a node with a new, empty engine. Its directory must not contain an engine.
    Result<std::unique_ptr<Replica>> create_empty(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opener_.open_engine(node, OpenMode::create));
        return open_replica(node, std::move(engine));
    }
    // New files need no scrub and no full round of anti-entropy until a whole interval has passed.
    Result<void> postpone_verification(Replica& replica) const {
        KVILT_TRY(replica.metadata().write("compared", ring_.wall_us()));
        return replica.metadata().write("checked", ring_.wall_us());
    }

    // Starts a node from create_empty() once it has all of its shards.
    Result<void> start_new(NodeId node, std::unique_ptr<Replica> replica, ReplicaState::Start how) {
        if (ring_.traits().is_on_disk) {
            const std::string listed = opener_.directories().listed_record(opener_.ring_identity().ring_id());
            KVILT_TRY(replica->metadata().write_own("listed", listed));
            KVILT_TRY(opener_.ring_identity().replace_node(node, replica->storage()));
        }
        KVILT_TRY(postpone_verification(*replica));
        clock_keeper_.share_with(replica->metadata()); // the copy may have taken hours
        KVILT_TRY(replica->metadata().set_complete());
        ring_.slot(node).report()->on_release();
        ring_.slot(node).attach(std::move(replica), how);
        return {};
    }

    // ---- Metadata that every node stores

    // Starts a new generation on every running node and announces it; see RingIdentity. Continues after an error and
    // returns the first one, or the first one of `errors_of` if that is a node.
    Result<void> begin_generation(bool skips_bad_disks = false, NodeId errors_of = no_node) {
        if (!ring_.traits().is_on_disk) return {};
        const std::vector<NodeId>& working = generation_nodes_ = working_nodes();
        std::vector<NodeId> begun;
        Result<void> first = each_running(errors_of, [&](NodeId node, Replica& replica) -> Result<void> {
            if (skips_bad_disks && !among(working, node)) return {};
            KVILT_TRY(opener_.ring_identity().check_current(node));
            KVILT_TRY(opener_.ring_identity().write_generation(node, replica.storage(), working));
            begun.push_back(node);
            return {};
        });
        const auto sync = [&](std::size_t at) { return ring_.slot(begun[at]).replica()->storage().make_durable(); };
        const auto durable = in_parallel(ring_.environment().executor, begun.size(), sync);
        for (std::size_t at = 0; at < begun.size(); ++at) {
            if (durable[at]) opener_.ring_identity().publish_generation(begun[at]);
            if (first && (errors_of == no_node || errors_of == begun[at])) first = durable[at];
        }
        const Result<void> saved = save_generations(errors_of);
        generation_us_ = ring_.now_us();
        marked_writes_ = count_writes();
        return first ? saved : first;
    }
    // Whether old copies from this generation would lack writes, and could outvote the disks that have them: together
    // with an absent member, or by electing a leader.
    bool has_unmarked_writes() const {
        return is_serving_ && (ring_.traits().has_leader || working_nodes() != ring_.members()) &&
               count_writes() != marked_writes_;
    }
    // Whether a node has come or gone since the last generation began, or there are unmarked writes after ten seconds.
    bool needs_generation() const {
        return working_nodes() != generation_nodes_ ||
               (ring_.now_us() - generation_us_ >= 10'000'000 && has_unmarked_writes());
    }
    // Stores the current generations on every running node.
    Result<void> share_generations(NodeId errors_of = no_node) {
        return needs_generation() ? begin_generation(/*skips_bad_disks=*/true, errors_of) : save_generations(errors_of);
    }
    // Call once every write is on all of its replicas, before the first one with this program's quorum.
    Result<void> record_write_quorum() {
        opener_.ring_identity().set_written(ring_.traits().write.needed);
        ring_.set_written_copies(ring_.traits().write.needed);
        return begin_generation();
    }

    // A node that is skipped or fails to store the marker gets it at its next start.
    void share_ttl_marker() {
        for (const ReplicaSlot* const slot : ring_.all_slots())
            if (const auto disk = slot->disk(); disk == nullptr || disk->measure().stalled_us <= 100'000)
                if (const auto replica = slot->enter()) (void)share_ttl_marker(*replica);
    }

    // Stores the current member table on all running nodes other than `except`. A node that has missed a change rejects
    // all requests until then, because they carry the new version.
    Result<void> share_members(const RequestGate::Closed&, NodeId except = no_node) {
        Result<void> first;
        for (const NodeId node : ring_.members(except)) {
            ring_.slot(node).report()->on_placement_change();
            if (Replica* const replica = ring_.slot(node).replica())
                if (auto done = replica->catch_up_with_members(); first) first = std::move(done);
        }
        return first;
    }
    // Closes the gate only if a node is behind.
    Result<void> share_members_if_needed(NodeId except = no_node) {
        for (const NodeId node : ring_.members(except))
            if (ring_.is_running(node) && !ring_.slot(node).replica()->knows_members())
                return share_members(RequestGate::Closed(ring_.gate()), except);
        return {};
    }

private:
    std::vector<NodeId> working_nodes() const {
        return nodes_where(ring_.members(), [this](NodeId node) { return is_working(node); });
    }
    Result<void> each_running(NodeId errors_of, detail::FunctionRef<Result<void>(NodeId, Replica&)> act) const {
        Result<void> own;
        const Result<void> first = ring_.each([&](NodeId node, Replica& replica) {
            return node == errors_of ? own = act(node, replica) : act(node, replica);
        });
        return errors_of == no_node ? first : own;
    }
    Result<void> save_generations(NodeId errors_of) {
        if (!ring_.traits().is_on_disk) return {};
        return each_running(errors_of, [&](NodeId node, Replica& replica) {
            if (is_working(node)) mounts_.share_with(replica.metadata());
            return opener_.ring_identity().save(node, replica.storage());
        });
    }
    std::uint64_t count_writes() const {
        std::uint64_t writes = 0;
        for (const NodeId node : working_nodes()) writes += ring_.slot(node).replica()->metadata().writes();
        return writes;
    }

    // If a rival goes unnoticed here, invariant 7 of GroupParticipant still keeps the writes.
    bool has_running_rival(NodeId node, const GroupHistories& histories) const {
        return std::ranges::any_of(ring_.members(node), [&](NodeId other) {
            const auto replica = ring_.slot(other).enter();
            if (!replica || ring_.slot(other).is_congested()) return false;
            const auto theirs = histories.read_same_groups(replica->metadata());
            return theirs && theirs->has_diverged_from(histories);
        });
    }

    std::unexpected<Error> note_failed_open(NodeId node, const Error& why) {
        const NodeFiles files = opener_.files_after(node, why);
        ring_.slot(node).report()->on_files_examined(files, why);
        return std::unexpected(why);
    }

    // A node that was killed or is absent may be replaced by a copy that has forgotten its last votes. A ring with
    // leaders then starts a fence epoch, so that it cannot use their terms again: see term_after_loss().
    bool may_reuse_terms(std::uint64_t fence_epoch) const {
        return ring_.traits().has_leader && ring_.traits().is_on_disk && fence_epoch < std::uint64_t{1} << 27;
    }

    Result<void> start_front(const std::vector<std::unique_ptr<NodeEngine>>& engines) {
        std::uint64_t time = 0, fence_epoch = ring_.placement().members_version();
        bool is_orderly =
            std::ranges::all_of(ring_.members(), [&](NodeId at) { return engines[at.number] != nullptr; });
        for (const auto& engine : engines) {
            if (engine == nullptr) continue;
            KVILT_TRY_ASSIGN(incarnation, NodeMetadata(*engine).read("incarnation"));
            is_orderly = is_orderly && (incarnation == 0 || NodeMetadata(*engine).has_ended_orderly(ring_.clock()));
            KVILT_TRY_ASSIGN(last_time, NodeMetadata(*engine).read("time"));
            KVILT_TRY_ASSIGN(fenced, NodeMetadata(*engine).read("era"));
            KVILT_TRY(clock_keeper_.learn(NodeMetadata(*engine)));
            time = std::max(time, last_time);
            fence_epoch = std::max(fence_epoch, fenced);
        }
        if (!is_orderly && may_reuse_terms(fence_epoch)) {
            ++fence_epoch;
            for (const auto& engine : engines) // spares prepare() a sync, but that reports any error
                if (engine != nullptr) (void)NodeMetadata(*engine).write("era", fence_epoch);
        }
        protocol_.start_front(time, fence_epoch);
        const bool has_marker = opener_.root() != nullptr && opener_.root()->has_ttl_marker();
        if (ring_.traits().marks_first_ttl ? has_marker : ring_.traits().has_deadlines) ring_.ttl_state().set_in_use();
        return {};
    }

    Result<std::unique_ptr<Replica>> open_existing(NodeId node) {
        KVILT_TRY_ASSIGN(engine, opener_.reopen_engine(node));
        KVILT_TRY(opener_.ring_identity().advance_generation(node, *engine));
        // An interrupted change may have reached only this node. A table from another ring makes it refuse to start.
        KVILT_TRY_ASSIGN(table, read_member_table(NodeMetadata(*engine)));
        if (table && table->version > ring_.placement().members_version() && ring_.placement().accepts(*table))
            adopt_members(*table);
        KVILT_TRY_ASSIGN(fenced, NodeMetadata(*engine).read("era"));
        if (ring_.slot(node).read_state().run() == 0 && is_serving_ && may_reuse_terms(fenced) &&
            protocol_.fence_epoch(fenced) == fenced && ring_.check_none_congested(node) &&
            fenced_for_.insert(node).second) {
            const RequestGate::Closed closed(ring_.gate()); // the node was absent when start_front() chose the epoch
            (void)protocol_.fence(ring_.down_nodes());
        }
        return open_replica(node, std::move(engine));
    }
    // A node that the table puts in another directory goes down, as it would at the next open().
    void adopt_members(const MemberTable& table) {
        {
            const RequestGate::Closed closed(ring_.gate());
            ring_.grow(table.members.size());
            ring_.placement().adopt(table);
            protocol_.fence_epoch(table.version);
            (void)share_members(closed);
        }
        (void)opener_.root()->save_members(table); // the nodes have it
        for (const NodeId node : ring_.members()) {
            if (!opener_.find_directory(node)) continue;
            (void)ring_.slot(node).detach();
            ring_.slot(node).report()->on_directory_change(opener_.directory_of(node));
            (void)examine(node);
        }
    }
    Result<std::unique_ptr<Replica>> open_replica(NodeId node, std::unique_ptr<NodeEngine> engine) {
        KVILT_TRY(clock_keeper_.learn(NodeMetadata(*engine)));
        clock_keeper_.resume();
        KVILT_TRY_ASSIGN(replica, prepare(node, std::move(engine)));
        clock_keeper_.resume(); // only this node may have known that the ring uses TTLs
        KVILT_TRY(replica->metadata().make_durable());
        return replica;
    }
    // Also moves the node to the current fence epoch, in case it missed a fence while it was down.
    Result<std::unique_ptr<Replica>> prepare(NodeId node, std::unique_ptr<NodeEngine> engine) {
        KVILT_TRY_ASSIGN(replica, protocol_.make_replica(node, std::move(engine)));
        if (ring_.traits().marks_first_ttl) KVILT_TRY(share_ttl_marker(*replica));
        if (ring_.traits().has_leader && ring_.traits().copies == 2) {
            KVILT_TRY_ASSIGN(missed, replica->metadata().read_text("missed"));
            ring_.slot(node).report()->on_missed_peers(payload::decode_numbers<std::uint32_t>(missed));
        }
        clock_keeper_.share_with(replica->metadata());
        if (opener_.root()) mounts_.learn(*opener_.root(), opener_.directory_of(node), replica->metadata());
        if (replica->metadata().fence_epoch() < protocol_.fence_epoch())
            KVILT_TRY(replica->enter_fence_epoch(protocol_.fence_epoch()));
        return replica;
    }

    // Copies the marker from the node to the TtlState, or the reverse, if only one of them has it.
    Result<void> share_ttl_marker(Replica& replica) {
        TtlState& ttls = ring_.ttl_state();
        KVILT_TRY_ASSIGN(marked, replica.metadata().read("expiry"));
        if (!ttls.in_use() && (marked != 0 || replica.storage().opened_as_expiring_lww())) ttls.set_in_use();
        if (marked == 2 || !ttls.in_use()) return {};
        KVILT_TRY(replica.storage().mark_as_expiring_lww());
        return replica.metadata().set_ttl_marker(2);
    }

    // ---- What the nodes had missed before the ring opened
    //
    // A node that shuts down in an orderly way lists the nodes that may lack writes. It is then a witness for every
    // write that it has acknowledged. If the other, silent nodes are too few for a quorum, every promised write has a
    // witness.

    std::size_t silent_nodes() const {
        return nodes_where(ring_.members(), [this](NodeId node) { return !witnesses_.contains(node); }).size();
    }
    void hear(NodeId node, bool is_witness, Bytes unsettled) {
        for (const std::uint32_t number : payload::decode_numbers<std::uint32_t>(unsettled))
            if (ring_.known(NodeId{number}))
                ring_.slot(NodeId{number}).report()->on_missed_before_open();
            else if (ring_.known(NodeId{~number})) // a restart must not make a refused rebuild look safe
                ring_.slot(NodeId{~number}).report()->on_missed_write();
        is_witness ? void(witnesses_.insert(node)) : ring_.slot(node).report()->on_missed_before_open();
        if (silent_nodes() < ring_.promised_copies())
            for (const NodeId each : ring_.members()) ring_.slot(each).report()->on_vouched_for(Writes::promised);
    }
    void hear_running_nodes() {
        bool is_settled = !ring_.placement().is_moving();
        for (const NodeId node : ring_.members())
            if (Replica* const replica = ring_.slot(node).replica()) {
                const NodeMetadata& metadata = replica->metadata();
                const auto unsettled = metadata.read_text("unsettled");
                // Opening has begun the next generation.
                const bool is_witness = metadata.lost_nothing() && metadata.read("witness").value_or(0) + 1 ==
                                                                       opener_.ring_identity().generation(node);
                hear(node, unsettled && (is_witness || metadata.is_first_run()), unsettled.value_or(""));
                is_settled = is_settled && unsettled.value_or("").empty() && replica->counters().hints == 0;
            }
        if (is_settled && silent_nodes() == 0)
            for (const NodeId node : ring_.members()) ring_.slot(node).report()->on_vouched_for(Writes::acknowledged);
    }

    RingCore& ring_;
    RingProtocol& protocol_;
    NodeOpener& opener_;
    ClockKeeper clock_keeper_{ring_};
    NodeMounts mounts_{};
    std::set<NodeId> witnesses_{}, fenced_for_{};
    std::vector<NodeId> generation_nodes_{};
    std::uint64_t generation_us_ = ring_.now_us(), marked_writes_ = 0;
    bool is_serving_ = false;
};

// The private base of the classes that repair, restore and maintain a ring: the parts that they all work with.
struct ControlContext {
    RingCore& ring_;
    RingProtocol& protocol_;
    NodeOpener& opener_;
    NodeLifecycle& lifecycle_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
