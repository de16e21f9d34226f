// Checks that CursorBase satisfies the cursor laws, and that the laws catch broken cursors.
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/testing/laws/cursor.hpp>

#include <doctest/doctest.h>

#include "../seed.hpp"
#include <optional>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

enum class Bug { none, seek_skips_its_key, seek_leaves_the_range, turn_repeats_the_entry, seek_rereads, wraps_around };

// A cursor over a copy of a std::map.
class MapCursor : public detail::CursorBase<MapCursor> {
public:
    MapCursor(const laws::Entries& live, Range range, Bug bug = Bug::none)
        : live_(&live), entries_(live), range_(std::move(range)), bug_(bug) {}

    bool next() { return CursorBase::next() || (bug_ == Bug::wraps_around && (seek(""), false)); }
    Bytes key() const noexcept { return key_; }
    Bytes value() const noexcept { return entries_.at(key_); }
    Result<void> status() const { return status_; }

    bool fails = false; // the next step does

private:
    friend CursorBase;

    bool start(detail::Direction direction, std::optional<Bytes> gap) {
        const bool forward = direction == detail::Direction::forward;
        if (bug_ == Bug::seek_rereads && gap) entries_ = *live_;
        pass_ = detail::remainder(range_, direction, gap);
        if (bug_ == Bug::seek_skips_its_key && gap && forward)
            pass_.from = std::max(pass_.from, std::string(*gap) + '\0');
        if (bug_ == Bug::seek_leaves_the_range && gap && !forward) pass_.to = *gap;
        if (bug_ == Bug::turn_repeats_the_entry && gap == key_ + '\0' && forward) pass_.from = key_;
        return advance(direction);
    }

    bool advance(detail::Direction direction) {
        status_ = {};
        if (std::exchange(fails, false)) status_ = failure(Errc::corruption, "scan", "planted");
        const auto first = entries_.lower_bound(pass_.from);
        const auto end = pass_.to ? entries_.lower_bound(*pass_.to) : entries_.end();
        if (!status_ || pass_.empty() || first == end) return false;
        if (direction == detail::Direction::forward)
            pass_.from = (key_ = first->first) + '\0';
        else
            pass_.to = key_ = std::prev(end)->first;
        return true;
    }

    const laws::Entries* live_;
    laws::Entries entries_;
    Range range_;
    Bug bug_;
    Range pass_{};
    std::string key_{};
    Result<void> status_{};
};

std::string check_with(Bug bug) {
    laws::Entries entries;
    const auto write = [&](Bytes key, std::optional<Bytes> value) {
        if (value)
            entries[std::string(key)] = *value;
        else
            entries.erase(std::string(key));
    };
    return laws::check_cursor([&](Range range) { return MapCursor(entries, std::move(range), bug); }, write,
                              {.seed = seed()});
}

} // namespace

TEST_CASE("a cursor built from one-way passes satisfies the laws") { CHECK(check_with(Bug::none) == ""); }

TEST_CASE("the cursor laws catch planted bugs") {
    for (const Bug bug : {Bug::seek_skips_its_key, Bug::seek_leaves_the_range, Bug::turn_repeats_the_entry,
                          Bug::seek_rereads, Bug::wraps_around}) {
        CAPTURE(static_cast<int>(bug));
        CHECK(check_with(bug) != "");
    }
}

TEST_CASE("a cursor's error persists across seeks and direction changes") {
    const laws::Entries entries{{"a", ""}, {"b", ""}, {"c", ""}};
    MapCursor cursor(entries, all());
    REQUIRE(cursor.next());
    cursor.fails = true;
    CHECK(!cursor.next());
    CHECK(!cursor.next());
    CHECK(!cursor.prev());
    cursor.seek("b");
    CHECK(!cursor.next());
    CHECK(cursor.status().error() == Errc::corruption);
}
