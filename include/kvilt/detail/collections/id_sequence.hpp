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
//      raising the mark outside the transaction, which satisfies invariant 2 in advance. It reserves
//      more ids than it needs, and every insert() of the process uses those up first. Outside a transaction, it holds
//      such an id and commits only if the mark is unchanged. A writer that chooses a held id first raises the mark.
//   5. A transaction raises the marks either inside or outside, but never both, because it would conflict with itself.
//      Its first need decides. A put() of a row with a larger id chooses the inside, so that it can be rolled back.
//      So does an upgrade.
//
// In a remote store, the mark would limit all clients together to one insert per commit, so inserts outside
// transactions use blocks too, once they are many or lose a race. RemoteIds sizes the blocks.
//   6. A strict block is usable only while it ends at the mark, so its ids increase. A client that has lost a race for
//      the mark reserves a relaxed block, which stays usable for a minute even if others raise the mark.
//   7. A block is given up if the mark is below its end or if one of its ids is taken, as after a restore.
//   8. A chosen id at or below the mark may lie in another client's block. The commit that creates such a row raises a
//      second key, the floor, to the mark. Every insert from a block skips the ids up to the floor, and commits only if
//      the floor is unchanged, because that row may have been erased again. The floor must therefore rarely move: it
//      stays if a client puts back a row that it has just erased, whose id can be in no block.
//   9. A transaction reads both keys from its snapshot, and validates the mark only if it writes it. Its view may be
//      old, so it reads them again outside before it gives up a block.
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
        if (held_ != 0) current_.reserved_ids().release(held_);
    }

    // Returns the id that insert() should try after it has lost `losses` ids to other writers.
    template <class Id>
    Result<Id> choose([[maybe_unused]] std::size_t losses) {
        if constexpr (MayBeRemote<Backend>)
            if (is_remote()) {
                KVILT_TRY_ASSIGN(id, choose_remote<Id>(losses));
                if (id != 0) return static_cast<Id>(id);
            }
        KVILT_TRY_ASSIGN(chosen, next<Id>(false));
        is_reserved_ = chosen.is_reserved;
        if (is_remote() && !in_transaction()) remote_ids().note_single_id(static_cast<std::uint64_t>(chosen.id));
        return chosen.id;
    }

    // Must be called if another writer has taken the id that choose() returned.
    void note_taken() const {
        if (is_remote() && is_reserved_) remote_ids().discard(remote_ids().end());
    }

    // Establishes invariant 2 for a write to `row_key`. If the id comes from chosen->choose(), returns false if another
    // writer has taken it. With `guesses`, only the commit finds that out.
    Result<bool> cover(RowCommit<Backend>& commit, Bytes row_key, bool creates, const IdSequence* chosen,
                       bool guesses) {
        if constexpr (MayBeRemote<Backend>)
            if (chosen != nullptr && chosen->is_reserved_ && is_remote())
                return guard_floor(commit, id_in(row_key), guesses ? chosen : nullptr);
        if (chosen != nullptr && chosen->held_ != 0) {
            KVILT_TRY(read_mark());
            commit.expect(key_, mark_);
            return mark_ == chosen->mark_;
        }
        if (chosen != nullptr && guesses) {
            chosen->add_raise(commit, id_in(row_key));
            return true;
        }
        KVILT_TRY_ASSIGN(raised, raise(commit, row_key, creates && chosen == nullptr));
        if constexpr (MayBeRemote<Backend>)
            if (is_remote() && !creates && !raised) note_used(id_in(row_key));
        return raised || chosen == nullptr || chosen->is_reserved_;
    }

    // Raises the mark to the id in `row_key`, or adds a write to `commit` that does. Returns whether it added one.
    // `creates` says that the write creates a row with an id of the caller's choice.
    Result<bool> raise(RowCommit<Backend>& commit, Bytes row_key, bool creates) {
        if constexpr (MayBeRemote<Backend>)
            if (is_remote()) return raise_remote(commit, row_key, creates);
        const Bytes id = id_in(row_key);
        if constexpr (MayBeInTransaction<Backend>) {
            if (in_transaction() && backend_.sequence_mode() != Mode::inside) {
                KVILT_TRY_ASSIGN(is_covered, outside().covers(id, creates));
                if (is_covered) return false;
                if (backend_.sequence_mode() == Mode::outside) {
                    KVILT_TRY(outside().catch_up(row_key));
                    return false;
                }
                backend_.sequence_mode() = Mode::inside;
            } else if (in_transaction()) {
                KVILT_TRY(outside().covers(id, creates)); // only to give up the id if it is reserved
            }
        }
        KVILT_TRY_ASSIGN(is_covered, covers(id, creates));
        if (is_covered) return false;
        add_raise(commit, id);
        return true;
    }

    // Raises the mark to the largest id in the table, and to the id in `row_key` unless that is empty.
    Result<void> catch_up(Bytes row_key = {}) {
        if constexpr (MayBeInTransaction<Backend>)
            if (chooses_outside()) {
                if constexpr (MayBeRemote<Backend>)
                    if (is_remote()) return backend_.run_outside([&] { return outside().catch_up(row_key); });
                return outside().catch_up(row_key);
            }
        if (!row_key.empty()) KVILT_TRY(give_up(id_in(row_key), true));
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
                // The first read takes the snapshot. A later one could miss a row with the id that is put and erased.
                std::optional<std::string> unused;
                if (!is_remote()) KVILT_TRY(detail::copy_value(backend_, table_.rows(), unused));
                KVILT_TRY_ASSIGN(reserved, outside().template next<Id>(true));
                return Next<Id>{reserved.id, true};
            }
        ReservedIds& in_advance = current_.reserved_ids();
        const std::uint64_t zero = CatalogueCopy::id_number(encoded(Id{0}));
        for (;;) {
            KVILT_TRY_ASSIGN(last, last_id<Id>());
            const std::uint64_t taken = in_transaction() ? 0 : in_advance.take(zero + last, !reserves);
            if (!reserves) held_ = taken;
            if (taken != 0) return Next<Id>{static_cast<Id>(taken - zero), true};

            const std::uint64_t left = static_cast<std::uint64_t>(std::numeric_limits<Id>::max()) - last;
            if (left == 0) return exhausted(last);
            if (!reserves) return Next<Id>{static_cast<Id>(last + 1), false};

            // The largest id is never held, because give_up() could not raise the mark beyond it.
            const std::uint64_t end = last + std::min(in_advance.next_block(), left - (left > 1));
            KVILT_TRY_ASSIGN(swapped, swap_mark(encoded(static_cast<Id>(end))));
            if (!swapped) continue;
            in_advance.add(zero + last + 1, zero + end);
            return Next<Id>{static_cast<Id>(last + 1), true};
        }
    }

    // Returns an id from the block of a remote store's client, outside any transaction. Unless `must_reserve`, it may
    // return 0 instead of reserving a new block.
    template <class Id>
    Result<std::uint64_t> next_in_block(std::size_t losses, bool must_reserve) {
        RemoteIds& ids = remote_ids();
        for (;;) {
            if (const std::uint64_t end = ids.end()) {
                KVILT_TRY_ASSIGN(taken, take_from_block<Id>());
                if (taken != 0) return taken;
                ids.discard(end);
            }
            if (!must_reserve && ids.prefers_single_id()) return 0;
            KVILT_TRY_ASSIGN(first, ids.refill([&] { return reserve_block<Id>(losses, must_reserve); }));
            if (first != 0) return first;
        }
    }

    // Whether the mark has reached `id`. If so, that id is no longer available.
    Result<bool> covers(Bytes id, bool creates) {
        KVILT_TRY(read_mark());
        if (!mark_ || id > *mark_) return false;
        if (!in_transaction()) KVILT_TRY(give_up(id, creates)); // a transaction's own mark may yet be rolled back
        return true;
    }

private:
    // Keeps insert() from using a reserved id that a caller has chosen: see invariant 4. Raising the mark wastes the
    // other reserved ids, and is needless for an existing row, which an insert may just have committed.
    Result<void> give_up(Bytes id, bool creates) {
        if (!current_.reserved_ids().skip(CatalogueCopy::id_number(id)) || !creates) return {};
        KVILT_TRY(read_mark());
        std::string next = mark_.value_or("");
        for (std::size_t n = next.size(); n-- > 0 && ++next[n] == 0;) {
        }
        if (mark_ && next > *mark_) KVILT_TRY(swap_mark(next)); // if that loses a race, the mark has changed too
        return {};
    }

    void add_raise(RowCommit<Backend>& commit, Bytes id) const {
        current_.reserve_id(key_, id);
        commit.expect(key_, mark_);
        commit.put_without_deadline(key_, id);
    }

    // Returns a reserved id, or 0 if the insert has to raise the mark itself.
    template <class Id>
    [[KVILT_NOINLINE]] Result<std::uint64_t> choose_remote([[maybe_unused]] std::size_t losses) {
        is_reserved_ = true;
        if constexpr (!AlwaysInTransaction<Backend>)
            if (!in_transaction()) return next_in_block<Id>(losses, losses != 0);
        Result<std::uint64_t> id = 0;
        if constexpr (MayBeInTransaction<Backend>)
            if (chooses_outside()) {
                if (remote_ids().end() != 0) id = take_from_block<Id>();
                if (!id.ok() || *id != 0) return id;
                const auto reserve = [&] {
                    id = outside().template next_in_block<Id>(losses, true);
                    return Result<void>();
                };
                KVILT_TRY(backend_.run_outside(reserve));
            }
        return id;
    }

    template <class Id>
    Result<std::uint64_t> take_from_block() {
        KVILT_TRY(read_mark_and_floor());
        KVILT_TRY_ASSIGN(mark, decoded<Id>(mark_));
        KVILT_TRY_ASSIGN(floor, decoded<Id>(floor_));
        return remote_ids().take(mark, floor, monotonic_us());
    }

    // A row at or below the floor, or below a transaction's own mark, may be that transaction's and be rolled back.
    [[KVILT_NOINLINE]] void note_used(Bytes id) {
        if constexpr (MayBeInTransaction<Backend>)
            if (in_transaction() && backend_.sequence_mode() == Mode::inside) return;
        if (!floor_ || id > *floor_) remote_ids().note_used(CatalogueCopy::id_number(id));
    }

    // Returns false if the floor has reached `id`. With `earlier`, assumes that it has not changed since that read it.
    [[KVILT_NOINLINE]] Result<bool> guard_floor(RowCommit<Backend>& commit, Bytes id, const IdSequence* earlier) {
        floor_key_ = sequence_floor_key(current_.entry.number);
        if (earlier != nullptr)
            floor_ = earlier->floor_;
        else
            KVILT_TRY(read_mark_and_floor());
        commit.expect(floor_key_, floor_);
        return !floor_ || id > *floor_;
    }

    // Every lost race means that a rival has got its block, so backing off would only leave the mark idle.
    template <class Id>
    Result<RemoteIds::Block> reserve_block(std::size_t losses, bool must_reserve) {
        constexpr auto id_max = static_cast<std::uint64_t>(std::numeric_limits<Id>::max());
        KVILT_TRY_ASSIGN(largest, last_id<Id>());
        for (std::uint64_t last = largest;; ++losses) {
            if (last == id_max) return exhausted(last);
            const RemoteIds::Block block = remote_ids().plan(last, id_max, losses, must_reserve, monotonic_us());
            KVILT_TRY_ASSIGN(swapped, swap_mark(encoded(static_cast<Id>(block.last))));
            if (swapped) return block;
            KVILT_TRY(read_mark());
            KVILT_TRY_ASSIGN(mark, decoded<Id>(mark_));
            last = std::max(last, mark);
        }
    }

    [[KVILT_NOINLINE]] Result<bool> raise_remote(RowCommit<Backend>& commit, Bytes row_key, bool creates) {
        const Bytes id = id_in(row_key);
        KVILT_TRY(read_mark_and_floor());
        if (!mark_ || id > *mark_) {
            if (chooses_inside()) return add_raise(commit, id), true;
            if constexpr (MayBeInTransaction<Backend>) KVILT_TRY(catch_up(row_key));
            mark_ = id; // or more, because a rival may have reserved this id since the snapshot
        }
        if (!creates || (floor_ && id <= *floor_)) return false;
        if (remote_ids().forget_used(CatalogueCopy::id_number(id))) return false;
        commit.expect(floor_key_, floor_);
        commit.put_without_deadline(floor_key_, *mark_);
        return false;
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
    bool is_remote() const noexcept { return MayBeRemote<Backend> && collections::is_remote(backend_); }
    RemoteIds& remote_ids() const { return current_.reserved_ids().remote(); }

    bool chooses_outside() {
        if (!in_transaction()) return false;
        if (backend_.sequence_mode() == Mode::undecided) backend_.sequence_mode() = Mode::outside;
        return backend_.sequence_mode() == Mode::outside;
    }

    bool chooses_inside() {
        if constexpr (MayBeInTransaction<Backend>)
            if (in_transaction()) {
                if (backend_.sequence_mode() == Mode::outside) return false;
                backend_.sequence_mode() = Mode::inside;
            }
        return true;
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
        return decoded<Id>(largest);
    }

    // Returns 0 for an absent or negative id.
    template <class Id>
    Result<std::uint64_t> decoded(const std::optional<std::string>& id) const {
        Id last = 0;
        if (id) {
            coding::Reader from(*id);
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
        if constexpr (MayBeRemote<Backend>)
            if (is_remote()) return read_mark_and_floor();
        mark_.reset();
        KVILT_TRY(detail::copy_value(backend_, key_, mark_));
        return {};
    }

    Result<void> read_mark_and_floor() {
        mark_.reset();
        floor_.reset();
        floor_key_ = sequence_floor_key(current_.entry.number);
        const Bytes keys[]{key_, floor_key_};
        return detail::read_many(backend_, keys, {}, [&](std::size_t n, const Record& record) {
            (n == 0 ? mark_ : floor_) = record.cell.value;
        });
    }

    // Returns the mark or the largest id, whichever is greater. It looks only at keys above the mark, of which there
    // are normally none, so it never has to skip the tombstones of erased rows.
    Result<std::optional<std::string>> read_largest() {
        KVILT_TRY(read_mark());
        std::optional<std::string> largest = mark_;
        Range above = prefix(table_.rows());
        if (mark_)
            above.from = table_.rows() + *mark_ + "\xff"; // a row's key continues with the high byte of `placed`, 0
        // Transactions that hold all of a remote store's snapshots may be waiting for this id: see RemoteIds::refill().
        [[maybe_unused]] std::optional<detail::BriefScan> brief;
        if constexpr (MayBeRemote<Backend> && !AlwaysInTransaction<Backend>)
            if (!in_transaction()) brief.emplace();
        for (std::size_t shard = 0; shard < collections::shard_count(backend_); ++shard) {
            auto rows = collections::shard_cursor(backend_, shard, above);
            // A remote cursor may have read its first page already, so a step forward is cheaper than a step back.
            if (is_remote()) {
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
    std::string floor_key_{}; // only in a remote store
    std::optional<std::string> floor_{};
    bool is_reserved_ = false; // the result of choose()
    std::uint64_t held_ = 0;   // see ReservedIds::take()
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
