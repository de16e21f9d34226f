// The revision and time at which a snapshot or transaction reads.
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>

namespace kvilt::remote::etcd {

// A transaction's read set, which the commit validates.
struct TransactionReads {
    Revision revision = 0;                               // set by the first read; 0 until then
    std::map<std::string, Revision, std::less<>> keys{}; // the mod_revision of each key found
};

struct ReadPoint {
    Revision revision = 0;
    Deadline now = 0;                   // values expired at this time are absent
    std::optional<Errc> failure{};      // why the snapshot could not be taken
    Deadline* first_deadline = nullptr; // transactions: the earliest deadline of any value read
    TransactionReads* reads = nullptr;  // in a transaction, holds the revision to read from

    // Returns the revision to read from. 0 means the current revision, which note() then pins.
    Result<Revision> revision_to_read() const {
        if (!failure) return reads == nullptr ? revision : reads->revision;
        return failure_of(*failure);
    }
    void note(Revision read) const noexcept {
        if (reads != nullptr && reads->revision == 0) reads->revision = read;
    }
    void note(const KeyValue& one, Bytes key, Deadline deadline) const {
        if (reads != nullptr) reads->keys.insert_or_assign(std::string(key), one.changed_at);
        if (first_deadline != nullptr && deadline > now) *first_deadline = std::min(*first_deadline, deadline);
    }

private:
    [[gnu::cold, gnu::noinline]] static std::unexpected<Error> failure_of(Errc code) {
        return kvilt::failure(code, "read snapshot", "no server was reachable when the snapshot was taken");
    }
};

} // namespace kvilt::remote::etcd
