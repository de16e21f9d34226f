// Tests table::Lsm as a whole: the laws, the structure of its levels, and its files on disk.
#include <kvilt/table/filter_bloom.hpp>
#include <kvilt/table/filter_none.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/laws/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <random>
#include <thread>
#include <type_traits>
#include <utility>

namespace {

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::TableEdit;
using kvilt::detail::TableStats;

constexpr table::Options small{.file_bytes_max = 16_KiB, .level_bytes_base = 64_KiB, .block_bytes = 1_KiB};

// Sorted records for a flush.
class Source {
public:
    explicit Source(std::vector<Record> records) : records_(std::move(records)) {}
    bool valid() const { return at_ < records_.size(); }
    void next() { ++at_; }
    Record record() const { return records_[at_]; }
    Result<void> status() const { return {}; }

private:
    std::vector<Record> records_;
    std::size_t at_ = 0;
};

TableContext context_in(MemoryWorld& world) {
    for (const char* directory : {"/live", "/link"}) {
        REQUIRE(world.files().create_directory(directory).has_value());
        REQUIRE(world.files().sync_directory("/").has_value());
    }
    return {world.environment(), "/live", 42, false};
}

// A store that consists only of tables. It does what an engine does with them.
template <class Lsm, ThreadsTag Threads = threads::One>
struct TablesFixture {
    using Tables = typename Lsm::template Tables<Threads>;

    table::Options options = small;
    MemoryWorld world{};
    TableContext context = context_in(world);
    std::unique_ptr<Tables> tables = Tables::open(context, options, {}).value();
    std::vector<Sequence> snapshots{};
    Sequence sequence = 0;
    std::uint64_t bytes_written = 0;
    std::size_t rewrites = 0;

    void apply(const TableEdit& edit) {
        for (const TableFile& file : edit.added)
            if (std::find(edit.removed.begin(), edit.removed.end(), file.number) == edit.removed.end())
                bytes_written += file.bytes;
        const auto* former = tables->current();
        tables->apply(edit);
        delete former;
    }
    // Flushes `count` keys, beginning with `from`, in steps of `step`.
    void flush(std::uint64_t from, std::uint64_t count, std::uint64_t step = 1, RecordKind kind = RecordKind::put) {
        std::vector<std::string> keys;
        for (std::uint64_t at = 0; at < count; ++at) keys.push_back(laws::detail::decimal_key(from + at * step));
        const std::string value(100, 'v');
        std::vector<Record> records;
        for (const std::string& key : keys)
            records.push_back(
                {key, ++sequence, {.kind = kind, .value = kind == RecordKind::put ? Bytes(value) : Bytes()}});
        Source source(std::move(records));
        apply(tables->flush(source, snapshots).value());
    }
    bool compact(bool everything = false) {
        auto job = tables->plan(*tables->current(), snapshots, everything);
        if (job == nullptr) return false;
        while (!job->step(8_KiB).value()) {
        }
        apply(job->edit());
        return true;
    }
    bool has(std::uint64_t key, Sequence at = sequence_max) {
        typename Tables::Found found;
        const bool hit = tables->find(*tables->current(), laws::detail::decimal_key(key), at, found).value();
        return hit && found.record.cell.kind == RecordKind::put;
    }
    std::size_t files_on_disk() { return world.files().list("/live").value().size(); }
    TableStats stats() const { return tables->stats(*tables->current()); }
};

// The tree that the default options build for 10 million entries, scaled down. Compaction always keeps up.
struct ScaledTree {
    static constexpr std::uint64_t flushes = 25; // enough to write every key once
    static constexpr std::uint64_t keys_per_flush = 100;

    TablesFixture<table::Lsm<>> fixture{.options = {.file_bytes_max = 16_KiB, .level_bytes_base = 128_KiB}};
    std::uint64_t flushed_bytes = 0;
    std::uint64_t rest_bytes_max = 0;
    std::uint64_t peak_bytes = 0;

    // Writes every key once. Each flush spans the whole key range.
    void write_all() {
        for (std::uint64_t at = 0; at < flushes; ++at) {
            const std::uint64_t before = fixture.bytes_written;
            fixture.flush(at, keys_per_flush, flushes);
            flushed_bytes += fixture.bytes_written - before;
            while (auto job = next_job()) finish(*job);
            rest_bytes_max = std::max(rest_bytes_max, disk_bytes());
        }
    }
    std::unique_ptr<table::Lsm<>::Tables<threads::One>::Job> next_job() {
        auto& tables = *fixture.tables;
        while (tables.reclaimer().needs_survey()) tables.reclaimer().survey(tables.sampled({}, nullptr), {});
        if (tables.space_score(false) > 1) return tables.plan_for_space(*tables.current(), {});
        return tables.plan(*tables.current(), {}, false);
    }
    void finish(table::Lsm<>::Tables<threads::One>::Job& job) {
        while (!job.step(1_MiB).value()) {
            peak_bytes = std::max(peak_bytes, disk_bytes());
            fixture.apply(job.take_finished().value());
        }
        peak_bytes = std::max(peak_bytes, disk_bytes());
        fixture.apply(job.edit());
    }
    std::uint64_t disk_bytes() {
        std::uint64_t bytes = 0;
        const auto names = fixture.world.files().list("/live").value();
        for (const std::string& name : names) bytes += fixture.world.contents("/live/" + name).value().size();
        return bytes;
    }
};

double ratio(std::uint64_t a, std::uint64_t b) { return static_cast<double>(a) / static_cast<double>(b); }

template <class Lsm, ThreadsTag Threads = threads::One>
void check_laws(std::uint64_t rounds) {
    const std::uint64_t first = test_seed();
    for (std::uint64_t round = fewer_if_sanitized(rounds); round > 0; --round) {
        MemoryWorld world;
        const std::string wrong = laws::check_table<Lsm, Threads>(context_in(world), small, "/link", first + round - 1);
        REQUIRE_MESSAGE(wrong.empty(), wrong);
    }
}

} // namespace

TEST_CASE("the parts of Lsm can be given in any order and result in the same type") {
    static_assert(TablePolicy<table::Lsm<>>);
    static_assert(std::is_same_v<table::Lsm<>, table::Lsm<reads::Cached, compaction::Fluid<8, 3, 1>>>);
    static_assert(std::is_same_v<table::Lsm<filter::Bloom<10>, compaction::Tiered, reads::Cached>,
                                 table::Lsm<reads::Cached, compaction::Tiered, filter::Bloom<10>>>);
    static_assert(table::Lsm<reads::Cached>::provides ==
                  Capabilities{Capability::sstables, kvilt::ext::Trait::block_cache});
    CHECK(table::Lsm<>::validate({}).has_value());
    CHECK(table::Lsm<>::validate({.file_bytes_max = 1}).error() == Errc::invalid_option);
    CHECK(table::Lsm<>::validate({.level_bytes_base = 1}).error() == Errc::invalid_option);
    CHECK(table::Lsm<>::validate({.block_bytes = 1000}).error() == Errc::invalid_option);
}

TEST_CASE("lazy compaction satisfies the laws") { check_laws<table::Lsm<>>(6); }
TEST_CASE("lazy compaction satisfies the laws when a worker verifies files in advance") {
    check_laws<table::Lsm<>, threads::Many>(3);
}
TEST_CASE("leveled compaction with cached reads satisfies the laws") {
    check_laws<table::Lsm<compaction::Leveled, reads::Cached>>(5);
}
TEST_CASE("tiered compaction with a Bloom filter satisfies the laws") {
    check_laws<table::Lsm<compaction::Tiered, filter::Bloom<10>>>(5);
}

TEST_CASE("sequentially written keys are never rewritten and form few runs") {
    TablesFixture<table::Lsm<>> fixture;
    std::uint64_t flushed = 0;
    for (std::uint64_t at = 0; at < 40; ++at) {
        fixture.flush(at * 100, 100);
        while (fixture.compact()) {
        }
    }
    flushed = fixture.stats().bytes;
    CHECK(fixture.bytes_written == flushed);
    CHECK(fixture.stats().entries == 4000);
    CHECK(fixture.stats().runs <= 5);
    CHECK(fixture.has(0));
    CHECK(fixture.has(3999));
    CHECK(!fixture.has(4000));
}

TEST_CASE("under random writes each policy stays within its limits on runs and write amplification") {
    const auto written_per_byte = []<class Lsm>(std::type_identity<Lsm>, std::size_t runs_max) {
        TablesFixture<Lsm> fixture;
        std::uint64_t flushed = 0;
        for (std::uint64_t at = 0; at < 64; ++at) {
            const std::uint64_t before = fixture.bytes_written;
            fixture.flush(at * 7919 % 997, 120, 97);
            flushed += fixture.bytes_written - before;
            while (fixture.compact()) {
            }
            REQUIRE(fixture.stats().runs <= runs_max);
            REQUIRE(fixture.tables->debt_bytes(*fixture.tables->current()) == 0);
        }
        for (const TableFile& file : fixture.tables->files(*fixture.tables->current()))
            REQUIRE(file.bytes < 2 * small.file_bytes_max);
        return static_cast<double>(fixture.bytes_written) / static_cast<double>(flushed);
    };
    const double lazy = written_per_byte(std::type_identity<table::Lsm<>>{}, 3 + 3 + 3 + 1);
    const double leveled =
        written_per_byte(std::type_identity<table::Lsm<compaction::Leveled, reads::Cached>>{}, 3 + 1 + 1 + 1);
    const double tiered =
        written_per_byte(std::type_identity<table::Lsm<compaction::Tiered, filter::Bloom<10>>>{}, 7 + 7 + 7);
    MESSAGE("bytes written per byte flushed: lazy " << lazy << ", leveled " << leveled << ", tiered " << tiered);
    CHECK(tiered < lazy);
    CHECK(lazy < leveled);
    CHECK(tiered <= 3);
    CHECK(lazy <= 5);
    CHECK(leveled <= 10);
}

TEST_CASE("overwrites keep space amplification within its goal and new keys cause no extra compactions") {
    ScaledTree tree;
    tree.write_all();
    const std::uint64_t live_bytes = tree.disk_bytes();
    const std::uint64_t fill_written = tree.fixture.bytes_written;
    const double fill = ratio(fill_written, std::exchange(tree.flushed_bytes, 0));
    tree.write_all();
    tree.peak_bytes = 0; // the first merge also moved new keys into the oldest run, so it kept its inputs for longer
    for (int round = 0; round < 3; ++round) tree.write_all();
    const double overwrite = ratio(tree.fixture.bytes_written - fill_written, tree.flushed_bytes);
    const double rest = ratio(tree.rest_bytes_max, live_bytes);
    const double peak = ratio(tree.peak_bytes, live_bytes);
    MESSAGE("space at rest " << rest << ", peak " << peak << "; written: fill " << fill << ", overwrite " << overwrite);
    CHECK(rest <= 1.3);
    CHECK(peak <= 1.8);
    CHECK(fill <= 2.7);
    CHECK(overwrite <= 5.5);
}

TEST_CASE("a compaction that stops after any subcompaction loses no key and revives no erased key") {
    for (int edits = 1;; ++edits) {
        TablesFixture<table::Lsm<>> fixture;
        for (int times = 0; times < 2; ++times) fixture.flush(0, 1000);
        REQUIRE(fixture.compact(true));
        fixture.flush(0, 500, 2);
        fixture.flush(0, 250, 4, RecordKind::tombstone);
        auto job = fixture.tables->plan_for_space(*fixture.tables->current(), {});
        REQUIRE(job != nullptr);
        int taken = 0;
        while (taken < edits && !job->step(4_KiB).value()) {
            const TableEdit finished = job->take_finished().value();
            if (finished.empty()) continue;
            ++taken;
            fixture.apply(finished);
            REQUIRE(fixture.files_on_disk() == fixture.stats().files); // the job no longer holds the replaced files
        }
        if (taken < edits) {
            CHECK(taken >= 3);
            break;
        }
        const auto world = fixture.world.crash(CrashChoice::nothing_unsynced());
        const auto files = fixture.tables->files(*fixture.tables->current());
        const auto recovered =
            table::Lsm<>::Tables<threads::One>::open({world->environment(), "/live", 42, false}, small, files);
        REQUIRE(recovered.has_value());
        CHECK((*recovered)->verify(*(*recovered)->current()).ok());
        job.reset();
        for (std::uint64_t key = 0; key < 1000; ++key) REQUIRE(fixture.has(key) == (key % 4 != 0));
        REQUIRE(fixture.compact(true));
        CHECK(fixture.stats().entries == 750);
    }
}

TEST_CASE("compaction debt grows with flushed data and compaction reduces it to zero") {
    TablesFixture<table::Lsm<>> fixture;
    std::uint64_t debt = 0;
    for (int at = 0; at < 8; ++at) {
        fixture.flush(0, 100);
        const std::uint64_t now = fixture.tables->debt_bytes(*fixture.tables->current());
        CHECK(now >= debt);
        CHECK(now - debt <= fixture.stats().bytes / fixture.stats().files + 4_KiB); // grows at most by one flush
        debt = now;
    }
    CHECK(debt > 0);
    while (fixture.compact()) {
    }
    CHECK(fixture.tables->debt_bytes(*fixture.tables->current()) == 0);
}

TEST_CASE("an erased key never reappears after any sequence of compactions") {
    TablesFixture<table::Lsm<>> fixture;
    for (int times = 0; times < 2; ++times) fixture.flush(0, 300);
    REQUIRE(fixture.compact(true)); // moves the old values to the last level
    fixture.flush(100, 50, 1, RecordKind::tombstone);
    for (std::uint64_t at = 0; at < 30; ++at) {
        fixture.flush(1000 + at, 60, 31);
        while (fixture.compact())
            for (std::uint64_t key = 0; key < 300; ++key) REQUIRE(fixture.has(key) == (key < 100 || key >= 150));
    }
    REQUIRE(fixture.compact(true));
    CHECK(fixture.stats().tombstones == 0);
    CHECK(!fixture.has(120));
    CHECK(fixture.has(99));
}

TEST_CASE("only the versions that a snapshot sees are kept for it") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 100);
    fixture.snapshots = {fixture.sequence};
    for (int times = 0; times < 5; ++times) fixture.flush(0, 50);
    fixture.flush(0, 100, 1, RecordKind::tombstone);
    REQUIRE(fixture.compact(true));
    CHECK(fixture.stats().entries == 200); // for each key the version of the snapshot, and the tombstone
    CHECK(fixture.has(20, fixture.snapshots.front()));
    CHECK(!fixture.has(20));
    CHECK(!fixture.compact(true));
    fixture.snapshots.clear();
    REQUIRE(fixture.compact(true));
    CHECK(fixture.stats().files == 0);
    CHECK(fixture.files_on_disk() == 0);
}

TEST_CASE("a compaction abandoned after any step leaves no files and every step is short") {
    TablesFixture<table::Lsm<>> fixture;
    for (int times = 0; times < 4; ++times) fixture.flush(0, 300);
    const std::size_t files = fixture.files_on_disk();
    const std::uint64_t bytes = fixture.stats().bytes;
    for (std::size_t steps = 0;; ++steps) {
        auto job = fixture.tables->plan(*fixture.tables->current(), {}, false);
        REQUIRE(job != nullptr);
        bool done = false;
        for (std::size_t step = 0; step < steps && !done; ++step) done = job->step(8_KiB).value();
        if (done) {
            CHECK(steps >= bytes / 2 / 8_KiB);
            fixture.apply(job->edit());
            break;
        }
        job.reset();
        REQUIRE(fixture.files_on_disk() == files);
        REQUIRE(fixture.has(299));
    }
    CHECK(fixture.stats().entries == 300);
    CHECK(fixture.files_on_disk() == fixture.stats().files);
}

TEST_CASE("the files of an old version exist until the last reader has released it") {
    TablesFixture<table::Lsm<>> fixture;
    for (int times = 0; times < 4; ++times) fixture.flush(0, 100);
    const auto* old = fixture.tables->current();
    auto job = fixture.tables->plan(*old, {}, true);
    while (!job->step(1_MiB).value()) {
    }
    fixture.tables->apply(job->edit());
    job.reset();
    table::Lsm<>::Tables<threads::One>::Found found;
    CHECK(fixture.tables->find(*old, laws::detail::decimal_key(7), 120, found).value());
    CHECK(found.record.sequence == 108);
    CHECK(fixture.files_on_disk() == 4 + fixture.stats().files);
    delete old;
    CHECK(fixture.files_on_disk() == fixture.stats().files);
}

TEST_CASE("a failed flush changes neither the version nor the directory") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 100);
    std::vector<Record> unsorted(300, Record{"b", 9, {.kind = RecordKind::put, .value = "v"}});
    unsorted.push_back({"a", 10, {}});
    Source source(unsorted);
    CHECK(fixture.tables->flush(source, {}).error() == Errc::invalid_argument);
    CHECK(fixture.files_on_disk() == 1);

    struct Broken : Source { // returns all records, and then an error instead of the end
        using Source::Source;
        Result<void> status() const { return failure(Errc::corruption, "read", "a segment"); }
    } broken({{"a", 10, {}}});
    CHECK(fixture.tables->flush(broken, {}).error() == Errc::corruption);
    CHECK(fixture.files_on_disk() == 1);
    Source nothing({});
    CHECK(fixture.tables->flush(nothing, {}).value().empty());
}

TEST_CASE("a compaction does not replace its inputs if the new file is damaged on disk") {
    TablesFixture<table::Lsm<>> fixture;
    for (int times = 0; times < 4; ++times) fixture.flush(0, 100);
    const std::size_t files = fixture.files_on_disk();
    fixture.world.on_call([&](const Call& call) { // changes the index of the synced file
        if (call.kind != CallKind::sync || !call.done || call.path.find("table-") == std::string::npos) return;
        std::string bytes = fixture.world.contents(call.path).value();
        const auto footer = detail::sstable::Footer::read(
            Bytes(bytes).substr(bytes.size() - detail::sstable::Footer::bytes), bytes.size());
        char& byte = bytes[footer->index_offset()];
        byte = static_cast<char>(byte ^ 1);
        fixture.world.replace(call.path, bytes).value();
    });
    Source source({{"key", 1000, {.kind = RecordKind::put, .value = "v"}}});
    const auto flushed = fixture.tables->flush(source, {});
    REQUIRE_FALSE(flushed);
    CHECK(flushed.error() == Errc::corruption);
    auto job = fixture.tables->plan(*fixture.tables->current(), {}, true);
    Result<bool> done = false;
    while (done.ok() && !*done) done = job->step(8_KiB);
    REQUIRE_FALSE(done.ok());
    CHECK(done.error() == Errc::corruption);
    job.reset();
    fixture.world.on_call({});
    CHECK(fixture.files_on_disk() == files);
    for (std::uint64_t key = 0; key < 100; ++key) REQUIRE(fixture.has(key));
}

TEST_CASE("only new files are verified in advance and corruption is reported once") {
    const auto slices = [](auto& tables) {
        int count = 1;
        while (tables.check_ahead(1_KiB).value()) ++count;
        return count;
    };
    TablesFixture<table::Lsm<reads::Mapped>, threads::Many> fixture;
    CHECK(slices(*fixture.tables) == 1);
    fixture.flush(0, 200);
    CHECK(fixture.tables->check_ahead(1_KiB).value());
    CHECK(slices(*fixture.tables) > 10); // 26 KB in total
    CHECK(slices(*fixture.tables) == 1);
    for (std::uint64_t round = 0; round < 4; ++round) fixture.flush(round, 200, 4);
    REQUIRE(fixture.compact());
    const int after = slices(*fixture.tables);
    CHECK(after > 40);
    CHECK(after < 200); // compacted files are no longer checked

    auto anew = TablesFixture<table::Lsm<>, threads::Many>::Tables::open(
                    fixture.context, small, fixture.tables->files(*fixture.tables->current()))
                    .value();
    CHECK(slices(*anew) == 1); // existing files are not checked: there may be many, and not in memory

    fixture.flush(5000, 10);
    const auto number = fixture.tables->files(*fixture.tables->current()).front().number;
    REQUIRE(fixture.world.flip(fixture.context.directory + "/" + detail::sstable::table_name(number), 100, 1));
    const auto told = fixture.tables->check_ahead(1_MiB);
    REQUIRE_FALSE(told.ok());
    CHECK(told.error() == Errc::corruption);
    CHECK_FALSE(fixture.tables->check_ahead(1_MiB).value());
}

TEST_CASE("files orphaned by a crash are deleted when allowed and their numbers are never reused") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 10);
    const auto files = fixture.tables->files(*fixture.tables->current());
    const auto touch = [&](const std::string& name) {
        REQUIRE(fixture.world.replace("/live/" + name, std::string(8, '\0')).has_value());
    };
    for (const char* name : {"table-000077", "table-77", "table-0000078", "table-000001.bak", "mine"}) touch(name);
    using Tables = table::Lsm<>::Tables<threads::One>;
    TableContext reader = fixture.context;
    reader.read_only = true;
    Tables::open(reader, small, files).value()->remove_leftovers();
    CHECK(fixture.files_on_disk() == 6);
    auto again = Tables::open(fixture.context, small, files).value();
    CHECK(fixture.files_on_disk() == 6);
    again->remove_leftovers();
    CHECK(fixture.files_on_disk() == 5); // files with other names are not touched
    CHECK(!fixture.world.files().exists("/live/table-000077").value());
    Source source({{"a", 99, {}}});
    CHECK(again->flush(source, {}).value().added.front().number > 77);
}

TEST_CASE("a manifest that contradicts the directory or itself is rejected with the reason") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 10);
    fixture.flush(5, 10);
    auto files = fixture.tables->files(*fixture.tables->current());
    using Tables = table::Lsm<>::Tables<threads::One>;
    const auto refused = [&](const std::vector<TableFile>& live) {
        const auto opened = Tables::open(fixture.context, small, live);
        REQUIRE(!opened.has_value());
        CHECK(opened.error() == Errc::corruption);
        return opened.error().message();
    };
    auto one_run = files;
    one_run[0].run = one_run[1].run;
    CHECK(refused(one_run).find("overlap") != std::string::npos);
    auto deep = files;
    deep[0].level = 4'000'000'000;
    CHECK(refused(deep).find("level") != std::string::npos);
    REQUIRE(fixture.world.files().remove("/live/" + detail::sstable::table_name(files[0].number)).has_value());
    CHECK(refused(files).find(detail::sstable::table_name(files[0].number)) != std::string::npos);
}

TEST_CASE("a flush drops tombstones of keys that no run can contain") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 300);
    fixture.flush(1000, 200, 1, RecordKind::tombstone);
    CHECK(fixture.stats().files == 300 * 150 / small.file_bytes_max + 1);
    CHECK(fixture.stats().tombstones == 0);
    fixture.flush(100, 50, 1, RecordKind::tombstone);
    CHECK(fixture.stats().tombstones == 50);
}

TEST_CASE("versions that were kept for snapshots are removed after the snapshots end") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 20);
    fixture.snapshots = {fixture.sequence};
    fixture.flush(0, 20);
    REQUIRE(fixture.compact(true));
    CHECK(!fixture.compact(true));
    for (int times = 0; times < 4; ++times) fixture.flush(0, 20); // these are merged into the same run
    while (fixture.compact()) {
    }
    REQUIRE(fixture.stats().runs == 1);
    fixture.snapshots.clear();
    REQUIRE(fixture.compact(true));
    CHECK(fixture.stats().entries == 20);
}

TEST_CASE("after any failed call a flush or compaction leaves no files and the next attempt succeeds") {
    constexpr CallKind kinds[] = {CallKind::create, CallKind::open,  CallKind::read, CallKind::write,
                                  CallKind::sync,   CallKind::close, CallKind::map,  CallKind::sync_directory};
    std::size_t failed = 0;
    const auto check = []<class Lsm>(std::type_identity<Lsm>, const Fault& fault) {
        TablesFixture<Lsm> fixture;
        for (int times = 0; times < 4; ++times) fixture.flush(0, 200);
        const std::size_t files = fixture.files_on_disk();
        const std::string key = laws::detail::decimal_key(1);
        Source source({{key, 1000, {.kind = RecordKind::put, .value = "new"}}});
        fixture.world.inject(fault);
        const auto flushed = fixture.tables->flush(source, {});
        if (!flushed) REQUIRE(fixture.files_on_disk() == files);
        auto job = fixture.tables->plan(*fixture.tables->current(), {}, false);
        REQUIRE(job != nullptr);
        Result<bool> done = false;
        while (done.ok() && !*done) done = job->step(4_KiB);
        const bool hit = !flushed || !done.ok();
        fixture.world.clear_faults();
        if (done.ok()) return hit;
        REQUIRE(!job->step(4_KiB).ok());
        job.reset();
        REQUIRE(fixture.files_on_disk() == files + (flushed ? 1 : 0));
        REQUIRE(fixture.compact());
        REQUIRE(fixture.stats().entries == 200);
        return hit;
    };
    for (const CallKind kind : kinds)
        for (std::uint64_t call = 1; call < 9; ++call) {
            CAPTURE(name_of(kind));
            CAPTURE(call);
            const Fault fault{.kind = kind, .call = call, .os_code = EIO};
            failed += check(std::type_identity<table::Lsm<>>{}, fault) ? 1U : 0U;
            failed += check(std::type_identity<table::Lsm<reads::Cached, compaction::Leveled>>{}, fault) ? 1U : 0U;
        }
    CHECK(failed > 40);
}

TEST_CASE("files named by an edit are durable as soon as the edit is returned") {
    TablesFixture<table::Lsm<>> fixture;
    using Tables = table::Lsm<>::Tables<threads::One>;
    const auto survives = [&](const TableEdit& edit) {
        const auto world = fixture.world.crash(CrashChoice::nothing_unsynced());
        TableContext context = fixture.context;
        context.environment = world->environment();
        auto files = fixture.tables->files(*fixture.tables->current());
        for (const std::uint64_t number : edit.removed)
            std::erase_if(files, [number](const TableFile& file) { return file.number == number; });
        files.insert(files.end(), edit.added.begin(), edit.added.end());
        const auto opened = Tables::open(context, small, files);
        return opened.has_value() && (*opened)->verify(*(*opened)->current()).ok();
    };
    for (std::uint64_t times = 0; times < 6; ++times) {
        const std::string key = laws::detail::decimal_key(times % 2);
        Source source({{key, 100 + times, {.kind = RecordKind::put, .value = "v"}}});
        const TableEdit edit = fixture.tables->flush(source, {}).value();
        CHECK(survives(edit));
        fixture.apply(edit);
    }
    auto job = fixture.tables->plan(*fixture.tables->current(), {}, false);
    while (!job->step(1_MiB).value()) {
    }
    CHECK(survives(job->edit()));
}

TEST_CASE("checkpoints fall back to synced copies on a file system without hard links") {
    TablesFixture<table::Lsm<>> fixture;
    fixture.flush(0, 300);
    const auto files = fixture.tables->files(*fixture.tables->current());
    fixture.world.inject({.kind = CallKind::link, .os_code = EPERM, .for_ever = true});
    REQUIRE(fixture.tables->link(*fixture.tables->current(), "/link").has_value());
    const auto world = fixture.world.crash(CrashChoice::nothing_unsynced());
    const TableContext context{world->environment(), "/link", 42, false};
    const auto opened = table::Lsm<>::Tables<threads::One>::open(context, small, files);
    REQUIRE(opened.has_value());
    CHECK((*opened)->verify(*(*opened)->current()).ok());
}

TEST_CASE("a survey does not read a large value again for each sample") {
    TablesFixture<table::Lsm<compaction::Leveled, reads::Cached>> fixture;
    const std::string value(1_MiB, 'v');
    for (int version = 0; version < 2; ++version) {
        Source source({Record{"key", ++fixture.sequence, {.kind = RecordKind::put, .value = value}}});
        fixture.apply(fixture.tables->flush(source, fixture.snapshots).value());
    }
    const std::uint64_t before = fixture.world.calls();
    auto& reclaimer = fixture.tables->reclaimer();
    reclaimer.survey(fixture.tables->sampled({}, nullptr), {});
    CHECK(fixture.world.calls() - before < 32);
    CHECK(reclaimer.garbage(fixture.tables->current()->files()).overwritten_bytes > 900_KiB);
}

TEST_CASE("readers find every key during concurrent flushes and compactions") {
    using Tables = table::Lsm<>::Tables<threads::Many>;
    constexpr std::uint64_t keys = 200;
    MemoryWorld world;
    const auto tables = Tables::open(context_in(world), small, {}).value();
    Epochs<threads::Many> epochs;
    threads::Many::Atomic<const Tables::Version*> published{tables->current()};
    const auto install = [&](const TableEdit& edit) {
        const auto* former = tables->current();
        published.store(tables->apply(edit));
        epochs.retire_delete(0, const_cast<Tables::Version*>(former));
        epochs.collect();
    };
    const auto flush = [&](Sequence first) {
        std::vector<std::string> names;
        for (std::uint64_t key = 0; key < keys; ++key) names.push_back(laws::detail::decimal_key(key));
        std::vector<Record> records;
        for (std::uint64_t key = 0; key < keys; ++key)
            records.push_back({names[key], first + key, {.kind = RecordKind::put, .value = names[key]}});
        Source source(std::move(records));
        install(tables->flush(source, {}).value());
    };
    flush(1);
    std::atomic<bool> stop{false};
    std::atomic<std::uint64_t> wrong{0};
    const auto read = [&] {
        for (std::uint64_t at = 0; !stop; ++at) {
            const std::string key = laws::detail::decimal_key(at * 7 % keys);
            const Epochs<threads::Many>::Pin pin(epochs);
            Tables::Found found;
            const auto hit = tables->find(*published.load(), key, sequence_max, found);
            if (!hit.ok() || !*hit || found.record.cell.value != key) ++wrong;
        }
    };
    std::thread readers[] = {std::thread(read), std::thread(read)};
    for (Sequence round = 1; round < 40; ++round) {
        flush(1 + round * keys);
        while (auto job = tables->plan(*tables->current(), {}, round % 8 == 0)) {
            while (!job->step(4_KiB).value()) {
            }
            install(job->edit());
        }
    }
    stop = true;
    for (std::thread& reader : readers) reader.join();
    epochs.collect();
    CHECK(wrong == 0);
    CHECK(world.files().list("/live").value().size() == tables->stats(*tables->current()).files);
}
