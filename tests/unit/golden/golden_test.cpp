// Checks that files in every format version stay readable, whether version 0.1.0 or the current code wrote them, and
// that the bytes kvilt writes do not change unnoticed. See docs/formats/README.md.
#include <doctest/doctest.h>

#include "../../golden/stores.hpp"
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>

namespace fs = std::filesystem;
using namespace kvilt;
using namespace kvilt::testing;
using golden::Pairs;

namespace {

const fs::path golden_directory = KVILT_GOLDEN_DIR;
const std::string by_0_1_0 = "v1";   // never change these files
const std::string by_0_6_0 = "v6";   // only the stores whose format has changed since
const std::string by_0_9_0 = "v9";   // groups of 16 entries
const std::string by_0_10_0 = "v10"; // groups of varying lengths
const std::string by_0_14_0 = "v14"; // no notes in the catalogue, and no copy of it
const std::string by_today = "present";

const std::string on_purpose =
    "The bytes that kvilt writes have changed. If that was not meant, mend it. If the format is the same and only what "
    "is written into it has changed, see the other tests of this file pass first, then write the files anew: run this "
    "test with KVILT_GOLDEN=write. If the format has changed, raise its version in the source and in its page, keep "
    "a copy of this folder and its tests, and name the change in CHANGELOG.md.";

using Files = std::map<std::string, std::string>;

std::string read_file(const fs::path& path) {
    std::ifstream in(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(in), {}};
}

Files files_on_disk(const std::string& writer, const std::string& store) {
    Files files;
    for (const auto& entry : fs::recursive_directory_iterator(golden_directory / writer / store))
        if (entry.is_regular_file() && entry.path().filename() != "LOCK")
            files[fs::relative(entry.path(), golden_directory / writer).generic_string()] = read_file(entry.path());
    return files;
}

// Removes the links of records, which are addresses in the process that wrote them.
std::string without_links(std::string log) {
    for (std::size_t at = FileHeader::bytes; at + Frame::header_bytes < log.size();) {
        const std::size_t end = at + Frame::header_bytes + detail::coding::load<std::uint32_t>(log.data() + at + 4);
        if (detail::coding::load<std::uint32_t>(log.data() + at) == 0) break;
        for (at += Frame::header_bytes; at < end;) {
            auto* record = reinterpret_cast<LogRecord*>(log.data() + at);
            record->set_older(nullptr);
            at += record->bytes();
        }
    }
    return log;
}

void add_files(MemoryWorld& world, const std::string& path, Files& files) {
    const auto contents = world.contents(path);
    if (contents) {
        const bool log = path.find("/log-") != std::string::npos;
        if (!path.ends_with("/LOCK")) files[path] = log ? without_links(*contents) : *contents;
        return;
    }
    const auto names = world.files().list(path).value();
    for (const std::string& name : names) add_files(world, path + "/" + name, files);
}

Files files_in(MemoryWorld& world, const std::string& store) {
    Files files;
    add_files(world, store, files);
    return files;
}

// Returns a world with a copy of a golden store.
std::unique_ptr<MemoryWorld> copy_of(const std::string& writer, const std::string& store) {
    auto world = std::make_unique<MemoryWorld>();
    for (const auto& [path, bytes] : files_on_disk(writer, store)) {
        world->files().create_directory(fs::path(path).parent_path().generic_string()).value();
        world->replace(path, bytes).value();
    }
    return world;
}

template <class S>
Pairs pairs_of(const S& store) {
    Pairs pairs;
    for (auto [key, value] : store.scan(all())) pairs.emplace(key, value);
    return pairs;
}

Pairs expected(const std::string& store) {
    MemoryWorld world;
    for (const golden::Golden& one : golden::all_stores)
        if (one.name == store) return one.write(world);
    FAIL("there is no golden store " << store);
    return {};
}

bool writing() {
    const char* wish = std::getenv("KVILT_GOLDEN");
    return wish != nullptr && std::string(wish) == "write";
}

} // namespace

TEST_CASE("the current code writes exactly the bytes of the golden files") {
    const fs::path present = golden_directory / by_today;
    for (const golden::Golden& one : golden::all_stores) {
        MemoryWorld world;
        const Pairs pairs = one.write(world);
        Files files = files_in(world, one.name);
        const std::string text = golden::text_of(pairs);
        const fs::path text_path = present / (std::string(one.name) + ".txt");
        if (writing()) {
            fs::remove_all(present / one.name);
            for (const auto& [path, bytes] : files) {
                fs::create_directories((present / path).parent_path());
                std::ofstream(present / path, std::ios::binary) << bytes;
            }
            std::ofstream(text_path, std::ios::binary) << text;
        }
        const Files golden_files = files_on_disk(by_today, one.name);
        for (const auto& [path, bytes] : files) {
            const auto found = golden_files.find(path);
            const bool same = found != golden_files.end() && found->second == bytes;
            CHECK_MESSAGE(same, path, " differs. ", on_purpose);
        }
        CHECK_MESSAGE(golden_files.size() == files.size(), "the number of files differs. ", on_purpose);
        CHECK(read_file(text_path) == text);
    }
}

TEST_CASE("the golden LSM tree is readable: both filters with versions and tombstones and an unclosed WAL") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "tree");
        auto store = golden::Tree::open("tree", {}, world->environment()).value();
        CHECK(pairs_of(store) == expected("tree"));
        CHECK(store.stats().sstables == 2);
        CHECK(store.get("key101").value() == std::nullopt);
        CHECK(store.verify().has_value());
        store.compact().value();
        CHECK(pairs_of(store) == expected("tree"));
    }
}

TEST_CASE("the golden Bitcask is readable: cleaned segments with tombstones and a clean close") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "bitcask");
        const auto store = golden::Bitcask::open("bitcask", {}, world->environment()).value();
        const Pairs wanted = expected("bitcask");
        for (const auto& [key, value] : wanted) CHECK(store.get(key).value() == value);
        for (int i = 0; i < 40; i += 5) CHECK(store.get(golden::numbered("key", i)).value() == std::nullopt);
        CHECK(store.get("key001").value() == std::nullopt);
        CHECK(store.stats().recovery_bytes_cut == 0);
    }
}

TEST_CASE("the golden shards are readable: a batch across both shards") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "shards");
        const auto store =
            golden::Shards::open("shards", {.partition = {.shards = golden::shards}}, world->environment()).value();
        for (const auto& [key, value] : expected("shards")) CHECK(store.get(key).value() == value);
        CHECK(store.get("single003").value() == std::nullopt);
        CHECK(store.stats().memtable_keys == expected("shards").size() + 1); // and one tombstone
    }
}

TEST_CASE("the golden typed entries are readable with their types") {
    for (const std::string& writer : {by_0_1_0, by_today}) {
        const auto world = copy_of(writer, "typed");
        const auto store = golden::Tree::open("typed", {}, world->environment()).value();
        for (const auto& [key, account] : golden::accounts())
            CHECK(store.get<golden::Account>(kvilt::key<golden::AccountKey>(key)).value() == account);
        std::vector<golden::AccountKey> keys;
        for (auto [key, account] : store.scan<golden::AccountKey, golden::Account>(all())) keys.push_back(key);
        CHECK(std::is_sorted(keys.begin(), keys.end()));
        CHECK(keys.size() == golden::accounts().size());
    }
}

TEST_CASE("a store written by version 0.1.0 accepts a new map and keeps its entries") {
    const auto world = copy_of(by_0_1_0, "tree");
    {
        auto store = golden::Tree::open("tree", {}, world->environment()).value();
        Map<std::string, int>::open(store, "numbers").value().put("one", 1).value();
        store.flush().value();
    }
    auto store = golden::Tree::open("tree", {}, world->environment()).value();
    CHECK(pairs_of(store) == expected("tree"));
    CHECK(Map<std::string, int>::open(store, "numbers").value().get("one").value() == 1);
    CHECK(map_names(store).value() == std::vector<std::string>{"numbers"});
}

TEST_CASE("the golden store with TTLs is readable and restores its expiry clock") {
    const auto world = copy_of(by_today, "expiring");
    world->clock().set_wall_time(WallTime(0s));
    const auto store = golden::ExpiringTree::open("expiring", {}, world->environment()).value();
    CHECK(pairs_of(store) == expected("expiring"));
    CHECK(store.ttl("table006").value() == std::chrono::hours(1));
}

TEST_CASE("the golden store with erased ranges is readable even after a compaction") {
    const auto world = copy_of(by_today, "erased");
    auto store = golden::Tree::open("erased", {}, world->environment()).value();
    CHECK(pairs_of(store) == expected("erased"));
    CHECK(store.get("key012").value() == std::nullopt);
    store.compact().value();
    CHECK(store.stats().sstable_entries == expected("erased").size());
    CHECK(pairs_of(store) == expected("erased"));
}

TEST_CASE("the golden store with prefix-compressed keys is readable") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.9.0") { writer = by_0_9_0; }
    SUBCASE("as written by 0.10.0") { writer = by_0_10_0; }
    const auto world = copy_of(writer, "urls");
    auto store = golden::Tree::open("urls", {}, world->environment()).value();
    const Pairs wanted = expected("urls");
    for (const auto& [key, value] : wanted) CHECK(store.get(key).value() == value);
    CHECK(pairs_of(store) == wanted);
    auto next = wanted.rbegin();
    for (const auto [key, value] : store.scan(all()).reverse())
        REQUIRE((next != wanted.rend() && key == next++->first));
    CHECK((next == wanted.rend()));
    CHECK(store.verify().has_value());
    store.compact().value();
    CHECK(pairs_of(store) == wanted);
}

TEST_CASE("the golden maps are readable with their types") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.6.0") { writer = by_0_6_0; }
    SUBCASE("as written by 0.14.0") { writer = by_0_14_0; }
    const auto world = copy_of(writer, "maps");
    auto store = golden::Tree::open("maps", {}, world->environment()).value();
    const auto accounts = Map<golden::AccountKey, golden::Account>::open(store, "accounts").value();
    for (const auto& [key, account] : golden::accounts()) CHECK(accounts.get(key).value() == account);
    CHECK(Map<std::string, std::string>::open(store, "owners").value().get("bob").value() == "bob001");
    CHECK(pairs_of(store) == Pairs{{"key", "value"}});
}

TEST_CASE("the golden map with two schema versions is readable with a third") {
    struct Grandparent {
        std::vector<golden::Parent> children;
        std::string name;
        std::string town = "Rome";
    };
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.6.0") { writer = by_0_6_0; }
    SUBCASE("as written by 0.14.0") { writer = by_0_14_0; }
    const auto world = copy_of(writer, "maps");
    auto store = golden::Tree::open("maps", {}, world->environment()).value();
    const auto people = Map<int, Grandparent>::open(store, "people").value();
    CHECK(people.get(1).value()->name == "ann");
    CHECK(people.get(1).value()->town == "Rome");
    CHECK(people.get(2).value()->children.at(1).name == "dora");
    // The new type was the first change of the catalogue.
    CHECK(map_names(store).value() == std::vector<std::string>{"accounts", "owners", "people"});
    CHECK(Map<std::string, std::string>::open_existing(store, "owners").value().get("bob").value() == "bob001");
}

TEST_CASE("the golden table is readable: each sensor's rows are in one shard") {
    std::string writer = by_today;
    SUBCASE("as written today") {}
    SUBCASE("as written by 0.6.0") { writer = by_0_6_0; }
    const auto world = copy_of(writer, "tables");
    auto store =
        golden::Shards::open("tables", {.partition = {.shards = golden::shards}}, world->environment()).value();
    const auto table = golden::Readings::open(store, "readings").value();
    std::vector<golden::Reading> rows;
    for (const char* sensor : {"attic", "cellar", "garden"})
        for (const golden::Reading& reading : table.query(sensor)) rows.push_back(reading);
    CHECK(rows == golden::readings());
    CHECK(table.verify().value() == rows.size());
    CHECK(table.by<&golden::Reading::celsius>(18).reverse().first().value() == golden::Reading{"garden", 120, 18});
    rename_table(store, "readings", "archive").value();
    golden::Readings::open_existing(store, "archive").value().put({"roof", 0, 5}).value();
    CHECK(table.verify().value() == rows.size() + 1);
}
