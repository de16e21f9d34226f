// Models the delays, losses, duplicates, cuts and pauses of a network, without delivering any messages itself. See
// docs/design/testing.md.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The latency and reliability of a simulated network link. Delays vary, so messages can arrive out of order.
struct LinkOptions {
    Duration delay_min = 100us;      ///< The minimum delay of a message.
    Duration delay_spread = 400us;   ///< The maximum jitter, drawn uniformly and added to `delay_min`.
    std::uint64_t tail_ppm = 20'000; ///< The share of messages that get an additional tail delay, in parts per million.
    /// The scale of the tail delay, which follows a Pareto distribution: one in k tail delays exceeds k times this
    /// value.
    Duration tail_delay = 2ms;
    Duration delay_max = 2s;         ///< The upper limit on the total delay.
    std::uint64_t loss_ppm = 0;      ///< The share of messages that are lost, in parts per million.
    std::uint64_t duplicate_ppm = 0; ///< The share of messages that are duplicated, in parts per million.
};

/// @cond
// The delays after which a message arrives. A lost message has none, and a duplicated message has two.
class Deliveries {
public:
    void add(std::uint64_t delay_us) noexcept { delays_us_[size_++] = delay_us; }
    std::size_t size() const noexcept { return size_; }
    bool empty() const noexcept { return size_ == 0; }
    const std::uint64_t* begin() const noexcept { return delays_us_.data(); }
    const std::uint64_t* end() const noexcept { return delays_us_.data() + size_; }

private:
    std::array<std::uint64_t, 2> delays_us_{};
    std::size_t size_ = 0;
};

// Nodes are numbered from 0 to `nodes` - 1. The fate of the nth message on a directed link depends only on the seed,
// the link and n, so removing an operation changes the rest of a history very little. Messages from a node to itself
// always arrive immediately. Cuts, pauses and slowdowns nest: each must be undone by its own call, or all at once by
// heal_all(). Not thread-safe.
class NetworkModel {
public:
    struct Options {
        std::size_t nodes = 3;
        std::uint64_t seed = 1;
        LinkOptions link{}; // initial options of every link
    };

    explicit NetworkModel(const Options& options) : options_(options), paused_(options.nodes, 0) {
        for (std::size_t number = 0; number < options.nodes * options.nodes; ++number)
            links_.push_back({options.link, DeterministicRandom(mix(options.seed, number)), 0, 1});
    }

    std::size_t nodes() const noexcept { return options_.nodes; }

    // Decides the fate of a message that is sent now. Consumes the same random numbers whether or not the link is cut.
    Deliveries send(NodeId from, NodeId to) {
        Deliveries deliveries;
        if (from == to) {
            deliveries.add(0);
            return deliveries;
        }
        Link& link = link_between(from, to);
        const bool lost = link.random.chance_ppm(link.options.loss_ppm);
        const bool twice = link.random.chance_ppm(link.options.duplicate_ppm);
        const std::uint64_t first_us = delay_us(link);
        const std::uint64_t second_us = delay_us(link);
        if (lost || link.cuts != 0) return deliveries;
        deliveries.add(first_us);
        if (twice) deliveries.add(second_us);
        return deliveries;
    }

    LinkOptions& link(NodeId from, NodeId to) { return link_between(from, to).options; }

    // Drops future messages from `from` to `to`. For messages already in flight, the caller must check connected() on
    // arrival.
    void cut(NodeId from, NodeId to) { ++link_between(from, to).cuts; }
    void heal(NodeId from, NodeId to) {
        std::size_t& cuts = link_between(from, to).cuts;
        if (cuts != 0) --cuts;
    }
    bool connected(NodeId from, NodeId to) const {
        return from == to || links_[from.number * options_.nodes + to.number].cuts == 0;
    }

    // Pauses a node, which keeps its state but neither receives messages nor acts. Network holds its messages.
    void pause(NodeId node) { ++paused_[node.number]; }
    void resume(NodeId node) {
        if (paused_[node.number] != 0) --paused_[node.number];
    }
    bool paused(NodeId node) const { return paused_[node.number] != 0; }

    // Adds `more` times the normal delay to all messages to and from the node.
    void slow(NodeId node, std::uint64_t more) {
        for_each_link_of(node, [&](Link& link) { link.factor += more; });
    }
    void unslow(NodeId node, std::uint64_t more) {
        for_each_link_of(node, [&](Link& link) { link.factor = link.factor > more ? link.factor - more : 1; });
    }

    // Ends all cuts, pauses and slowdowns.
    void heal_all() {
        for (Link& link : links_) {
            link.cuts = 0;
            link.factor = 1;
        }
        std::fill(paused_.begin(), paused_.end(), 0);
    }

private:
    struct Link {
        LinkOptions options;
        DeterministicRandom random;
        std::size_t cuts;
        std::uint64_t factor;
    };

    Link& link_between(NodeId from, NodeId to) {
        KVILT_ASSERT(from.number < options_.nodes && to.number < options_.nodes);
        return links_[from.number * options_.nodes + to.number];
    }

    template <class Change>
    void for_each_link_of(NodeId node, Change change) {
        for (std::uint32_t other = 0; other < options_.nodes; ++other) {
            if (other == node.number) continue;
            change(link_between(node, NodeId{other}));
            change(link_between(NodeId{other}, node));
        }
    }

    static std::uint64_t delay_us(Link& link) {
        const LinkOptions& options = link.options;
        std::uint64_t drawn = to_us(options.delay_min) + link.random.below(to_us(options.delay_spread) + 1);
        const bool tailed = link.random.chance_ppm(options.tail_ppm);
        const std::uint64_t tail = link.random.heavy_tailed(to_us(options.tail_delay), to_us(options.delay_max));
        if (tailed) drawn += tail;
        if (detail::product_overflows(drawn, link.factor, drawn)) return to_us(options.delay_max);
        return std::min(drawn, to_us(options.delay_max));
    }

    Options options_;
    std::vector<Link> links_{};
    std::vector<std::size_t> paused_;
};
/// @endcond

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
