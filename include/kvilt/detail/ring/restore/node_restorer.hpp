// The one path by which a node gets new files: it plans, stops the node, fences, fills, starts it and catches it up.
// docs/design/ring_control_plane.md
//
// 1. No file is deleted before plan_restore() has approved it, with facts that were gathered after the node stopped.
// 2. Until then, an error puts a node that was running back.
// 3. A damaged node is copied beside its files, which stay untouched until the copy is durable. Any other node, and a
//    damaged one without room for a copy, hands its readable records to the other replicas and is refilled.
// 4. The node serves no requests and casts no votes until it is complete.
#pragma once

#include <kvilt/detail/ring/repair/anti_entropy_round.hpp>
#include <kvilt/detail/ring/repair/member_table_updater.hpp>
#include <kvilt/detail/ring/repair/replica_agreement.hpp>
#include <kvilt/detail/ring/restore/refill.hpp>
#include <kvilt/detail/ring/restore/repaired_copy.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns what the ring already knows, without waiting for any disk.
inline RestoreFacts known_facts(const RingCore& ring, NodeId target) {
    const bool has_leader = ring.traits().has_leader, uses_fallback_nodes = ring.traits().write.uses_fallback_nodes;
    RestoreFacts facts{ring.placement(), has_leader, uses_fallback_nodes, ring.promised_copies(), {}, target};
    facts.nodes.resize(ring.slot_count());
    for (const NodeId node : ring.members()) {
        const ReplicaState state = ring.slot(node).read_state();
        facts.nodes[node.number] = {.is_member = true,
                                    .is_running = state.phase() == NodePhase::running,
                                    .is_stalled = state.phase() == NodePhase::stalled,
                                    .files = state.files(),
                                    .is_current = ring.is_current(node),
                                    .is_current_since_open = state.has_all(Writes::since_open),
                                    .is_torn = !state.has_all(Writes::whole_commits)};
    }
    return facts;
}

// Serves one call. Requires operator_mutex().
class NodeRestorer : ControlContext {
public:
    // Assigns the node a new, empty directory. Receives the other nodes that are lost.
    using Relocate = std::function<Result<void>(const std::vector<NodeId>&)>;

    NodeRestorer(const ControlContext& context, MemberTableUpdater& tables, DataLoss loss)
        : ControlContext(context), tables_(tables), loss_(loss) {}

    const RebuildReport& report() const noexcept { return report_; }

    // Repairs a node that is known to be damaged, unless the ring cannot spare it. Errc::corruption: see
    // plan_restore().
    Result<void> repair(NodeId node) {
        KVILT_TRY_ASSIGN(lost, prepare(node));
        KVILT_TRY(check_may_stop(lost, node));
        if (!lost.empty() && lifecycle_.is_working(node))
            return failure(Errc::unavailable, "repair node", name_of(lost[0]) + " is also lost: rebuild() it first");
        return restore(node, /*is_damaged=*/true);
    }

    // See ClusterAdmin::rebuild() and, with `relocate`, replace(). Damaged nodes come first, because the others need
    // intact sources, and running ones last, because they may hold data that a lost node needs.
    Result<RebuildReport> rebuild(std::vector<NodeId> nodes, Relocate relocate = {}) {
        const NodeId moved = relocate ? nodes.front() : no_node;
        for (const NodeId node : nodes) {
            if (!ring_.is_running(node) && !ring_.check_none_congested())
                (void)lifecycle_.examine(node); // its disk may have been swapped
            KVILT_TRY(check_disks_respond(node, moved));
            if (node != moved) KVILT_TRY(lifecycle_.check_mounted(opener_.directory_of(node)));
        }
        const bool verifies = loss_ == DataLoss::accept || !std::ranges::all_of(nodes, [&](NodeId node) {
                                  return gives_up_no_copy(node, node == moved);
                              });
        given_up_ = nodes;
        repair_damaged(nodes, moved, verifies);
        relocate_ = std::move(relocate);
        std::ranges::sort(nodes, {}, [&](NodeId node) { return std::pair(ring_.is_running(node), node); });
        for (const NodeId node : nodes) {
            Result<void> restored = restore(node, /*is_damaged=*/false);
            if (!restored && !verifies && has_failed_to_fill_ && restored.error() != Errc::closed &&
                restored.error() != Errc::full)
                restored = fill_again(node, restored.error());
            KVILT_TRY(restored);
        }
        relocate_ = {};
        if (std::vector<NodeId> none; !verifies) repair_damaged(none, no_node, /*verifies=*/false);
        report_.lost = ring_.down_nodes();
        return report_;
    }

    // Checks that the ring can do without the node for good. Returns the other nodes that are lost, and stops them.
    Result<std::vector<NodeId>> plan_removal(NodeId node) {
        KVILT_TRY(prepare(node));
        if (const ReplicaState state = ring_.slot(node).read_state();
            !ring_.is_running(node) && (state.files() != NodeFiles::intact || state.phase() != NodePhase::stalled))
            (void)lifecycle_.examine(node); // its disk may have returned or failed since
        KVILT_TRY_ASSIGN(plan, plan_refill(node, /*keeps_files=*/true, /*is_handed_over=*/false));
        if (plan.shards_empty != 0)
            return failure(Errc::unavailable, "remove node",
                           "some of its shards have no replica to copy: rebuild() or replace() it instead");
        if (const ReplicaState state = ring_.slot(node).read_state();
            ring_.traits().has_leader && !ring_.is_running(node) && state.phase() != NodePhase::stalled) {
            const auto storage =
                state.files() == NodeFiles::intact ? opener_.reopen_engine(node).value_or(nullptr) : nullptr;
            KVILT_TRY(save_last_writes(node, storage.get(), /*only_replaced=*/false));
        }
        for (const NodeId other : plan.lost) KVILT_TRY(lifecycle_.kill(other));
        return plan.lost;
    }

private:
    // The fence makes clients wait for every disk. That is worth it for a slow one only if `node` is out of service,
    // because the slow disk can then be neither avoided nor replaced.
    Result<void> check_disks_respond(NodeId node, NodeId except) const {
        const ReplicaSlot& slot = ring_.slot(node);
        const bool is_out = slot.is_running() ? slot.is_failing() : slot.read_state().files() != NodeFiles::intact;
        const auto blocks = [&](NodeId each) {
            const ReplicaSlot& other = ring_.slot(each);
            return other.is_congested() && (!is_out || each == node || other.is_quarantined() ||
                                            other.isolated()->latency_us() >= Supervisor::short_timeout_us);
        };
        return std::ranges::any_of(ring_.members(except), blocks) ? ring_.check_none_congested(except) : Result<void>();
    }

    // A copy verifies what it reads. The sources need to be verified beforehand only if it would then be too late to
    // repair them from the node's old files, and they may not be able to repair each other.
    bool gives_up_no_copy(NodeId node, bool keeps_files) {
        if (!ring_.is_running(node) && !keeps_files) (void)lifecycle_.examine(node);
        if (ring_.slot(node).read_state().files() == NodeFiles::missing) return true;
        return (keeps_files || opener_.has_lost_files(node)) && ring_.placement().copies() > 2 &&
               !ring_.placement().is_moving() && are_all_current(ring_, node);
    }

    // Repairing a source stops it, which may cost the quorum while the node is missing. So the copy is first tried
    // without the sources that have reported damage.
    Result<void> fill_again(NodeId node, const Error& why) {
        relocate_ = {};                                 // it has moved
        if (RepairWork work; ring_.traits().has_leader) // only a follower that has caught up can replace its leader
            (void)repairer_.repair_followers(no_node, work);
        const auto is_damaged = [&](NodeId peer) {
            return ring_.slot(peer).read_state().files() == NodeFiles::damaged;
        };
        if (std::ranges::any_of(ring_.members(node), is_damaged) && restore(node, /*is_damaged=*/false)) return {};
        std::vector<NodeId> none;
        return repair_damaged(none, node, /*verifies=*/true) ? restore(node, /*is_damaged=*/false)
                                                             : std::unexpected(why);
    }

    // Returns whether any node was damaged, and takes the repaired ones out of `wanted`. Unless it `verifies` all
    // nodes, it reads only those that have had errors.
    bool repair_damaged(std::vector<NodeId>& wanted, NodeId except, bool verifies) {
        bool is_any_damaged = false;
        std::vector<NodeId> all = ring_.members(except); // one that cannot write would fail the fences of the others
        std::ranges::partition(all, [&](NodeId node) { return ring_.slot(node).is_failing(); });
        for (const NodeId node : all) {
            const ReplicaState state = ring_.slot(node).read_state();
            if (state.is_stopped() && !among(wanted, node)) continue;
            if (!verifies && state.files() == NodeFiles::intact && (lifecycle_.is_working(node) || among(wanted, node)))
                continue;
            const Result<void> intact = lifecycle_.examine(node);
            if (intact || !is_damage(intact.error())) continue;
            is_any_damaged = true;
            if (intact.error() != Errc::corruption && !opener_.probe_disk(node)) continue; // not just a bad sector
            const Result<void> repaired = restore(node, /*is_damaged=*/true);
            if (repaired && std::erase(wanted, node) == 0) report_.rebuilt.pop_back();
            if (!repaired && needs_consent(repaired.error())) // health() must no longer call a rebuild safe
                ring_.slot(node).report()->on_attempt(repaired, ring_.now_us(), 0);
        }
        return is_any_damaged;
    }

    // Updates what is known about the other nodes, and returns those that are lost.
    Result<std::vector<NodeId>> prepare(NodeId node) {
        KVILT_TRY(check_disks_respond(node, node));
        KVILT_TRY(lifecycle_.check_stoppable(node));
        ring_.drain();
        for (const NodeId peer : ring_.members(node))
            if (!ring_.is_running(peer) && ring_.slot(peer).read_state().phase() != NodePhase::stalled)
                (void)lifecycle_.examine(peer);
        KVILT_TRY(lifecycle_.stop_old_copies());
        std::vector<NodeId> lost = ring_.members(node);
        std::erase_if(lost, [this](NodeId peer) { return ring_.is_running(peer) && can_write(peer); });
        RestoreFacts facts = known_facts(ring_, node);
        facts.loss = DataLoss::accept; // only asks whether another node must be started first
        KVILT_TRY(plan_restore(facts));
        return lost;
    }
    bool can_write(NodeId node) const {
        const Result<void> probed = ring_.slot(node).is_failing() ? opener_.probe_disk(node) : Result<void>();
        return probed || probed.error() == Errc::full;
    }

    // A lost node that still runs cannot store the fence for the repair of `node`, so it has to stop. That is allowed
    // if a majority has each write, and the node is about to be rebuilt or a mirror can no longer write anyway.
    Result<void> check_may_stop(const std::vector<NodeId>& lost, NodeId node) const {
        const bool is_spare = ring_.traits().has_leader && ring_.placement().copies() > 2 &&
                              ring_.promised_copies() > 1 && lost.size() == 1;
        const bool is_stuck = ring_.placement().shards() == 1 && !lifecycle_.is_working(node);
        for (const NodeId other : lost)
            if (ring_.is_running(other) && !(is_spare && (is_stuck || among(given_up_, other))))
                return failure(Errc::unavailable, "repair node",
                               name_of(other) + " cannot write: fix or replace its disk first");
        return {};
    }

    RestoreFacts current_facts(NodeId target) const {
        ring_.drain();
        RestoreFacts facts = known_facts(ring_, target);
        facts.loss = loss_;
        for (const NodeId node : ring_.members(target))
            if (const Replica* const replica = ring_.slot(node).replica()) {
                facts.nodes[node.number].can_write = can_write(node);
                facts.nodes[node.number].is_current &= replica->groups_behind().empty();
            }
        return facts;
    }
    Result<RestorePlan> plan_refill(NodeId node, bool keeps_files, bool is_handed_over) const {
        RestoreFacts facts = current_facts(node);
        facts.keeps_files = keeps_files;
        facts.is_handed_over = is_handed_over;
        Result<RestorePlan> plan = plan_restore(facts);
        if (!plan) plan.error().code = Errc::unavailable; // the node's files need not be damaged
        return plan;
    }

    // Before the ring serves, an election would leave the nodes behind that are still to be repaired.
    void catch_up() {
        if (!lifecycle_.is_serving() || !ring_.check_none_congested()) return;
        RepairWork work{.throttle = &throttle_};
        (void)repairer_.deliver_hints(no_node, no_node, work);
        (void)AntiEntropyRound(ring_, /*is_full=*/false).run(repairer_, work); // on failure, maintenance tries again
        (void)ReplicaAgreement(*this).renew();
        for (const NodeId node : ring_.members())
            if (ring_.is_lagging(node)) (void)repairer_.repair_followers(node, work, /*only_node=*/true);
    }

    Result<void> restore(NodeId node, bool is_damaged) {
        KVILT_ASSERT(!is_damaged || !relocate_);
        if (!relocate_) KVILT_TRY(check_disks_respond(node, no_node));
        if (!relocate_) KVILT_TRY(opener_.check_not_hung(node));
        if (const Replica* const running = ring_.slot(node).replica();
            running && !relocate_ && opener_.directories().is_displaced(running->storage().disk()) &&
            opener_.directories().has_manifest(opener_.directory_of(node)))
            return failure(Errc::incompatible, "restore node",
                           opener_.directory_of(node) + " holds other files than the running node's: mount its own "
                                                        "disk or an empty one there, or stop() the node first");
        if (ring_.is_cut_off(node))
            return failure(Errc::unavailable, "restore node", "it cannot reach all nodes: heal() its links first");
        KVILT_TRY_ASSIGN(lost, prepare(node));
        // A follower that lags is of no use as a source, and with Ack::async only a leader has its latest writes.
        if (RepairWork work; ring_.traits().has_leader && ring_.is_running(node) && !ring_.slot(node).is_congested())
            (void)repairer_.repair_followers(node, work);
        // A round may prove that all is safe, or that one source for each shard is enough.
        if (!is_damaged && (ring_.traits().logs_changes || !plan_refill(node, relocate_ != nullptr, false))) catch_up();
        Result<RestorePlan> plan = is_damaged ? patch(node, lost, false) : refill(node);
        if (is_damaged && !plan && plan.error() == Errc::corruption && loss_ == DataLoss::accept)
            plan = patch(node, lost, true);
        // A refill needs neither free space nor current files. But a directory without files may be a bare mount point.
        if (is_damaged && !plan && (plan.error() == Errc::full || plan.error() == Errc::not_found) &&
            !opener_.has_lost_files(node)) {
            const DataLoss given = std::exchange(loss_, DataLoss::refuse); // it covers the holes, not the intact keys
            plan = refill(node);
            loss_ = given;
        }
        KVILT_TRY(plan);
        KVILT_ASSERT(ring_.is_running(node));
        KVILT_ASSERT(loss_ == DataLoss::accept || plan->shards_short + plan->shards_empty == 0);
        report_.rebuilt.push_back(node);
        report_.shards += plan->shards;
        report_.shards_short += plan->shards_short;
        report_.shards_empty += plan->shards_empty;
        ring_.monitor().count(Repaired::nodes, 1);
        catch_up();
        return {};
    }

    // Stops the node for act(), which releases the Replica at the point of no return. Before that, it is put back.
    Result<RestorePlan> while_stopped(NodeId node,
                                      detail::FunctionRef<Result<RestorePlan>(std::unique_ptr<Replica>&)> act) {
        ReplicaSlot& slot = ring_.slot(node);
        const ReplicaState before = slot.read_state();
        const bool was_current = ring_.is_current(node);
        std::unique_ptr<Replica> old = slot.detach();
        if (old != nullptr)
            slot.report()->on_files_examined(before.files(),
                                             Error{Errc::unavailable, 0, "restore node", "it is being restored"});
        const std::size_t running = ring_.members().size() - ring_.down_nodes().size();
        Result<RestorePlan> plan = act(old);
        if (old != nullptr) slot.attach(std::move(old), ReplicaState::Start::resumed);
        if (was_current && slot.is_running() && (!lifecycle_.is_serving() || running < ring_.promised_copies()))
            if (const ReplicaState now = slot.read_state(); now.has_all(Writes::whole_commits))
                slot.report()->on_caught_up(Writes::promised, now); // no write can have been acknowledged without it
        return plan;
    }

    // ---- Beside the old files

    Result<RestorePlan> patch(NodeId node, const std::vector<NodeId>& lost, bool trusts_unidentified) {
        if (ring_.traits().has_leader && ring_.placement().is_moving())
            return failure(Errc::not_found, "repair node", "its groups are moving");
        KVILT_TRY(check_may_stop(lost, node));
        KVILT_TRY_ASSIGN(files, opener_.files_of(node));
        StagedFiles staged(*files, opener_.directory_of(node));
        KVILT_TRY_ASSIGN(was_interrupted, staged.resume());
        if (was_interrupted) return start_patched(node, {});
        KVILT_TRY(staged.discard());
        RepairedCopy copy(*this, node);
        KVILT_TRY(copy.find_sources(loss_, trusts_unidentified, lost));
        const RepairOutage::Scope outage(ring_.upkeep().repair_outage,
                                         ring_.supervisor() ? to_us(ring_.traits().slow_disks.request_timeout) : 0);
        return while_stopped(node, [&](std::unique_ptr<Replica>& old) -> Result<RestorePlan> {
            Result<RestorePlan> plan = copy.write(current_facts(node), lost);
            if (!plan) return (void)staged.discard(), plan;
            report_.cells += copy.cells();
            old.reset();
            KVILT_TRY(staged.install());
            return start_patched(node, std::move(*plan));
        });
    }
    Result<RestorePlan> start_patched(NodeId node, RestorePlan plan) {
        ring_.slot(node).report()->on_release();
        if (const auto started = lifecycle_.start(node, ReplicaState::Start::restored); !ring_.is_running(node))
            KVILT_TRY(started);
        if (RepairWork work; lifecycle_.is_serving() && ring_.traits().has_leader) // requests are waiting for the node
            (void)repairer_.repair_followers(node, work, /*only_node=*/true);
        return plan;
    }

    // ---- In an empty directory

    // Returns the engine of a node that is down but intact, and otherwise null.
    Result<std::unique_ptr<NodeEngine>> reopen_if_intact(NodeId node) {
        if (ring_.is_running(node)) return nullptr;
        const Result<void> intact = lifecycle_.examine(node);
        if (intact) return opener_.reopen_engine(node).value_or(nullptr);
        // Files that belong to another node, or that another store has open, are not lost.
        if (!relocate_ && (intact.error() == Errc::locked || intact.error() == Errc::incompatible)) KVILT_TRY(intact);
        return nullptr;
    }

    Result<RestorePlan> refill(NodeId node) {
        const bool keeps_files = relocate_ != nullptr, has_leader = ring_.traits().has_leader;
        KVILT_TRY_ASSIGN(reopened, reopen_if_intact(node));
        const bool can_hand_over = !has_leader && (reopened != nullptr || ring_.is_running(node));
        KVILT_TRY_ASSIGN(hoped, plan_refill(node, keeps_files, can_hand_over));
        // A restart forgets that the remaining replicas have everything, so an interrupted copy would need consent.
        const bool has_good_copy =
            ring_.is_running(node)
                ? can_write(node) && (has_leader || ring_.slot(node).read_state().files() == NodeFiles::intact)
                : reopened != nullptr;
        if (has_good_copy && !hoped.lost.empty() && loss_ == DataLoss::refuse)
            return failure(Errc::unavailable, "rebuild node",
                           name_of(node) +
                               " may hold data that no other node has: " + (reopened ? "start it, and " : "") +
                               "rebuild " + name_of(hoped.lost.front()) + " first");
        if (has_good_copy && has_leader && !keeps_files) KVILT_TRY(check_none_full_and_behind(node));
        // If one more failure would lose data, finishing quickly matters more than request latency.
        const bool sleeps = ring_.traits().has_threads && !has_leader && !hoped.is_urgent;
        throttle_.begin(sleeps ? &ring_.clock() : nullptr);
        KVILT_TRY(lifecycle_.share_members_if_needed(node));
        repairer_.deliver_all_hints(&throttle_); // a hint may be the only other copy of a write that the node had
        const bool was_compared = ring_.is_current(node, Writes::reachable);
        return while_stopped(node, [&, &peers = hoped.sources](std::unique_ptr<Replica>& old) -> Result<RestorePlan> {
            NodeEngine* const storage = old != nullptr ? &old->storage() : reopened.get();
            const bool only_hints = can_hand_over && have_its_cells(peers, node, was_compared);
            Result<bool> handed_over =
                can_hand_over ? hand_over(node, *storage, peers, nullptr, only_hints) : Result<bool>(false);
            const bool goes_to_successor = keeps_files && !handed_over.ok() && handed_over.error() == Errc::full;
            if (!goes_to_successor) KVILT_TRY(handed_over);
            KVILT_TRY_ASSIGN(plan, plan_refill(node, keeps_files, handed_over.value_or(true)));
            if (!keeps_files) KVILT_TRY(save_last_writes(node, storage, /*only_replaced=*/old != nullptr));
            for (const NodeId other : plan.lost) KVILT_TRY(lifecycle_.kill(other));
            if (plan.undoes_moves)
                KVILT_TRY(tables_.change_members(undo_moves_change(ring_.placement().members(), node), 0, plan.lost));
            const std::string directory = opener_.directory_of(node);
            Result<void> done = keeps_files ? relocate_(plan.lost) : Result<void>();
            if (opener_.directory_of(node) == directory) KVILT_TRY(done);
            std::unique_ptr<Replica> retired = std::move(old);
            if (!goes_to_successor) retired.reset(), reopened.reset();
            if (done && !keeps_files) done = opener_.remove_files(node, Removal::for_rebuild);
            if (done) has_failed_to_fill_ = !(done = fill(node, plan, goes_to_successor ? storage : nullptr));
            ring_.slot(node).report()->on_copy_ended();
            if (!done)
                ring_.slot(node).report()->on_files_examined(
                    NodeFiles::missing,
                    Error{Errc::not_found, 0, "rebuild node", "the rebuild did not finish: " + done.error().message()});
            KVILT_TRY(done ? lifecycle_.share_generations() : done);
            return plan;
        });
    }

    // `storage` is null if the node cannot be opened.
    Result<void> save_last_writes(NodeId node, NodeEngine* storage, bool only_replaced) const {
        if (!ring_.traits().has_leader || loss_ == DataLoss::accept) return {};
        if (storage != nullptr) return LastWrites(*this).save(node, *storage, only_replaced);
        const NodeFiles files = ring_.slot(node).read_state().files(); // an intact node may be too full to open
        if (ring_.is_running(node) || (files != NodeFiles::damaged && files != NodeFiles::intact)) return {};
        return LastWrites(*this).save_from_files(node, [](GroupId) { return false; });
    }

    // Such a peer cannot take the place of an intact node in a majority. If the copy then failed, for example because
    // this disk is nearly full too, the ring could not even erase.
    Result<void> check_none_full_and_behind(NodeId node) const {
        const RestoreFacts facts = current_facts(node);
        if (loss_ == DataLoss::accept || facts.nodes[node.number].files != NodeFiles::intact) return {};
        for (const NodeId peer : ring_.members(node))
            if (ring_.may_be_full(peer) && !facts.nodes[peer.number].is_current)
                return failure(Errc::full, "rebuild node",
                               name_of(node) + " is needed while " + name_of(peer) +
                                   " has no room to catch up: erase some data, or give that node a larger disk");
        return {};
    }

    // Whether the peers are known to have every cell of a node that has just stopped.
    bool have_its_cells(const std::vector<NodeId>& peers, NodeId node, bool was_compared) const {
        ring_.drain();
        const auto has_weak_writes = [&](NodeId peer) { return ring_.is_current(peer, Writes::acknowledged); };
        return ring_.traits().logs_changes && ring_.placement().copies() > 1 && peers == ring_.members(node) &&
               !ring_.placement().is_moving() && are_all_current(ring_, node) &&
               (was_compared || std::ranges::all_of(peers, has_weak_writes));
    }

    // The size that the node's shards have on the disks of the sources, if all shards are equally large.
    std::uint64_t expected_bytes(const RestorePlan& plan) const {
        const auto short_timeout = ring_.scoped_timeout();
        std::uint64_t bytes = 0, shards = 0;
        for (const NodeId source : plan.sources) {
            bytes += ring_.slot(source).replica()->storage().approximate_size(prefix(StoredKey::all_data()));
            shards += ring_.placement().common(source, source).size();
        }
        return shards == 0 ? 0 : bytes / shards * plan.shards;
    }

    Result<void> fill(NodeId node, const RestorePlan& plan, NodeEngine* predecessor) {
        ring_.slot(node).report()->on_copy_begun(expected_bytes(plan));
        KVILT_TRY_ASSIGN(replica, lifecycle_.create_empty(node));
        replica->storage().set_filling(true);
        Refill steps(*replica, plan, ring_.traits().has_leader);
        {
            const RequestGate::Closed closed(ring_.gate()); // the fence would fail requests in flight
            KVILT_TRY_ASSIGN(fence, steps.next());
            protocol_.fence_epoch(steps.new_fence_epoch()); // even a failed fence may reach some nodes
            KVILT_TRY(fence->run());
        }
        if (predecessor != nullptr) KVILT_TRY(hand_over(node, *predecessor, {node}, replica.get()));
        ReplicaAgreement agreement(*this);
        const bool sources_agree =
            ring_.traits().logs_changes && predecessor == nullptr && agreement.prove_for(plan.sources);
        if (sources_agree) steps.divide_among_sources(ring_.placement(), node);
        RepairWork work{.throttle = &throttle_};
        for (auto operation = steps.next(); !operation || *operation != nullptr; operation = steps.next())
            KVILT_TRY(operation ? repairer_.advance(**operation, work, {node}) : std::unexpected(operation.error()));
        report_.cells += work.cells;
        report_.bytes += work.bytes;
        replica->storage().set_filling(false);
        if (sources_agree) agreement.record_copy(node, *replica, plan.sources);
        return lifecycle_.start_new(node, std::move(replica), ReplicaState::Start::restored);
    }

    // Durably merges the readable cells and hints of a node into their replicas among `peers`, or into its successor.
    // Returns false if any record was unreadable or had no receiver, and fails if a receiver does.
    Result<bool> hand_over(NodeId node, NodeEngine& storage, const std::vector<NodeId>& peers, Replica* successor,
                           bool only_hints = false) {
        const PlacementBase& placement = ring_.placement();
        const auto short_timeout = ring_.scoped_timeout();
        const auto replica_of = [&](NodeId peer) { return successor ? successor : ring_.slot(peer).replica(); };
        bool is_whole = true;
        const auto send = [&](const Record& record) -> Result<void> {
            const bool is_hint = record.key.starts_with(StoredKey::all_hints());
            const Bytes key = is_hint ? StoredKey::key_of_hint(record.key) : StoredKey::key_of_data(record.key);
            const ShardId shard = placement.shard_of(key);
            const NodeId hint_for = is_hint && successor != nullptr ? StoredKey::node_of_hint(record.key) : no_node;
            const Cell cell = is_hint ? unpack_hint(record.cell).cell : record.cell;
            bool is_sent = false;
            for (const NodeId peer : peers) {
                if (successor == nullptr && !placement.is_replica(shard, peer)) continue;
                KVILT_TRY_ASSIGN(is_new, replica_of(peer)->merge(shard, key, cell, hint_for));
                report_.cells_saved += is_new;
                is_sent = true;
            }
            is_whole = is_whole && is_sent;
            return throttle_.pace();
        };
        std::vector<Range> ranges{prefix(StoredKey::all_hints())};
        for (ShardId shard = 0; shard < placement.shards(); ++shard)
            if (!only_hints && placement.holds(shard, node))
                ranges.push_back(stored_range(placement.stored_shards(), shard));
        ReplicaSource source = opener_.source_of(node, &storage);
        Result<void> sent;
        const Result<void> read = source.read(ranges, [&](const Record& record) { return sent = send(record); });
        if (!sent && sent.error() == Errc::full)
            sent.error().subject +=
                "; another replica has no room for the rescued data: free some disk space, or replace() the node";
        KVILT_TRY(sent);
        for (const NodeId peer : peers) KVILT_TRY(replica_of(peer)->storage().make_durable());
        return is_whole && read && source.holes_in(all()).empty();
    }

    MemberTableUpdater& tables_;
    ReplicaRepairer repairer_{*this};
    DataLoss loss_;
    Relocate relocate_{};
    std::vector<NodeId> given_up_{}; // the nodes that rebuild() was called for
    bool has_failed_to_fill_ = false;
    Throttle throttle_{ring_.upkeep().closing};
    RebuildReport report_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
