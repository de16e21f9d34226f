// Tests that no two collections, indexes or staging areas get the same key prefix.
#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "moves.hpp"
#include <set>

namespace collection_numbers {

using namespace moves_of_numbers;
using kvilt::detail::collections::derive_number;

struct Row {
    int id = 0;
    int rank = 0;
};

TEST_CASE("similar names of any length have distinct numbers in all generations") {
    for (std::size_t length = 0; length < 20; ++length) {
        std::set<std::uint64_t> seen;
        for (int n = 10; n < 60; ++n)
            for (std::uint64_t generation = 0; generation < 20; ++generation)
                for (const char* purpose : {"rows", "staging"}) {
                    const std::string name = std::string(length, 'x').insert(length / 2, std::to_string(n));
                    seen.insert(derive_number({.name = name, .generation = generation}, purpose));
                }
        CHECK(seen.size() == 50 * 20 * 2);
    }
}

TEST_CASE_ON(every_store, "a collection that is created again leaves its neighbours alone") {
    Database db = site.open();
    for (int n = 1; n < 10; ++n) Numbers::open(db, "db" + std::to_string(n)).value().put(1, n).value();
    for (int round = 0; round < 5; ++round) {
        CHECK(Numbers::open(db, "db0").value().count().value() == 0);
        drop_map(db, "db0").value();
    }
    for (int n = 1; n < 10; ++n) CHECK(Numbers::open(db, "db" + std::to_string(n)).value().get(1) == n);
}

TEST_CASE_ON(every_store, "a new name avoids the number that kvilt 0.23 gave to another collection") {
    {
        Database db = site.open();
        Numbers::open(db, "db0").value();
        const auto catalogue = kvilt::detail::collections::catalogue_of(db).value();
        auto stored = catalogue.find("db0").value();
        auto entry = stored.entry;
        entry.number = ext::checksum64("rows", ext::checksum64("db0", 3)) | std::uint64_t{1} << 63;
        REQUIRE(entry.number == derive_number({.name = "db5"}, "rows"));
        catalogue.replace(stored, entry).value();
        rename_map(db, "db0", "archive").value();
    }
    Database db = site.open();
    Numbers::open(db, "db5").value().put(1, 5).value();
    CHECK(Numbers::open(db, "archive").value().count().value() == 0);
}

using kvilt::detail::collections::CatalogueEntry;

inline std::uint64_t old_number(const std::string& purpose, const std::string& name, std::uint64_t generation) {
    return ext::checksum64(purpose, ext::checksum64(name, generation)) | std::uint64_t{1} << 63;
}

inline void edit_entry(Database& db, const char* name, const std::function<void(CatalogueEntry&)>& edit) {
    const auto catalogue = kvilt::detail::collections::catalogue_of(db).value();
    auto stored = catalogue.find(name).value();
    auto entry = stored.entry;
    edit(entry);
    for (int generation = 0; generation < 3; ++generation) catalogue.replace(stored, entry).value();
}

TEST_CASE_ON(every_store, "rows that kvilt 0.23 shared between two maps are reported and survive the drop of either") {
    for (const std::string dropped : {"db0", "db5"}) {
        {
            Database db = site.open(dropped);
            for (const char* name : {"db0", "db5"}) Numbers::open(db, name).value().put(1, 5).value();
            edit_entry(db, "db0", [](CatalogueEntry& entry) { entry.number = old_number("rows", "db0", 3); });
        }
        Database db = site.open(dropped);
        CHECK(Numbers::open(db, "db0").error().subject.contains("those of db5"));
        CHECK(Numbers::open(db, "db5").error() == Errc::corruption);
        CHECK(Numbers::open_existing(db, dropped).value().get(1) == 5);
        CHECK(drop_map(db, dropped).value());
        CHECK(Numbers::open(db, dropped).value().count() == 0);
        CHECK(Numbers::open(db, dropped == "db0" ? "db5" : "db0").value().get(1) == 5);
    }
}

TEST_CASE_ON(local, "an index that kvilt 0.23 shared between two tables is rebuilt") {
    using Plain = Table<Row, PrimaryKey<&Row::id>>;
    using Indexed = Table<Row, PrimaryKey<&Row::id>, kvilt::Index<&Row::rank>>;
    for (const std::string first : {"open", "drop_index", "drop_table"}) {
        for (Database db = site.open(first); const char* name : {"a", "b"}) {
            Indexed::open(db, name).value();
            edit_entry(db, name, [](CatalogueEntry& entry) { entry.indexes[0].number = old_number("index", "a", 1); });
            Indexed::open(db, name).value().put({name[0], 1}).value();
        }
        Database db = site.open(first);
        if (first == "drop_index") Plain::open(db, "a").value().drop_index({"rank"}).value();
        if (first == "drop_table") drop_table(db, "a").value();
        CHECK(Indexed::open(db, "a").value().verify() == (first == "drop_table" ? 0 : 1));
        CHECK(Indexed::open(db, "b").value().verify() == 1);
    }
}

TEST_CASE_ON(local, "dropping one of two tables that kvilt 0.23 mixed rebuilds the indexes of the other") {
    using Indexed = Table<Row, PrimaryKey<&Row::id>, kvilt::Index<&Row::rank>>;
    for (Database db = site.open(); const char* name : {"a", "b"}) {
        Indexed::open(db, name).value();
        edit_entry(db, name, [](CatalogueEntry& entry) { entry.number = old_number("rows", "a", 1); });
        Indexed::open(db, name).value().put({name[0], 1}).value();
    }
    Database db = site.open();
    CHECK(drop_table(db, "a").value());
    CHECK(Indexed::open(db, "b").value().verify() == 2);
}

TEST_CASE_ON(disk, "a read-only store refuses an index that kvilt 0.23 shared") {
    using Indexed = Table<Row, PrimaryKey<&Row::id>, kvilt::Index<&Row::rank>>;
    for (Database db = site.open(); const char* name : {"a", "b"}) {
        Indexed::open(db, name).value();
        edit_entry(db, name, [](CatalogueEntry& entry) { entry.indexes[0].number = old_number("index", "a", 1); });
    }
    Database db = site.open("store", {.read_only = true});
    CHECK(Indexed::open(db, "a").error().subject.contains("with that of b"));
}

} // namespace collection_numbers
