// Reads a row, and commits it together with its index entries if nobody has changed it meanwhile.
// docs/decisions/0030-the-partition-key-places-a-row.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/unique_violation.hpp>

#include <optional>
#include <string>
#include <vector>

namespace kvilt::collections {

// For one attempt: if commit() returns false, begin again with another object. `key` and all other keys must outlive
// it. In a store whose values expire, the row and its entries get the same deadline.
template <class Backend>
class RowCommit {
    static constexpr bool expires = Provides<Backend, Capability::deadlines>;

public:
    RowCommit(Backend& backend, Bytes key) : backend_(backend), key_(key) {}
    // commit() fails with Errc::conflict unless the fence holds.
    RowCommit(Backend& backend, Bytes key, const detail::Fence& fence) : backend_(backend), key_(key) {
        batch_.require(fence);
    }

    // Returns whether the row is present. Its value is then stored().
    Result<bool> read() {
        present_ = detail::read_stored(backend_, key_, {}, stored_);
        return present_;
    }
    const std::string& stored() const noexcept { return stored_.value; }

    // Chooses the deadline of all that is put afterwards: that of `options`, or else the present one if it `stays`.
    template <class Options>
    Result<void> choose_deadline([[maybe_unused]] const Options& options, [[maybe_unused]] bool stays) {
        if constexpr (expires) {
            next_deadline_ = stays ? stored_.deadline : no_deadline;
            if constexpr (TtlOptions<Options>)
                if (options.has_deadline()) {
                    KVILT_TRY_ASSIGN(chosen, backend_.deadline_of(options));
                    next_deadline_ = chosen;
                }
        }
        return {};
    }
    // Whether entries that stay must be written too.
    bool moves_deadline() const noexcept { return expires && next_deadline_ != stored_.deadline; }

    void put(Bytes key, Bytes value) {
        const DeadlineStamp stamp(next_deadline_);
        batch_.add({.key = key, .cell = {.stamp = stamp.bytes(), .value = value}});
    }
    void erase(Bytes key) { batch_.add({.key = key, .cell = {.kind = Kind::tombstone}}); }
    // Another key that must have this value at the commit, or be absent.
    void expect(Bytes key, std::optional<Bytes> value) { expected_.push_back({key, value}); }

    // Replaces an entry of the row in an index. Errc::exists: the index is unique, and `after` leads to another row.
    Result<void> change_entry(const CatalogueEntry& table, const CatalogueIndex& index, const IndexEntry& before,
                              const IndexEntry& after) {
        if (before == after && !moves_deadline()) return {};
        if (before != after && !before.key.empty()) KVILT_TRY(erase_entry(index, before));
        if (after.key.empty()) return {};
        if (index.unique) {
            detail::StoredValue row;
            KVILT_TRY_ASSIGN(taken, detail::read_stored(backend_, after.key, {}, row));
            if (taken && row.value != after.value) return unique_violation(table, index, row.value);
            // Another thread may take or free the place before the commit.
            expect(after.key, taken ? std::optional<Bytes>(after.value) : std::nullopt);
            if (taken && !moves_deadline()) return {};
        }
        put(after.key, after.value);
        return {};
    }

    // Returns whether it wrote: not if the row has changed, or another expected value.
    Result<bool> commit(const WriteOptions& options) {
        expected_.insert(expected_.begin(), {key_, *present_ ? std::optional<Bytes>(stored_.value) : std::nullopt});
        return backend_.commit(batch_, AllEqual{expected_, stored_.deadline}, options);
    }

private:
    // While a unique index is being built, the row may have no entry yet, and its place may belong to a duplicate.
    Result<void> erase_entry(const CatalogueIndex& index, const IndexEntry& entry) {
        if (index.unique && index.state == IndexState::building) {
            detail::StoredValue row;
            KVILT_TRY_ASSIGN(taken, detail::read_stored(backend_, entry.key, {}, row));
            if (taken && row.value != entry.value) return {};
            expect(entry.key, taken ? std::optional<Bytes>(entry.value) : std::nullopt);
        }
        erase(entry.key);
        return {};
    }

    Backend& backend_;
    Bytes key_;
    Result<bool> present_ = false;
    detail::StoredValue stored_{};
    Deadline next_deadline_ = no_deadline;
    Batch batch_{};
    std::vector<ExpectedValue> expected_{}; // beside the row
};

} // namespace kvilt::collections
