// The cursor that cursor() returns.
// docs/guides/key_value.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/front/scan_range.hpp>

#include <cstddef>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// A position among the entries of a key range, which can seek and step in both directions, like a LevelDB iterator.
///
///     auto cursor = store.cursor();
///     for (cursor.seek("user/").value(); cursor.valid(); cursor.next().value()) use(cursor.key(), cursor.value());
///
/// Obtain one from Reads::cursor(). It sees the entries as they were when it was created, however it moves, except on a
/// partitioned or leaderless ring, where each page of entries is read separately. Like a snapshot, it delays space
/// reclamation while it exists.
///
/// **Moves.** Each move returns true if it lands on an entry. Otherwise the cursor is just beyond the end that it moved
/// toward, and a step in the opposite direction lands on the entry at that end. On a new cursor, next() is the same as
/// first(), and prev() is the same as last(). A seek or a change of direction costs as much as starting a scan.
///
/// **Errors.** After a move has failed, every later move fails too. Any move can fail with the following codes:
///
/// - Errc::closed: the store is closed, the cursor's transaction has ended, or the cursor was moved from.
/// - Errc::siblings: on a ring with vector clocks, a key has several concurrent values.
/// - The other common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
/// Errc::history_unavailable.
///
/// A cursor can be moved but not copied, and may outlive its store or snapshot. Only one thread at a time may use it.
///
/// @tparam Source The backend's cursor. To name the whole type, write `decltype(store.cursor())`.
/// @tparam Key The type that key() decodes.
/// @tparam Value The type that value() decodes.
template <class Source, class Key = Bytes, class Value = Bytes>
class Cursor {
public:
    /// Wraps `source`. Applications call Reads::cursor() instead.
    explicit Cursor(Source source) : source_(std::move(source)) {}

    /// Moves to the first entry of the range. Returns false if the range is empty.
    [[nodiscard]] Result<bool> first() { return seek(Bytes()); }

    /// Moves to the last entry of the range. Returns false if the range is empty.
    [[nodiscard]] Result<bool> last() {
        // There is no greatest key to seek to, so try longer and longer keys until no entry follows.
        for (std::size_t bytes = 8;; bytes *= 2) {
            source_.seek(std::string(bytes, '\xff'));
            if (!source_.next()) return prev();
        }
    }

    /// Moves to the first entry whose key is greater than or equal to `target`. Returns false if there is none.
    ///
    /// `target` may lie outside the range, and may be a view of the current key or value.
    [[nodiscard]] Result<bool> seek(KeyView target) {
        source_.seek(target);
        return next();
    }

    /// Moves to the last entry whose key is less than or equal to `target`. Returns false if there is none.
    ///
    /// `target` may lie outside the range, and may be a view of the current key or value.
    [[nodiscard]] Result<bool> seek_for_prev(KeyView target) {
        source_.seek(std::string(Bytes(target)) + '\0'); // the smallest key after `target`
        return prev();
    }

    /// Moves to the following entry. Returns false if there is none.
    [[nodiscard]] Result<bool> next() { return finish_move(source_.next()); }

    /// Moves to the preceding entry. Returns false if there is none.
    [[nodiscard]] Result<bool> prev() { return finish_move(source_.prev()); }

    /// Returns true if the last move landed on an entry and the store is still open.
    [[nodiscard]] bool valid() const noexcept { return on_entry_ && source_.is_open(); }

    /// Returns the key of the current entry. If `Key` is Bytes, the view is valid until the cursor moves or is
    /// destroyed, or the store is closed.
    ///
    /// @throws Exception With Errc::invalid_argument if the cursor is not on an entry, Errc::closed if the store is
    ///     closed, or Errc::incompatible if the key is not a `Key`.
    [[nodiscard]] Key key() const {
        if (!valid()) throw_not_on_entry();
        return decode_key<Key>(source_.key()).value();
    }

    /// Returns the value of the current entry. If `Value` is Bytes, the view has the same lifetime as that of key().
    ///
    /// @throws Exception With Errc::invalid_argument if the cursor is not on an entry, Errc::closed if the store is
    ///     closed, or Errc::incompatible or Errc::corruption if the value cannot be decoded as a `Value`.
    [[nodiscard]] Value value() const {
        if (!valid()) throw_not_on_entry();
        return decode_value<Value>(source_.value()).value();
    }

private:
    Result<bool> finish_move(bool found) {
        on_entry_ = found;
        if (!found) KVILT_TRY(source_.status());
        return found;
    }

    [[KVILT_COLD, KVILT_NOINLINE]] void throw_not_on_entry() const {
        source_.status().value();
        Result<void>(failure(Errc::invalid_argument, "read cursor",
                             "the cursor is not on an entry: move it first, and check that valid() is true"))
            .value();
    }

    Source source_;
    bool on_entry_ = false;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
