// The contract for replication policies.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/consistency_level.hpp>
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
    /// Whether a fallback node can answer in place of an unreachable replica.
    bool uses_fallback_nodes = false;
};

/// Selects the protocol that implements a replication policy.
enum class ReplicationKind : std::uint8_t {
    none,   ///< Each key has a single copy.
    quorum, ///< Every replica accepts writes, and the conflict policy reconciles them.
    leader, ///< One replica, the leader, orders the writes.
};

/// A policy for the replication slot, which decides how many replicas each key has and how many of them must answer a
/// request. The policy only makes these decisions; it performs no I/O.
///
/// In addition to the members of Policy, a replication policy defines two constants: `replication_factor`, the number
/// of replicas of each key, and `kind`, a ReplicationKind. Unless `kind` is `ReplicationKind::none`, it also defines
/// these static members:
///
/// - `Result<WritePlan> write_plan(ConsistencyLevel, const Options&)` returns the plan for a write.
/// - `Result<ReadPlan> read_plan(ConsistencyLevel, const Options&)` returns the plan for a read.
/// - `template <ConsistencyLevel> constexpr bool offers` says at compile time whether a level is supported.
///
/// Both functions must return `Errc::invalid_argument` for an unsupported level. They must never fall back to a weaker
/// guarantee. See replication::Quorum for an example.
template <class R>
concept ReplicationPolicy = Policy<R> && R::slot == Slot::replication && requires(const typename R::Options& options) {
    { R::replication_factor } -> std::convertible_to<std::size_t>;
    { R::kind } -> std::convertible_to<ReplicationKind>;
    requires R::replication_factor >= 1;
    requires R::kind == ReplicationKind::none || requires {
        { R::write_plan(ConsistencyLevel::standard, options) } -> std::same_as<Result<WritePlan>>;
        { R::read_plan(ConsistencyLevel::standard, options) } -> std::same_as<Result<ReadPlan>>;
        { R::template offers<ConsistencyLevel::standard> } -> std::convertible_to<bool>;
    };
};

namespace detail {

/// The number of sites that accept writes independently under replication policy `R`. The default is 1.
template <class R>
inline constexpr std::size_t sites_of = 1;
/// Takes the number of sites from a policy that defines `sites`, such as replication::MultiLeader.
template <class R>
    requires requires { R::sites; }
inline constexpr std::size_t sites_of<R> = R::sites;

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
