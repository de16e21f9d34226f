// Verifies a simulated ring after it has run and healed. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/checkers/expiry.hpp>
#include <kvilt/testing/detail/checkers/linearizability.hpp>
#include <kvilt/testing/detail/checkers/lost_updates.hpp>
#include <kvilt/testing/detail/checkers/regular_register.hpp>
#include <kvilt/testing/detail/checkers/resurrection.hpp>
#include <kvilt/testing/detail/ring/sites.hpp>
#include <kvilt/testing/sim/ring_simulation.hpp>

#include <map>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::testing::sim {

/// @cond
// Checks that all nodes agree on the membership, and that none still holds hints or data for a shard that moved away.
template <class Ring>
std::string find_leftovers(RingSimulation<Ring>& simulation, const typename Ring::Placement& placement) {
    for (auto& node : simulation.nodes()) {
        if (simulation.is_retired(node)) continue;
        const std::string name = "node " + std::to_string(node.self().number);
        if (node.placement().placement_version() != placement.placement_version())
            return name + " has an outdated member list";
        if (node.member().hints().count() != 0) return name + " still has hints";
        bool empty = true;
        for (ShardId shard = 0; shard < placement.shards(); ++shard)
            if (!placement.is_replica(shard, node.self()))
                static_cast<void>(node.member().replica_store().walk(
                    shard, {}, false, [&](Bytes, const Cell&) { return empty = false; }));
        if (!empty) return name + " still has data from a shard that has moved away";
    }
    return {};
}
/// @endcond

/// Checks that a healed ring has converged: all replicas of each shard hold the same cells, and all nodes agree on the
/// digests of the shards that they share.
///
/// @return A description of the divergence, or an empty string.
template <class Ring>
std::string check_converged(RingSimulation<Ring>& simulation) {
    const typename Ring::Placement placement = simulation.placement();
    using Cells = std::map<std::string, std::pair<std::string, std::string>>;
    std::string violation;
    for (ShardId shard = 0; shard < placement.shards(); ++shard) {
        std::optional<Cells> first;
        for (const NodeId replica : placement.replicas(shard)) {
            Cells cells;
            auto& replica_store = simulation.nodes()[replica.number].member().replica_store();
            auto walked = replica_store.walk(shard, {}, false, [&](Bytes key, const Cell& cell) {
                cells.emplace(key, std::pair(cell.stamp, cell.value));
                return true;
            });
            if (walked) walked = replica_store.refresh(shard);
            if (!walked) return "a replica cannot be read: " + walked.error().message();
            if (first && *first != cells)
                return "not converged: shard " + std::to_string(shard) + ", at node " + std::to_string(replica.number);
            first = std::move(cells);
        }
    }
    if constexpr (Ring::has_member_table)
        if (violation = find_leftovers(simulation, placement); !violation.empty()) return violation;
    for (auto& a : simulation.nodes())
        for (auto& b : simulation.nodes()) {
            if (simulation.is_retired(a) || simulation.is_retired(b)) continue;
            const auto common = placement.common(a.self(), b.self());
            const auto root = [&](auto& node) {
                return detail::ring::SharedDigestTree(node.member().replica_store().tree(), common).root();
            };
            if (!common.empty() && root(a) != root(b))
                return "equal replicas have different digests: nodes " + std::to_string(a.self().number) + " and " +
                       std::to_string(b.self().number);
        }
    return violation;
}

/// Returns the siblings of `key` on its first replica. Call this after the ring has converged.
template <class Ring>
detail::ValueIds final_values(RingSimulation<Ring>& simulation, const std::string& key) {
    detail::ValueIds values;
    const ShardId shard = simulation.placement().shard_of(key);
    auto& replica = simulation.nodes()[simulation.placement().replicas(shard)[0].number];
    static_cast<void>(replica.member().replica_store().read(shard, key, [&](const Cell& cell) {
        Ring::Conflict::for_each_value(cell, [&](Bytes value) {
            values.push_back(static_cast<detail::ValueId>(std::stoull(std::string(value))));
        });
    }));
    return values;
}

/// The result of RingChecker::check(), with one field per guarantee.
///
/// Each string describes the first violation of its guarantee, and is empty if the guarantee held or was not checked. A
/// ring need not provide all of them, so test only the fields that your configuration promises.
struct RingVerdict {
    /// The unexpected failure of an operation such as a restart or repair. If this is set, nothing else was checked.
    std::string failed{};
    std::string diverged{};           ///< The replicas still differ after healing; see check_converged().
    std::string unlinearizable{};     ///< A history is not linearizable; see LinearizabilityChecker.
    std::string irregular{};          ///< A read missed an acknowledged write; see check_regular().
    std::string resurrected{};        ///< A deleted value reappeared; see check_resurrection().
    std::string lost{};               ///< An acknowledged write was lost; see check_lost_updates().
    std::string false_siblings{};     ///< A read returned a sibling that an acknowledged write had replaced.
    std::string invariant{};          ///< A node's state was inconsistent; see RingOptions::checks_invariants.
    std::string refused{};            ///< A request failed, other than by a conflict or with an unknown outcome.
    std::uint64_t unknown_writes = 0; ///< The number of writes whose outcome is unknown.
    bool undecided = false;           ///< A linearizability check ran out of budget.
};

/// Runs a RingSimulation and applies the checkers that suit the ring's policies. Not thread-safe.
///
/// Rings with siblings are checked for lost updates, resurrections and false siblings. Other rings are checked for
/// regularity and resurrections and, if they have a single site, for linearizability.
template <class Ring>
class RingChecker {
public:
    /// Runs and heals `simulation`, which must not have run yet, and checks its convergence and client histories.
    RingVerdict check(RingSimulation<Ring>& simulation) {
        RingVerdict verdict;
        verdict.failed = simulation.run();
        if (verdict.failed.empty()) verdict.failed = simulation.heal();
        if (!verdict.failed.empty()) return verdict;
        verdict.invariant = simulation.check_invariants();
        verdict.refused = simulation.clients().first_refusal();
        verdict.unknown_writes = simulation.clients().unknown();
        verdict.diverged = check_converged(simulation);
        for (const auto& [key, operations] : simulation.clients().histories()) {
            if constexpr (detail::RingClients<Ring>::siblings)
                check_siblings(simulation, key, detail::with_expiries(operations), verdict);
            else if constexpr (detail::sites_of<typename Ring::Replication> > 1)
                check_sites(key, detail::registers_of(operations), simulation.options().lost_site, verdict);
            else if constexpr (HasDeadlines<typename Ring::Conflict>)
                check_register(key, detail::with_expiries(detail::registers_of(operations)), verdict);
            else
                check_register(key, detail::registers_of(operations), verdict);
        }
        return verdict;
    }

private:
    static void note_first(std::string& of, const std::string& key, const std::string& violation) {
        if (of.empty() && !violation.empty()) of = "key \"" + key + "\": " + violation;
    }

    void check_register(const std::string& key, const detail::Operations& operations, RingVerdict& verdict) {
        const detail::Linearizability linear = checker_.check(operations);
        if (linear.verdict == detail::Linearizability::Verdict::undecided)
            verdict.undecided = true;
        else
            note_first(verdict.unlinearizable, key, linear.text);
        note_first(verdict.irregular, key, detail::check_regular(operations));
        note_first(verdict.resurrected, key, detail::check_resurrection(operations));
    }

    // Checks that reads have regular-register semantics, both within each site and when they query every site.
    static void check_sites(const std::string& key, const detail::Operations& operations,
                            std::optional<std::size_t> lost_site, RingVerdict& verdict) {
        for (std::uint32_t site = 0; site <= detail::sites_of<typename Ring::Replication>; ++site) {
            const bool asks_all = site == detail::sites_of<typename Ring::Replication>;
            if (lost_site && (asks_all || *lost_site == site)) continue;
            const detail::Operations seen = detail::seen_from(asks_all ? detail::every_site : site, operations);
            note_first(verdict.irregular, key, detail::check_regular(seen));
            note_first(verdict.resurrected, key, detail::check_resurrection(seen));
        }
    }

    static void check_siblings(RingSimulation<Ring>& simulation, const std::string& key,
                               const detail::SiblingOperations& operations, RingVerdict& verdict) {
        note_first(verdict.lost, key, detail::check_lost_updates(operations, final_values(simulation, key)));
        note_first(verdict.resurrected, key, detail::check_resurrection(operations));
        note_first(verdict.false_siblings, key, detail::check_resurrection(replacing(operations)));
    }

    // For each write, adds an erase of the values that the write replaces.
    static detail::SiblingOperations replacing(detail::SiblingOperations operations) {
        const std::size_t count = operations.size();
        for (std::size_t at = 0; at < count; ++at) {
            if (operations[at].operation.kind != detail::Operation::Kind::write) continue;
            operations.push_back(operations[at]);
            operations.back().operation.kind = detail::Operation::Kind::erase;
            operations.back().operation.value = detail::no_value;
        }
        return operations;
    }

    detail::LinearizabilityChecker<> checker_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim

#include <kvilt/detail/core/restore_macros.def>
