// Replication without a leader: every replica takes writes, and enough of them must answer (Gifford 1979; Dynamo,
// 2007).
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/replication/concept.hpp>

#include <algorithm>
#include <string>

namespace kvilt {

// What a quorum does when replicas cannot be reached.
enum class Mode : std::uint8_t {
    strict, // only replicas count. With R + W > N a read sees every write that was acknowledged before it began (a
            // regular register); the smaller side of a network cut refuses requests
    linearizable, // like strict, but a write first reads the newest version, and a read writes back what it returns
                  // (Attiya, Bar-Noy, Dolev 1995; Lynch, Shvartsman 1997): single keys are linearizable
    sloppy, // a fallback node takes the place of a replica and later delivers what it took: always writable, but a read
            // may miss any write, whatever R + W are
};

enum class ReadRepair : std::uint8_t {
    after,  // the read returns, and then sends its result to replicas that answered with less
    before, // the read returns when W replicas have its result: of two reads, the later one never returns an older
            // value
    none,
};

} // namespace kvilt

namespace kvilt::replication {

// N replicas; a write succeeds when W have it, a read when R have answered.
// Provides: replicated; reads_see_writes where R + W > N in a mode that is not sloppy; linearizable in that mode.
// Needs: nothing; a rule of the composition demands ordered_keys as well, because repair reads keys in order.
template <std::size_t N = 3, std::size_t R = 2, std::size_t W = 2, Mode mode = Mode::strict>
struct Quorum {
    static_assert(N >= 1 && N <= 16, "kvilt: Quorum<N, R, W> has 1 to 16 copies: more replicas only cost time.");
    static_assert(1 <= R && R <= N && 1 <= W && W <= N,
                  "kvilt: Quorum<N, R, W> must have 1 <= R <= N and 1 <= W <= N: at most N replicas can answer.");

    struct Options {
        ReadRepair read_repair = ReadRepair::after; // Mode::linearizable always repairs before it returns
        std::size_t hint_bytes_max = 64_MiB;        // on each node, for all nodes that are down
    };

    static constexpr Slot slot = Slot::replication;
    static constexpr std::string_view name = "replication::Quorum";
    static constexpr std::string_view format = "copies";
    static constexpr bool intersects = R + W > N&& mode != Mode::sloppy;
    static constexpr Capabilities provides =
        Capabilities{Capability::replicated} |
        (intersects ? Capabilities{Capability::reads_see_writes} : Capabilities{}) |
        (mode == Mode::linearizable ? Capabilities{Capability::linearizable} : Capabilities{});
    static constexpr Capabilities needs{};
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    static constexpr std::size_t replication_factor = N;
    static constexpr std::size_t reads = R;
    static constexpr std::size_t writes = W;
    static constexpr bool is_sloppy = mode == Mode::sloppy;
    static constexpr bool is_linearizable = mode == Mode::linearizable;

    template <ConsistencyLevel L>
    static constexpr bool offers =
        L == ConsistencyLevel::linearizable ? is_linearizable : (L == ConsistencyLevel::two ? N >= 2 : true);

    static Result<void> validate(const Options&) { return {}; }

    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options&) {
        KVILT_TRY(check(level));
        WritePlan plan{.needed = required_answers(level, N, W), .uses_fallback_nodes = is_sloppy};
        plan.version_first =
            is_linearizable && (level == ConsistencyLevel::standard || level == ConsistencyLevel::linearizable);
        plan.versions_needed = plan.version_first ? R : 0;
        return plan;
    }

    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        KVILT_TRY(check(level));
        ReadPlan plan{.needed = required_answers(level, N, R), .uses_fallback_nodes = is_sloppy};
        const bool full = level == ConsistencyLevel::standard || level == ConsistencyLevel::linearizable;
        plan.write_back = full && (is_linearizable || options.read_repair == ReadRepair::before);
        plan.write_back_needed = W;
        plan.agreement_is_enough = 2 * plan.needed > N;
        plan.repair = options.read_repair != ReadRepair::none;
        return plan;
    }

private:
    static Result<void> check(ConsistencyLevel level) {
        if (level == ConsistencyLevel::linearizable && !is_linearizable)
            return failure(Errc::invalid_argument, "choose level",
                           "level linearizable needs replication::Quorum<N, R, W, Mode::linearizable>");
        if (level == ConsistencyLevel::two && N < 2)
            return failure(Errc::invalid_argument, "choose level", "level two needs two copies, there is one");
        return {};
    }
};

} // namespace kvilt::replication

namespace kvilt::unsafe {

// The same replication for replicas that may lose acknowledged writes in a crash. Whoever uses it accepts that: for
// example because all replicas live in one process whose data is never opened again.
template <class Replication>
struct volatile_replicas : Replication {
    static constexpr Capabilities provides = Replication::provides | Capabilities{Capability::volatile_replicas};
};

} // namespace kvilt::unsafe
