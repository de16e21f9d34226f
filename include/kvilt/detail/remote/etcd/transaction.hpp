// Transactions on etcd: <kvilt/transaction.hpp> has the calls.
// docs/decisions/0039-the-client-of-etcd-has-no-generated-code.md
#pragma once

#include <kvilt/detail/remote/etcd/backend.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>

namespace kvilt::remote::etcd {

// Reads everything at the revision of the first read. The commit is one transaction of etcd, which compares when the
// keys that were read have changed. For one thread; destroy it before the backend.
class Committer {
public:
    explicit Committer(Backend& backend) : backend_(backend) {}
    Committer(const Committer&) = delete;
    Committer& operator=(const Committer&) = delete;

    Backend& backend() const noexcept { return backend_; }

    const ReadPoint& snapshot() {
        if (mark_.reads == nullptr) mark_ = {.now = backend_.now(), .reads = &found_};
        return mark_;
    }

    // etcd cannot make other clients wait, so every attempt is optimistic.
    void hold_back_writers(kvilt::detail::LeaseClock::duration) const noexcept {}

    // Applies the batch unless `reads` has changed since the snapshot. Returns whether it did. The
    // first value that was read expires at `read_until`.
    Result<bool> commit(const Batch& batch, engine::ReadSet& reads, const WriteOptions&, Deadline read_until) {
        reads.sort();
        if (read_until <= backend_.now()) return false;
        const auto& keys = backend_.keys();
        return keys.commit_batch(batch, [&](TransactionRequest& request) {
            const auto compare = [&](const std::string& key, Revision changed_at) {
                request.compare(
                    [&](pbf_writer& to) { write_comparison(to, keys.stored(key), Target::changed_at, changed_at); });
            };
            for (const auto& [key, changed_at] : found_.keys) compare(key, changed_at);
            for (const std::string& key : reads.keys())
                if (!found_.keys.contains(key)) compare(key, 0); // still absent
            // Above, we find the pairs of a range that were changed or erased, and here those that were added.
            for (const auto& [place, ranges] : reads.ranges())
                for (const Range& range : ranges)
                    visit_parts(keys.prefix(), range, place.rows, [&](const StoredRange& part) {
                        request.compare(
                            [&](pbf_writer& to) { write_bound(to, part, Target::changed_at, found_.revision + 1); });
                    });
        });
    }

private:
    Backend& backend_;
    ReadPoint mark_{};
    TransactionReads found_{};
};

} // namespace kvilt::remote::etcd
