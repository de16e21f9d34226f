// The moment from which a snapshot or a transaction reads.
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>

namespace kvilt::remote::etcd {

// What a transaction has read: the commit compares it.
struct TransactionReads {
    Revision revision = 0;                               // of the first read; 0: nothing was read yet
    std::map<std::string, Revision, std::less<>> keys{}; // when each key that was found had changed
};

struct ReadPoint {
    Revision revision = 0;
    Deadline now = 0;                   // what has expired then is absent
    std::optional<Errc> failure{};      // why there is no snapshot
    Deadline* first_deadline = nullptr; // for transactions: lowered to that of each value that is found
    TransactionReads* reads = nullptr;  // for transactions: has the revision

    // Returns the revision to read from; 0 is the present one, which note() then fixes.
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
        return kvilt::failure(code, "read snapshot", "no server could be asked when the snapshot was taken");
    }
};

} // namespace kvilt::remote::etcd
