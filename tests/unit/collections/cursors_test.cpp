// Checks that map and index cursors, which wrap a backend cursor, satisfy the cursor laws.
#include <kvilt/detail/collections/index_cursor.hpp>
#include <kvilt/detail/collections/row_cursor.hpp>
#include <kvilt/detail/collections/store_traits.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/laws/cursor.hpp>

#include <doctest/doctest.h>

#include "../seed.hpp"
#include <optional>
#include <string>

using namespace kvilt;

namespace {

using Engine = collections::BackendOf<Store<>>;

const std::string rows = "\xff\xff\xff"; // above all keys of the laws

// The entry with key k leads to the row with key rows + k.
struct SameKey {
    static bool append_row_key(std::string& row, Bytes entry, Bytes) { return row.append(entry), true; }
};

using Plain = collections::IndexCursor<Engine, SnapshotGuard<Engine>, SameKey, true>;
using ReadAhead = collections::ReadAheadIndexCursor<Engine, SnapshotGuard<Engine>, SameKey, true>;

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
        return collections::RowCursor(engine.cursor(stored, {}, KeySpace::all), map);
    };
    const auto write_row = [&](Bytes key, std::optional<Bytes> value) {
        put_or_erase(store, map + std::string(key), value);
    };
    CHECK(laws::check_cursor(open, write_row, {.seed = seed(), .cursors = 10}) == "");
}

TEST_CASE_TEMPLATE("an index cursor satisfies the laws and fails permanently at a dangling entry", Cursor, Plain,
                   ReadAhead) {
    Store<> store;
    const auto open = [&](const Range& range) {
        const Engine& engine = detail::BackendAccess::backend(store);
        return Cursor(engine, SnapshotGuard<Engine>(engine), rows, {}, {range.from, range.to.value_or(rows)});
    };
    const auto write_row = [&](Bytes key, std::optional<Bytes> value) {
        put_or_erase(store, key, value ? std::optional<Bytes>("entry") : std::nullopt);
        put_or_erase(store, rows + std::string(key), value);
    };
    CHECK(laws::check_cursor(open, write_row, {.seed = seed(), .cursors = 20}) == "");

    write_row("a1", "row");
    store.put("a2", "dangling").value();
    Cursor cursor = open({"a1", "a3"});
    CHECK(!cursor.prev());
    cursor.seek("a1");
    CHECK(!cursor.next());
    CHECK(cursor.status().error() == Errc::corruption);
}
