// Changes many rows in few commits while other threads or processes may write to them.
// docs/decisions/0078-publish-an-upgrade-of-several-collections-in-one-commit.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/core/function_ref.hpp>

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Adds the writes for one row to a batch, or nothing if the row needs no change.
using AddRowChange = detail::FunctionRef<Result<void>(Bytes key, const detail::StoredValue& row, Batch& batch)>;

// The limits of one commit in a remote store. They suit the default limits of servers, and keep other clients' requests
// from waiting long. BatchSize finds any lower limit.
inline constexpr std::size_t remote_batch_rows_max = 512;
inline constexpr std::size_t remote_batch_bytes_max = 512_KiB;

// The number of rows to try in the next conditional commit. It is halved when a commit loses a race or is too large,
// and doubled when one succeeds. A size that the server has refused is approached again only slowly.
class BatchSize {
public:
    explicit BatchSize(std::size_t rows_max) noexcept : rows_max_(rows_max), ceiling_(rows_max), rows_(rows_max) {}

    std::size_t rows() const noexcept { return rows_; }

    // Takes the outcome of a commit of `rows` rows. Returns false if it is an error that fewer rows would not avoid.
    bool adapt(std::size_t rows, const Result<bool>& committed) noexcept {
        if (committed.value_or(false)) {
            ceiling_ = std::min(ceiling_ + ceiling_ / 32 + 1, rows_max_);
            rows_ = std::min(2 * rows, ceiling_);
            return true;
        }
        rows_ = std::max<std::size_t>((rows + 1) / 2, 1);
        if (committed.ok()) return true;
        if (committed.error() == Errc::invalid_argument) ceiling_ = rows_;
        return rows > 1 && (committed.error() == Errc::invalid_argument || committed.error() == Errc::full);
    }

private:
    std::size_t rows_max_;
    std::size_t ceiling_;
    std::size_t rows_;
};

// Reads the first of `keys` into rows[0] and, in a remote store, some of the following keys too. Returns how many.
template <class Backend>
Result<std::size_t> read_some(const Backend& backend, std::span<const std::string> keys,
                              std::optional<detail::StoredValue>* rows) {
    if constexpr (MayBeRemote<Backend>)
        if (collections::is_remote(backend)) {
            const auto some = keys.first(std::min<std::size_t>(keys.size(), 128)); // the rows may be large
            KVILT_TRY(detail::read_many_stored(backend, std::vector<Bytes>(some.begin(), some.end()), {}, rows));
            return some.size();
        }
    KVILT_TRY_ASSIGN(present, detail::read_stored(backend, keys.front(), {}, rows->emplace()));
    if (!present) rows->reset();
    return 1;
}

// Reads a prefix of `keys`, which it shortens to that prefix, and commits their changes unless one of the rows has
// changed since. Only the first row's deadline is compared, so a write that changes nothing else must not matter.
template <class Backend>
Result<bool> commit_rows(Backend& backend, Batch& batch, std::span<const std::string>& keys, AddRowChange add) {
    const std::size_t bytes_max = collections::is_remote(backend) ? remote_batch_bytes_max : 1_MiB;
    std::vector<std::optional<detail::StoredValue>> rows(keys.size());
    std::vector<ExpectedValue> expected;
    Deadline first_deadline = no_deadline;
    std::size_t n = 0;
    for (std::size_t bytes = 0, read = 0; n < keys.size() && bytes + batch.bytes().size() < bytes_max; ++n) {
        if (n == read) {
            KVILT_TRY_ASSIGN(more, collections::read_some(backend, keys.subspan(n), &rows[n]));
            read += more;
        }
        if (!rows[n]) continue;
        KVILT_TRY(add(keys[n], *rows[n], batch));
        if (expected.empty()) first_deadline = rows[n]->deadline;
        expected.push_back({keys[n], rows[n]->value});
        bytes += rows[n]->value.size();
    }
    keys = keys.first(n);
    if (batch.empty()) return true;
    return backend.commit(batch, AllEqual{expected, first_deadline}, {});
}

using ChangeOneRow = detail::FunctionRef<Result<void>(const std::string& key)>;

// Calls change_one(key) for each key. A transaction on a remote store reads the rows ahead.
template <class Backend>
Result<void> change_each([[maybe_unused]] const Backend& backend, std::span<const std::string> keys,
                         ChangeOneRow change_one) {
    for (std::size_t n = 0; n < keys.size(); ++n) {
        if constexpr (MayBeInTransaction<Backend> && MayBeRemote<Backend>)
            if (constexpr std::size_t ahead = 128;
                n % ahead == 0 && collections::is_remote(backend) && collections::in_transaction(backend))
                KVILT_TRY(collections::prefetch(backend, keys.subspan(n, std::min(ahead, keys.size() - n))));
        KVILT_TRY(change_one(keys[n]));
    }
    return {};
}

// Changes the rows in batches, and returns the number of records in them. A single row is left to change_one(key), and
// so is every row in a transaction, or while a unique index is being built: see RowCommit::erase_entry().
template <class Backend>
Result<std::uint64_t> change_rows(Backend& backend, [[maybe_unused]] const Definition& current,
                                  std::span<const std::string> keys, [[maybe_unused]] AddRowChange add,
                                  ChangeOneRow change_one) {
    std::uint64_t records = 0;
    if constexpr (CommitsRows<Backend> && !AlwaysInTransaction<Backend>) {
        const Capabilities actual = detail::actual_capabilities(backend);
        const bool batches = actual.has(Trait::conditional_batches) && !actual.has(Trait::partition_commits) &&
                             !actual.has(Trait::in_transaction) && !current.entry.builds_unique_index();
        BatchSize size(collections::is_remote(backend) ? remote_batch_rows_max : keys.size());
        while (batches && !keys.empty() && current.schema_check.holds()) {
            std::span<const std::string> some = keys.first(std::min(size.rows(), keys.size()));
            Batch batch;
            batch.require(current.schema_check);
            const bool is_single = some.size() == 1;
            if (is_single) KVILT_TRY(change_one(some.front()));
            const Result<bool> committed = is_single ? true : collections::commit_rows(backend, batch, some, add);
            // commit_rows() may have shortened `some` to one row, which change_one() has yet to try.
            const std::size_t tried = committed.value_or(false) ? some.size() : std::max<std::size_t>(some.size(), 2);
            if (!size.adapt(tried, committed) && current.schema_check.holds()) KVILT_TRY(committed);
            if (!committed.value_or(false)) continue;
            records += batch.count();
            keys = keys.subspan(some.size());
        }
    }
    KVILT_TRY(collections::change_each(backend, keys, change_one));
    return records;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
