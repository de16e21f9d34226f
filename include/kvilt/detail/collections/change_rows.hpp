// Changes many rows in few commits while other threads may write to them.
// docs/decisions/0078-an-upgrade-is-one-commit.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/core/function_ref.hpp>

#include <span>
#include <string>
#include <vector>

namespace kvilt::collections {

// Adds the writes for one row to a batch, or nothing if the row needs no change.
using AddRowChange = detail::FunctionRef<Result<void>(Bytes key, const detail::StoredValue& row, Batch& batch)>;

// Reads a prefix of `keys`, which it shortens to that prefix, and commits their changes unless one of the rows has
// changed since. Only the first row's deadline is compared, so a write that changes nothing else must not matter.
template <class Backend>
Result<bool> commit_rows(Backend& backend, Batch& batch, std::span<const std::string>& keys, AddRowChange add) {
    constexpr std::size_t bytes_max = 1_MiB;
    std::vector<detail::StoredValue> rows(keys.size());
    std::vector<ExpectedValue> expected;
    Deadline first_deadline = no_deadline;
    std::size_t n = 0;
    for (std::size_t bytes = 0; n < keys.size() && bytes + batch.bytes().size() < bytes_max; ++n) {
        KVILT_TRY_ASSIGN(present, detail::read_stored(backend, keys[n], {}, rows[n]));
        if (!present) continue;
        KVILT_TRY(add(keys[n], rows[n], batch));
        if (expected.empty()) first_deadline = rows[n].deadline;
        expected.push_back({keys[n], rows[n].value});
        bytes += rows[n].value.size();
    }
    keys = keys.first(n);
    if (batch.empty()) return true;
    return backend.commit(batch, AllEqual{expected, first_deadline}, {});
}

// Changes the rows in batches, and returns the number of records in them. A batch that loses a race or finds no room is
// halved. A single row is left to change_one(key), and so is every row in a transaction or a remote store.
template <class Backend>
Result<std::uint64_t> change_rows([[maybe_unused]] Backend& backend, [[maybe_unused]] const Definition& current,
                                  std::span<const std::string> keys, [[maybe_unused]] AddRowChange add,
                                  detail::FunctionRef<Result<void>(const std::string&)> change_one) {
    std::uint64_t records = 0;
    if constexpr (CommitsRows<Backend> && !InTransaction<Backend> && !Provides<Backend, Capability::remote>) {
        const Capabilities actual = detail::actual_capabilities(backend);
        const bool batches = actual.has(Capability::conditional_batches) && !actual.has(Capability::remote) &&
                             !actual.has(Capability::partition_commits) &&
                             current.entry.upgrader.empty(); // see RowCommit::erase_entry()
        for (std::size_t rows_max = keys.size(); batches && !keys.empty() && current.fence.holds();) {
            std::span<const std::string> some = keys.first(rows_max < keys.size() ? rows_max : keys.size());
            Batch batch;
            batch.require(current.fence);
            if (some.size() == 1) {
                KVILT_TRY(change_one(some.front()));
            } else if (const Result<bool> committed = collections::commit_rows(backend, batch, some, add);
                       committed != true) {
                if (!committed && committed.error() != Errc::full && current.fence.holds()) KVILT_TRY(committed);
                rows_max = (some.size() + 1) / 2;
                continue;
            }
            records += batch.count();
            keys = keys.subspan(some.size());
            rows_max = 2 * some.size();
        }
    }
    for (const std::string& key : keys) KVILT_TRY(change_one(key));
    return records;
}

} // namespace kvilt::collections
