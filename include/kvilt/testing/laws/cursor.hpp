// Conformance tests for cursors (detail/backend/cursor.hpp), which compare random walks of seek(), next() and prev()
// with a std::map.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws {

/// The expected contents of a store.
using Entries = std::map<std::string, std::string, std::less<>>;

/// Configures check_cursor().
struct CursorTest {
    std::uint64_t seed = 1;   ///< Seeds the random writes and moves.
    std::size_t cursors = 40; ///< The number of cursors to open, each over a random range.
    std::size_t moves = 30;   ///< The number of seeks and runs of steps per cursor.
    bool snapshot = true;     ///< If true, cursors must be snapshots, and the test writes while they are open.
    Entries entries{};        ///< The initial contents of the store.
    /// An optional hook that runs between writes, for example to flush, compact, erase a range or let TTLs expire. It
    /// must update the entries to match any change that it makes.
    std::function<void(detail::TestRandom&, Entries&)> disturb{};
};

/// Returns the keys that check_cursor() writes, in sorted order. They span the range of first bytes, and include the
/// empty key, adjacent keys with nothing between them, and keys on both sides of the key space that collections use.
inline std::vector<std::string> cursor_test_keys() {
    std::vector<std::string> keys{"", "\xff", "\xff!", "\xffz", "\xff\xff"};
    for (int first = 0; first < 255; first += 5) {
        const std::string key(1, static_cast<char>(first));
        keys.insert(keys.end(), {key, key + '\0', key + std::string(20, 'k')});
    }
    std::ranges::sort(keys);
    return keys;
}

namespace detail {

using kvilt::detail::Direction;

// Computes the results that a cursor must return. It is index-based and shares no code with CursorBase.
class CursorModel {
public:
    using Entry = std::pair<std::string, std::string>;

    CursorModel(const Entries& entries, const Range& range) {
        for (const auto& entry : entries)
            if (range.contains(entry.first)) entries_.emplace_back(entry);
        below_ = entries_.size();
    }

    void seek(Bytes key) {
        const auto found = std::ranges::partition_point(entries_, [&](const Entry& one) { return one.first < key; });
        move_to(static_cast<std::size_t>(found - entries_.begin()), false);
    }
    void step(Direction direction) {
        if (direction == Direction::forward)
            move_to(above_, above_ < entries_.size());
        else
            move_to(below_ == 0 ? 0 : below_ - 1, below_ != 0);
    }
    const Entry* entry() const noexcept { return above_ == below_ + 1 ? &entries_[below_] : nullptr; }

private:
    void move_to(std::size_t index, bool on_entry) noexcept {
        below_ = index;
        above_ = on_entry ? index + 1 : index;
    }

    std::vector<Entry> entries_{};
    std::size_t below_ = 0; // prev() moves to the entry before this index
    std::size_t above_ = 0; // next() moves to this index
};

// The part of check_cursor() that does not depend on the type of the cursor.
class CursorWorkload {
public:
    using Write = std::function<void(Bytes, std::optional<Bytes>)>;

    CursorWorkload(CursorTest test, Write write) : random(test.seed), test_(std::move(test)), write_(std::move(write)) {
        for (const std::string& key : keys_)
            if (random.one_in(2)) put(key);
    }

    TestRandom random;

    const Entries& entries() const noexcept { return test_.entries; }

    // Returns either a key that the test may write or a key that falls between two of them.
    std::string key() { return keys_[random.below(keys_.size())] + (random.one_in(4) ? "!" : ""); }

    Range range() {
        Range range;
        if (!random.one_in(3)) range.from = key();
        if (!random.one_in(3)) range.to = key();
        if (range.empty() && !random.one_in(8)) std::swap(range.from, *range.to);
        return range;
    }

    // Changes the data at random. Some changes cover many adjacent keys, to test how cursors skip long runs of erased
    // keys.
    void change() {
        const bool erases = random.one_in(3);
        const std::size_t first = random.below(keys_.size());
        const std::size_t end = std::min(keys_.size(), first + 1 + (random.one_in(3) ? random.below(60) : 0));
        for (std::size_t at = first; at < end; ++at) erases ? erase(keys_[at]) : put(keys_[at]);
        if (test_.disturb && random.one_in(3)) test_.disturb(random, test_.entries);
    }

private:
    // Some values are long, so that the entries fill several blocks and pages.
    void put(const std::string& key) {
        write_(key, test_.entries[key] = std::to_string(++writes_) + std::string(random.one_in(4) ? 600 : 0, '.'));
    }
    void erase(const std::string& key) {
        test_.entries.erase(key);
        write_(key, std::nullopt);
    }

    CursorTest test_;
    Write write_;
    std::vector<std::string> keys_ = cursor_test_keys();
    std::uint64_t writes_ = 0;
};

inline std::string printable(Bytes bytes) {
    std::string text = "\"";
    for (const char byte : bytes) {
        const auto code = static_cast<unsigned char>(byte);
        if (code >= ' ' && code <= '~')
            text.push_back(byte);
        else
            text.append({'\\', 'x', "0123456789abcdef"[code / 16], "0123456789abcdef"[code % 16]});
    }
    return text + '"';
}

// One random walk of one cursor.
template <detail::Cursor Cursor>
class CursorWalk {
public:
    CursorWalk(Cursor cursor, const Range& range, CursorWorkload& workload)
        : cursor_(std::move(cursor)), workload_(workload), model_(workload.entries(), range),
          trace_("over [" + printable(range.from) + ", " + (range.to ? printable(*range.to) : "end") + "):") {}

    // Returns an empty string on success, or the moves so far and a description of the mismatch.
    std::string run(const CursorTest& test) {
        TestRandom& random = workload_.random;
        for (std::size_t move = 0; move < test.moves; ++move) {
            if (test.snapshot && random.one_in(6)) {
                workload_.change();
                trace_ += " (writes)";
            }
            if (random.one_in(8)) relocate();
            if (!is_on_expected_entry()) return trace_;
            if (random.one_in(4)) {
                seek();
                continue;
            }
            const Direction direction = random.one_in(2) ? Direction::forward : Direction::backward;
            for (std::size_t steps = 1 + random.below(random.one_in(4) ? 80 : 2); steps > 0; --steps)
                if (!step(direction)) return trace_;
        }
        return {};
    }

private:
    void relocate() {
        Cursor moved(std::move(*cursor_));
        cursor_.emplace(std::move(moved));
        trace_ += " (moved)";
    }

    void seek() {
        const bool aliases = model_.entry() != nullptr && workload_.random.one_in(4);
        const std::string key = aliases ? model_.entry()->first : workload_.key();
        cursor_->seek(aliases ? cursor_->key() : Bytes(key));
        model_.seek(key);
        trace_ += " seek(" + printable(key) + ")";
    }

    bool step(Direction direction) {
        const bool found = detail::step(*cursor_, direction);
        model_.step(direction);
        trace_ += direction == Direction::forward ? " next" : " prev";
        if (const Result<void> status = cursor_->status(); !status) return fail("failed: " + status.error().message());
        if (found && model_.entry() == nullptr) return fail("found " + printable(cursor_->key()) + " beyond the end");
        if (!found && model_.entry() != nullptr) return fail("missed " + printable(model_.entry()->first));
        return is_on_expected_entry();
    }

    bool is_on_expected_entry() {
        const CursorModel::Entry* const entry = model_.entry();
        if (entry == nullptr || (cursor_->key() == entry->first && cursor_->value() == entry->second)) return true;
        return fail("is at " + printable(cursor_->key()) + " = " + printable(cursor_->value()) + " instead of " +
                    printable(entry->first) + " = " + printable(entry->second));
    }

    bool fail(const std::string& what) {
        trace_ += ": " + what;
        return false;
    }

    std::optional<Cursor> cursor_;
    CursorWorkload& workload_;
    CursorModel model_;
    std::string trace_;
};

} // namespace detail

/// Checks the cursors that `open(Range)` returns by comparing random walks with a `std::map`.
///
/// `write(key, value)` must put the key into the store that the cursors read, or erase it if `value` is `std::nullopt`.
///
/// @return An empty string on success; otherwise the seed, the cursor's moves and the mismatch.
template <class Open>
std::string check_cursor(Open open, std::function<void(Bytes, std::optional<Bytes>)> write, const CursorTest& test) {
    detail::CursorWorkload workload(test, std::move(write));
    for (std::size_t cursor = 0; cursor < test.cursors; ++cursor) {
        workload.change();
        const Range range = workload.range();
        const std::string trace = detail::CursorWalk<decltype(open(range))>(open(range), range, workload).run(test);
        if (!trace.empty())
            return "seed " + std::to_string(test.seed) + ", cursor " + std::to_string(cursor) + " " + trace;
    }
    return {};
}

/// Runs check_cursor() on the cursors behind `store.scan(range)`.
///
/// `store` can be any object with `put()`, `erase()` and `scan()`, such as a local store, a ring, a remote store or a
/// transaction.
///
/// @return An empty string on success; otherwise the seed, the cursor's moves and the mismatch.
/// @throws kvilt::Exception A write failed.
template <class Store>
std::string check_scans(Store& store, const CursorTest& test = {}) {
    const auto write = [&](Bytes key, std::optional<Bytes> value) {
        (void)(value ? store.put(key, *value) : store.erase(key)).value();
    };
    return check_cursor([&](const Range& range) { return store.scan(range).release(); }, write, test);
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
