// Replication with a leader: one replica of a key orders its writes, and the others follow.
// docs/policies/replication.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/replication/concept.hpp>

#include <string>

namespace kvilt {

// When a write succeeds.
enum class Ack : std::uint8_t {
    async,    // the leader has it: a failover may lose the last acknowledged writes
    majority, // a majority of the replicas has it, and so has every later leader
    all,      // every replica has it: no writes while one is down
};

} // namespace kvilt

namespace kvilt::replication {

// N replicas. A majority of them elects the leader. With two replicas, a majority of all nodes elects it, so that in a
// ring of three or more nodes the follower can take over. With Ack::majority and Ack::all, a read asks the leader, and
// asks a majority whether it still leads: single keys are linearizable. With Ack::async a read asks only the leader.
// Provides: replicated, leader; with Ack::majority and Ack::all also reads_see_writes and linearizable.
// Needs: ordered_keys, because followers catch up in key order.
// Source: D. Ongaro and J. Ousterhout, In search of an understandable consensus algorithm, 2014, but the stored cells
// take the place of the log; Kafka's KIP-101 for what a follower must undo.
template <std::size_t N = 3, Ack ack = Ack::majority>
struct LeaderFollower {
    static_assert(N >= 2 && N <= 16,
                  "kvilt: LeaderFollower<N, ack> has 2 to 16 copies: one copy is replication::None.");

    struct Options {
        std::size_t recent_writes_max = 256;       // of each group; a follower that lacks no more needs no scan
        std::size_t recent_bytes_max = 4_MiB;      // bound for the cells of those writes
        std::size_t catch_up_page_bytes = 256_KiB; // size of a page when a scan is needed
    };
    static constexpr Slot slot = Slot::replication;
    static constexpr std::string_view name = "replication::LeaderFollower";
    static constexpr std::string_view format = "leader/1";
    static constexpr Capabilities provides =
        Capabilities{Capability::replicated, Capability::leader} |
        (ack == Ack::async ? Capabilities{} : Capabilities{Capability::reads_see_writes, Capability::linearizable});
    static constexpr Capabilities needs{};
    static constexpr ReplicationKind kind = ReplicationKind::leader;
    static constexpr std::size_t replication_factor = N;
    static constexpr std::size_t majority = N / 2 + 1;
    static constexpr bool all_nodes_vote = N < 3; // a majority of two replicas would be both

    template <ConsistencyLevel L>
    static constexpr bool offers = L != ConsistencyLevel::linearizable || ack != Ack::async;

    static Result<void> validate(const Options& options) {
        if (options.catch_up_page_bytes != 0) return {};
        return failure(
            Errc::invalid_option, "open",
            "replication::LeaderFollower: catch_up_page_bytes is 0, so no follower could catch up: choose at least 1");
    }

    // `needed` replicas, including the leader, must have the write and all writes before it.
    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        return WritePlan{.needed = required_answers(level, N,
                                                    ack == Ack::async      ? 1
                                                    : ack == Ack::majority ? majority
                                                                           : N)};
    }

    // `needed` replicas, including the leader, must confirm the leader's term and have what the read returns.
    // ConsistencyLevel::one asks any replica.
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        return ReadPlan{.needed = required_answers(level, N, ack == Ack::async ? 1 : majority)};
    }

private:
    static Result<void> check(ConsistencyLevel level) {
        if (level == ConsistencyLevel::linearizable && ack == Ack::async)
            return failure(Errc::invalid_argument, "choose level",
                           "level linearizable needs replication::LeaderFollower<N, Ack::majority>");
        return {};
    }
};

} // namespace kvilt::replication
