// Checks that map and index cursors, which wrap a backend cursor, satisfy the cursor laws.
#include <kvilt/detail/collections/index_cursor.hpp>
#include <kvilt/detail/collections/row_cursor.hpp>
#include <kvilt/detail/collections/store_traits.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/laws/cursor.hpp>

#include <doctest/doctest.h>

#include "../seed.hpp"
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Engine = detail::collections::BackendOf<Store<>>;

const std::string rows = "\xff\xff\xff"; // above all keys of the laws

// The entry with key k leads to the row with key rows + k.
struct SameKey {
    static bool append_row_key(std::string& row, Bytes entry, Bytes) { return row.append(entry), true; }
};

using Entries = decltype(std::declval<const Engine&>().cursor(Range{}, {}, KeySpace::all));
using IndexCursor = detail::collections::IndexCursor<Engine, detail::SnapshotGuard<Engine>, Entries, SameKey>;

void put_or_erase(Store<>& store, Bytes key, std::optional<Bytes> value) {
    (value ? store.put(key, *value) : store.erase(key)).value();
}

} // namespace

TEST_CASE("the cursor of a map satisfies the laws") {
    Store<> store;
    const Engine& engine = detail::BackendAccess::backend(store);
    const std::string map = "m";
    for (const char* outside : {"l", "n"}) store.put(outside, "").value();
    const auto open = [&](const Range& range) {
        const Range stored{map + range.from, range.to ? map + *range.to : "n"};
        return detail::collections::RowCursor(engine.cursor(stored, {}, KeySpace::all), map);
    };
    const auto write_row = [&](Bytes key, std::optional<Bytes> value) {
        put_or_erase(store, map + std::string(key), value);
    };
    CHECK(laws::check_cursor(open, write_row, {.seed = seed(), .cursors = 10}) == "");
}

TEST_CASE("an index cursor satisfies the laws and fails permanently at a dangling entry") {
    Store<> store;
    const auto open = [&](const Range& range) {
        const Engine& engine = detail::BackendAccess::backend(store);
        return IndexCursor(engine, detail::SnapshotGuard<Engine>(engine), rows, {}, SIZE_MAX, [&](auto at) {
            return engine.cursor({range.from, range.to.value_or(rows)}, at, KeySpace::all);
        });
    };
    const auto write_row = [&](Bytes key, std::optional<Bytes> value) {
        put_or_erase(store, key, value ? std::optional<Bytes>("entry") : std::nullopt);
        put_or_erase(store, rows + std::string(key), value);
    };
    CHECK(laws::check_cursor(open, write_row, {.seed = seed(), .cursors = 20}) == "");

    write_row("a1", "row");
    store.put("a2", "dangling").value();
    IndexCursor cursor = open({"a1", "a3"});
    CHECK(!cursor.prev());
    cursor.seek("a1");
    CHECK(!cursor.next());
    CHECK(cursor.status().error() == Errc::corruption);
}
