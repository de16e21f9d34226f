// Levels out the load of a ring: shards that are too large or get too many requests are split, and the busiest nodes
// exchange hot shards for cool ones. docs/policies/replication.md
#pragma once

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

namespace kvilt {

struct RebalancerOptions {
    // How many times as many requests as an average node the busiest one may get, for its capacity.
    double imbalance_max = 1.3;
    // How many steps in a row must find the same before shards are split or move, so that a short burst moves no data.
    unsigned steps_to_act = 2;
    // With partition::Range, a shard with more bytes of keys and values is split. 0: however large it is.
    std::uint64_t bytes_per_shard = 0;
};

// What a step has found and done.
struct RebalancingReport {
    // Before the step; see RebalancerOptions. 1: all nodes get the same, or there were less than 3,000 requests since
    // the last step, which say nothing.
    double imbalance = 1;
    std::vector<std::string> splits{}; // the first keys of new shards
    std::uint64_t exchanges = 0;       // of two shards between two nodes
    std::uint64_t bytes = 0;           // of all messages for that
};

namespace detail {

// `sample` has the keys of some requests that a shard gets, sorted. Appends keys that divide the shard into parts of
// which each gets at most `most` requests, as far as the sample tells. If a key gets almost all of them, no split would
// help.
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

// Call step() at even intervals, such as once a minute: from a thread of your own, or between requests. S is the type
// of the store, which may be moved. For one thread at a time; the store may be in use meanwhile. Once the store is
// closed or destroyed, step() fails with Errc::closed.
template <class S>
class Rebalancer {
public:
    explicit Rebalancer(S& store, const RebalancerOptions& options = {})
        : store_(detail::BackendAccess::borrow(store)), options_(options), last_(store.cluster().load()) {
        if constexpr (splits) cluster().load_meter().keep_keys();
    }

    // Measures, splits shards, and lets nodes exchange some; this moves their data, in this call. After a split, the
    // next step decides who should have the parts. Errc::unavailable: a node is down. A later step goes on.
    [[nodiscard]] OwningResult<RebalancingReport> step() {
        KVILT_TRY(store_.check());
        const std::vector<double> requests = measure();
        KVILT_TRY(store_->cluster().continue_moves());
        cluster::LoadPlan plan = make_plan(requests);
        RebalancingReport report{.imbalance = plan.imbalance()};
        if constexpr (splits) {
            std::vector<std::string> keys = find_hot(requests, hot_share * plan.mean());
            KVILT_TRY(find_large(keys));
            keys.resize(std::min(keys.size(), cluster::shards_max - members().shards()));
            if (!keys.empty()) {
                KVILT_TRY_ASSIGN(moved, changes().split(keys, {}));
                report.bytes = moved.bytes;
                report.splits = std::move(keys);
                return report;
            }
        }
        uneven_steps_ = report.imbalance > options_.imbalance_max ? uneven_steps_ + 1 : 0;
        if (uneven_steps_ < options_.steps_to_act) return report;
        uneven_steps_ = 0;
        // To less than what begins it, so that the next small change begins nothing.
        const double goal = 1 + (options_.imbalance_max - 1) / 2;
        while (report.exchanges < exchanges_max && plan.imbalance() > goal) {
            const std::vector<cluster::ShardMove> exchange = in_shards(plan.next_exchange());
            if (exchange.empty()) break;
            KVILT_TRY_ASSIGN(moved, changes().move(exchange, {}));
            ++report.exchanges;
            report.bytes += moved.bytes;
        }
        return report;
    }

private:
    using Cluster = std::remove_reference_t<decltype(detail::BackendAccess::backend(std::declval<S&>()))>;
    using Ring = typename Cluster::Ring;
    static_assert(
        cluster::members_can_change<Ring>,
        "kvilt: a Rebalancer moves shards between nodes, so these must be able to join and leave: choose "
        "partition::Slots or Range, and replication::Quorum or LeaderFollower<N>, where N is at least 3 and a "
        "majority acknowledges writes.");
    static constexpr bool splits = cluster::shards_can_split<Ring>;
    static constexpr std::size_t exchanges_max = 16; // in a step
    static constexpr double requests_min = 3'000;    // of which the load meter counts 50
    // A shard that gets more than this part of an average node's requests is too hot: with smaller ones, nodes can get
    // almost the same.
    static constexpr double hot_share = 0.25;
    static constexpr std::uint64_t read_at_once = 4; // times the size that a shard may have, in a step

    Cluster& cluster() const { return detail::BackendAccess::backend(*store_); }
    cluster::MemberChanges<Ring> changes() const { return cluster::MemberChanges<Ring>(cluster()); }
    cluster::MemberTable members() const {
        const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
        return cluster().placement().members();
    }

    // What moves between nodes as a whole is a shard, or in a ring with leaders a group of shards.
    cluster::LoadPlan make_plan(const std::vector<double>& requests) const {
        const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
        const auto& placement = cluster().placement();
        if constexpr (Ring::has_leader) {
            const std::size_t shards = std::min(requests.size(), placement.shards());
            cluster::MemberTable groups = placement.by_group(placement.members());
            std::vector<double> of_groups(groups.shards());
            for (ShardId shard = 0; shard < shards; ++shard) of_groups[placement.unit_of(shard)] += requests[shard];
            return {std::move(groups), std::move(of_groups)};
        } else {
            return {placement.members(), requests};
        }
    }
    // Names each group by its first shard.
    std::vector<cluster::ShardMove> in_shards(std::vector<cluster::ShardMove> moves) const {
        if constexpr (Ring::has_leader) {
            const typename Cluster::Gate::Pass pass(cluster().nodes().gate());
            for (cluster::ShardMove& move : moves) move.shard = cluster().placement().first_shard_of_unit(move.shard);
        }
        return moves;
    }

    // The requests of each shard since the last step. So few that chance decides who gets them count as none.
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

    // Returns the first keys of new shards.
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

    // ---- by size

    // Reads all shards, some in each step, whenever the ring has grown by a quarter.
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

    // Reads a shard on one of its replicas. A part that has enough bytes ends before the next partition key.
    Result<std::uint64_t> divide(ShardId shard, std::vector<std::string>& keys) const {
        const std::lock_guard lock(cluster().operator_mutex());
        std::uint64_t bytes = 0, of_part = 0;
        std::string last;
        std::vector<std::string> found;
        Result<void> read;
        for (const NodeId node : cluster().placement().replicas(shard)) {
            const bool runs = cluster().node_slot(node).with([&](auto& member) {
                read = member.replica_store().walk(shard, {}, false, [&](Bytes key, const Cell& cell) {
                    const Bytes placed = placed_part(key);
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
    std::vector<unsigned> hot_steps_{}; // in a row, by shard
    unsigned uneven_steps_ = 0;         // in a row
    ShardId unread_ = 0;                // shards below this number have yet to be measured
    std::uint64_t read_at_bytes_ = 0;   // of the ring: then all shards are measured again
};

} // namespace kvilt
