// Checks that damage to the catalogue costs only the rows that were stored next to it.
#include <kvilt/bulk_load.hpp>
#include <kvilt/database.hpp>
#include <kvilt/default_store.hpp>
#include <kvilt/map.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

struct OldIssue {
    int id = 0;
    std::string title{};
};
struct Issue {
    int id = 0;
    std::string title{};
    int votes = 0;
};
using Issues = Table<Issue, PrimaryKey<&Issue::id>, Index<&Issue::title>, AutoIncrement>;
using Texts = Map<int, std::string>;

constexpr int rows = 40;
constexpr std::uint64_t lost_max = 10; // the rows in one block
const std::string filler(400, '.');
const std::string copy_path = "store/KVILT-CATALOGUE";

struct Machine {
    MemoryWorld world{};
    Environment environment = world.environment();
    int salvages = 0;

    Database open(const std::string& directory = "store") {
        return Database::open(directory, {.environment = &environment}).value();
    }

    // Writes rows of two schemas, an index, a sequence that is ahead of its table, and a map that has replaced another.
    void fill(bool compacts) {
        Database db = open();
        for (int n = 0; n < rows; ++n) {
            if (n < rows / 2)
                Map<int, OldIssue>::open(db, "drafts").value().put(n, {n, filler}).value();
            else
                Map<int, Issue>::open(db, "drafts").value().put(n, {n, filler, 1}).value();
            Texts::open(db, "next").value().put(n, filler).value();
            Issues::open(db, "issues").value().insert({0, filler}).value();
        }
        Issues::open(db, "issues").value().put({5'000, "erased"}).value();
        Issues::open(db, "issues").value().erase(5'000).value();
        Texts::open(db, "texts").value().put(-1, "dropped").value();
        drop_map(db, "texts").value();
        rename_map(db, "next", "texts").value();
        db.put("last", "commit").value();
        if (compacts) db.compact().value();
        db.close().value();
    }

    void check_salvaged(const std::string& directory) {
        const std::string to = "saved" + std::to_string(++salvages);
        salvage<DefaultStore>(directory, to, {}, {.environment = environment}).value();
        Database db = open(to);
        CHECK(map_names(db).value() == std::vector<std::string>{"drafts", "texts"});
        CHECK(Map<int, Issue>::open(db, "drafts").value().count().value() >= rows - lost_max);
        CHECK(Texts::open(db, "texts").value().count().value() >= rows - lost_max);
        CHECK_FALSE(Texts::open(db, "texts").value().contains(-1).value());
        CHECK(Texts::open(db, "next").value().count().value() == 0);
        auto issues = Issues::open(db, "issues").value();
        CHECK(issues.verify().value() >= rows - lost_max);
        CHECK(issues.insert({0, "new"}).value() > 5'000);
    }

    // Damages the last version of each kind of metadata in turn.
    void check_damage(const std::string& directory, const std::string& kind) {
        const auto names = world.files().list(directory).value();
        const auto entry = [](const char* name) { return std::string(detail::collections::entry_key_prefix) + name; };
        for (const std::string& name : names) {
            if (!name.starts_with(kind)) continue;
            const std::string path = directory + "/" + name;
            const std::string bytes = world.contents(path).value();
            for (const std::string& key :
                 {entry("drafts"), entry("issues"), entry("texts"), std::string(detail::sequence_key_prefix)}) {
                const std::size_t at = kind == "log-" ? bytes.rfind(key) : bytes.find(key);
                if (at == bytes.npos) continue;
                world.flip(path, at, 1).value();
                check_salvaged(directory);
                world.flip(path, at, 1).value();
            }
        }
        CHECK(salvages >= 4);
    }
};

} // namespace

TEST_CASE_FIXTURE(Machine, "a damaged catalogue frame in the WAL costs no other rows") {
    fill(false);
    check_damage("store", "log-");
}

TEST_CASE_FIXTURE(Machine, "a damaged catalogue block costs no other rows") {
    fill(true);
    std::string directory = "store";
    SUBCASE("as it was written") {}
    SUBCASE("in a store of an earlier release, after one use") {
        world.files().remove(copy_path).value();
        Database db = open();
        Texts::open(db, "texts").value();
    }
    SUBCASE("after a damaged copy was replaced") {
        world.flip(copy_path, 100, 1).value();
        Database db = open();
        Texts::open(db, "texts").value();
    }
    SUBCASE("in a checkpoint whose original has changed since") {
        Database db = open();
        db.checkpoint(directory = "checkpoint").value();
        drop_map(db, "drafts").value();
    }
    SUBCASE("without a manifest") {
        const auto names = world.files().list("store").value();
        for (const std::string& name : names)
            if (name.starts_with("manifest-")) world.files().remove("store/" + name).value();
    }
    check_damage(directory, "table-");
}

TEST_CASE_FIXTURE(Machine, "staged rows that reappear are not mistaken for a lost collection") {
    Database db = open();
    Map<int, OldIssue>::open(db, "drafts").value().put(1, {1, "one"}).value();
    const auto vote = migration<1>([](const OldIssue& old) { return Issue{old.id, old.title, 1}; });
    Map<int, Issue>::open(db, "drafts", vote).value();
    db.close().value();
    const std::string path = "store/log-000001";
    const std::string bytes = world.contents(path).value();
    for (const Frame& frame : detail::salvage::find_frames(bytes, FileHeader::read(bytes, "log")->identity, 1)) {
        world.flip(path, frame.position.offset, 1).value();
        const std::string to = "saved" + std::to_string(++salvages);
        salvage<DefaultStore>("store", to, {}, {.environment = environment}).value();
        world.flip(path, frame.position.offset, 1).value();
        Database saved = open(to);
        CHECK(Map<int, Issue>::open(saved, "drafts", vote).value().get(1).value().value().votes == 1);
        CHECK(Texts::open(saved, "new").has_value());
    }
}

TEST_CASE_FIXTURE(Machine, "the catalogue copy is not written without a change and does not grow without bound") {
    fill(false);
    const std::string before = world.contents(copy_path).value();
    Database db = open();
    Issues::open(db, "issues").value();
    CHECK(world.contents(copy_path).value() == before);
    const std::string name(2'000, 'n');
    for (int n = 0; n < 20; ++n) {
        Texts::open(db, name).value();
        drop_map(db, name).value();
    }
    CHECK(world.contents(copy_path).value().size() < 100_KiB);
}

TEST_CASE_FIXTURE(Machine, "the ids of bulk-loaded rows are not reused after their loss") {
    auto store = DefaultStore::open("store", {}, environment).value();
    auto issues = Issues::open(store, "issues").value();
    BulkLoad load(store);
    for (const int id : {7, 5'000, 9}) load.in(issues).put({id, "loaded"});
    load.commit().value();
    store.close().value();
    const auto names = world.files().list("store").value();
    for (const std::string& name : names)
        if (name.starts_with("table-") && world.contents("store/" + name).value().contains("loaded"))
            world.files().remove("store/" + name).value();
    salvage<DefaultStore>("store", "saved", {}, {.environment = environment}).value();
    Database saved = open("saved");
    CHECK(Issues::open(saved, "issues").value().verify().value() == 0);
    CHECK(Issues::open(saved, "issues").value().insert({0, "new"}).value() > 5'000);
}
