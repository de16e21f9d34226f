// Adds nodes to a ring and removes them as its request rate changes.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/floats.hpp>
#include <kvilt/ring.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Options for Autoscaler. You must set `requests_per_second_per_node`.
struct AutoscalerOptions {
    /// The highest request rate that one node should handle. Must be positive. Each put, get and erase counts once,
    /// however many replicas it involves. A higher value uses fewer nodes but leaves less headroom.
    double requests_per_second_per_node = 0;

    /// The minimum number of nodes. Values below the replication factor, including 0, are raised to it.
    std::size_t nodes_min = 0;
    /// The maximum number of nodes, which caps the resources that the ring can use. Must be at least `nodes_min`.
    std::size_t nodes_max = 16;

    /// The number of consecutive overloaded steps after which nodes are added. A higher value ignores longer bursts,
    /// but reacts more slowly.
    unsigned steps_to_grow = 2;

    /// The number of consecutive underloaded steps after which a node is removed. A higher value keeps idle nodes for
    /// longer, but avoids moving data out and back in during a brief lull.
    unsigned steps_to_shrink = 10;

    /// Returns the specification of the next node to add, such as a directory on a new disk. If it returns an error,
    /// Autoscaler::step() fails with that error. By default, new nodes use subdirectories of the store.
    std::function<Result<NodeSpec>()> new_node = [] { return Result<NodeSpec>(NodeSpec{}); };
};

namespace detail {

/// The decision logic of Autoscaler, which computes a target node count without measuring or changing a ring.
class ScalingRule {
public:
    /// Creates a rule from `options`. The options are not validated, and `nodes_min` must not be 0.
    explicit ScalingRule(const AutoscalerOptions& options) : options_(options) {}

    /// Returns the number of nodes that the ring should have. Call this once per step.
    ///
    /// The rule grows the ring to the required size in a single step, but shrinks it by only one node at a time, and
    /// only if the remaining nodes would run at no more than 75% of their limit.
    ///
    /// @param requests_per_second The request rate since the previous step.
    /// @param nodes The current number of nodes.
    std::size_t nodes_for(double requests_per_second, std::size_t nodes) noexcept {
        const std::size_t needed = nodes_needed(requests_per_second, 1, options_.nodes_max);
        const std::size_t enough = nodes_needed(requests_per_second, shrunk_load_max, nodes);
        grows_ = needed > nodes ? grows_ + 1 : 0;
        shrinks_ = enough < nodes ? shrinks_ + 1 : 0;
        if (nodes < options_.nodes_min) return options_.nodes_min;
        if (grows_ >= options_.steps_to_grow && needed > nodes) return begin_anew(needed);
        if (shrinks_ >= options_.steps_to_shrink && enough < nodes) return begin_anew(nodes - 1);
        return nodes;
    }

private:
    // A node is removed only if the remaining nodes would then run at no more than this fraction of
    // `requests_per_second_per_node`. This hysteresis keeps the node count from oscillating.
    static constexpr double shrunk_load_max = 0.75;

    std::size_t nodes_needed(double requests_per_second, double load_max, std::size_t limit) const noexcept {
        const double most = options_.requests_per_second_per_node * load_max;
        std::size_t nodes = options_.nodes_min;
        while (nodes < limit && requests_per_second > most * static_cast<double>(nodes)) ++nodes;
        return nodes;
    }
    std::size_t begin_anew(std::size_t nodes) noexcept {
        grows_ = 0;
        shrinks_ = 0;
        return nodes;
    }

    AutoscalerOptions options_;
    unsigned grows_ = 0;   // consecutive steps that called for more nodes
    unsigned shrinks_ = 0; // consecutive steps that called for fewer nodes
};

} // namespace detail

/// The result of Autoscaler::step().
struct ScalingReport {
    double requests_per_second = 0; ///< The estimated request rate since the previous step.
    std::vector<NodeId> joined{};   ///< The nodes that this step added.
    std::vector<NodeId> left{};     ///< The nodes that this step removed.
};

/// Adjusts the number of nodes in a ring to match its request rate.
///
/// Call step() at regular intervals, such as once a minute, either from a thread of your own or between requests. Only
/// one thread at a time may use an Autoscaler, but the store can serve requests while a step runs. The Autoscaler
/// remains valid if the store is moved.
///
/// @tparam S The type of the store. It must support membership changes; see ClusterAdmin.
template <class S>
class Autoscaler {
public:
    /// Starts measuring the request rate of `store`.
    /// @throws Exception With `Errc::invalid_option` if an option is out of range, or `Errc::closed` if the store has
    ///   been closed.
    Autoscaler(S& store, AutoscalerOptions options)
        : store_(detail::BackendAccess::borrow(store)), options_(checked(std::move(options)).value()), rule_(options_),
          last_(store.cluster().load()) {}

    /// Measures the request rate since the previous step, and adds or removes nodes if necessary.
    ///
    /// The newest node is removed first. The call blocks until the affected data has moved. If it fails, some nodes may
    /// already have joined, and the next step finishes any interrupted move. Errors returned by
    /// AutoscalerOptions::new_node are passed on unchanged.
    ///
    /// @retval Errc::unavailable A node is down or unreachable, so the membership cannot change.
    /// @retval Errc::invalid_argument The new node's capacity is out of range, or the ring has no node numbers left.
    /// @retval Errc::exists The new node's directory is not empty, or overlaps another node's directory.
    /// @retval Errc::not_found The parent of the new node's directory does not exist.
    /// @retval Errc::incompatible The new node's directory belongs to another ring.
    /// @retval Errc::io A system call failed on one of the nodes.
    /// @retval Errc::full A node ran out of space.
    /// @retval Errc::corruption A node's data is damaged.
    /// @retval Errc::read_only A node has stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    [[nodiscard]] Result<ScalingReport> step() {
        KVILT_TRY(store_.check());
        auto cluster = store_->cluster();
        RingLoad load = cluster.load();
        ScalingReport report{.requests_per_second = rate(last_, load)};
        last_ = std::move(load);
        if (unfinished_) KVILT_TRY(cluster.continue_moves());
        unfinished_ = true;
        std::vector<NodeStatus> nodes = cluster.nodes();
        const std::size_t wanted = rule_.nodes_for(report.requests_per_second, nodes.size());
        for (std::size_t count = nodes.size(); count < wanted; ++count) {
            KVILT_TRY_ASSIGN(spec, options_.new_node());
            KVILT_TRY_ASSIGN(moved, cluster.join(spec));
            report.joined.push_back(moved.node);
        }
        for (; nodes.size() > wanted; nodes.pop_back()) { // the newest node first
            KVILT_TRY(cluster.leave(nodes.back().node));
            report.left.push_back(nodes.back().node);
        }
        unfinished_ = false;
        return report;
    }

private:
    static constexpr std::size_t copies = S::Composition::Replication::replication_factor;

    static Result<AutoscalerOptions> checked(AutoscalerOptions options) {
        const auto refuse = [](const char* why) { return failure(Errc::invalid_option, "scale ring", why); };
        options.nodes_min = std::max(options.nodes_min, copies);
        if (detail::is_nan(options.requests_per_second_per_node) || options.requests_per_second_per_node <= 0)
            return refuse(
                "requests_per_second_per_node must be positive: set it to the request rate that one node can handle");
        if (options.nodes_max < options.nodes_min)
            return refuse("nodes_max must not be less than nodes_min or the replication factor");
        if (!options.new_node) return refuse("new_node must not be empty");
        return options;
    }

    static double rate(const RingLoad& from, const RingLoad& to) noexcept {
        if (to.time == from.time) return 0;
        return static_cast<double>(to.requests() - from.requests()) * 1e6 /
               static_cast<double>((to.time - from.time).count());
    }

    detail::Lease<S> store_;
    AutoscalerOptions options_;
    detail::ScalingRule rule_;
    RingLoad last_;
    bool unfinished_ = false; // the previous step failed, possibly in the middle of a move
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
