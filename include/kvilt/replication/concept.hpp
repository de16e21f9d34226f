// The contract of the replication slot: how many replicas a key has, and how many must answer a write or a read.
// A decider: no I/O. docs/policies/replication.md
#pragma once

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/policy.hpp>

namespace kvilt {

// How a write is carried out. It is sent to every replica of the key, and succeeds when `needed` of them have it.
struct WritePlan {
    std::size_t needed = 1;
    bool version_first = false; // first read the newest version from `versions_needed` replicas
    std::size_t versions_needed = 0;
    bool uses_fallback_nodes =
        false; // a fallback node may take the place of a replica that does not answer, and counts
};

// How a read is carried out. `needed` replicas must answer.
struct ReadPlan {
    std::size_t needed = 1;
    bool write_back = false;          // before the read returns, `write_back_needed` replicas must have the result
    bool agreement_is_enough = false; // skips the write-back if all replies are equal
    std::size_t write_back_needed = 0;
    bool repair = false; // after the read, send the result to replicas that answered with less
    bool uses_fallback_nodes = false;
};

enum class ReplicationKind : std::uint8_t {
    none,   // one replica
    quorum, // every replica takes writes, and a conflict policy joins them
    leader, // one replica, the leader, orders the writes
};

// `replication_factor` is the number of replicas of a key.
//   static Result<WritePlan> write_plan(ConsistencyLevel, const Options&)    Errc::invalid_argument for a level that
//   the policy static Result<ReadPlan> read_plan(ConsistencyLevel, const Options&)      does not offer: never a weaker
//   guarantee instead template <ConsistencyLevel> static constexpr bool offers                 the same, at compile
//   time
// Models: None, Quorum, LeaderFollower.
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

// The number of sites that accept writes on their own; a policy with several has the member `sites`.
template <class R>
inline constexpr std::size_t sites_of = 1;
template <class R>
    requires requires { R::sites; }
inline constexpr std::size_t sites_of<R> = R::sites;

} // namespace kvilt
