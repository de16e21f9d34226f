// Tests that TablePolicy tells the whole truth: a policy with only the required members works in every kind of store.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/laws/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/testing/sim/store_crash_tester.hpp>
#include <kvilt/testing/sim/store_fault_tester.hpp>

#include <doctest/doctest.h>

#include "../../../examples/extending/sorted_file.hpp"
#include "../../from_environment.hpp"
#include "archetype.hpp"
#include <stdexcept>

namespace {

using namespace table_archetype;
using kvilt::testing::MemoryWorld;
using sorted_file::SortedFile;

// ---- the concept

static_assert(TablePolicy<Archetype<>> && TablePolicy<Extended> && TablePolicy<table::None>);
template <Without... members>
constexpr bool each_is_needed = (!TablePolicy<Archetype<members>> && ...);
static_assert(each_is_needed<Without::add, Without::finish, Without::open, Without::seek, Without::seek_last,
                             Without::next, Without::previous, Without::record>);

// clang-format off
struct NoWriter : Archetype<> { struct Writer : Archetype<>::Writer { Writer(); }; };
struct NoCursor : Archetype<> { struct Cursor : Archetype<>::Cursor { Cursor(); }; };
struct NoFormat : Archetype<> { static constexpr std::string_view format = "lsm/1"; };
struct NoClaim : Archetype<> { static constexpr Capabilities provides{}; };
struct FalseClaim : Archetype<> { static constexpr Capabilities provides{Capability::sstables, Capability::durable}; };
struct OtherSlot : Archetype<> { static constexpr Slot slot = Slot::log; };
struct UntypedExtensions : Archetype<> { static constexpr bool extensions = true; };
template <class Base, bool find, bool size, bool merge>
struct Declaring : Base { static constexpr TableExtensions extensions{find, size, merge}; };
// clang-format on
template <class... Policies>
constexpr bool are_refused = ((sizeof(Policies) != 0 && !TablePolicy<Policies>) && ...);
static_assert(are_refused<NoWriter, NoCursor, NoFormat, NoClaim, FalseClaim, OtherSlot, UntypedExtensions>);
static_assert(are_refused<Declaring<Archetype<>, true, false, false>, Declaring<Archetype<>, false, true, false>,
                          Declaring<Archetype<>, false, false, true>, Declaring<Extended, false, true, true>,
                          Declaring<Extended, true, false, true>, Declaring<Extended, true, true, false>>);

// ---- the laws

enum class Bug {
    none,
    drops_stamps,
    skips_a_record,
    ignores_errors,
    estimates_nothing,
    finds_nothing,
    narrows_sequences,
    cuts_at_zero,
    shares_a_buffer,
    seeks_only_forwards
};

// SortedFile with the bug that its options select.
struct Planted : SortedFile {
    struct Options : sorted_file::Options {
        Bug bug = Bug::none;
    };
    static constexpr TableExtensions extensions{.find = true, .approximate_size = true};

    struct Writer : sorted_file::Writer {
        Writer(TableOutput& output, const Options& options) : sorted_file::Writer(output, options), bug(options.bug) {}
        Result<void> add(Record record) {
            if (bug == Bug::drops_stamps) record.cell.stamp = {};
            if (bug == Bug::narrows_sequences) record.sequence = static_cast<std::uint32_t>(record.sequence);
            if (bug == Bug::cuts_at_zero) record.cell.value = record.cell.value.substr(0, record.cell.value.find('\0'));
            if (bug == Bug::skips_a_record && ++added == 2) return {};
            return sorted_file::Writer::add(record);
        }
        Bug bug;
        int added = 0;
    };
    struct Reader {
        static Result<std::unique_ptr<Reader>> open(const TableInput& input, const Options& options) {
            KVILT_TRY_ASSIGN(real, sorted_file::Reader::open(input, options));
            return std::make_unique<Reader>(Reader{std::move(real), options.bug});
        }
        Result<std::uint64_t> approximate_size(const Range& range) const {
            return bug == Bug::estimates_nothing ? Result<std::uint64_t>(0) : real->approximate_size(range);
        }
        Result<std::optional<Record>> find(Bytes key, Sequence at, std::string& buffer) const {
            std::vector<Record> records;
            for (std::size_t block = real->block_of(key); bug != Bug::finds_nothing && block < real->blocks();
                 ++block) {
                records.clear();
                KVILT_TRY(real->read_block(block, buffer, records));
                for (const Record& record : records)
                    if (record.key == key && record.sequence <= at) return std::optional(found(record));
                if (records.back().key > key) break;
            }
            return std::optional<Record>();
        }
        Record found(Record record) const {
            if (bug != Bug::shares_a_buffer) return record;
            std::ranges::copy(record.cell.value, shared.begin());
            record.cell.value = Bytes(shared).substr(0, record.cell.value.size());
            return record;
        }
        std::unique_ptr<sorted_file::Reader> real;
        Bug bug;
        mutable std::string shared = std::string(70'000, ' ');
    };
    struct Cursor : sorted_file::Cursor {
        explicit Cursor(const Reader& reader) : sorted_file::Cursor(*reader.real), bug(reader.bug) {}
        Result<void> seek(Bytes key) {
            const bool stays = bug == Bug::seeks_only_forwards && record() != nullptr && record()->key >= key;
            return stays ? Result<void>() : sorted_file::Cursor::seek(key);
        }
        Result<void> next() {
            const Result<void> moved = sorted_file::Cursor::next();
            return bug == Bug::ignores_errors ? Result<void>() : moved;
        }
        Bug bug;
    };
};

template <class Policy>
std::string broken_law(const typename Policy::Options& options, std::uint64_t seed, std::size_t steps) {
    MemoryWorld world;
    for (const char* directory : {"/live", "/link"}) world.files().create_directory(directory).value();
    return kvilt::testing::laws::check_table<Policy>({world.environment(), "/live", 42}, options, "/link", seed, steps);
}

// ---- stores

using Single = Store<memtable::Art<>, kvilt::log::Mapped, Archetype<>>;
using Sharded = assemble<memtable::Art<threads::Many>, kvilt::log::Written, Extended,
                         kvilt::partition::ScatterGather<kvilt::partition::HashMod>, conflict::Expiring>;
using Replicated = assemble<memtable::Art<>, kvilt::log::Mapped, Archetype<>, kvilt::partition::Ring<16>,
                            replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

std::string key_of(int n) { return "key" + std::to_string(10'000 + n); }
std::string value_of(int n) { return std::string(200, 'v') + std::to_string(n); }

void fill(auto& store, int count) {
    for (int n = 0; n < count; ++n) store.put(key_of(n), value_of(n)).value();
    store.flush().value();
}

std::vector<std::string> tables_in(MemoryWorld& world, const std::string& directory) {
    std::vector<std::string> paths;
    for (const auto names = world.files().list(directory).value(); const std::string& name : names)
        if (name.starts_with("table-")) paths.push_back(directory + "/" + name);
    return paths;
}

// Calls everything that reaches the table policy, on an empty store in "/store".
template <class S>
void use_every_call(MemoryWorld& world, S& store) {
    const Environment environment = world.environment();
    fill(store, 300);
    CHECK(store.get_many(std::vector{key_of(7), key_of(999)}).value() ==
          std::vector<std::optional<std::string>>{value_of(7), std::nullopt});
    const std::uint64_t third = store.approximate_size(range(key_of(100), key_of(200))).value();
    CHECK((third > store.stats().sstable_bytes / 4 && third < store.stats().sstable_bytes / 2));
    CHECK(transact(store, [](auto& txn) { return txn.put("copy", txn.get(key_of(1)).value().value()); }).has_value());
    CHECK(store.erase(key_of(5)).has_value());
    CHECK(store.compact(range(key_of(0), key_of(9))).has_value());
    CHECK(store.stats().sstable_entries >= 299);
    CHECK(store.stats().sstable_tombstones == 0);
    auto cursor = store.cursor(all());
    CHECK((cursor.last().value() && cursor.key() == key_of(299)));
    CHECK((cursor.prev().value() && cursor.value() == value_of(298)));
    CHECK(store.verify().value() > store.stats().sstable_bytes);
    CHECK(store.resume().has_value());

    Backups backups("/backups", environment);
    REQUIRE(backups.add(store).has_value());
    CHECK(backups.verify().ok());
    REQUIRE(backups.restore("/restored").has_value());
    REQUIRE(store.checkpoint("/checkpoint").has_value());
    for (const char* copy : {"/restored", "/checkpoint"}) {
        CHECK(S::open(copy, {}, environment).value().get("copy").value() == value_of(1));
        CHECK(destroy(copy, {.environment = environment}).has_value());
        CHECK_FALSE(world.files().exists(copy).value());
    }
    CHECK(open_secondary<S>("/store", {}, environment).value().get(key_of(2)).value() == value_of(2));
}

} // namespace

TEST_CASE("the archetype of a table policy satisfies the laws, with and without extensions") {
    CHECK(broken_law<Archetype<>>({}, test_seed(), 40) == "");
    CHECK(broken_law<Extended>({}, test_seed(), 60) == "");
}

TEST_CASE("the laws find the bugs of a custom table policy") {
    const auto finds = [](Bug bug, const char* law) { return broken_law<Planted>({{500}, bug}, 1, 16).contains(law); };
    CHECK(broken_law<Planted>({{500}, Bug::none}, 1, 16) == "");
    CHECK(finds(Bug::drops_stamps, "their contents differ"));
    CHECK(finds(Bug::skips_a_record, "their number differs"));
    CHECK(finds(Bug::ignores_errors, "a cursor ignores a read error"));
    CHECK(finds(Bug::estimates_nothing, "approximate_size()"));
    CHECK(finds(Bug::finds_nothing, "find() misses a key"));
    CHECK(finds(Bug::narrows_sequences, "their contents differ"));
    CHECK(finds(Bug::cuts_at_zero, "their contents differ"));
    CHECK(finds(Bug::shares_a_buffer, "invalidates a record"));
    CHECK(finds(Bug::seeks_only_forwards, "previous position"));
}

TEST_CASE("a store with the archetype of a table policy supports every call") {
    MemoryWorld world;
    Single store = Single::open("/store", {}, world.environment()).value();
    use_every_call(world, store);
    CHECK(tables_in(world, "/store").size() == 1);
}

TEST_CASE("a sharded store with a custom table policy supports every call, TTLs and Database") {
    MemoryWorld world;
    Sharded store = Sharded::open("/store", {}, world.environment()).value();
    use_every_call(world, store);
    store.erase_range(all()).value();
    for (int n = 0; n < 100; ++n) store.put(key_of(n), "brief", {.expires_in = std::chrono::seconds(5)}).value();
    store.flush().value();
    world.run_pending();
    CHECK(store.stats().sstable_entries == 100);
    world.clock().advance(std::chrono::seconds(10));
    CHECK_FALSE(store.get(key_of(1)).value());
    for (int n = 0; n < 40; ++n) store.put(key_of(1000 + n), "lasting").value();
    store.flush().value();
    world.run_pending();
    CHECK(store.stats().sstable_entries == 40);

    Database database = std::move(store);
    CHECK(database.get(key_of(1000)).value() == "lasting");
    CHECK(BulkLoad(database).commit().error() == Errc::invalid_argument);
}

TEST_CASE("a flush keeps the WAL and the old file if the table policy changes a record") {
    MemoryWorld world;
    Single store = Single::open("/store", {}, world.environment()).value();
    fill(store, 10);
    const std::vector<std::string> before = tables_in(world, "/store");
    store.put("new", "a rare value").value();
    before_write = [](Record& record) {
        if (record.key == "new") record.cell.value.remove_suffix(1);
    };
    const Result<void> flushed = store.flush();
    before_write = {};
    CHECK((!flushed && flushed.error() == Errc::io));
    CHECK(tables_in(world, "/store") == before);
    const auto after = world.kill();
    CHECK(Single::open("/store", {}, after->environment()).value().get("new").value() == "a rare value");
    store.flush().value();
    CHECK(store.get("new").value() == "a rare value");
}

TEST_CASE("a scan does not continue past an exception from a table policy") {
    MemoryWorld world;
    Single store = Single::open("/store", {}, world.environment()).value();
    fill(store, 10);
    auto cursor = store.cursor(all());
    CHECK(cursor.next().value());
    after_move = [] { throw std::bad_alloc(); };
    CHECK(cursor.next().error() == Errc::io);
    after_move = [] { Result<void>(failure(Errc::corruption, "read")).value(); };
    CHECK(store.get(key_of(1)).error() == Errc::corruption);
    after_move = {};
    CHECK_FALSE(cursor.next().ok());
    CHECK(store.get(key_of(1)).value() == value_of(1));
}

TEST_CASE("an exception from a table policy in a background flush is reported") {
    MemoryWorld world;
    const Sharded::Options options{.memtable = {.bytes_max = 64_KiB}, .partition = {.shards = 1}};
    Sharded store = Sharded::open("/store", options, world.environment()).value();
    before_write = [](Record&) { throw std::runtime_error("no codec"); };
    for (int n = 0; n < 400; ++n) CHECK(store.put(key_of(n), value_of(n)).has_value());
    world.run_pending();
    before_write = {};
    CHECK(store.stats().last_error.contains("no codec"));
    store.flush().value();
    CHECK(store.stats().sstable_entries == 400);
}

TEST_CASE("a ring with a custom table policy repairs damaged nodes") {
    MemoryWorld world;
    const auto open = [&] { return Replicated::open("/ring", {}, world.environment()).value(); };
    Replicated ring = open();
    fill(ring, 100);
    ring.close().value();
    world.flip(tables_in(world, "/ring/node-0").at(0), 5000, 1).value();
    ring = open();
    CHECK(ring.get(key_of(30)).value() == value_of(30));
    REQUIRE(ring.cluster().rebuild(NodeId{0}).has_value());
    world.flip(tables_in(world, "/ring/node-2").at(0), 5000, 1).value(); // this node is running
    CHECK(ring.cluster().scrub().value() == 1);
    CHECK(ring.verify().ok());
    CHECK(ring.cluster().differences().value() == 0);
    ring.cluster().stop(NodeId{1}).value();
    for (int n = 0; n < 100; ++n) CHECK(ring.get(key_of(n)).value() == value_of(n));
}

TEST_CASE("range tombstones do not accumulate over a custom table policy") {
    MemoryWorld world;
    Sharded store = Sharded::open("/store", {.partition = {.shards = 1}}, world.environment()).value();
    fill(store, 30'000);
    // Each range is too long to be erased key by key, and together they cover less than a quarter of the file.
    for (int n = 0; n < 70; ++n) store.erase_range(range(key_of(100 * n), key_of(100 * n + 80))).value();
    store.flush().value();
    world.run_pending();
    const auto manifest = kvilt::detail::engine::Manifest::read(world.environment(), "/store/shard-0").value();
    CHECK(manifest.state().range_tombstones.empty());
    CHECK(store.stats().sstable_entries == 30'000 - 70 * 80);

    store.erase_range(range(key_of(10'000), key_of(20'000))).value(); // one range that covers more than a quarter
    store.flush().value();
    world.run_pending();
    CHECK(store.stats().sstable_entries == 20'000 - 70 * 80);
}

TEST_CASE("a custom table policy recovers from a full disk by erasing keys") {
    MemoryWorld world({.capacity_bytes = 3_MiB});
    Single store = Single::open("/store", {.memtable = {.bytes_max = 256_KiB}}, world.environment()).value();
    const std::string value(2000, 'v');
    int count = 0;
    Result<void> written;
    while ((written = store.put(key_of(count), value))) ++count;
    CHECK(written.error() == Errc::full);
    CHECK(count > 300);
    for (int n = 0; n < count; n += 2) REQUIRE(store.erase(key_of(n)).has_value());
    CHECK(store.put("after", value).has_value());
    for (int n = 0; n < count; ++n) CHECK(store.contains(key_of(n)).value() == (n % 2 == 1));
}

TEST_CASE("the files of a custom table policy are recognized after a crash, and when they are damaged") {
    MemoryWorld world;
    const auto open = [](MemoryWorld& in) { return Single::open("/store", {}, in.environment()); };
    Single store = open(world).value();
    fill(store, 100);
    world.on_call([&](const kvilt::testing::Call&) {
        const auto after = world.crash(kvilt::testing::CrashChoice::seeded(world.calls(), 50));
        CHECK(open(*after).value().get(key_of(1)).value() == value_of(1));
        CHECK(tables_in(*after, "/store").size() == 1);
    });
    fill(store, 100);
    world.on_call({});
    store.close().value();

    const std::string path = tables_in(world, "/store").at(0);
    const std::string intact = world.contents(path).value();
    for (const std::size_t bytes : {0U, 70U, 4096U, 4100U, 8192U}) {
        world.replace(path, intact.substr(0, bytes)).value();
        CHECK(open(world).error() == Errc::corruption);
        const auto file = world.files().open(path, OpenMode::read).value();
        CHECK(kvilt::detail::sstable::verify_checksums(*file, path).error() == Errc::corruption); // as a backup does
    }
}

TEST_CASE("salvage refuses the files of a custom table policy even without a manifest") {
    MemoryWorld world;
    Single store = Single::open("/store", {}, world.environment()).value();
    fill(store, 10);
    store.close().value();
    for (const auto names = world.files().list("/store").value(); const std::string& name : names)
        if (name.starts_with("manifest-")) world.files().remove("/store/" + name).value();
    const auto salvaged = salvage("/store", "/new", {.environment = world.environment()});
    CHECK((!salvaged && salvaged.error() == Errc::incompatible));
}

TEST_CASE("the container of a custom table policy's files keeps its format") {
    MemoryWorld world;
    const auto file = world.files().open("/file", OpenMode::create).value();
    TableOutput output(*file, {.number = 7, .identity = 42});
    output.append(std::string(5000, 'x'));
    CHECK(output.finish(9).value() == 64 + 5000 + 8 + 2 * 8);
    CHECK(checksum64(world.contents("/file").value(), 0) == 1297297094197073742U);
}

TEST_CASE("stores with a custom table policy survive crashes and I/O errors") {
    namespace sim = kvilt::testing::sim;
    sim::StoreCrashTester<Sharded> crashes({.store = {.memtable = {.bytes_max = 64_KiB}, .partition = {.shards = 2}},
                                            .seed = test_seed(),
                                            .actions = 120,
                                            .points_every = 25});
    CHECK(crashes.run() == "");
    CHECK(crashes.work().flushes > 0);
    sim::StoreFaultTester<Single> faults(
        {.store = {.memtable = {.bytes_max = 64_KiB}}, .seed = test_seed(), .calls_every = 20});
    CHECK(faults.run() == "");
}
