// The ring types used by the simulations. Each distinct detail::ring::RingParts takes about eight seconds to compile,
// so compositions that differ only in run-time settings share one type whose policies delegate to the real ones. For a
// given seed, that type sends exactly the messages that the real composition would send.
#pragma once

#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/range.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/detail/ring/ring_node.hpp>

#include "ring_planted.hpp"
#include <bit>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace ring {

using namespace kvilt;
using namespace kvilt::testing;

// ---- policies that are chosen at run time

// partition::Ring<1>, Ring<3>, Slots<12> or Range.
struct AnyPartition : partition::Range {
    using AnyMap =
        std::variant<partition::Ring<1>::Map, partition::Ring<3>::Map, partition::Slots<12>::Map, Range::Map>;
    struct Options : Range::Options {
        AnyMap (*make)(const Options&, std::size_t replication_factor) = nullptr;
    };
    static constexpr std::size_t default_units = 256; // as in detail::ring::GroupedShardPlacement
    static inline std::size_t units = default_units;

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t replication_factor = 1)
            : map_(options.make(options, replication_factor)) {}

        ShardId shard_of(Bytes key) const {
            return std::visit([&](const auto& map) { return map.shard_of(key); }, map_);
        }
        std::size_t shards() const {
            return std::visit([](const auto& map) { return map.shards(); }, map_);
        }
        const NodeList& nodes() const {
            return std::visit([](const auto& map) -> const NodeList& { return map.nodes(); }, map_);
        }
        NodeId owner(ShardId shard) const {
            return std::visit([&](const auto& map) { return map.owner(shard); }, map_);
        }
        void preference_list(ShardId shard, std::vector<NodeId>& order) const {
            std::visit([&](const auto& map) { map.preference_list(shard, order); }, map_);
        }
        std::string layout() const {
            return std::visit([](const auto& map) { return map.layout(); }, map_);
        }

        // Only for Ring<3>, on which the members change.
        std::vector<double> shard_sizes() const {
            const auto* const ring = std::get_if<partition::Ring<3>::Map>(&map_);
            return ring != nullptr ? ring->shard_sizes() : std::vector<double>();
        }

        // Only for Slots: allows another replication factor.
        static std::optional<NodeList> nodes_of(std::string_view layout) {
            return partition::Slots<12>::Map::nodes_of(layout);
        }

        // Only for Range.
        void split(std::string key) { std::get<Range::Map>(map_).split(std::move(key)); }
        std::size_t place_of(Bytes key) const { return std::get<Range::Map>(map_).place_of(key); }
        ShardId shard_at(std::size_t place) const { return std::get<Range::Map>(map_).shard_at(place); }
        Bytes first_key_at(std::size_t place) const { return std::get<Range::Map>(map_).first_key_at(place); }
        bool is_of_options(ShardId shard) const { return std::get<Range::Map>(map_).is_of_options(shard); }

    private:
        AnyMap map_;
    };

    template <class Real>
    static void choose(Options& options) {
        options.make = [](const Options& given, std::size_t replication_factor) -> AnyMap {
            typename Real::Options real;
            real.nodes = given.nodes;
            if constexpr (requires { real.splits; }) real.splits = given.splits;
            return typename Real::Map(real, replication_factor);
        };
        if constexpr (requires { Real::units; })
            units = Real::units;
        else
            units = default_units;
    }
};

// Has the replication factor and the kind of `Base`, and the read and write plans of another instance of its template.
// The plans are all that nodes know of R, W, the mode and the acknowledgements, with the exceptions that Of asserts.
template <class Base>
struct AnyPlans : Base {
    struct Options : Base::Options {
        Result<WritePlan> (*write_plan)(ConsistencyLevel, const typename Base::Options&) = nullptr;
        Result<ReadPlan> (*read_plan)(ConsistencyLevel, const typename Base::Options&) = nullptr;
    };
    static Result<WritePlan> write_plan(ConsistencyLevel level, const Options& options) {
        KVILT_TRY_ASSIGN(plan, options.write_plan(level, options));
        return planted::changed_write_plan(plan);
    }
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        KVILT_TRY_ASSIGN(plan, options.read_plan(level, options));
        return planted::changed_read_plan(plan);
    }

    // All instances of a policy's template have options with the same fields.
    template <class Real>
    static void choose(Options& options) {
        options.write_plan = [](ConsistencyLevel level, const typename Base::Options& given) {
            return Real::write_plan(level, std::bit_cast<typename Real::Options>(given));
        };
        options.read_plan = [](ConsistencyLevel level, const typename Base::Options& given) {
            return Real::read_plan(level, std::bit_cast<typename Real::Options>(given));
        };
    }
};

// The policy that is compiled in place of `Policy`.
template <class Policy>
struct StandIn : std::type_identity<Policy> {};
template <class Clock>
struct StandIn<conflict::LastWriteWins<Clock>> : std::type_identity<planted::LastWriteWins> {};
template <class Merge>
    requires std::is_void_v<Merge>
struct StandIn<conflict::VectorClock<Merge>> : std::type_identity<planted::VectorClock> {};
template <std::size_t N, std::size_t R, std::size_t W, QuorumMode mode>
struct StandIn<replication::Quorum<N, R, W, mode>>
    : std::type_identity<AnyPlans<replication::Quorum<N, N / 2 + 1, N / 2 + 1>>> {};
template <std::size_t N, Ack ack>
struct StandIn<replication::LeaderFollower<N, ack>> : std::type_identity<AnyPlans<replication::LeaderFollower<N>>> {};

// ---- compositions
// Each has the ring type that is simulated as `Parts`, and a function that prepares the setting of a new ring.

template <class Conflict, class Replication, class Partition, class Table = table::None>
using PartsOf =
    detail::ring::RingParts<detail::engine::EnginePolicies<memtable::Art<>, log::Written, Table,
                                                           detail::ring::StoredConflictPolicy<Conflict, Replication>>,
                            Partition, Replication>;

// Compiled from the real policies alone, as a store is. Each use with other arguments is a new ring type.
template <class Conflict, class Replication, class Partition = partition::Ring<1>, class Table = table::None>
struct Exactly {
    using Parts = PartsOf<Conflict, Replication, Partition, Table>;
    static void prepare(sim::detail::RingSetting<Parts>&) {}
};

// Shares its ring type with all compositions of the same conflict policy and replication factor, and has the bugs of
// ring_planted.hpp when they are switched on. TTLs require that R is a majority, because the tombstones of expired
// values depend on it.
template <class Conflict, class Replication, class Partition = partition::Ring<1>>
struct Of {
    static constexpr bool has_leader = Replication::kind == ReplicationKind::leader;
    // With leaders, partition::Ring<1> stands for rings whose members never change. Sites have another
    // placement.
    static constexpr bool keeps_partition = detail::sites_of<Replication> > 1 ||
                                            (has_leader && std::is_same_v<Partition, partition::Ring<1>>);
    using Plans = typename StandIn<Replication>::type;
    using Parts = planted::WithBugs<
        PartsOf<typename StandIn<Conflict>::type, Plans, std::conditional_t<keeps_partition, Partition, AnyPartition>>>;

    // Also sets the switches that are not options, so call it right before each simulation.
    static void prepare(sim::detail::RingSetting<Parts>& setting) {
        static_assert(!has_leader || keeps_partition || Replication::provides.has(Capability::reads_see_writes),
                      "with Ack::async the members cannot change");
        if constexpr (!keeps_partition) AnyPartition::choose<Partition>(setting.partition);
        if constexpr (!std::is_same_v<Plans, Replication>) Plans::template choose<Replication>(setting.replication);
        planted::Clock::shared = detail::ring::ClockOf<Conflict>::type::shared;
        planted::VectorClock::prunes_eagerly = false;
    }
};

} // namespace ring
