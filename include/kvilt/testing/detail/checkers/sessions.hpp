// Checks two of the guarantees from Terry et al., "Session guarantees for weakly consistent replicated data" (1994).
// See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/write_history.hpp>

#include <map>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Selects the guarantees that check_sessions() verifies.
struct SessionGuarantees {
    bool monotonic_reads = true;  ///< A client's read is never older than its previous reads.
    bool read_your_writes = true; ///< A client's read is never older than its own successful writes.
};

/// Checks the session guarantees of Terry et al. (1994) for each client in the history of one key.
///
/// A session consists of one client's operations, in order of start time. "Older" is defined as in check_regular(). If
/// a read finds nothing and could have seen any of several erases, it places no constraint on later reads. Each value
/// must be written only once. The cost is quadratic in the length of a session.
///
/// @return A description of the violation, or an empty string.
inline std::string check_sessions(const Operations& operations, const SessionGuarantees& guarantees = {}) {
    const WriteHistory write_history(operations);
    if (!write_history.violation().empty()) return write_history.violation();
    std::map<std::uint32_t, std::vector<const Operation*>> sessions;
    for (const Operation& operation : operations)
        if (operation.outcome == Operation::Outcome::ok) sessions[operation.client].push_back(&operation);
    for (auto& [client, session] : sessions) {
        std::sort(session.begin(), session.end(),
                  [](auto* a, auto* b) { return std::pair(a->start_us, a) < std::pair(b->start_us, b); });
        std::vector<WriteEvent> known;
        for (const Operation* const operation : session) {
            if (operation->changes() && guarantees.read_your_writes)
                known.push_back(write_history.written_by(*operation));
            if (!WriteHistory::is_read(*operation)) continue;
            const auto all = [](const WriteEvent&) { return true; };
            if (std::string violation = write_history.contradiction(*operation, known, all); !violation.empty())
                return "a session reads stale data: " + violation;
            const std::vector<WriteEvent> found = write_history.visible_to(*operation);
            if (guarantees.monotonic_reads && found.size() == 1) known.push_back(found.front());
        }
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
