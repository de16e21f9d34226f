// Commits transactions on etcd. The public API is in <kvilt/transaction.hpp>.
// docs/decisions/0039-the-client-of-etcd-has-no-generated-code.md
#pragma once

#include <kvilt/detail/remote/etcd/backend.hpp>
#include <kvilt/detail/txn/transaction_backend.hpp>

namespace kvilt::remote::etcd {

// All reads use the revision of the first read. The commit is a single etcd transaction that checks the mod_revision of
// every key read. Not thread-safe. Must be destroyed before the backend.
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

    // etcd cannot block other clients, so every attempt is optimistic.
    void hold_back_writers(kvilt::detail::LeaseClock::duration) const noexcept {}

    // Applies the batch and returns true, unless anything in `reads` has changed since the snapshot. `read_until` is
    // the earliest deadline of any value that was read.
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
            for (const Bytes read : reads.keys())
                if (const std::string key(read); !found_.keys.contains(key)) compare(key, 0); // still absent
            // The comparisons above detect keys that were changed or erased in a scanned range. The following ones
            // detect keys that were inserted into it.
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
