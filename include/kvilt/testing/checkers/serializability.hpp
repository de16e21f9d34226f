// Checks whether transactions were serializable: whether they could have run one after the other. docs/testing.md
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// A transaction that was committed. Each write makes a version of its key, a number that no other write has; version 0
// is the absence of the key at the beginning.
struct CommittedTransaction {
    struct Read {
        std::uint64_t key = 0;
        std::uint64_t version = 0;
    };
    struct Write {
        std::uint64_t key = 0;
        std::uint64_t version = 0;
        std::uint64_t replaced = 0; // the version that it had read before
    };
    std::vector<Read> reads{};   // of the versions of others. A scan has read all keys in its range, absent ones too
    std::vector<Write> writes{}; // the last one of each key
    std::uint64_t start = 0;     // on a clock that all threads share
    std::uint64_t end = 0;
};

// One transaction must come before another one if it ended earlier, if it wrote a version that the other one read or
// replaced, or if it read a version that the other one replaced. If that makes a cycle, there is no order for them
// (Adya, 1999).
class SerializationGraph {
public:
    explicit SerializationGraph(const std::vector<CommittedTransaction>& transactions) : all_(transactions) {
        for (std::size_t one = 0; one < all_.size(); ++one)
            for (const auto& write : all_[one].writes) {
                writers_[write.version] = one;
                const auto [other, first] = successors_.emplace(std::pair(write.key, write.replaced), one);
                if (!first && violation_.empty())
                    violation_ = "lost update: " + name(other->second) + " and " + name(one) +
                                 " have both replaced version " + std::to_string(write.replaced) + " of key " +
                                 std::to_string(write.key);
            }
        edges_.resize(all_.size());
        for (std::size_t one = 0; one < all_.size(); ++one) add_edges(one);
    }

    // Returns a sentence, or an empty string.
    std::string violation() const {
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

private:
    // Why one transaction must come before another one: what is said between their names.
    struct Reason {
        const char* verb;
        std::uint64_t key;
        const char* rest;

        std::string text() const {
            if (verb == nullptr) return std::string(" ").append(rest) + " ";
            return std::string(" ").append(verb).append(" key ").append(std::to_string(key)).append(" ").append(rest) +
                   " ";
        }
    };

    static std::string name(std::size_t transaction) { return "T" + std::to_string(transaction); }

    void add_edge(std::size_t from, std::size_t to, Reason why) {
        if (from != to) edges_[from].emplace(to, why);
    }

    void add_edges(std::size_t one) {
        for (const auto& [key, version] : all_[one].reads) {
            if (const auto writer = writers_.find(version); writer != writers_.end())
                add_edge(writer->second, one, {"wrote", key, "before it was read by"});
            else if (version != 0 && violation_.empty())
                violation_ = "dirty read: " + name(one) + " has read version " + std::to_string(version) + " of key " +
                             std::to_string(key) + ", which no transaction has committed";
            if (const auto next = successors_.find(std::pair(key, version)); next != successors_.end())
                add_edge(one, next->second, {"read", key, "before it was written by"});
        }
        for (const auto& write : all_[one].writes)
            if (const auto writer = writers_.find(write.replaced); writer != writers_.end())
                add_edge(writer->second, one, {"wrote", write.key, "before"});
        for (std::size_t other = 0; other < all_.size(); ++other)
            if (all_[one].end < all_[other].start) add_edge(one, other, {nullptr, 0, "ended before the start of"});
    }

    // Puts transactions in order as far as possible. Returns which of them have a place.
    std::vector<bool> order() const {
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

    // The shortest cycle through `start`, by breadth-first search; empty if there is none.
    std::vector<std::size_t> cycle_through(std::size_t start) const {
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

    const std::vector<CommittedTransaction>& all_;
    std::map<std::uint64_t, std::size_t> writers_{};                              // by version
    std::map<std::pair<std::uint64_t, std::uint64_t>, std::size_t> successors_{}; // who replaced which version of a key
    std::vector<std::map<std::size_t, Reason>> edges_{};                          // to the later one
    std::string violation_{};
};

// Returns a sentence that names a violation, or an empty string. Cost: quadratic.
inline std::string check_serializability(const std::vector<CommittedTransaction>& transactions) {
    return SerializationGraph(transactions).violation();
}

} // namespace kvilt::sim
