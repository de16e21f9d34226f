// Prepares histories with values that expire for the checkers of plain registers. docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/operations.hpp>

#include <algorithm>

namespace kvilt::sim {

// A value that expires looks like one that somebody erases. So this adds an erase to each write of such a value. A read
// shows that the erase has happened by then if it finds the tombstone of the value, or nothing at all although the
// write was acknowledged before; otherwise the erase may happen at any time. The version of a tombstone must be that of
// its value plus one. Reads must see acknowledged writes.
inline Operations with_expiries(const Operations& operations) {
    Operations all = operations;
    const auto is_read = [](const Operation& operation) {
        return operation.kind == Operation::Kind::read && operation.outcome == Operation::Outcome::ok;
    };
    for (const Operation& write : operations) {
        if (!write.expires || write.outcome == Operation::Outcome::failed) continue;
        Operation erase{.client = write.client, .kind = Operation::Kind::erase, .start_us = write.start_us};
        erase.outcome = Operation::Outcome::unknown;
        std::uint64_t version = write.version;
        for (const Operation& read : operations) // a write without an answer has no version
            if (is_read(read) && read.value == write.value) version = read.version;
        if (version != 0) erase.version = version + 1;
        for (const Operation& read : operations) {
            if (!is_read(read) || read.value != no_value) continue;
            if (read.version == 0 ? !write.before(read) : read.version != erase.version) continue;
            erase.outcome = Operation::Outcome::ok;
            erase.end_us = std::min(erase.end_us, read.end_us);
        }
        all.push_back(erase);
    }
    return all;
}

} // namespace kvilt::sim
