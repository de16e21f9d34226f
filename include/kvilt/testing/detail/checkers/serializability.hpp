// A serializability checker for transaction histories. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The reads and writes of a committed transaction, as input for check_serializability().
///
/// Each write creates a version of its key, identified by a number that is unique across all writes. Version 0 stands
/// for the initial state, in which the key is absent.
struct CommittedTransaction {
    /// A read of one key.
    struct Read {
        std::uint64_t key = 0;     ///< The key that was read.
        std::uint64_t version = 0; ///< The version that the read returned.
    };
    /// A write of one key.
    struct Write {
        std::uint64_t key = 0;      ///< The key that was written.
        std::uint64_t version = 0;  ///< The version that the write created.
        std::uint64_t replaced = 0; ///< The version that the transaction read before overwriting it.
    };
    /// The reads of versions that this transaction did not write itself. A scan counts as reading every key in its
    /// range, including absent keys.
    std::vector<Read> reads{};
    std::vector<Write> writes{}; ///< The transaction's last write to each key.
    std::uint64_t start = 0;     ///< The start time, on a clock that all threads share.
    std::uint64_t end = 0;       ///< The end time, on the same clock.
};

/// @cond
// The dependency graph of Adya (1999). Transaction A must precede B if A ended before B started, if A wrote a version
// that B read or replaced, or if A read a version that B replaced. A cycle means that no serial order exists.
class SerializationGraph {
public:
    KVILT_DECL explicit SerializationGraph(const std::vector<CommittedTransaction>& transactions);

    // Describes the violation, or returns an empty string.
    KVILT_DECL std::string violation() const;

private:
    // The label of an edge: the text that appears between the two transaction names in a report.
    struct Reason {
        const char* verb;
        std::uint64_t key;
        const char* rest;

        KVILT_DECL std::string text() const;
    };

    static std::string name(std::size_t transaction) { return "T" + std::to_string(transaction); }

    KVILT_DECL void add_edge(std::size_t from, std::size_t to, Reason why);

    KVILT_DECL void add_edges(std::size_t one);

    // Sorts the transactions topologically as far as possible, and returns which of them could be placed.
    KVILT_DECL std::vector<bool> order() const;

    // The shortest cycle through `start`, by breadth-first search; empty if there is none.
    KVILT_DECL std::vector<std::size_t> cycle_through(std::size_t start) const;

    const std::vector<CommittedTransaction>& all_;
    std::map<std::uint64_t, std::size_t> writers_{}; // by version
    std::map<std::pair<std::uint64_t, std::uint64_t>, std::size_t>
        successors_{};                                   // maps (key, version) to its overwriter
    std::vector<std::map<std::size_t, Reason>> edges_{}; // from earlier to later
    std::string violation_{};
};
/// @endcond

/// Checks that `transactions` are strictly serializable, by searching their dependency graph for a cycle (Adya, 1999).
/// Runs in quadratic time.
///
/// @return A description of the violation, or an empty string.
KVILT_DECL std::string check_serializability(const std::vector<CommittedTransaction>& transactions);

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/serializability.ipp>
#endif
