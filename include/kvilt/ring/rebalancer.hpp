// Evens out the load on a ring by splitting shards and swapping them between nodes.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/floats.hpp>
#include <kvilt/detail/ring/placement/load_plan.hpp>
#include <kvilt/ring.hpp>

#include <algorithm>
#include <cstdint>
#include <mutex>
#include <numeric>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Options for Rebalancer.
struct RebalancerOptions {
    /// The highest acceptable ratio of the busiest node's load to the average load, after adjusting for capacity. It
    /// must be at least 1. A higher value tolerates more skew and moves less data.
    double imbalance_max = 1.3;

    /// The number of consecutive steps that must observe an overload before shards are split or moved. A higher value
    /// ignores longer bursts, but reacts more slowly.
    unsigned steps_to_act = 2;

    /// The size at which a shard is split, in bytes of keys and values, or 0 to never split by size. A larger size
    /// means fewer shards, but each takes longer to move. This option applies only to partition::Range.
    std::uint64_t bytes_per_shard = 0;
};

/// The result of Rebalancer::step().
struct RebalancingReport {
    /// The ratio of the busiest node's load to the average load before the step. It is 1 if the load was even, or if
    /// there were fewer than 3,000 requests since the previous step, which is too few to judge.
    double imbalance = 1;

    /// The first key of each shard that this step created.
    std::vector<std::string> splits{};
    /// The number of times that two nodes swapped a pair of shards.
    std::uint64_t exchanges = 0;
    /// The number of bytes sent between nodes.
    std::uint64_t bytes = 0;
};

namespace detail {

// Appends to `keys` the split points that divide a shard into parts with at most `most` requests each. `sample` is a
// sorted sample of the keys requested from the shard. A part dominated by a single key is left alone, because splitting
// it would not help.
inline void divide_load(std::span<const std::string> sample, double requests, double most,
                        std::vector<std::string>& keys) {
    constexpr std::size_t sample_min = 16;
    if (requests <= most || sample.size() < sample_min) return;
    const auto smaller_part = [&](std::size_t below) { return std::min(below, sample.size() - below); };
    std::size_t best = 0;
    for (std::size_t at = 1; at < sample.size(); ++at)
        if (sample[at] != sample[at - 1] && smaller_part(at) > smaller_part(best)) best = at;
    if (smaller_part(best) * 10 < sample.size()) return;
    keys.push_back(sample[best]);
    const double below = requests * static_cast<double>(best) / static_cast<double>(sample.size());
    divide_load(sample.first(best), below, most, keys);
    divide_load(sample.subspan(best), requests - below, most, keys);
}

} // namespace detail

/// Evens out the load across the nodes of a ring.
///
/// The busiest nodes swap hot shards for cold shards from the quietest nodes. With partition::Range, shards that are
/// too hot or too large are also split.
///
/// Call step() at regular intervals, such as once a minute, either from a thread of your own or between requests. Only
/// one thread at a time may use a Rebalancer, but the store can serve requests while a step runs. The Rebalancer
/// remains valid if the store is moved.
///
/// @tparam S The type of the store. It must support membership changes; see ClusterAdmin.
template <class S>
class Rebalancer {
public:
    /// Starts measuring the load on `store`.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    explicit Rebalancer(S& store, const RebalancerOptions& options = {})
        : store_(detail::BackendAccess::borrow(store)), options_(options), last_(store.cluster().load()) {
        if constexpr (splits) cluster().load_meter().keep_keys();
    }

    /// Measures the load since the previous step, and splits or swaps shards if necessary.
    ///
    /// A step either splits shards or performs up to 16 swaps, but not both, so newly split shards are redistributed
    /// only in later steps. The call blocks until the affected data has moved. If it fails, the next step finishes the
    /// interrupted move.
    ///
    /// @retval Errc::invalid_option `imbalance_max` is less than 1, or NaN.
    /// @retval Errc::unavailable A node is down or unreachable, so shards cannot move.
    /// @retval Errc::invalid_argument A concurrent membership change invalidated the planned move or split.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    [[nodiscard]] Result<RebalancingReport> step() {
        KVILT_TRY(store_.check());
        if (detail::is_nan(options_.imbalance_max) || options_.imbalance_max < 1)
            return failure(Errc::invalid_option, "rebalance", "imbalance_max must be at least 1");
        const std::vector<double> requests = measure();
        KVILT_TRY(store_->cluster().continue_moves());
        detail::ring::LoadPlan plan = make_plan(requests);
        RebalancingReport report{.imbalance = plan.imbalance()};
        if constexpr (splits) {
            std::vector<std::string> keys = find_hot(requests, hot_share * plan.mean());
            KVILT_TRY(find_large(keys));
            keys.resize(std::min(keys.size(), detail::shards::shards_max - members().shards()));
            if (!keys.empty()) {
                KVILT_TRY_ASSIGN(moved, cluster().control().change({.kind = Change::split, .keys = keys}, {}));
                report.bytes = moved.bytes;
                report.splits = std::move(keys);
                return report;
            }
        }
        uneven_steps_ = report.imbalance > options_.imbalance_max ? uneven_steps_ + 1 : 0;
        if (uneven_steps_ < options_.steps_to_act) return report;
        uneven_steps_ = 0;
        // Aim below the threshold, so that the next small change in load does not trigger more moves.
        const double goal = 1 + (options_.imbalance_max - 1) / 2;
        while (report.exchanges < exchanges_max && plan.imbalance() > goal) {
            const std::vector<detail::ring::ShardMove> exchange = in_shards(plan.next_exchange());
            if (exchange.empty()) break;
            KVILT_TRY_ASSIGN(moved, cluster().control().change({.kind = Change::move, .moves = exchange}, {}));
            ++report.exchanges;
            report.bytes += moved.bytes;
        }
        return report;
    }

private:
    using Cluster = std::remove_reference_t<decltype(detail::BackendAccess::backend(std::declval<S&>()))>;
    using Ring = typename Cluster::Ring;
    static_assert(
        detail::ring::members_can_change<Ring>,
        "kvilt: Rebalancer requires a ring that supports membership changes. Use partition::Ring, Slots or Range, "
        "and either replication::Quorum or LeaderFollower<N> with N >= 3 and without Ack::async.");
    static constexpr bool splits = detail::ring::shards_can_split<Ring>;
    static constexpr std::size_t exchanges_max = 16; // per step
    static constexpr double requests_min = 3'000;    // the fewest requests to act on; yields about 50 samples
    // A shard is too hot if it gets more than this fraction of an average node's requests. Shards below this threshold
    // can be spread almost evenly over the nodes.
    static constexpr double hot_share = 0.25;
    static constexpr std::uint64_t read_at_once = 4; // one step scans up to this multiple of bytes_per_shard

    Cluster& cluster() const { return detail::BackendAccess::backend(*store_); }
    using Change = detail::ring::MemberChange::Kind;
    detail::ring::MemberTable members() const {
        const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
        return cluster().placement().members();
    }

    // The unit of movement is a shard or, in a ring with leaders, a group of shards.
    detail::ring::LoadPlan make_plan(const std::vector<double>& requests) const {
        const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
        const auto& placement = cluster().placement();
        if constexpr (Ring::has_leader) {
            const std::size_t shards = std::min(requests.size(), placement.shards());
            detail::ring::MemberTable groups = placement.by_group(placement.members());
            std::vector<double> of_groups(groups.shards());
            for (ShardId shard = 0; shard < shards; ++shard) of_groups[placement.unit_of(shard)] += requests[shard];
            return {std::move(groups), std::move(of_groups)};
        } else {
            return {placement.members(), requests};
        }
    }
    // Converts moves of groups to moves of shards by identifying each group with its first shard.
    std::vector<detail::ring::ShardMove> in_shards(std::vector<detail::ring::ShardMove> moves) const {
        if constexpr (Ring::has_leader) {
            const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
            for (detail::ring::ShardMove& move : moves)
                move.shard = cluster().placement().first_shard_of_unit(move.shard);
        }
        return moves;
    }

    // Returns the number of requests per shard since the previous step, or all zeros if there were too few to be
    // statistically meaningful.
    std::vector<double> measure() {
        RingLoad load = store_->cluster().load();
        std::vector<double> requests;
        for (std::size_t shard = 0; shard < load.shards.size(); ++shard) {
            const std::uint64_t before = shard < last_.shards.size() ? last_.shards[shard].requests : 0;
            requests.push_back(static_cast<double>(load.shards[shard].requests - before));
        }
        last_ = std::move(load);
        if (std::accumulate(requests.begin(), requests.end(), 0.0) < requests_min) requests.assign(requests.size(), 0);
        return requests;
    }

    // Returns split points for the shards that have stayed too hot for steps_to_act steps.
    std::vector<std::string> find_hot(const std::vector<double>& requests, double most) {
        std::vector<std::string> keys;
        hot_steps_.resize(requests.size());
        for (ShardId shard = 0; shard < requests.size(); ++shard) {
            hot_steps_[shard] = requests[shard] > most ? hot_steps_[shard] + 1 : 0;
            if (hot_steps_[shard] < options_.steps_to_act) continue;
            hot_steps_[shard] = 0;
            std::vector<std::string> sample = cluster().load_meter().recent_keys();
            {
                const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
                const auto& map = cluster().placement().map();
                std::erase_if(sample, [&](const std::string& key) { return map.shard_of(key) != shard; });
            }
            std::sort(sample.begin(), sample.end());
            detail::divide_load(sample, requests[shard], most, keys);
        }
        return keys;
    }

    // ---- Splitting by size

    // Appends split points for oversized shards to `keys`. Whenever the ring's data has grown by a quarter, a new round
    // of measuring all shards begins. Each call measures only a few shards.
    Result<void> find_large(std::vector<std::string>& keys) {
        if (options_.bytes_per_shard == 0) return {};
        if (unread_ == 0) {
            const Stats stats = store_->stats();
            const std::uint64_t bytes = stats.disk_bytes() + stats.memory_bytes();
            if (bytes < read_at_bytes_) return {};
            read_at_bytes_ = bytes + bytes / 4;
            unread_ = static_cast<ShardId>(members().shards());
        }
        for (std::uint64_t read = 0; unread_ != 0 && read < read_at_once * options_.bytes_per_shard;) {
            KVILT_TRY_ASSIGN(bytes, divide(--unread_, keys));
            read += bytes;
        }
        return {};
    }

    // Scans a shard on one of its replicas and returns its size. If it is too large, appends split points to `keys`.
    // Splits fall only between partition keys.
    Result<std::uint64_t> divide(ShardId shard, std::vector<std::string>& keys) const {
        const std::lock_guard lock(cluster().nodes().operator_mutex());
        std::uint64_t bytes = 0, of_part = 0;
        std::string last;
        std::vector<std::string> found;
        Result<void> read;
        for (const NodeId node : cluster().placement().replicas(shard)) {
            const bool runs = cluster().node_slot(node).with([&](auto& member) {
                read = member.replica_store().walk(shard, {}, false, [&](Bytes key, const Cell& cell) {
                    const Bytes placed = detail::placed_part(key);
                    if (of_part > options_.bytes_per_shard / 2 && placed != last) {
                        found.emplace_back(placed);
                        of_part = 0;
                    }
                    last = placed;
                    of_part += key.size() + cell.value.size();
                    bytes += key.size() + cell.value.size();
                    return true;
                });
            });
            if (runs) break;
        }
        KVILT_TRY(read);
        if (bytes > options_.bytes_per_shard) keys.insert(keys.end(), found.begin(), found.end());
        return bytes;
    }

    detail::Lease<S> store_;
    RebalancerOptions options_;
    RingLoad last_;
    std::vector<unsigned> hot_steps_{}; // consecutive overloaded steps, per shard
    unsigned uneven_steps_ = 0;         // consecutive steps above imbalance_max
    ShardId unread_ = 0;                // shards below this number have yet to be measured
    std::uint64_t read_at_bytes_ = 0;   // the ring size that triggers the next round of measuring
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
