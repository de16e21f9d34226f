// The contract for replication policies.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/replication/maintain_options.hpp>
#include <kvilt/replication/slow_disks.hpp>

namespace kvilt::inline KVILT_ABI {

/// Tells the coordinator how to carry out a write. The write is sent to every replica of the key.
struct WritePlan {
    /// The number of replicas that must acknowledge the write for it to succeed.
    std::size_t needed = 1;
    /// Whether to read the newest version from `versions_needed` replicas before stamping the write.
    bool version_first = false;
    /// The number of replicas that must answer the read that precedes the write if `version_first` is set.
    std::size_t versions_needed = 0;
    /// Whether a fallback node can stand in for an unreachable replica and count toward `needed` (a sloppy quorum).
    bool uses_fallback_nodes = false;
};

/// Tells the coordinator how to carry out a read.
struct ReadPlan {
    /// The number of replicas that must answer.
    std::size_t needed = 1;
    /// Whether the read must wait until `write_back_needed` replicas have the result before it returns.
    bool write_back = false;
    /// Whether the write-back can be skipped when all answers are identical.
    bool agreement_is_enough = false;
    /// The number of replicas that must acknowledge the write-back.
    std::size_t write_back_needed = 0;
    /// Whether to send the result to stale replicas after the read (read repair).
    bool repair = false;
    /// Whether a fallback node can answer in place of an unreachable replica. Its "absent" is never accepted as proof.
    bool uses_fallback_nodes = false;
};

/// Selects the protocol that implements a replication policy.
enum class ReplicationKind : std::uint8_t {
    none,   ///< Each key has a single copy.
    quorum, ///< Every replica accepts writes, and the conflict policy reconciles them.
    leader, ///< One replica, the leader, orders the writes.
};

namespace detail {

/// The number of sites that accept writes independently under replication policy `R`. The default is 1.
template <class R>
inline constexpr std::size_t sites_of = 1;
/// Takes the number of sites from a policy that defines `sites`, such as replication::MultiLeader.
template <class R>
    requires requires { R::sites; }
inline constexpr std::size_t sites_of<R> = R::sites;

// The members that only the protocols with leaders and with sites use.
template <class R, class Options, bool diagnose>
consteval bool has_protocol_members() {
    constexpr bool has_leader = R::kind == ReplicationKind::leader;
    KVILT_REQUIRE(
        "a replication policy with ReplicationKind::leader must derive from replication::LeaderFollower, and keep its "
        "Options, its capability `expires` and its constants.",
        !has_leader || requires(const Options& options) {
            requires R::replication_factor >= 2 && R::majority == R::replication_factor / 2 + 1;
            requires R::all_nodes_vote == (R::replication_factor < 3);
            requires R::provides.has(Capability::expires) && sites_of<R> == 1;
            options.log_bytes_min + options.catch_up_page_bytes;
        })
    KVILT_REQUIRE(
        "a replication policy with several `sites` must derive from replication::MultiLeader, and keep its Options.",
        sites_of<R> == 1 || requires(const Options& options, const NodeList& nodes) {
            requires R::replication_factor % R::sites == 0;
            { R::asks_every_site(ConsistencyLevel::all) } -> std::same_as<bool>;
            { R::check_sites(options, nodes) } -> std::same_as<Result<void>>;
            { options.site } -> std::same_as<const std::string&>;
        })
    KVILT_REQUIRE("a replication policy without a leader cannot provide Capability::leader or Capability::expires.",
                  has_leader || !(R::provides.has(Capability::leader) || R::provides.has(Capability::expires)))
    KVILT_REQUIRE(
        "a linearizable replication policy without a leader needs `static constexpr std::size_t reads` and `writes`, "
        "its standard quorums.",
        has_leader || !R::provides.has(Capability::linearizable) || requires { requires R::reads + R::writes != 0; })
    return true;
}

template <class R, class Options, bool diagnose>
consteval bool is_ring_policy() {
    using enum ConsistencyLevel;
    KVILT_REQUIRE("a replication policy needs a `format` that is not empty.", !std::string_view(R::format).empty())
    KVILT_REQUIRE(
        "a replication policy needs `static kvilt::Result<kvilt::WritePlan> write_plan(kvilt::ConsistencyLevel, const "
        "Options&)`.",
        requires(const Options& options) {
            { R::write_plan(standard, options) } -> std::same_as<Result<WritePlan>>;
        })
    KVILT_REQUIRE(
        "a replication policy needs `static kvilt::Result<kvilt::ReadPlan> read_plan(kvilt::ConsistencyLevel, const "
        "Options&)`.",
        requires(const Options& options) {
            { R::read_plan(standard, options) } -> std::same_as<Result<ReadPlan>>;
        })
    KVILT_REQUIRE(
        "a replication policy needs `template <kvilt::ConsistencyLevel> static constexpr bool offers`, which must be "
        "true for the levels standard, one, quorum and all.",
        requires {
            requires bool(R::template offers<standard>) && bool(R::template offers<one>) &&
                         bool(R::template offers<quorum>) && bool(R::template offers<all>);
            typename std::bool_constant<R::template offers<two> != R::template offers<linearizable>>;
        })
    KVILT_REQUIRE(
        "in the Options of a replication policy, `maintenance` must be a kvilt::MaintenanceSchedule.",
        !requires(Options& options) { options.maintenance; } ||
            requires(Options& options) {
                { options.maintenance } -> std::same_as<MaintenanceSchedule&>;
            })
    KVILT_REQUIRE(
        "in the Options of a replication policy, `slow_disks` must be a kvilt::replication::SlowDiskOptions.",
        !requires(Options& options) { options.slow_disks; } ||
            requires(Options& options) {
                { options.slow_disks } -> std::same_as<replication::SlowDiskOptions&>;
            })
    KVILT_REQUIRE(
        "in the Options of a replication policy, `hint_bytes_max` must be a std::size_t.",
        !requires(Options& options) { options.hint_bytes_max; } ||
            requires(Options& options) {
                { options.hint_bytes_max } -> std::same_as<std::size_t&>;
            })
    return has_protocol_members<R, Options, diagnose>();
}

template <class R, bool diagnose>
consteval bool is_replication_policy() {
    using enum Capability;
    if constexpr (!is_policy<R, diagnose>())
        return false;
    else
        KVILT_REQUIRE("this policy belongs in another slot: the fifth argument of Store needs Slot::replication. "
                      "kvilt::assemble takes policies in any order.",
                      R::slot == Slot::replication)
    KVILT_REQUIRE(
        "a replication policy needs `static constexpr kvilt::ReplicationKind kind`.",
        requires { typename std::integral_constant<ReplicationKind, R::kind>; })
    KVILT_REQUIRE(
        "a replication policy needs `static constexpr std::size_t replication_factor`, from 1 to 16, and 1 with "
        "ReplicationKind::none.",
        requires {
            requires std::same_as<decltype(R::replication_factor), const std::size_t> && R::replication_factor >= 1 &&
                         R::replication_factor <= (R::kind == ReplicationKind::none ? 1 : 16);
        })
    KVILT_REQUIRE("a replication policy must provide Capability::replicated if and only if its kind is not "
                  "ReplicationKind::none.",
                  R::provides.has(replicated) == (R::kind != ReplicationKind::none))
    KVILT_REQUIRE("a replication policy can provide only replicated, reads_see_writes, linearizable and, with a "
                  "leader, leader and expires.",
                  (Capabilities{replicated, reads_see_writes, linearizable, leader, Trait::volatile_replicas} |
                   Capabilities{expires}.when(R::kind != ReplicationKind::none))
                      .has(R::provides))
    if constexpr (R::kind == ReplicationKind::none)
        return true;
    else
        return is_ring_policy<R, typename R::Options, diagnose>();
}

} // namespace detail

/// A policy for the replication slot, which decides how many replicas each key has and how many of them must answer a
/// request. The policy only makes these decisions. The library implements the protocols, and `kind` selects one.
///
/// In addition to the members of Policy, a replication policy defines two constants: `std::size_t replication_factor`,
/// the number of replicas of each key, from 1 to 16, and `kind`, a ReplicationKind. Unless `kind` is
/// `ReplicationKind::none`, it provides `Capability::replicated`, has a `format`, and defines these static members:
///
/// - `Result<WritePlan> write_plan(ConsistencyLevel, const Options&)` returns the plan for a write.
/// - `Result<ReadPlan> read_plan(ConsistencyLevel, const Options&)` returns the plan for a read.
/// - `template <ConsistencyLevel> constexpr bool offers` says at compile time whether a level is supported. Only `two`
///   and `linearizable` are optional, because the ring uses the other levels itself.
///
/// A plan depends on nothing but the arguments, and needs at least as many replicas as its level names. For an
/// unsupported level, both functions return `Errc::invalid_argument`.
///
/// **Guarantees.** The ring relies on the capabilities that the policy provides. `Capability::reads_see_writes`
/// promises that standard reads and writes overlap and that no plan uses fallback nodes. `Capability::linearizable`
/// also promises the plans of `QuorumMode::linearizable`, and needs the two standard quorums as the constants `reads`
/// and `writes`.
///
/// **Options.** The ring reads the fields `hint_bytes_max`, `slow_disks` and `maintenance` of replication::Quorum's
/// options if the policy's `Options` have them, and uses their defaults otherwise.
///
/// **Leaders and sites.** Such a policy derives from replication::LeaderFollower or replication::MultiLeader, and can
/// change only how many replicas its plans need.
///
/// To test a policy, use the checks in `<kvilt/testing/laws/replication.hpp>`. docs/policies/replication.md has a
/// complete example.
template <class R>
concept ReplicationPolicy = detail::is_replication_policy<R, false>();

namespace detail {

// Like ReplicationPolicy, but fails to compile with a sentence that names the unmet requirement.
template <class R>
concept CheckedReplication = ReplicationPolicy<R> || is_replication_policy<R, true>();

// The read quorum if the policy declares it as a constant, and otherwise 1.
template <class R>
inline constexpr std::size_t declared_reads = 1;
template <class R>
    requires requires { requires R::reads >= 1; }
inline constexpr std::size_t declared_reads<R> = R::reads;

// Return R and W, the numbers of replicas that a request at the standard level needs.
template <ReplicationPolicy R>
std::size_t standard_reads(const typename R::Options& options) {
    return R::read_plan(ConsistencyLevel::standard, options).value_or(ReadPlan()).needed;
}
template <ReplicationPolicy R>
std::size_t standard_writes(const typename R::Options& options) {
    return R::write_plan(ConsistencyLevel::standard, options).value_or(WritePlan()).needed;
}

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
