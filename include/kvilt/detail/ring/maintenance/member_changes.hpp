// Lets nodes join and leave a ring that is in use, and moves their shards.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/detail/ring/maintenance/rebuild.hpp>
#include <kvilt/ring/reports.hpp>

#include <algorithm>
#include <functional>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// Drives MemberTableOperation in one process. No request fails meanwhile: those that come during a fence wait for its
// end, and reads that need a replica whose shard is still arriving wait for that.
template <class Ring>
class MemberChanges {
public:
    explicit MemberChanges(Cluster<Ring>& cluster) : cluster_(cluster) {}

    Result<MoveReport> join(NodeSpec spec, const MoveProgress& progress) {
        NodeId node;
        {
            const Lock lock(cluster_);
            KVILT_TRY(check_capacity(spec.capacity));
            KVILT_TRY(check_running(no_node));
            node.number = static_cast<std::uint32_t>(std::max<std::size_t>(placement().nodes(), front() + 1));
            if (node.number < cluster_.nodes().slot_count() && cluster_.node_slot(node).is_running())
                return failure(Errc::unavailable, "join", "another node is joining: try again when it has finished");
            while (spec.directory.empty() && cluster_.opener().is_taken(node, placement())) ++node.number;
            cluster_.opener().keep_path(spec);
            KVILT_TRY(start_empty(node, spec));
        }
        auto joined = run({MemberChange::Kind::join, node, spec}, progress);
        const Lock lock(cluster_);
        if (!placement().is_member(node)) {
            stop(node);
            (void)cluster_.remove_files(node); // if it fails, they are removed when another node joins
        }
        (void)cluster_.share_generations(); // so that an old backup of the node is recognised
        return joined;
    }

    Result<MoveReport> leave(NodeId node, const MoveProgress& progress) {
        KVILT_TRY(check_member(node));
        return run({.kind = MemberChange::Kind::leave, .node = node}, progress);
    }

    Result<MoveReport> remove(NodeId node, const MoveProgress& progress) {
        KVILT_TRY(check_member(node));
        MemberChange change{.kind = MemberChange::Kind::remove, .node = node};
        {
            const auto impatience = cluster_.before_stopping(node, Cluster<Ring>::Files::abandoned);
            const Lock lock(cluster_);
            KVILT_TRY(cluster_.check_none_congested(node));
            KVILT_TRY_ASSIGN(lost, prepare_removal(change));
            if (!lost.empty()) { // no shard can move yet, because a lost node may be its source or its receiver
                bool settled = false;
                KVILT_TRY(change_table(change, settled, lost));
                return MoveReport{.node = node, .remaining = remaining_moves(placement())};
            }
        }
        return run(std::move(change), progress);
    }

    // The rescued data is with the other nodes when the table changes. If the program ends afterwards, the node is
    // down and must be rebuilt in the new directory.
    Result<RebuildReport> replace(NodeId node, NodeSpec spec) {
        KVILT_TRY(check_member(node));
        KVILT_TRY(check_capacity(spec.capacity));
        const auto impatience = cluster_.before_stopping(node, Cluster<Ring>::Files::abandoned);
        const Lock lock(cluster_);
        cluster_.opener().keep_path(spec);
        if (cluster_.opener().is_in(node, spec))
            return failure(Errc::invalid_argument, "replace node",
                           name_of(node) + " is already in this directory: use rebuild(), or choose another directory");
        KVILT_TRY(cluster_.opener().check_directory(node, spec, placement())); // while the node still runs
        Rebuild<Ring> rebuild(cluster_, AcceptedLoss::some_writes);
        const auto change_directory = [&](const std::vector<NodeId>& lost) -> Result<void> {
            MemberChange change{MemberChange::Kind::replace, node, spec};
            bool settled = false;
            KVILT_TRY(cluster_.opener().prepare_directory(node, spec, placement()));
            auto changed = change_table(change, settled, lost);
            if (!changed) cluster_.opener().find_directory(node, placement());
            if constexpr (Ring::P::on_disk)
                cluster_.node_slot(node).set_directory(cluster_.opener().directory_of(node));
            return changed;
        };
        KVILT_TRY(rebuild.run(node, change_directory));
        cluster_.scheduler().deliver_hints_to(node, &rebuild.throttle());
        return rebuild.report();
    }

    Result<MoveReport> set_capacity(NodeId node, double capacity, const MoveProgress& progress) {
        KVILT_TRY(check_member(node));
        KVILT_TRY(check_capacity(capacity));
        NodeSpec spec = placement().members().members[node.number].spec;
        spec.capacity = capacity;
        return run({MemberChange::Kind::specify, node, std::move(spec)}, progress);
    }

    // Lets a shard begin with each of the keys: keys of the store, or the parts of rows' keys that place them.
    Result<MoveReport> split(std::vector<std::string> keys, const MoveProgress& progress) {
        for (const std::string& key : keys)
            if (key.empty() || key.size() > key_bytes_max)
                return failure(Errc::invalid_argument, "split shard",
                               "a split key is empty or too long: pass the first key of the new shard");
        return run({.kind = MemberChange::Kind::split, .keys = std::move(keys)}, progress);
    }

    // Moves replicas one after the other, and then as many as it takes until each node has its share again.
    Result<MoveReport> move(std::vector<ShardMove> moves, const MoveProgress& progress) {
        return run({.kind = MemberChange::Kind::move, .moves = std::move(moves)}, progress);
    }

    Result<MoveReport> go_on(const MoveProgress& progress) {
        return placement().members_version() == 0 ? MoveReport() : run({}, progress);
    }

    // Moves the next shards for maintenance, which holds members_mutex, and begins the change if there is one.
    Result<void> move_next(MoveReport& report, MemberChange change = {}) {
        const std::lock_guard lock(cluster_.operator_mutex());
        bool settled = false;
        KVILT_TRY(move_some(change, settled, report));
        remove_gone();
        return {};
    }

    // Gives each key as many replicas as this program wants, in a ring that was opened and that nobody uses yet. First
    // all replicas become equal, because R nodes of the new number need not meet W nodes of the former one. It returns
    // when enough replicas can answer; go_on() copies the others.
    Result<void> change_copies() {
        const std::size_t former = placement().copies();
        const auto changed = former == copies ? finish_changing_copies() : try_to_change_copies();
        if (changed) return {};
        return failure(changed.error().code, "open store",
                       "cannot change the replication factor from " + std::to_string(former) + " to " +
                           std::to_string(copies) + ", because " + changed.error().reason() +
                           ": open the store with Quorum<" + std::to_string(former) + ", ...> to do that");
    }

private:
    static constexpr std::size_t copies = Ring::Replication::replication_factor;
    using Node = Member<Ring>;
    using Gate = typename RingNodes<Ring>::Gate;

    struct Lock {
        explicit Lock(Cluster<Ring>& cluster)
            : maintenance(cluster.upkeep().members_mutex), others(cluster.operator_mutex()),
              reserve(cluster.opener().use_reserve()) {}
        std::lock_guard<typename Ring::Threads::Mutex> maintenance, others;
        engine::ReserveAccess reserve;
    };
    struct UnderWay { // maintenance moves no shards meanwhile
        explicit UnderWay(Cluster<Ring>& cluster) : changes(cluster.upkeep().changes) { changes.fetch_add(1); }
        UnderWay(const UnderWay&) = delete;
        UnderWay& operator=(const UnderWay&) = delete;
        ~UnderWay() { changes.fetch_sub(1); }
        typename Ring::Threads::template Atomic<std::uint32_t>& changes;
    };

    const typename Ring::Placement& placement() const noexcept { return cluster_.placement(); }
    const ReplicaRepairer<Ring>& repairer() const noexcept { return cluster_.scheduler().repairer(); }
    std::uint32_t front() const noexcept { return cluster_.front().number; }
    static std::string name_of(NodeId node) { return "node " + std::to_string(node.number); }

    // ---- what can be refused before anything changes

    Result<void> check_member(NodeId node) const {
        if (cluster_.known(node)) return {};
        return failure(Errc::invalid_argument, "look up node", "there is no " + name_of(node) + " in this ring");
    }
    static Result<void> check_capacity(double capacity) {
        if (capacity >= 1e-9 && capacity <= 1e9) return {};
        return failure(Errc::invalid_argument, "set capacity", "the capacity must be between 1e-9 and 1e9");
    }
    // All nodes but `dead` must be running, because each must learn the new table.
    Result<void> check_running(NodeId dead) const {
        for (std::uint32_t number = 0; number < placement().nodes(); ++number)
            if (const NodeId node{number};
                node != dead && cluster_.known(node) && !cluster_.node_slot(node).is_running())
                return failure(
                    Errc::unavailable, "change members",
                    name_of(node) +
                        " is down: start() it first, or, if it is lost, replace(), rebuild() or remove() it");
        return cluster_.check_none_congested();
    }
    // Call it with the lock under which the node is removed: maintenance starts nodes that have crashed.
    Result<void> check_removable(NodeId dead) const {
        if (cluster_.node_slot(dead).is_running())
            return failure(Errc::invalid_argument, "remove node",
                           name_of(dead) + " is running: use leave(), or stop() it first");
        return check_has_other_replicas(dead);
    }
    Result<void> check_has_other_replicas(NodeId dead) const {
        std::uint64_t lost = 0;
        for (ShardId shard = 0; shard < placement().shards(); ++shard) {
            if (!placement().is_replica(shard, dead)) continue;
            bool any = false;
            for (std::uint32_t number = 0; number < placement().nodes() && !any; ++number)
                any = NodeId{number} != dead && placement().holds(shard, NodeId{number}) &&
                      cluster_.known(NodeId{number}) && cluster_.node_slot(NodeId{number}).is_running();
            lost += !any;
        }
        if (lost == 0) return {};
        return failure(Errc::unavailable, "remove node",
                       "no other running node has a replica of " + std::to_string(lost) + " shards of " +
                           name_of(dead) +
                           ": start the other nodes first, or accept the data loss with rebuild({...})");
    }

    // Returns the other nodes that are lost. A node with a hung disk counts as down, and is stopped here once nothing
    // else stands in the way of its removal. It must not restart by itself before the members have changed.
    Result<std::vector<NodeId>> prepare_removal(const MemberChange& change) {
        auto& slot = cluster_.node_slot(change.node);
        const bool is_hung = slot.is_congested();
        KVILT_TRY(is_hung ? check_has_other_replicas(change.node) : check_removable(change.node));
        KVILT_TRY_ASSIGN(lost, lost_nodes(cluster_, change.node));
        if (!is_hung && !slot.record().stalled) return lost;
        MemberTable table = placement().members();
        KVILT_TRY(apply(change, table));
        KVILT_TRY(cluster_.check_stoppable(change.node));
        slot.change_record([](NodeRecord& record) { record.stalled = false; });
        (void)slot.detach();
        return lost;
    }

    // ---- nodes that begin and end

    Result<void> start_empty(NodeId node, const NodeSpec& spec) {
        {
            const typename Gate::Closed closed(cluster_.nodes().gate());
            cluster_.nodes().grow(node.number + 1);
        }
        KVILT_TRY(cluster_.opener().prepare_directory(node, spec, placement()));
        auto member = cluster_.create_empty(node);
        Result<void> begun = member ? cluster_.mark_complete(node, **member) : std::unexpected(member.error());
        if (begun) {
            cluster_.node_slot(node).attach(std::move(*member));
        } else {
            if (member) member->reset();
            (void)cluster_.remove_files(node); // so that the directory can be used again
        }
        return begun;
    }
    void stop(NodeId node) {
        if (auto member = cluster_.node_slot(node).detach()) (void)member->close();
    }
    // A node that has left holds nothing any more.
    void remove_gone() {
        const MemberTable table = placement().members();
        for (std::uint32_t number = 0; number < table.members.size(); ++number)
            if (table.members[number].state == MemberState::gone && cluster_.node_slot(NodeId{number}).is_running()) {
                stop(NodeId{number});
                (void)cluster_.opener().remove_files(NodeId{number}, table); // if it fails, nobody reads what remains
            }
    }

    // ---- another number of replicas

    Result<void> try_to_change_copies() {
        const NodeId fresh{static_cast<std::uint32_t>(std::max<std::size_t>(placement().nodes(), front() + 1))};
        MemberChange change{.kind = MemberChange::Kind::copies, .node = fresh, .copies = copies};
        MemberTable table = placement().members();
        KVILT_TRY(apply(change, table)); // whether there are enough nodes
        KVILT_TRY(check_running(no_node));
        KVILT_TRY(repairer().reconcile_members());
        auto& identity = cluster_.opener().ring_identity();
        identity.set_written(std::max(copies, placement().copies())); // until the change is complete, nobody writes
        KVILT_TRY(cluster_.begin_generation()); // which makes durable what the nodes have exchanged
        cluster_.nodes().grow(table.members.size());
        KVILT_TRY(move_until_usable(change));
        identity.set_copies(copies);
        cluster_.opener().set_all_written();
        return cluster_.begin_generation();
    }
    // After a crash. If a node is down, health() says what is missing.
    Result<void> finish_changing_copies() {
        (void)move_until_usable({});
        return {};
    }
    Result<void> move_until_usable(MemberChange change) {
        MoveReport report;
        for (bool settled = false; change.kind != MemberChange::Kind::none || !(settled || can_answer());)
            KVILT_TRY(move_some(change, settled, report));
        return {};
    }
    // Whether each key has so many replicas with all its data as reads and writes need.
    bool can_answer() const {
        const auto& options = cluster_.front_coordinator().replication();
        const auto read = Ring::Replication::read_plan(ConsistencyLevel::standard, options);
        const auto write = Ring::Replication::write_plan(ConsistencyLevel::standard, options);
        const std::size_t needed =
            std::max({read->needed, read->write_back_needed, write->needed, write->versions_needed});
        for (ShardId shard = 0; shard < placement().shards(); ++shard)
            if (placement().complete_replicas(shard) < needed) return false;
        return true;
    }

    // ---- moves

    // Moves shards until each node has its share. The operator's other calls may run between two batches. After a batch
    // it pauses twice as long as the batch has taken, so that requests get most of the machine. But it hurries if a
    // node is dead, because until then keys have a replica less.
    Result<MoveReport> run(MemberChange change, const MoveProgress& progress) {
        const bool throttled = Ring::Threads::many && change.kind != MemberChange::Kind::remove;
        Clock& clock = *cluster_.upkeep().environment.clock;
        MoveReport report{.node = change.node};
        const UnderWay under_way(cluster_);
        const kvilt::detail::RunningCallback running(&cluster_);
        for (bool settled = false; !settled;) {
            std::uint64_t began_us = 0;
            {
                const Lock lock(cluster_);
                began_us = to_us(clock.monotonic_time());
                KVILT_TRY(move_some(change, settled, report));
                remove_gone();
                report.remaining = remaining_moves(placement());
            }
            const std::uint64_t taken_us = to_us(clock.monotonic_time()) - began_us;
            if (progress) progress(report);
            if (throttled && report.remaining != 0) clock.sleep_for(from_us(2 * taken_us));
        }
        return report;
    }

    // Requests may wait until this is done. So it stops no node: a thread inside that node might wait, too.
    Result<void> move_some(MemberChange& change, bool& settled, MoveReport& report) {
        KVILT_TRY(check_running(change.kind == MemberChange::Kind::remove ? change.node : no_node));
        if (change.kind == MemberChange::Kind::remove) KVILT_TRY(check_removable(change.node));
        const typename Gate::Receiving receiving(cluster_.nodes().gate());
        (void)receive_all(report); // if a source is dead, its removal must go on
        const Result<void> changed = change_table(change, settled);
        const Result<void> received = complete_all(report); // also after a failure: some nodes may have changed
        KVILT_TRY(changed);
        KVILT_TRY(received);
        KVILT_TRY(erase_given_up());
        return deliver_hints_of_leaving();
    }

    // The nodes in `lost` learn the table if they ever start again. No move begins without them.
    Result<void> change_table(MemberChange& change, bool& settled, const std::vector<NodeId>& lost = {}) {
        if constexpr (Ring::P::on_disk)
            if (placement().members_version() == 0) {
                // Earlier versions refuse rings with more generations than first nodes: they do not know the table.
                cluster_.opener().ring_identity().grow(front() + 1);
                KVILT_TRY(cluster_.share_generations());
            }
        const std::size_t moves_max = lost.empty() ? shards_at_once() : 0;
        if constexpr (Ring::P::durable) // what is durable already need not become so while requests wait
            (void)cluster_.nodes().each([](NodeId, Node& member) { return member.engine().sync(); });
        KVILT_TRY_ASSIGN(changed, cluster_.change_members(change, moves_max, lost));
        if (changed.applied) change.kind = MemberChange::Kind::none;
        settled = changed.settled;
        return {};
    }

    // So many that a batch takes a moment: reads of its shards have one replica less meanwhile.
    std::size_t shards_at_once() const {
        constexpr std::uint64_t bytes_at_once = 32 << 20; // of files and memory: of small stores that is 5 MB of data
        const Stats stats = cluster_.stats();
        const std::uint64_t replicas = placement().shards() * copies;
        const std::uint64_t bytes_per_replica = (stats.disk_bytes() + stats.memory_bytes()) / replicas + 1;
        return std::clamp<std::uint64_t>(bytes_at_once / bytes_per_replica, 1, placement().shards());
    }

    Result<void> receive_all(MoveReport& report) { return cluster_.receive_shards(counting_in(report)); }
    Result<void> complete_all(MoveReport& report) { return cluster_.complete_moves(counting_in(report)); }
    static auto counting_in(MoveReport& report) {
        return [&report](const auto& operation, std::size_t moves) {
            report.shards += moves;
            report.cells += operation.received();
            report.bytes += operation.bytes();
        };
    }

    // A node that leaves stays until other nodes have what it had stored for them.
    Result<void> deliver_hints_of_leaving() {
        const MemberTable table = placement().members();
        RepairWork work;
        return cluster_.nodes().each([&](NodeId node, Node& member) -> Result<void> {
            if (node.number >= table.members.size() || table.members[node.number].state != MemberState::leaving)
                return {};
            return repairer().drain_hints(member, [](const Error&) { return true; }, work);
        });
    }

    // A node without room for the tombstones keeps the data until a later change. Nobody reads them.
    Result<void> erase_given_up() {
        return cluster_.nodes().each([](NodeId, Node& member) {
            auto erased = member.erase_given_up();
            return erased || erased.error() != Errc::full ? erased : Result<void>();
        });
    }

    Cluster<Ring>& cluster_;
};

// Stands in for MemberChanges after a refusal, so that the compiler has nothing else to say.
struct NoMemberChanges {
    static Result<MoveReport> join(const auto&...) { return MoveReport(); }
    static Result<MoveReport> leave(const auto&...) { return MoveReport(); }
    static Result<MoveReport> remove(const auto&...) { return MoveReport(); }
    static Result<MoveReport> set_capacity(const auto&...) { return MoveReport(); }
    static Result<MoveReport> split(const auto&...) { return MoveReport(); }
    static Result<MoveReport> move(const auto&...) { return MoveReport(); }
    static Result<MoveReport> go_on(const auto&...) { return MoveReport(); }
    static Result<RebuildReport> replace(const auto&...) { return RebuildReport(); }
};

} // namespace kvilt::cluster
