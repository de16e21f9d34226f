// Tests stores that earlier releases of kvilt have written, and stores with the required flags of later ones.
#include <kvilt/backup.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/map.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "../../../golden/files.hpp"

namespace other_releases {

using namespace kvilt;
using kvilt::testing::MemoryWorld;
namespace coding = kvilt::detail::coding;
using Numbers = Map<int, int>;

template <class Outcome>
bool needs_newer(const Outcome& outcome) {
    if (!outcome.error().subject.contains("upgrade kvilt")) MESSAGE(outcome.error().message());
    return outcome.error() == Errc::incompatible && outcome.error().subject.contains("upgrade kvilt");
}

// Appends an edit with an unknown flag and its extension to a manifest.
inline void flag_manifest(MemoryWorld& world, const std::string& directory, bool to_read) {
    using namespace kvilt::detail::engine;
    using namespace kvilt::ext;
    const Manifest manifest = Manifest::read(world.environment(), directory).value();
    const std::uint32_t number = parse_current(world.contents(directory + "/CURRENT").value()).value();
    EditEncoder edit;
    edit.add(to_read ? "unknown field" : "extension/unknown", "?");
    edit.add(to_read ? "required/read" : "required/write", std::uint64_t{1} << 40);
    char* const frame = reinterpret_cast<char*>(edit.words.data());
    const LogPosition at{number, static_cast<std::uint32_t>(manifest.bytes())};
    seal_frame(frame, manifest.identity(), at, at, FrameKind::records, edit.bytes() - Frame::header_bytes);
    const auto file = world.files().open(directory + "/" + manifest_name(number), OpenMode::write).value();
    file->write_at(at.offset, {frame, edit.bytes()}).value();
}

inline void raise_manifest_version(MemoryWorld& world, const std::string& directory) {
    using namespace kvilt::detail::engine;
    const std::string path =
        directory + "/" + manifest_name(parse_current(world.contents(directory + "/CURRENT").value()).value());
    std::string bytes = world.contents(path).value();
    auto header = ext::FileHeader::read(bytes, "man").value();
    header.version = 1'000;
    header.write(bytes.data(), "man");
    world.replace(path, bytes).value();
}

// Wraps the root, or the entry of "m", as another process or a replica's source would.
inline void flag_catalogue(Database& db, bool is_root, bool to_read) {
    const auto catalogue = kvilt::detail::collections::catalogue_of(db).value();
    auto stored = catalogue.find("m").value();
    catalogue.replace(stored, stored.entry).value();
    const std::string key = is_root ? std::string(kvilt::detail::map_catalogue_key) : stored.key;
    std::string value = "flag";
    for (const bool is_set : {to_read, !to_read}) coding::append(value, std::uint64_t{is_set} << 40);
    coding::append_length_prefixed(value, catalogue.read(key).value().value());
    value += "an extension";
    kvilt::detail::BackendAccess::backend(db).write(key, Bytes(value), ext::Always(), WriteOptions()).value();
}

TEST_CASE_ON(disk, "a manifest with an unknown flag is neither changed nor copied") {
    for (const bool to_read : {false, true}) {
        MemoryWorld world;
        const Environment environment = world.environment();
        {
            Database db = site.open_in(world);
            db.put("key", "value").value();
            db.flush().value();
        }
        Database secondary = open_secondary("store", {.environment = &environment}).value();
        flag_manifest(world, "store", to_read);
        const auto before = golden::files_in(world, "store");
        CHECK(needs_newer(Database::open("store", {.environment = &environment})));
        CHECK(needs_newer(kvilt::salvage("store", "saved", {.environment = environment})));
        auto reader = Database::open("store", {.read_only = true, .environment = &environment});
        if (to_read) {
            CHECK(needs_newer(reader));
            CHECK(needs_newer(secondary.refresh()));
            CHECK(needs_newer(open_secondary("store", {.environment = &environment})));
        } else {
            secondary.refresh().value();
            CHECK(reader.value().get("key").value() == "value");
            CHECK(needs_newer(reader.value().checkpoint("copy")));
            CHECK(needs_newer(Backups("backups", environment).add(reader.value())));
        }
        CHECK(golden::files_in(world, "store") == before);
        world.replace("store/CURRENT", "damaged").value();
        CHECK(needs_newer(kvilt::salvage("store", "saved", {.environment = environment})));
    }
}

TEST_CASE_ON(shards | mirrored, "a newer format in any manifest keeps a store of several directories closed") {
    const bool is_ring = site.kind() == databases::mirrored;
    for (const Bytes change : {"write flag", "read flag", "version"})
        for (const char* directory : {is_ring ? "store/ring" : "store", is_ring ? "store/disk1" : "store/shard-1"}) {
            INFO(std::string(directory), ": ", change);
            MemoryWorld world;
            site.open_in(world).put("key", "value").value();
            if (change == "version") raise_manifest_version(world, directory);
            if (change != "version") flag_manifest(world, directory, change == "read flag");
            const auto before = golden::files_in(world, directory);
            CHECK_THROWS(site.open_in(world));
            CHECK(golden::files_in(world, directory) == before);
        }
}

TEST_CASE_ON(mirrored, "a foreign disk with a newer format has no veto") {
    MemoryWorld world;
    site.open_in(world).put("key", "value").value();
    site.open_in(world, "other").close().value();
    raise_manifest_version(world, "other/disk1");
    world.files().rename("store/disk1", "store/away").value();
    world.files().create_directory("store/disk1").value();
    const auto names = world.files().list("other/disk1").value();
    for (const std::string& name : names)
        world.replace("store/disk1/" + name, world.contents("other/disk1/" + name).value()).value();
    CHECK(site.open_in(world).get("key").value() == "value");
}

TEST_CASE_ON(every_store, "a collection with an unknown flag is not written and keeps the flag") {
    for (const int variant : {0, 1, 2, 3}) {
        const bool is_root = variant >= 2;
        const bool to_read = variant % 2 == 1;
        const std::string name = "store" + std::to_string(variant);
        MemoryWorld& world = site.simulate();
        Database db = site.open(name);
        const auto check = [&](Database& store) {
            auto map = Map<int, std::int64_t>::open(store, "m");
            CHECK((to_read ? needs_newer(map) : map.value().get(1).value() == 5 && needs_newer(map.value().clear())));
        };
        {
            auto open = Numbers::open(db, "m").value();
            open.put(1, 5).value();
            flag_catalogue(db, is_root, to_read);
            CHECK(needs_newer(open.put(1, 6)));
            CHECK(needs_newer(transact(db, [&](Transaction<>& t) { t.in(open).erase(1); })));
        }
        CHECK(needs_newer(Numbers::open(db, "m", migration<1>([](int n) { return n + 1; }))));
        CHECK(needs_newer(rename_map(db, "m", "n")));
        CHECK(needs_newer(drop_map(db, "m")));
        CHECK(Numbers::open(db, "other").has_value() != is_root);
        check(db);
        if (site.kind() != databases::disk) continue;
        Database copied = site.open(name + "copy");
        kvilt::copy(db, copied).value();
        check(copied);
        db.close().value();
        CHECK(needs_newer(kvilt::salvage(name, name + "saved", {.environment = world.environment()})));
    }
}

TEST_CASE_ON(disk, "a catalogue of kvilt 0.6 is refused and left as it is") {
    const auto world = golden::copy_of("v6", "maps");
    Database db = site.open_in(*world, "maps");
    const auto before = db.stats().sequence;
    CHECK(Numbers::open(db, "new").error().subject.contains("with kvilt 0.22"));
    CHECK(map_names(db).error() == Errc::incompatible);
    CHECK(drop_map(db, "owners").error() == Errc::incompatible);
    CHECK(db.stats().sequence == before);
}

// Each map began with the value 5, and has passed as many migrations as its name says.
TEST_CASE_ON(disk, "migrations that kvilt 0.22 numbered per collection run exactly once") {
    const auto world = golden::copy_of("v22", "migrations");
    Database db = site.open_in(*world, "migrations");
    const auto scale = [](int n) { return 100 * n; };
    const auto add = [](int n) { return n + 1; };
    for (const char* name : {"one", "two"})
        CHECK(Numbers::open(db, name, migration<2>(scale), migration<3>(add)).error().subject.contains(".formerly(1)"));
    const auto check = [&](int expected, const auto&... migrations) {
        for (const char* name : {"none", "one", "two"})
            CHECK(Numbers::open(db, name, migrations...).value().get(1).value() == expected);
    };
    SUBCASE("with their old numbers first") { check(501, migration<1>(scale), migration<2>(add)); }
    SUBCASE("with new numbers at once") {}
    check(502, migration<2>(scale).formerly(1), migration<5>(add).formerly(2), migration<9>(add));
}

TEST_CASE_ON(disk, "a move that kvilt 0.22 applied cannot be forgotten") {
    const auto world = golden::copy_of("v22", "migrations");
    {
        Database db = site.open_in(*world, "migrations");
        const auto target = Numbers::declare("none");
        const auto move = migration<1>([](int n, Transaction<>&) { return n; }).uses(target);
        upgrade(db, Numbers::declare("one", move), target).value();
    }
    Database db = site.open_in(*world, "migrations");
    CHECK(Numbers::open(db, "none").error().subject.contains("migration 1 of one uses it"));
}

TEST_CASE_ON(disk, "declaring a removal that kvilt 0.22 allowed suits the stores before and after it") {
    struct Before {
        int id = 0;
        int fax = 0;
    };
    struct After {
        int id = 0;
        std::string email{};
    };
    Database db = site.open();
    for (const char* name : {"before", "after"}) Map<int, Before>::open(db, name).value().put(1, {5, 6}).value();
    const auto catalogue = kvilt::detail::collections::catalogue_of(db).value();
    auto stored = catalogue.find("after").value();
    auto changed = stored.entry;
    changed.schemas.push_back({"{id:i32,email:string,}"});
    catalogue.replace(stored, changed).value();

    CHECK(Map<int, After>::open(db, "after").ok());
    CHECK(Map<int, After>::open(db, "before").error().subject.contains(R"(dropped("fax"))"));
    for (const char* name : {"before", "after"})
        CHECK(Map<int, After>::open(db, name, migration<1>(dropped("fax"))).value().get(1).required().id == 5);
}

TEST_CASE_ON(disk, "an unnumbered function of kvilt 0.22 becomes a migration that converts each row once") {
    struct Units {
        int price = 0;
        std::string currency{};
    };
    struct Cents {
        int price = 0;
        bool on_sale = false;
    };
    const auto world = golden::copy_of("v22", "migrations");
    Database db = site.open_in(*world, "migrations");
    CHECK(Map<int, Cents>::open(db, "converted").value().get(1).value()->price == 500);
    CHECK(Map<int, Cents>::open(db, "converting").error().subject.contains("unnumbered function"));
    const auto to_cents = migration<1>([](const Units& old) { return Cents{100 * old.price}; });
    for (const char* name : {"unconverted", "converting", "converted"}) {
        const auto items = Map<int, Cents>::open(db, name, to_cents).value();
        CHECK(items.contains(1).value());
        for (const auto& [key, item] : items.scan()) CHECK(item.price == 500);
    }
}

} // namespace other_releases
