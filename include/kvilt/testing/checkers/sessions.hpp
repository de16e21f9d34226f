// Checks whether each client sees its own writes and never reads older data than before: two of the session guarantees
// of Terry et al., "Session guarantees for weakly consistent replicated data" (1994). docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/write_history.hpp>

#include <map>
#include <string>
#include <vector>

namespace kvilt::sim {

struct SessionGuarantees {
    bool monotonic_reads = true;
    bool read_your_writes = true;
};

// A session is a client with its operations in the order of their starts. The value that a read returns must not be
// older (as for check_regular) than one that the client has read before (monotonic reads) or written successfully (read
// your writes). If a read finds nothing and several erases could be the reason, it does not restrict later reads.
// Returns a sentence or an empty string. Each value must be written only once. Cost: the square of a client's
// operations.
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
                return "a session reads older data than before: " + violation;
            const std::vector<WriteEvent> found = write_history.visible_to(*operation);
            if (guarantees.monotonic_reads && found.size() == 1) known.push_back(found.front());
        }
    }
    return {};
}

} // namespace kvilt::sim
