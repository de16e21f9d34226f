// The sequence from which an AutoIncrement table takes its ids.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/codec/key_parts.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <limits>
#include <optional>
#include <string>

namespace kvilt::collections {

// Id sequences
//
// A table's sequence is one catalogue key that holds a high-water mark. Marks and ids are compared in their key
// encoding, which sorts like the integers.
//
// Invariants:
//   1. The mark only rises. It changes by compare-and-set.
//   2. No id that the table has ever held exceeds both the mark and the largest id that is still in the table. A write
//      that creates or erases a row, or gives it a TTL, raises the mark to the row's id in the same commit. A range
//      erase first raises it to the largest id.
//   3. insert() takes the id after both of those values, and commits only if it is the one to raise the mark to that
//      id. Imports therefore need not know about the mark. A bulk load raises it nevertheless, because salvage may
//      lose the rows.
//
// An object serves one attempt at a write, and must outlive the RowCommit's commit().
template <class Backend>
class IdSequence {
public:
    IdSequence(Backend& backend, const Collection& table, const Definition& current)
        : backend_(backend), rows_(table.rows()), current_(current), key_(sequence_key(current.entry.number)) {}

    // Adds a write to `commit` that raises the mark to the id in `row_key`. Returns false if it is already that high.
    Result<bool> raise(RowCommit<Backend>& commit, Bytes row_key) {
        KVILT_TRY(read_mark());
        const Bytes id = id_in(row_key);
        if (mark_ && id <= *mark_) return false;
        current_.reserve_id(key_, id);
        commit.expect(key_, mark_);
        commit.put_without_deadline(key_, id);
        return true;
    }

    // Raises the mark to the largest id in the table, and to the id in `row_key` unless that is empty.
    Result<void> catch_up(Bytes row_key = {}) {
        for (;;) {
            auto read = read_largest(); // g++ 12 warns if the value is moved out
            if (!read) return std::unexpected(read.error());
            std::optional<std::string>& largest = *read;
            if (!row_key.empty() && (!largest || id_in(row_key) > *largest)) largest = id_in(row_key);
            if (!largest || largest == mark_) return {};
            KVILT_ASSERT(largest > mark_); // invariant 1
            current_.reserve_id(key_, *largest);
            KVILT_TRY_ASSIGN(swapped,
                             collections::swap_value(backend_, current_, key_, mark_, largest, WriteOptions()));
            if (swapped) return {};
        }
    }

    // Returns the id that insert() should try next. Writes nothing.
    template <class Id>
    Result<Id> next() {
        KVILT_TRY_ASSIGN(largest, read_largest());
        Id last = 0;
        if (largest) {
            coding::Reader from(*largest);
            if (!typed::read_key_part(from, last) || !from.done())
                return failure(Errc::corruption, "insert", "the id sequence of " + current_.entry.name + " is invalid");
        }
        if (last == std::numeric_limits<Id>::max())
            return failure(Errc::full, "insert",
                           current_.entry.name + " has used its largest possible id, " + std::to_string(last) +
                               ": copy the rows into a table with a wider id");
        return last > 0 ? static_cast<Id>(last + 1) : Id{1};
    }

private:
    Bytes id_in(Bytes row_key) const { return row_key.substr(rows_.size(), row_key.size() - rows_.size() - 2); }

    Result<void> read_mark() {
        mark_.reset();
        KVILT_TRY(detail::copy_value(backend_, key_, mark_));
        return {};
    }

    // Returns the mark or the largest id, whichever is greater. It looks only at keys above the mark, of which there
    // are normally none, so it never has to skip the tombstones of erased rows.
    Result<std::optional<std::string>> read_largest() {
        KVILT_TRY(read_mark());
        std::optional<std::string> largest = mark_;
        Range above = prefix(rows_);
        if (mark_) above.from = rows_ + *mark_ + "\xff"; // a row's key continues with the high byte of `placed`, 0
        for (std::size_t shard = 0; shard < collections::shard_count(backend_); ++shard) {
            auto rows = collections::shard_cursor(backend_, shard, above);
            if (rows.prev() && (!largest || id_in(rows.key()) > *largest)) largest = id_in(rows.key());
            KVILT_TRY(rows.status());
        }
        return largest;
    }

    Backend& backend_;
    const std::string& rows_;
    const Definition& current_;
    std::string key_;
    std::optional<std::string> mark_{};
};

} // namespace kvilt::collections
