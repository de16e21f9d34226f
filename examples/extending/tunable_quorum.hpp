// A custom replication policy whose quorums are chosen when the ring is opened, not at compile time.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/replication/concept.hpp>

namespace extending {

using namespace kvilt;

// Keeps three replicas. A read needs just enough of them to meet every write.
struct TunableQuorum {
    struct Options {
        std::size_t writes = 2; // 3 is "read one, write all"
    };

    static constexpr Slot slot = Slot::replication;
    static constexpr std::string_view name = "TunableQuorum";
    static constexpr std::string_view format = "copies"; // as replication::Quorum, so each opens the other's rings
    static constexpr Capabilities provides{Capability::replicated, Capability::reads_see_writes};
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    static constexpr std::size_t replication_factor = 3;
    template <ConsistencyLevel level>
    static constexpr bool offers = level != ConsistencyLevel::linearizable;

    static Result<void> validate(const Options& options) {
        if (options.writes >= 1 && options.writes <= replication_factor) return {};
        return failure(Errc::invalid_option, "TunableQuorum", "writes must be 1 to 3");
    }
    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options& options) {
        if (level == ConsistencyLevel::linearizable) return not_offered();
        return WritePlan{.needed = needed(level, options.writes)};
    }
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        if (level == ConsistencyLevel::linearizable) return not_offered();
        return ReadPlan{.needed = needed(level, replication_factor + 1 - options.writes), .repair = true};
    }

private:
    static std::size_t needed(ConsistencyLevel level, std::size_t standard) {
        if (level == ConsistencyLevel::standard) return standard;
        return level == ConsistencyLevel::one ? 1 : level == ConsistencyLevel::all ? 3 : 2;
    }
    static std::unexpected<Error> not_offered() {
        return failure(Errc::invalid_argument, "choose level", "TunableQuorum is not linearizable");
    }
};

} // namespace extending
