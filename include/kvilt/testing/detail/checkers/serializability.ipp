// Definitions for serializability.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/serializability.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL SerializationGraph::SerializationGraph(const std::vector<CommittedTransaction>& transactions)
    : all_(transactions) {
    for (std::size_t one = 0; one < all_.size(); ++one)
        for (const auto& write : all_[one].writes) {
            writers_[write.version] = one;
            const auto [other, first] = successors_.emplace(std::pair(write.key, write.replaced), one);
            if (!first && violation_.empty())
                violation_ = "lost update: " + name(other->second) + " and " + name(one) + " both replaced version " +
                             std::to_string(write.replaced) + " of key " + std::to_string(write.key);
        }
    edges_.resize(all_.size());
    for (std::size_t one = 0; one < all_.size(); ++one) add_edges(one);
}

KVILT_DECL std::string SerializationGraph::violation() const {
    if (!violation_.empty()) return violation_;
    std::vector<std::size_t> cycle;
    const std::vector<bool> ordered = order();
    for (std::size_t one = 0; one < all_.size(); ++one) {
        if (ordered[one]) continue;
        std::vector<std::size_t> found = cycle_through(one);
        if (!found.empty() && (cycle.empty() || found.size() < cycle.size())) cycle = std::move(found);
    }
    if (cycle.empty()) return {};
    std::string text = "not serializable: ";
    for (std::size_t n = 0; n < cycle.size(); ++n) {
        const std::size_t next = cycle[(n + 1) % cycle.size()];
        text += (n == 0 ? "" : "; ") + name(cycle[n]) + edges_[cycle[n]].at(next).text() + name(next);
    }
    return text;
}

KVILT_DECL std::string SerializationGraph::Reason::text() const {
    if (verb == nullptr) return std::string(" ").append(rest) + " ";
    return std::string(" ").append(verb).append(" key ").append(std::to_string(key)).append(" ").append(rest) + " ";
}

KVILT_DECL void SerializationGraph::add_edge(std::size_t from, std::size_t to, Reason why) {
    if (from != to) edges_[from].emplace(to, why);
}

KVILT_DECL void SerializationGraph::add_edges(std::size_t one) {
    for (const auto& [key, version] : all_[one].reads) {
        if (const auto writer = writers_.find(version); writer != writers_.end())
            add_edge(writer->second, one, {"wrote", key, "before it was read by"});
        else if (version != 0 && violation_.empty())
            violation_ = "dirty read: " + name(one) + " read version " + std::to_string(version) + " of key " +
                         std::to_string(key) + ", which no transaction committed";
        if (const auto next = successors_.find(std::pair(key, version)); next != successors_.end())
            add_edge(one, next->second, {"read", key, "before it was written by"});
    }
    for (const auto& write : all_[one].writes)
        if (const auto writer = writers_.find(write.replaced); writer != writers_.end())
            add_edge(writer->second, one, {"wrote", write.key, "before"});
    for (std::size_t other = 0; other < all_.size(); ++other)
        if (all_[one].end < all_[other].start) add_edge(one, other, {nullptr, 0, "ended before the start of"});
}

KVILT_DECL std::vector<bool> SerializationGraph::order() const {
    std::vector<std::size_t> before(all_.size());
    for (const auto& edges : edges_)
        for (const auto& [to, why] : edges) ++before[to];
    std::vector<bool> placed(all_.size());
    std::vector<std::size_t> next;
    for (std::size_t one = 0; one < all_.size(); ++one)
        if (before[one] == 0) next.push_back(one);
    while (!next.empty()) {
        const std::size_t one = next.back();
        next.pop_back();
        placed[one] = true;
        for (const auto& [to, why] : edges_[one])
            if (--before[to] == 0) next.push_back(to);
    }
    return placed;
}

KVILT_DECL std::vector<std::size_t> SerializationGraph::cycle_through(std::size_t start) const {
    std::map<std::size_t, std::size_t> reached_from;
    std::vector<std::size_t> queue{start};
    for (std::size_t at = 0; at < queue.size() && !reached_from.contains(start); ++at)
        for (const auto& [to, why] : edges_[queue[at]])
            if (reached_from.emplace(to, queue[at]).second) queue.push_back(to);
    std::vector<std::size_t> cycle;
    if (!reached_from.contains(start)) return cycle;
    std::size_t one = start;
    do {
        one = reached_from.at(one);
        cycle.insert(cycle.begin(), one);
    } while (one != start);
    return cycle;
}

KVILT_DECL std::string check_serializability(const std::vector<CommittedTransaction>& transactions) {
    return SerializationGraph(transactions).violation();
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
