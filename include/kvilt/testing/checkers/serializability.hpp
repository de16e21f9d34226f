// Checks whether transactions were serializable: whether they could have run one after the other.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/core/platform.hpp>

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
    KVILT_DECL explicit SerializationGraph(const std::vector<CommittedTransaction>& transactions);

    // Returns a sentence, or an empty string.
    KVILT_DECL std::string violation() const;

private:
    // Why one transaction must come before another one: what is said between their names.
    struct Reason {
        const char* verb;
        std::uint64_t key;
        const char* rest;

        KVILT_DECL std::string text() const;
    };

    static std::string name(std::size_t transaction) { return "T" + std::to_string(transaction); }

    KVILT_DECL void add_edge(std::size_t from, std::size_t to, Reason why);

    KVILT_DECL void add_edges(std::size_t one);

    // Puts transactions in order as far as possible. Returns which of them have a place.
    KVILT_DECL std::vector<bool> order() const;

    // The shortest cycle through `start`, by breadth-first search; empty if there is none.
    KVILT_DECL std::vector<std::size_t> cycle_through(std::size_t start) const;

    const std::vector<CommittedTransaction>& all_;
    std::map<std::uint64_t, std::size_t> writers_{};                              // by version
    std::map<std::pair<std::uint64_t, std::uint64_t>, std::size_t> successors_{}; // who replaced which version of a key
    std::vector<std::map<std::size_t, Reason>> edges_{};                          // to the later one
    std::string violation_{};
};

// Returns a sentence that names a violation, or an empty string. Cost: quadratic.
KVILT_DECL std::string check_serializability(const std::vector<CommittedTransaction>& transactions);

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/checkers/serializability.ipp>
#endif
