// A linearizability checker for the history of one key. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/linearization_search.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The result of LinearizabilityChecker::check().
struct Linearizability {
    /// The possible outcomes of a check.
    enum class Verdict : std::uint8_t {
        linearizable, ///< A valid order of the operations exists.
        violated,     ///< No valid order exists, or the history is malformed.
        undecided,    ///< The search ran out of budget. This must not be treated as a pass.
    };
    Verdict verdict = Verdict::linearizable; ///< The outcome of the check.
    std::string text{};                      ///< An explanation, or empty if the history is linearizable.
    std::size_t states = 0;                  ///< The number of states that the search visited.
};

/// Checks whether the history of one key is linearizable, that is, whether each operation could have taken effect
/// atomically at some instant between its start and its end.
///
/// The search is the algorithm of Wing and Gong (1993) with the cache of Lowe (2017). A checker reuses its memory from
/// one check to the next and is not thread-safe.
///
/// @tparam Model The sequential specification that the history must conform to.
template <SequentialModel Model = RegisterModel>
class LinearizabilityChecker {
public:
    /// Configures a LinearizabilityChecker.
    struct Options {
        /// The number of states to visit per history before giving up. A higher limit decides more histories, at the
        /// cost of time and memory.
        std::size_t states_max = std::size_t{1} << 20;
    };

    /// Creates a checker with the given search budget.
    explicit LinearizabilityChecker(const Options& options) : options_(options) {}
    /// Creates a checker with the default search budget.
    LinearizabilityChecker() : LinearizabilityChecker(Options{}) {}

    /// Checks one history.
    ///
    /// For a violation, the explanation names the earliest response, by end time, that no valid order can account for,
    /// and shows a valid order of the operations up to that point.
    Linearizability check(const Operations& operations) {
        using enum Linearizability::Verdict;
        if (std::string violation = malformed(operations, false); !violation.empty())
            return {violated, std::move(violation)};
        const auto outcome = search_.run(operations, options_.states_max);
        const std::size_t states = search_.states();
        if (outcome == Search::Outcome::found) return {linearizable, {}, states};
        if (outcome == Search::Outcome::exhausted)
            return {undecided, "undecided after " + std::to_string(options_.states_max) + " states", states};
        return {violated, explain(operations), states};
    }

    /// Runs check() and returns only the explanation, for use with check_keys(). The result is empty only if the
    /// history is linearizable.
    std::string operator()(const Operations& operations) { return check(operations).text; }

private:
    using Search = LinearizationSearch<Model>;

    // Returns the history as it stood when only the first `answers` responses had arrived.
    static Operations prefix(const Operations& operations, const std::vector<std::size_t>& by_end,
                             std::size_t answers) {
        const std::uint64_t end_us = answers == 0 ? 0 : operations[by_end[answers - 1]].end_us;
        Operations known;
        std::vector<bool> answered(operations.size(), false);
        for (std::size_t n = 0; n < answers; ++n) answered[by_end[n]] = true;
        for (std::size_t n = 0; n < operations.size(); ++n) {
            if (operations[n].start_us > end_us) continue;
            known.push_back(operations[n]);
            if (operations[n].outcome == Operation::Outcome::ok && !answered[n]) {
                known.back().outcome = Operation::Outcome::unknown;
                known.back().swapped = true;
            }
        }
        return known;
    }

    std::string explain(const Operations& operations) {
        std::vector<std::size_t> by_end;
        for (std::size_t n = 0; n < operations.size(); ++n)
            if (operations[n].outcome == Operation::Outcome::ok) by_end.push_back(n);
        std::sort(by_end.begin(), by_end.end(), [&](std::size_t a, std::size_t b) {
            return std::pair(operations[a].end_us, a) < std::pair(operations[b].end_us, b);
        });
        // Every prefix of a linearizable history is linearizable, so binary search finds the first bad response. If the
        // check of a prefix runs out of budget, the prefix is treated as invalid. The report may then blame a response
        // that is earlier than the real culprit, but the verdict stands, because the full history is known to be
        // invalid.
        std::size_t good = 0;
        std::size_t bad = by_end.size();
        while (bad - good > 1) {
            const std::size_t middle = good + (bad - good) / 2;
            const bool found =
                search_.run(prefix(operations, by_end, middle), options_.states_max) == Search::Outcome::found;
            (found ? good : bad) = middle;
        }
        const Operations known = prefix(operations, by_end, good);
        search_.run(known, options_.states_max);
        std::string text = "not linearizable: " + text_of(operations[by_end[bad - 1]]) +
                           ": no ordering of the operations that started before it finished explains this result. "
                           "Without it, this order is valid:";
        for (const std::size_t n : search_.order()) text += "\n    " + text_of(known[n]);
        return text;
    }

    Options options_;
    Search search_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
