// The Cursor concept, and the state machine shared by the cursors of all backends.
// docs/design/backend.md, docs/decisions/0060-seek-cursors-to-the-gap-between-entries.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>

#include <concepts>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Iterates over the entries of a key range [from, to) in either direction, at one read point. A cursor is either on an
// entry or in a gap between entries. testing/laws/cursor.hpp checks these rules:
//
// 1. next() moves to the nearest entry with a greater key, and prev() to the nearest with a smaller key. Directions may
//    be mixed freely. Both return false if there is no such entry, or on an error, which status() then reports.
// 2. On a new cursor, next() moves to the first entry and prev() to the last.
// 3. seek(key) moves to the gap just before `key`, and reads nothing. After it, next() moves to the first entry >= key
//    and prev() to the last entry < key. A key outside the range is clamped to it. `key` may alias key() or value().
// 4. A step past either end leaves the cursor in the gap at that end. Further steps in that direction return false, and
//    a step in the opposite direction moves to the entry at that end.
// 5. key() and value() require that the last move was a step that returned true. They are valid until the next move.
// 6. Errors are permanent: every later step returns false, even after seek().
// 7. Neither a seek nor a change of direction changes the read point.
//
// A cursor is not thread-safe. If a call throws, the cursor may only be destroyed.
template <class C>
concept Cursor = std::move_constructible<C> && requires(C& cursor, const C& positioned, Bytes key) {
    { cursor.seek(key) } -> std::same_as<void>;
    { cursor.next() } -> std::same_as<bool>;
    { cursor.prev() } -> std::same_as<bool>;
    { positioned.key() } -> std::same_as<Bytes>;
    { positioned.value() } -> std::same_as<Bytes>;
    { positioned.status() } -> std::convertible_to<Result<void>>;
};

enum class Direction : bool { forward, backward };

constexpr Direction opposite(Direction direction) noexcept {
    return direction == Direction::forward ? Direction::backward : Direction::forward;
}

// Calls next() or prev().
template <class C>
[[KVILT_ALWAYS_INLINE]] inline bool step(C& cursor, Direction direction) {
    if (direction == Direction::forward) [[likely]]
        return cursor.next();
    return cursor.prev();
}

// Counts some of the entries that a cursor has not counted yet: at most `count_max`, which is at least 1. Returns 0 at
// the end or on an error. The cursor must not be moved in any other way, and has no current entry.
//
// A cursor that can do better than stepping has a member of this name. A call does a bounded amount of work, so that it
// does not hold up a thread that closes the store.
template <class C>
concept CountsEntries = requires(C& cursor) { cursor.count_some(1); };

template <class C>
[[KVILT_ALWAYS_INLINE]] inline std::uint64_t count_some(C& cursor, [[maybe_unused]] std::uint64_t count_max) {
    if constexpr (CountsEntries<C>)
        return cursor.count_some(count_max);
    else
        return cursor.next();
}

// Counts up to `count_max` entries of a new cursor. The caller checks its status().
template <class C>
std::uint64_t count_entries(C& cursor, Direction direction, std::uint64_t count_max) {
    // With a limit, the direction decides which keys a transaction has read.
    const bool steps_back = direction == Direction::backward && count_max != ~std::uint64_t{0};
    std::uint64_t count = 0;
    for (std::uint64_t more = 1; more != 0 && count < count_max; count += more)
        more = steps_back ? std::uint64_t{cursor.prev()} : detail::count_some(cursor, count_max - count);
    return count;
}

// Returns the part of `range` that a scan in `direction` covers if it starts just before the key `gap`. If `gap` is
// std::nullopt, returns the whole range.
inline Range remainder(Range range, Direction direction, std::optional<Bytes> gap) {
    if (gap && direction == Direction::forward && *gap > range.from) range.from = *gap;
    if (gap && direction == Direction::backward && range.before_end(*gap)) range.to = *gap;
    return range;
}

// Implements seek(), next() and prev() for a class that can only move in one direction at a time. Each seek or change
// of direction ends the current pass and starts a new one. `Derived` must provide key(), status(), and:
//
//   bool start(Direction, std::optional<Bytes> gap)
//       Starts a pass and moves to its first entry. The pass covers remainder(range, direction, gap). `gap` is empty
//       only if the cursor is new, or if the previous pass ran off the end where this one starts.
//   bool advance(Direction)
//       Moves to the next entry of the current pass. It is called only while the cursor is on an entry.
//
// Both return false at the end of the pass or on an error. Neither is called after an error.
template <class Derived>
class CursorBase {
public:
    void seek(Bytes key) {
        gap_.assign(key.data(), key.size());
        park(Position::in_gap);
    }
    [[KVILT_ALWAYS_INLINE]] bool next() { return move(Direction::forward); }
    [[KVILT_ALWAYS_INLINE]] bool prev() { return move(Direction::backward); }

private:
    // The cursor's position when it is not on an entry.
    enum class Position : unsigned char { unused, in_gap, after_last, before_first };

    static constexpr Position end_of(Direction direction) noexcept {
        return direction == Direction::forward ? Position::after_last : Position::before_first;
    }
    [[KVILT_ALWAYS_INLINE]] unsigned char& moving(Direction direction) noexcept {
        return direction == Direction::forward ? moving_forward_ : moving_backward_;
    }
    void park(Position where) noexcept {
        moving_forward_ = moving_backward_ = 0;
        position_ = where;
    }

    [[KVILT_ALWAYS_INLINE]] bool move(Direction direction) {
        if (moving(direction) == 0) [[unlikely]]
            return start_pass(direction);
        if (static_cast<Derived&>(*this).advance(direction)) [[likely]]
            return true;
        park(end_of(direction));
        return false;
    }

    [[KVILT_NOINLINE]] bool start_pass(Direction direction) {
        Derived& self = static_cast<Derived&>(*this);
        if (moving(opposite(direction)) != 0) {
            seek(self.key());
            if (direction == Direction::forward) gap_.push_back('\0'); // the immediate successor of the current key
        }
        if (position_ == end_of(direction) || !self.status()) return false;
        const bool found =
            self.start(direction, position_ == Position::in_gap ? std::optional<Bytes>(gap_) : std::nullopt);
        if (found)
            moving(direction) = 1;
        else
            park(end_of(direction));
        return found;
    }

    std::string gap_{}; // for Position::in_gap: the cursor is just before this key
    Position position_ = Position::unused;
    // Exactly one of these is 1 while the cursor is on an entry. With g++ 12, using a single enum would add one
    // instruction to each step, and using two bools would add two.
    unsigned char moving_forward_ = 0;
    unsigned char moving_backward_ = 0;
};

// Returns a collection's catalogue entry as the snapshot of a remote store's cursor has it, or nothing if the entry is
// absent or the cursor cannot tell. The cursor must have taken a step.
template <class C>
std::optional<std::string> catalogue_entry_of([[maybe_unused]] C& cursor, [[maybe_unused]] Bytes entry_key) {
    if constexpr (requires { cursor.catalogue_entry(entry_key); })
        return cursor.catalogue_entry(entry_key);
    else
        return std::nullopt;
}

} // namespace kvilt::inline KVILT_ABI::detail
