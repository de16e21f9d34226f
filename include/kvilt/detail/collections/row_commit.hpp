// Reads a row and commits it together with its index entries, provided that the row has not changed in between.
// docs/decisions/0030-place-table-rows-by-partition-key.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/row_errors.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// One optimistic attempt: if commit() returns false, retry with a new RowCommit. All keys passed in must outlive this
// object. See IndexSet for the invariants.
template <class Backend>
class RowCommit {
    static constexpr bool expires = Provides<Backend, Trait::deadlines>;

public:
    RowCommit(Backend& backend, Bytes key) : backend_(backend), key_(key) {}
    // commit() fails with Errc::conflict unless the schema check holds.
    RowCommit(Backend& backend, Bytes key, const detail::SchemaCheck& schema_check) : backend_(backend), key_(key) {
        batch_.require(schema_check);
    }

    // Returns whether the row exists. If it does, stored() returns its value. Without this call, commit() requires the
    // row to be absent.
    Result<bool> read() {
        present_ = detail::read_stored(backend_, key_, {}, stored_);
        return present_;
    }
    bool is_present() const noexcept { return *present_; }
    const std::string& stored() const noexcept { return stored_.value; }

    // Saves the round trips of a remote store: change_entry() then assumes that no other row holds a unique key, and
    // leaves it to commit() to check that. If commit() returns false, the next attempt must not guess.
    void guess_unique_keys() noexcept { guesses_ = true; }

    // Sets the deadline for all later puts. If `options` has a TTL, the deadline is computed from that TTL. Without a
    // TTL, the row keeps its current deadline if `stays` is true, and never expires if `stays` is false.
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
    // Whether the deadline changes, in which case unchanged index entries must be rewritten too.
    bool moves_deadline() const noexcept { return expires && next_deadline_ != stored_.deadline; }

    void put(Bytes key, Bytes value) {
        const DeadlineStamp stamp(next_deadline_);
        batch_.add({.key = key, .cell = {.stamp = stamp.bytes(), .value = value}});
    }
    void put_without_deadline(Bytes key, Bytes value) { batch_.add({.key = key, .cell = {.value = value}}); }
    void erase(Bytes key) { batch_.add({.key = key, .cell = {.kind = RecordKind::tombstone}}); }
    // Makes the commit conditional on `key` having this value, or being absent.
    void expect(Bytes key, std::optional<Bytes> value) { expected_.push_back({key, value}); }

    // Replaces the row's entry in one index. Fails with Errc::exists if another row holds the unique key `after`.
    Result<void> change_entry(const CatalogueEntry& table, const CatalogueIndex& index, const IndexEntry& before,
                              const IndexEntry& after) {
        KVILT_ASSERT(index.state != IndexState::disabled);
        if (before == after && !moves_deadline()) return {};
        if (before != after && !before.key.empty()) KVILT_TRY(erase_entry(index, before));
        if (after.key.empty()) return {};
        if (MayBeRemote<Backend> && index.unique && guesses_) {
            expect(after.key, before == after ? std::optional<Bytes>(after.value) : std::nullopt);
        } else if (index.unique) {
            detail::StoredValue row;
            KVILT_TRY_ASSIGN(taken, detail::read_stored(backend_, after.key, {}, row));
            if (taken && row.value != after.value) return unique_violation(table, index, row.value);
            // Make the commit conditional on this key, because another writer may claim or release it in the meantime.
            expect(after.key, taken ? std::optional<Bytes>(after.value) : std::nullopt);
            if (taken && !moves_deadline()) return {};
        }
        put(after.key, after.value);
        return {};
    }

    // Returns false, and writes nothing, if the row or any other expected value has changed.
    template <class Options = WriteOptions>
    Result<bool> commit(const Options& options) {
        KVILT_ASSERT(present_.ok()); // an unreadable row must not be taken for an absent one
        expected_.insert(expected_.begin(), {key_, *present_ ? std::optional<Bytes>(stored_.value) : std::nullopt});
        if constexpr (Provides<Backend, Capability::replicated>) // a ring also takes the consistency level
            return backend_.commit(batch_, AllEqual{expected_, stored_.deadline}, options);
        else
            return backend_.commit(batch_, AllEqual{expected_, stored_.deadline}, {.sync = options.sync});
    }

private:
    // Erases a row's entry from one index. While a unique index is being built, the row may not have an entry yet, and
    // the index key may belong to another row with the same value. That row's entry must not be erased.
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
    bool guesses_ = false;
    Result<bool> present_ = false;
    detail::StoredValue stored_{};
    Deadline next_deadline_ = no_deadline;
    Batch batch_{};
    std::vector<ExpectedValue> expected_{}; // in addition to the row itself
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
