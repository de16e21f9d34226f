// The sequence from which an AutoIncrement table takes its ids.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/codec/key_parts.hpp>
#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/catalogue_copy.hpp>
#include <kvilt/detail/collections/schema/pause.hpp>
#include <kvilt/detail/collections/schema/reserved_ids.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/process/brief_scan.hpp>

#include <limits>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::collections {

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
//   4. A transaction would conflict with every other insert if it did the same. Its insert() instead reserves the id by
//      raising the mark outside the transaction, which satisfies invariant 2 in advance. In a local store it reserves
//      more ids than it needs, and every insert() of the process uses those up first.
//   5. A transaction raises the marks either inside or outside, but never both, because it would conflict with itself.
//      Its first need decides. A put() of a row with a larger id chooses the inside, so that it can be rolled back.
//      So does an upgrade.
//   6. In a remote store, a lost race costs round trips. An insert() that overlaps with another one of its process
//      therefore reserves its id too, and they share one block: see IdRounds.
//
// An object serves one attempt at a write, and must outlive the RowCommit's commit().
template <class Backend>
class IdSequence {
    using Mode = detail::SequenceMode;

public:
    template <class Id>
    struct Next {
        Id id;
        bool is_reserved; // otherwise the caller has to be the one to raise the mark to it
    };

    IdSequence(Backend& backend, const Collection& table, const Definition& current)
        : backend_(backend), table_(table), current_(current), key_(sequence_key(current.entry.number)) {}
    IdSequence(const IdSequence&) = delete;
    IdSequence& operator=(const IdSequence&) = delete;
    ~IdSequence() {
        if (MayBeRemote<Backend> && inserts_ != nullptr) --*inserts_;
    }

    // Returns the id that insert() should try after it has lost `losses` ids to other writers.
    template <class Id>
    Result<Id> choose([[maybe_unused]] std::size_t losses) {
        bool reserves = false;
        if constexpr (MayBeRemote<Backend> && !AlwaysInTransaction<Backend>)
            if (collections::is_remote(backend_) && !in_transaction()) {
                inserts_ = &current_.reserved_ids().rounds().inserts;
                reserves = ++*inserts_ > 1;
                if (!reserves && losses != 0) back_off(losses);
            }
        KVILT_TRY_ASSIGN(chosen, next<Id>(reserves));
        is_reserved_ = chosen.is_reserved;
        return chosen.id;
    }

    // Establishes invariant 2 for a write to `row_key`. If the id comes from chosen->choose(), returns false if another
    // writer has taken it. With `guesses`, only the commit finds that out.
    Result<bool> cover(RowCommit<Backend>& commit, Bytes row_key, const IdSequence* chosen, bool guesses) {
        if (chosen != nullptr && chosen->is_reserved_ && collections::is_remote(backend_)) return true;
        if (chosen != nullptr && guesses) {
            chosen->add_raise(commit, id_in(row_key));
            return true;
        }
        KVILT_TRY_ASSIGN(raised, raise(commit, row_key));
        return raised || chosen == nullptr || chosen->is_reserved_;
    }

    // Raises the mark to the id in `row_key`, or adds a write to `commit` that does. Returns whether it added one.
    Result<bool> raise(RowCommit<Backend>& commit, Bytes row_key) {
        const Bytes id = id_in(row_key);
        if constexpr (MayBeInTransaction<Backend>) {
            if (in_transaction() && backend_.sequence_mode() != Mode::inside) {
                KVILT_TRY_ASSIGN(is_covered, outside().covers(id));
                if (is_covered) return false;
                if (backend_.sequence_mode() == Mode::outside) {
                    KVILT_TRY(outside().catch_up(row_key));
                    return false;
                }
                backend_.sequence_mode() = Mode::inside;
            } else if (in_transaction() && !collections::is_remote(backend_)) {
                KVILT_TRY(outside().covers(id)); // only to give up the id if it is reserved
            }
        }
        KVILT_TRY_ASSIGN(is_covered, covers(id));
        if (is_covered) return false;
        add_raise(commit, id);
        return true;
    }

    // Raises the mark to the largest id in the table, and to the id in `row_key` unless that is empty.
    Result<void> catch_up(Bytes row_key = {}) {
        if constexpr (MayBeInTransaction<Backend>)
            if (chooses_outside()) return outside().catch_up(row_key);
        if (!row_key.empty()) current_.reserved_ids().skip(CatalogueCopy::id_number(id_in(row_key)));
        for (;;) {
            auto read = read_largest(); // g++ 12 warns if the value is moved out
            if (!read.ok()) return std::unexpected(read.error());
            std::optional<std::string>& largest = *read;
            if (!row_key.empty() && (!largest || id_in(row_key) > *largest)) largest = id_in(row_key);
            if (!largest || largest == mark_) return {};
            KVILT_TRY_ASSIGN(swapped, swap_mark(*largest));
            if (swapped) return {};
        }
    }

    // Returns an unused id, which is reserved if `reserves` is set.
    template <class Id>
    Result<Next<Id>> next(bool reserves) {
        if constexpr (MayBeInTransaction<Backend>)
            if (chooses_outside()) {
                KVILT_TRY_ASSIGN(reserved, outside().template next<Id>(true));
                return Next<Id>{reserved.id, true};
            }
        ReservedIds& in_advance = current_.reserved_ids();
        if constexpr (MayBeRemote<Backend> && !AlwaysInTransaction<Backend>)
            if (reserves && collections::is_remote(backend_) && !in_transaction()) {
                const auto reserve = [this](std::uint64_t count) { return reserve_block<Id>(count); };
                KVILT_TRY_ASSIGN(id, in_advance.rounds().take(reserve));
                return Next<Id>{static_cast<Id>(id), true};
            }
        const std::uint64_t zero = CatalogueCopy::id_number(encoded(Id{0}));
        for (;;) {
            KVILT_TRY_ASSIGN(last, last_id<Id>());
            const std::uint64_t taken = in_transaction() ? 0 : in_advance.take(zero + last);
            if (taken != 0) return Next<Id>{static_cast<Id>(taken - zero), true};

            const std::uint64_t left = static_cast<std::uint64_t>(std::numeric_limits<Id>::max()) - last;
            if (left == 0) return exhausted(last);
            if (!reserves) return Next<Id>{static_cast<Id>(last + 1), false};

            const std::uint64_t end = last + std::min(in_advance.next_block(), left);
            KVILT_TRY_ASSIGN(swapped, swap_mark(encoded(static_cast<Id>(end))));
            if (!swapped) continue;
            in_advance.add(zero + last + 1, zero + end);
            return Next<Id>{static_cast<Id>(last + 1), true};
        }
    }

    // Whether the mark has reached `id`. If so, that id is no longer available.
    Result<bool> covers(Bytes id) {
        KVILT_TRY(read_mark());
        if (!mark_ || id > *mark_) return false;
        if (!in_transaction()) // a transaction's own mark may yet be rolled back
            current_.reserved_ids().skip(CatalogueCopy::id_number(id));
        return true;
    }

private:
    void add_raise(RowCommit<Backend>& commit, Bytes id) const {
        current_.reserve_id(key_, id);
        commit.expect(key_, mark_);
        commit.put_without_deadline(key_, id);
    }

    // Reserves up to `count` ids in a remote store.
    template <class Id>
    Result<IdRounds::Block> reserve_block(std::uint64_t count) {
        for (std::size_t losses = 1;; back_off(losses++)) {
            KVILT_TRY_ASSIGN(last, last_id<Id>());
            const std::uint64_t some =
                std::min(count, static_cast<std::uint64_t>(std::numeric_limits<Id>::max()) - last);
            if (some == 0) return exhausted(last);
            KVILT_TRY_ASSIGN(swapped, swap_mark(encoded(static_cast<Id>(last + some))));
            if (swapped) return IdRounds::Block{last + 1, some};
        }
    }

    std::unexpected<Error> exhausted(std::uint64_t last) const {
        return failure(Errc::full, "insert",
                       current_.entry.name + " has used its largest possible id, " + std::to_string(last) +
                           ": copy the rows into a table with a wider id");
    }

    auto outside() const {
        return IdSequence<std::remove_reference_t<decltype(backend_.outside())>>(backend_.outside(), table_, current_);
    }

    bool in_transaction() const noexcept { return collections::in_transaction(backend_); }

    bool chooses_outside() {
        if (!in_transaction()) return false;
        if (backend_.sequence_mode() == Mode::undecided) backend_.sequence_mode() = Mode::outside;
        return backend_.sequence_mode() == Mode::outside;
    }

    template <class Id>
    static std::string encoded(Id id) {
        std::string bytes;
        codec::append_key_part(bytes, id);
        return bytes;
    }

    // Returns the greatest of the mark, the largest id in the table and 0.
    template <class Id>
    Result<std::uint64_t> last_id() {
        KVILT_TRY_ASSIGN(largest, read_largest());
        Id last = 0;
        if (largest) {
            coding::Reader from(*largest);
            if (!codec::read_key_part(from, last) || !from.done())
                return failure(Errc::corruption, "insert", "the id sequence of " + current_.entry.name + " is invalid");
        }
        return last > 0 ? static_cast<std::uint64_t>(last) : 0;
    }

    // Returns false if the mark has changed since it was read.
    Result<bool> swap_mark(const std::string& id) {
        KVILT_ASSERT(id > mark_); // invariant 1
        current_.reserve_id(key_, id);
        return collections::swap_value(backend_, current_, key_, mark_, id, WriteOptions());
    }

    Bytes id_in(Bytes row_key) const {
        return row_key.substr(table_.rows().size(), row_key.size() - table_.rows().size() - 2);
    }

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
        Range above = prefix(table_.rows());
        if (mark_)
            above.from = table_.rows() + *mark_ + "\xff"; // a row's key continues with the high byte of `placed`, 0
        // Transactions that hold all of a remote store's snapshots may be waiting for this id: see IdRounds.
        [[maybe_unused]] std::optional<detail::BriefScan> brief;
        if constexpr (MayBeRemote<Backend> && !AlwaysInTransaction<Backend>)
            if (!in_transaction()) brief.emplace();
        for (std::size_t shard = 0; shard < collections::shard_count(backend_); ++shard) {
            auto rows = collections::shard_cursor(backend_, shard, above);
            // A remote cursor may have read its first page already, so a step forward is cheaper than a step back.
            if (MayBeRemote<Backend> && collections::is_remote(backend_)) {
                const bool has_rows = rows.next();
                KVILT_TRY(rows.status());
                if (!has_rows) continue;
                rows.seek(*above.to);
            }
            if (rows.prev() && (!largest || id_in(rows.key()) > *largest)) largest = id_in(rows.key());
            KVILT_TRY(rows.status());
        }
        return largest;
    }

    Backend& backend_;
    const Collection& table_;
    const Definition& current_;
    std::string key_;
    std::optional<std::string> mark_{};
    bool is_reserved_ = false;                    // the result of choose()
    std::atomic<std::size_t>* inserts_ = nullptr; // set if IdRounds counts this insert
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
