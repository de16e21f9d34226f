// Lets a ring follow its traffic: nodes join when there are too many requests for the present ones, and leave when
// fewer nodes would do. docs/policies/replication.md
#pragma once

#include <kvilt/ring.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

struct AutoscalerOptions {
    double requests_per_second_per_node = 0; // what one node should get at most
    std::size_t nodes_min = 0;               // 0: as many as there are replicas
    std::size_t nodes_max = 16;              // no node joins if there are so many
    // How many steps in a row must want more nodes, or fewer, before the number changes. To shrink takes longer, so
    // that a short pause in the traffic does not move data twice.
    unsigned steps_to_grow = 2;
    unsigned steps_to_shrink = 10;
    // Returns where the next node keeps its data, for example on a new disk; by default below the store's directory.
    std::function<Result<NodeSpec>()> new_node = [] { return Result<NodeSpec>(NodeSpec{}); };
};

// Decides how many nodes a ring should have. Only computes: an Autoscaler measures and acts.
class ScalingRule {
public:
    // `nodes_min` must not be 0 here.
    explicit ScalingRule(const AutoscalerOptions& options) : options_(options) {}

    // Call it once for each step, with the requests a second since the last one. Returns the number of nodes to have
    // now. Grows to what the traffic needs at once, but shrinks by one node.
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
    // After a node has left, the others have at most this part of the load that lets another one join. So the number
    // does not swing between two values.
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
    unsigned grows_ = 0; // steps in a row
    unsigned shrinks_ = 0;
};

// What a step has found and done.
struct ScalingReport {
    double requests_per_second = 0; // since the last step
    std::vector<NodeId> joined{};
    std::vector<NodeId> left{};
};

// Call step() at even intervals, such as once a minute: from a thread of your own, or between requests. S is the type
// of the store, which may be moved. For one thread at a time; the store may be in use meanwhile. Once the store is
// closed or destroyed, step() fails with Errc::closed.
template <class S>
class Autoscaler {
public:
    // Throws kvilt::Exception if an option makes no sense.
    Autoscaler(S& store, AutoscalerOptions options)
        : store_(detail::BackendAccess::borrow(store)), options_(checked(std::move(options)).value()), rule_(options_),
          last_(store.cluster().load()) {}

    // Measures, and lets nodes join or leave if the traffic asks for it; this moves their share of the data, in this
    // call. Errc::unavailable: a node is down, so that no other one can join or leave. A later step goes on.
    [[nodiscard]] OwningResult<ScalingReport> step() {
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
        if (!(options.requests_per_second_per_node > 0))
            return refuse("requests_per_second_per_node must be above 0: measure what one node should take");
        if (options.nodes_max < options.nodes_min)
            return refuse("nodes_max is below nodes_min, or below the number of replicas");
        if (!options.new_node) return refuse("new_node is no function");
        return options;
    }

    static double rate(const RingLoad& from, const RingLoad& to) noexcept {
        if (to.time == from.time) return 0;
        return static_cast<double>(to.requests() - from.requests()) * 1e6 /
               static_cast<double>((to.time - from.time).count());
    }

    detail::Lease<S> store_;
    AutoscalerOptions options_;
    ScalingRule rule_;
    RingLoad last_;
    bool unfinished_ = false; // the last step has failed, perhaps while shards were moving
};

} // namespace kvilt
