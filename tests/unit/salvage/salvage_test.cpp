// Checks that corrupt data never gets a valid checksum, that corruption cannot make a store grow without bound, and
// that salvage() recovers all intact data.
#include <kvilt/backup.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/map.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../seed.hpp"
#include <chrono>
#include <map>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using Tree = test_stores::MappedTree; // a block cache would hide damage to what has been read
using MappedLog = test_stores::ArtLog;
using Bitcask = test_stores::HashLog;
using Shards = test_stores::MergedShards<test_stores::SharedExpiringLog>;
using Content = std::map<std::string, std::string>;
using Keys = std::set<std::string>;

constexpr int keys = 90;
constexpr MemoryWorld::Options small_files{.file_bytes_max = 4_MiB};

std::string key(int number) { return "key" + std::to_string(1000 + number); }

template <class S>
typename S::Options small() {
    typename S::Options options{.log = {.segment_bytes_min = 4_KiB}};
    if constexpr (S::template has<Capability::sstables>) options.table.block_bytes = 512;
    if constexpr (S::template has<Capability::sharded>) options.partition.shards = 2;
    return options;
}

template <class S>
Result<S> open(MemoryWorld& world, const std::string& directory = "store") {
    return S::open(directory, small<S>(), world.environment());
}

template <class S>
Result<SalvageReport> salvage_store(MemoryWorld& world, const std::string& older_copy = {}) {
    return salvage<S>("store", "saved", small<S>(), {.older_copy = older_copy, .environment = world.environment()});
}

// Three rounds of puts, batches and erases. With SSTables, the first two become runs and the last stays in the WAL.
template <class S>
Content fill(S& store) {
    Content content;
    for (int round = 0; round < 3; ++round) {
        for (int n = 0; n < keys; n += round + 1) {
            const std::string value = "value " + std::to_string(n) + " of round " + std::to_string(round);
            if (round != 0 && n % 5 == round) {
                store.erase(key(n)).value();
                content.erase(key(n));
                continue;
            }
            Batch batch;
            for (int one = n; one < std::min(keys, n + (n % 9 == 0 ? 3 : 1)); ++one)
                batch.put(key(one), content[key(one)] = value);
            store.apply(batch).value();
        }
        if constexpr (S::template has<Capability::sstables>) {
            if (round == 1) {
                store.erase_range(range(key(40), key(44))).value();
                content.erase(content.lower_bound(key(40)), content.lower_bound(key(44)));
            }
            if (round < 2) store.flush().value();
        }
    }
    store.sync().value();
    return content;
}

// The keys for which the store returns something else than `content` has, and no error.
template <class S>
Keys wrong_keys(const S& store, const Content& content) {
    Keys wrong;
    for (int n = 0; n < keys; ++n) {
        const auto found = store.get(key(n));
        const auto wanted = content.find(key(n));
        if (found.ok() && *found != (wanted == content.end() ? std::nullopt : std::optional(wanted->second)))
            wrong.insert(key(n));
    }
    return wrong;
}

Content files_in(MemoryWorld& world, const std::string& directory = "store") {
    Content files;
    const auto names = world.files().list(directory).value();
    for (const std::string& name : names) {
        const std::string path = directory + "/" + name;
        if (name.starts_with("shard-"))
            files.merge(files_in(world, path));
        else if (name != "LOCK" && name != "ballast")
            files[path] = world.contents(path).value();
    }
    return files;
}

// Flips a bit in the last byte of `text`, in the first file of that kind that contains it.
void damage(MemoryWorld& world, const std::string& kind, const std::string& text) {
    for (const auto& [path, bytes] : files_in(world))
        if (const std::size_t at = bytes.find(text); at != bytes.npos && path.contains("/" + kind))
            return world.flip(path, at + text.size() - 1, 8).value();
    FAIL("no file has ", text);
}

void remove_files(MemoryWorld& world, const std::string& kind) {
    for (const auto& [path, bytes] : files_in(world))
        if (path.contains("/" + kind)) world.files().remove(path).value();
}

void check_error(const auto& result, Errc code, const std::string& part = "kvilt::salvage()") {
    REQUIRE_FALSE(result.ok());
    CHECK_MESSAGE(result.error() == code, result.error().message());
    CHECK_MESSAGE(result.error().message().contains(part), result.error().message());
}

// The keys in the block or the frame that contains a byte of an intact file. Uses the index, unlike salvage.
Keys keys_around(Bytes file, std::size_t offset) {
    Keys found;
    if (const auto header = FileHeader::read(file, "log")) {
        LogPosition at{header->number, FileHeader::bytes};
        while (const auto frame = frame_at(file, header->identity, at)) {
            if (at.offset <= offset && offset < frame->end())
                frame->for_each([&](const LogRecord& record) { found.emplace(record.key()); });
            at.offset = std::uint32_t(frame->end());
        }
        return found;
    }
    using namespace kvilt::detail::sstable;
    const auto footer = Footer::read(file.substr(file.size() - std::min(file.size(), Footer::bytes)), file.size());
    if (!footer || offset >= footer->data_bytes) return found;
    IndexView index;
    REQUIRE(index.open(file.substr(footer->index_offset(), footer->index_bytes), footer->data_bytes, false) == nullptr);
    const std::size_t number = index.block_at(offset);
    const BlockHandle handle = index.handle(number);
    const BlockView block(file.substr(handle.offset, index.end(number) - handle.offset - BlockTrailer::bytes),
                          handle.count, handle.skip);
    block.for_each([&](const Record& record) { found.emplace(record.key); });
    return found;
}

// Flips one random bit of those that are in use. Returns the keys that this may cost.
Keys flip_a_bit(MemoryWorld& world, std::uint64_t random, std::string& place) {
    const Content files = files_in(world);
    const auto used = [](const std::string& bytes) { return bytes.find_last_not_of('\0') + 1; };
    std::size_t total = 0;
    for (const auto& [path, bytes] : files) total += used(bytes);
    std::size_t offset = random / 8 % total;
    auto file = files.begin();
    while (offset >= used(file->second)) offset -= used(file++->second);
    world.flip(file->first, offset, static_cast<unsigned char>(1 << random % 8)).value();
    place = file->first + " at " + std::to_string(offset) + ", bit " + std::to_string(random % 8);
    return keys_around(file->second, offset);
}

// A copy that was reported as made has no damage and no wrong value.
template <class S>
void check_copy(MemoryWorld& world, const std::string& directory, const Content& content) {
    const S copy = open<S>(world, directory).value();
    REQUIRE(copy.verify().ok());
    REQUIRE(wrong_keys(copy, content).empty());
}

struct Account {
    std::int32_t id = 0;
    std::string owner{};
};
std::vector<int> digits_of_id(const Account& account) { return {account.id / 10, account.id % 10}; }
using Accounts = Table<Account, PrimaryKey<&Account::id>, kvilt::Index<&Account::owner>,
                       kvilt::Index<kvilt::computed<"digits", 1, digits_of_id>>>;

} // namespace

TEST_CASE("salvage rebuilds prefix-compressed keys and loses only those in the damaged block") {
    MemoryWorld world(small_files);
    Content content;
    Tree store = open<Tree>(world).value();
    for (int n = 0; n < keys; ++n) {
        const std::string url = "https://www.example.com/" + key(n);
        store.put(url, content[url] = "value " + std::to_string(n)).value();
    }
    store.flush().value();
    store.close().value();
    for (const auto& [path, bytes] : files_in(world))
        if (path.contains("/table-"))
            for (const std::string& lost : keys_around(bytes, bytes.find("value 45"))) content.erase(lost);
    REQUIRE(content.size() > keys / 2);
    damage(world, "table-", "value 45");
    CHECK(salvage_store<Tree>(world).value().losses.size() == 1);
    const Tree saved = open<Tree>(world, "saved").value();
    Content found;
    for (const auto [url, value] : saved.scan(all())) found.emplace(url, value);
    CHECK(found == content);
}

TEST_CASE_TEMPLATE("a flipped bit never gets a valid checksum and salvage recovers every key outside its block", S,
                   Tree, Bitcask, Shards) {
    const std::uint64_t flips = from_environment("KVILT_FLIPS", 24);
    std::uint64_t noticed = 0;
    for (std::uint64_t flip = 0; flip < flips; ++flip) {
        MemoryWorld world(small_files);
        S store = open<S>(world).value();
        const Content content = fill(store);
        REQUIRE(wrong_keys(store, content).empty()); // from here on, reads trust the blocks
        Backups backups("backups", world.environment());
        if (flip % 2 == 0) backups.add(store).value();
        std::string place;
        const Keys at_risk = flip_a_bit(world, mix(seed(), flip), place);
        INFO("KVILT_SEED=", seed(), ", flip ", flip, ": ", place);

        const auto back_up_and_restore = [&](const std::string& directory) {
            if (const auto added = backups.add(store); !added) return check_error(added, Errc::corruption);
            backups.keep_last(1).value();
            backups.restore(directory).value();
            check_copy<S>(world, directory, content);
        };
        if (flip % 3 == 0) back_up_and_restore("before");
        noticed += !store.compact();
        back_up_and_restore("after");
        static_cast<void>(store.close());
        auto read_only = small<S>();
        read_only.read_only = true;
        if (const auto again = S::open("store", read_only, world.environment()))
            REQUIRE(wrong_keys(*again, content).empty());

        const Content before = files_in(world);
        const SalvageReport report = salvage_store<S>(world).value();
        REQUIRE(files_in(world) == before);
        const S saved = open<S>(world, "saved").value();
        REQUIRE(saved.verify().ok());
        for (const std::string& wrong : wrong_keys(saved, content)) {
            INFO(wrong, " in ", report.to_string());
            REQUIRE(at_risk.contains(wrong));
            REQUIRE(report.may_be_stale(wrong));
        }
    }
    MESSAGE("compaction met the damage after ", noticed, " of ", flips, " flips");
}

TEST_CASE("compaction reverifies a previously read block and later reads report the corruption too") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    REQUIRE(wrong_keys(store, fill(store)).empty());
    damage(world, "table-", "value 67 of round 0");
    check_error(store.compact(), Errc::corruption);
    check_error(store.get(key(67)), Errc::corruption);
}

TEST_CASE_TEMPLATE("nothing copies a corrupt record out of a mapped WAL", S, Tree, MappedLog) {
    MemoryWorld world(small_files);
    S store = open<S>(world).value();
    fill(store);
    damage(world, "log-", "value 30 of round 2");
    SUBCASE("flush or cleaning") { check_error(store.compact(), Errc::corruption); }
    SUBCASE("checkpoint") { check_error(store.checkpoint("copy"), Errc::corruption); }
    SUBCASE("backup") { check_error(Backups("backups", world.environment()).add(store), Errc::corruption); }
    check_error(store.verify(), Errc::corruption);
}

TEST_CASE("a flush detects corruption that occurs while it runs") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    fill(store);
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::create && call.done && call.path.contains("table-"))
            damage(world, "log-", "value 30 of round 2");
    });
    check_error(store.flush(), Errc::corruption);
    world.on_call({});
}

TEST_CASE("a flush does not follow a corrupt version link") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    store.put("key", "old").value();
    const auto snapshot = store.snapshot();
    store.put("key", "new").value();
    const std::size_t record = world.contents("store/log-000001").value().find("keynew") - LogRecord::header_bytes;
    world.flip("store/log-000001", record + 5, 1).value();
    check_error(store.flush(), Errc::corruption, "reopen the store");
}

TEST_CASE("copy() fails if values were corrupted before or during the copy") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    REQUIRE(wrong_keys(store, fill(store)).empty());
    Tree target = open<Tree>(world, "target").value();
    SUBCASE("before") {
        damage(world, "table-", "value 67 of round 0");
        check_error(copy(store, target), Errc::corruption);
        CHECK_FALSE(target.get(key(67)).value());
    }
    SUBCASE("during") {
        int parts = 0;
        CopyOptions options{.memory_bytes_max = 1_KiB};
        options.on_progress = [&](const auto&) {
            if (parts++ == 0) damage(world, "table-", "value 67 of round 0");
        };
        check_error(copy(store, target, options), Errc::corruption, "start over with an empty store");
    }
}

TEST_CASE("a checkpoint verifies the SSTables that it cannot link") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    fill(store);
    damage(world, "table-", "value 67 of round 0");
    world.inject({.kind = CallKind::link, .os_code = EXDEV, .for_ever = true});
    check_error(store.checkpoint("copy"), Errc::corruption, "store/table-");
}

TEST_CASE_TEMPLATE("a store that cannot reclaim space because of corruption rejects writes and reports why", S, Tree,
                   MappedLog) {
    MemoryWorld world(small_files);
    auto options = small<S>();
    if constexpr (S::template has<Capability::sstables>) options.memtable.bytes_max = 64_KiB;
    S store = S::open("store", options, world.environment()).value();
    fill(store);
    const std::string kind = S::template has<Capability::sstables> ? "table-" : "log-";
    damage(world, kind, "value 67 of round 0");
    Result<void> written;
    int puts = 0;
    while (written && ++puts < 5'000) written = store.put(key(puts % keys), std::string(1'000, 'v'));
    CHECK(puts < 5'000);
    check_error(store.put("a", "b"), Errc::read_only);
    CHECK_FALSE(store.stats().writable);
    CHECK(store.stats().last_error.contains("kvilt::salvage()"));
    CHECK(store.sync());
    check_error(store.resume(), Errc::corruption);
    SUBCASE("until the corruption is gone") {
        damage(world, kind, "value 67 of round 8");
        store.resume().value();
        store.put("a", "b").value();
        store.compact().value();
    }
    SUBCASE("and close() persists acknowledged writes") {
        check_error(store.close(), Errc::read_only);
        const auto after = world.crash(CrashChoice::nothing_unsynced());
        salvage_store<S>(*after).value();
        CHECK(open<S>(*after, "saved").value().get(key((puts - 1) % keys)).value() == std::string(1'000, 'v'));
    }
}

TEST_CASE("a persistent I/O error in compaction also makes the store reject writes") {
    MemoryWorld world(small_files);
    Tree store = Tree::open("store", {.memtable = {.bytes_max = 64_KiB}}, world.environment()).value();
    world.on_call([&](const Call& call) { // without a frozen memtable, a new file is the output of a compaction
        if (call.kind == CallKind::create && call.path.contains("table-") && store.stats().frozen_memtables == 0)
            world.inject({.kind = CallKind::write, .for_ever = true, .path = call.path});
    });
    Result<void> written;
    for (int n = 0; written && n < 2'000; ++n) written = store.put(key(n * 7 % keys), std::string(4'000, 'v'));
    world.on_call({});
    check_error(written, Errc::read_only);
    CHECK(store.stats().sstable_bytes < 2_MiB);
    store.resume().value();
    CHECK(store.compact());
}

TEST_CASE("salvage recovers the SSTables of a store with a corrupt WAL and names the commit") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    Content content = fill(store);
    store.flush().value();
    for (int n = 0; n < 3; ++n) store.put(key(n), "latest " + std::to_string(n)).value();
    const Sequence last = store.stats().sequence;
    check_error(salvage_store<Tree>(world), Errc::locked, "LOCK");
    store.close().value();
    damage(world, "log-", "latest 1");
    check_error(open<Tree>(world), Errc::corruption);

    const SalvageReport report = salvage_store<Tree>(world).value();
    REQUIRE(report.losses.size() == 1);
    CHECK(report.losses[0].first_commit == last - 1);
    CHECK(report.losses[0].last_commit == last - 1);
    CHECK(report.losses[0].probable_keys == std::vector{key(1)});
    content[key(0)] = "latest 0";
    content[key(2)] = "latest 2";
    CHECK(report.entries == content.size());
    check_copy<Tree>(world, "saved", content);
}

TEST_CASE_TEMPLATE("salvage works without a manifest", S, Tree, Bitcask, Shards) {
    MemoryWorld world(small_files);
    S store = open<S>(world).value();
    Content content = fill(store);
    store.close().value();
    bool lost = false;
    SUBCASE("nothing is lost") {}
    SUBCASE("without CURRENT") { remove_files(world, "CURRENT"); }
    SUBCASE("with corrupt headers") {
        for (const auto& [path, bytes] : files_in(world))
            if (path.contains("/manifest-") || path.contains("/log-")) world.flip(path, 13, 1).value();
    }
    SUBCASE("without any manifest") {
        remove_files(world, "manifest-");
        lost = true;
    }
    const SalvageReport report = salvage_store<S>(world).value();
    CHECK_MESSAGE(report.losses.empty() != lost, report.to_string());
    S saved = open<S>(world, "saved").value();
    for (const std::string& wrong : wrong_keys(saved, content)) // only the manifest knew of the erased range
        CHECK((lost && range(key(40), key(44)).contains(wrong)));
    saved.put("a", "b").value();
    saved.compact().value();
    CHECK(saved.verify().ok());
}

TEST_CASE("salvage reports the keys of a missing or damaged SSTable") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    const Content content = fill(store);
    store.compact().value();
    store.close().value();
    const auto [path, bytes] = *files_in(world).rbegin();
    std::size_t lost_max = content.size();
    SUBCASE("missing") { world.files().remove(path).value(); }
    SUBCASE("truncated") {
        world.truncate(path, bytes.size() / 2).value();
        lost_max = content.size() * 2 / 3;
    }
    SUBCASE("a bad sector") {
        world.on_call([&world, file = path](const Call& call) {
            if (!call.done || call.path != file || call.bytes != detail::sstable::Footer::bytes) return;
            // The read after the footer fails, and then the third of its sectors.
            for (const std::uint64_t read : {1U, 4U})
                world.inject({.kind = CallKind::read, .call = read, .path = file});
        });
        lost_max = content.size() / 3;
    }
    const SalvageReport report = salvage_store<Tree>(world).value();
    world.on_call({});
    const Keys wrong = wrong_keys(open<Tree>(world, "saved").value(), content);
    CHECK((!wrong.empty() && wrong.size() <= lost_max));
    for (const auto& [one, value] : content) CHECK(report.may_be_stale(one) == wrong.contains(one));
}

TEST_CASE("salvage notices a manifest that has lost its last edits") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    Content content = fill(store);
    const auto [path, older] = *files_in(world).lower_bound("store/manifest");
    store.put(key(1), content[key(1)] = "flushed later").value();
    store.compact().value();
    store.close().value();
    world.replace(path, older).value();
    CHECK(salvage_store<Tree>(world).value().losses.front().kind == SalvageLoss::Kind::manifest);
    check_copy<Tree>(world, "saved", content);
}

TEST_CASE("salvage keeps TTLs and reports a partially lost cross-shard commit") {
    MemoryWorld world(small_files);
    Shards store = open<Shards>(world).value();
    Batch batch;
    for (int n = 0; n < 8; ++n) batch.put(key(n), "together " + std::to_string(n));
    store.apply(batch).value();
    store.put("session", "open", {.expires_in = std::chrono::hours(1)}).value();
    store.close().value();
    damage(world, "log-", "together 3");
    const SalvageReport report = salvage_store<Shards>(world).value();
    REQUIRE(report.losses.size() == 2);
    CHECK(report.losses[1].kind == SalvageLoss::Kind::partial_commit);
    CHECK(report.losses[1].shard != report.losses[0].shard);
    const Shards saved = open<Shards>(world, "saved").value();
    CHECK(saved.get("session").value() == "open");
    world.clock().advance(2h);
    CHECK_FALSE(saved.get("session").value());
}

TEST_CASE("salvage refuses to write TTLs into a store without TTL support") {
    using WithoutTtl = test_stores::HashShards<test_stores::ArtLog>;
    MemoryWorld world(small_files);
    Shards store = open<Shards>(world).value();
    store.put("session", "open", {.expires_in = std::chrono::hours(1)}).value();
    store.close().value();
    SUBCASE("the files are marked as having TTLs") {}
    SUBCASE("only the record has a TTL") {
        for (const auto& [path, bytes] : files_in(world))
            if (!path.contains("/log-")) world.files().remove(path).value();
    }
    const auto report = salvage_store<WithoutTtl>(world);
    REQUIRE_FALSE(report);
    CHECK(report.error().code == Errc::incompatible);
    CHECK(report.error().message().contains("conflict::Expiring"));
}

TEST_CASE("salvage leaves indexes consistent and no new collection adopts old rows") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    {
        auto accounts = Accounts::open(store, "accounts").value();
        for (int n = 0; n < keys; ++n) accounts.put({n, "owner of " + key(n)}).value();
    }
    store.compact().value();
    store.checkpoint("older").value();
    const auto [path, bytes] = *files_in(world).rbegin(); // the checkpoint must not share the damage
    store.close().value();
    world.files().remove(path).value();
    world.replace(path, bytes).value();
    const auto rows_after = [&](const std::string& older_copy) {
        const SalvageReport report = salvage_store<Tree>(world, older_copy).value();
        Tree saved = open<Tree>(world, "saved").value();
        return std::pair(Accounts::open(saved, "accounts").value().verify().value(), report);
    };
    SUBCASE("rows are lost") {
        damage(world, "table-", "\x10owner of " + key(50)); // with its length, as the row has it and the index does not
        const auto [rows, report] = rows_after({});
        CHECK((rows > keys / 2 && rows < keys));
        CHECK(report.reindexed_tables == std::vector<std::string>{"accounts"});
        CHECK(report.losses.front().collections == report.reindexed_tables);
    }
    SUBCASE("the catalogue is lost with its copy") {
        damage(world, "table-", "accounts");
        remove_files(world, "KVILT-CATALOGUE");
        CHECK(salvage_store<Tree>(world).value().losses.back().kind == SalvageLoss::Kind::catalogue);
        Tree saved = open<Tree>(world, "saved").value();
        check_error(Accounts::open(saved, "accounts"), Errc::corruption, "abandon_lost_collections");
        saved.close().value();
        const auto rows_with = [&](const std::string& to, SalvageOptions options) {
            options.environment = world.environment();
            salvage<Tree>("saved", to, {}, options).value();
            Tree again = open<Tree>(world, to).value();
            return Accounts::open(again, "accounts").value().verify().value();
        };
        CHECK(rows_with("abandoned", {.abandon_lost_collections = true}) == 0);
        CHECK(rows_with("recovered", {.older_copy = "older"}) > keys / 2);
    }
    SUBCASE("and an older copy has it") {
        damage(world, "table-", "accounts");
        remove_files(world, "KVILT-CATALOGUE");
        CHECK(rows_after("older").first > keys / 2);
    }
}

TEST_CASE("salvage rejects invalid requests before creating anything") {
    MemoryWorld world(small_files);
    const SalvageOptions options{.environment = world.environment()};
    Tree store = open<Tree>(world).value();
    fill(store);
    Backups("backups", world.environment()).add(store).value();
    store.close().value();
    check_error(salvage<Tree>("store", "store/saved", {}, options), Errc::invalid_argument, "inside");
    check_error(salvage<Tree>("store", "backups", {}, options), Errc::exists, "not empty");
    check_error(salvage<Tree>("backups", "saved", {}, options), Errc::not_found, "contains no store files");
    check_error(salvage<Tree>("backups/000001", "saved", {}, options), Errc::incompatible, "is a backup");
    check_error(salvage_store<Shards>(world), Errc::incompatible, "composition");
    remove_files(world, "manifest-");
    check_error(salvage_store<Bitcask>(world), Errc::incompatible, "has SSTables");
    CHECK_FALSE(world.files().exists("saved").value());
}

TEST_CASE("salvage reports the commits of a WAL segment that is missing or overwritten") {
    MemoryWorld world(small_files);
    auto options = small<Bitcask>();
    options.log.segment_bytes_max = 4_KiB;
    Bitcask store = Bitcask::open("store", options, world.environment()).value();
    Content content;
    for (int n = 0; n < keys; ++n) store.put(key(n), content[key(n)] = std::string(100, 'v')).value(); // commit n + 1
    store.close().value();
    const std::string path = "store/log-000002";
    SUBCASE("missing") { world.files().remove(path).value(); }
    SUBCASE("overwritten") { world.replace(path, std::string(4_KiB, 'x')).value(); }
    const SalvageReport report = salvage_store<Bitcask>(world).value();
    const Keys wrong = wrong_keys(open<Bitcask>(world, "saved").value(), content);
    REQUIRE_FALSE(report.losses.empty());
    const SalvageLoss& loss = report.losses.front();
    CHECK(loss.kind == SalvageLoss::Kind::commits);
    Keys reported;
    for (Sequence commit = loss.first_commit; commit <= std::min<Sequence>(loss.last_commit, keys); ++commit)
        reported.insert(key(static_cast<int>(commit) - 1));
    CHECK((!wrong.empty() && wrong.size() < keys / 2));
    CHECK(reported == wrong);
}

TEST_CASE("salvage reports zeroed commits that were durable when the store was last opened") {
    MemoryWorld world(small_files);
    Bitcask store = open<Bitcask>(world).value();
    for (int n = 0; n < 3; ++n) store.put(key(n), "value").value();
    store.close().value();
    store = open<Bitcask>(world).value();
    const auto after = world.kill(); // so the manifest does not list the segment as sealed
    std::string bytes = after->contents("store/log-000001").value();
    const std::size_t last_frame = bytes.find(key(2)) - LogRecord::header_bytes - Frame::header_bytes;
    std::fill(bytes.begin() + static_cast<std::ptrdiff_t>(last_frame), bytes.end(), '\0');
    after->replace("store/log-000001", bytes).value();
    const SalvageReport report = salvage_store<Bitcask>(*after).value();
    CHECK(report.entries == 2);
    REQUIRE(report.losses.size() == 1);
    CHECK(report.losses[0].first_commit == 3);
}

TEST_CASE("salvage applies a range tombstone to older keys only") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    Content content;
    for (int n = 0; n < keys; ++n) store.put(key(n), content[key(n)] = "old").value();
    SUBCASE("in the WAL") {}
    SUBCASE("in an SSTable") { store.flush().value(); }
    store.erase_range(range(key(5), key(85))).value(); // too many keys for point tombstones
    content.erase(content.lower_bound(key(5)), content.lower_bound(key(85)));
    store.put(key(20), content[key(20)] = "written afterwards").value();
    store.close().value();
    const SalvageReport report = salvage_store<Tree>(world).value();
    CHECK(report.losses.empty());
    CHECK(report.entries == content.size());
    check_copy<Tree>(world, "saved", content);
}

TEST_CASE("salvage does not mistake a file of a newer format for a damaged one") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    fill(store);
    store.close().value();
    std::string kind;
    SUBCASE("a WAL segment") { kind = "/log-"; }
    SUBCASE("an SSTable") { kind = "/table-"; }
    for (auto [path, bytes] : files_in(world)) {
        if (!path.contains(kind)) continue;
        if (auto header = FileHeader::read(bytes, "log")) {
            ++header->version;
            header->write(bytes.data(), "log");
        } else if (kind == "/table-") {
            const std::size_t at = bytes.size() - detail::sstable::Footer::bytes;
            auto footer = detail::sstable::Footer::read(Bytes(bytes).substr(at), bytes.size()).value();
            footer.format_version = detail::sstable::version_with_groups + 1;
            bytes.resize(at);
            footer.append_to(bytes);
        }
        world.replace(path, bytes).value();
    }
    check_error(salvage_store<Tree>(world), Errc::incompatible, "newer version");
}

TEST_CASE("salvage infers the layout of a sharded store from its shards if the root manifest is lost") {
    MemoryWorld world(small_files);
    auto options = small<Shards>();
    options.partition.shards = 3;
    Shards::open("store", options, world.environment()).value().close().value();
    const auto formats = detail::salvage::stored_formats(world.environment(), "store").value();
    for (const auto& [path, bytes] : files_in(world))
        if (!path.contains("/shard-")) world.files().remove(path).value();
    CHECK_FALSE(formats.empty());
    CHECK(detail::salvage::stored_formats(world.environment(), "store").value() == formats);
    remove_files(world, "manifest-");
    check_error(salvage_store<Shards>(world), Errc::incompatible, "more shards than expected");
}

TEST_CASE("salvage rejects an older copy that has no catalogue") {
    MemoryWorld world(small_files);
    Tree store = open<Tree>(world).value();
    store.checkpoint("older").value();
    {
        auto accounts = Accounts::open(store, "accounts").value();
        for (int n = 0; n < keys; ++n) accounts.put({n, "owner of " + key(n)}).value();
    }
    store.compact().value();
    store.close().value();
    damage(world, "table-", "accounts");
    remove_files(world, "KVILT-CATALOGUE");
    check_error(salvage_store<Tree>(world, "older"), Errc::not_found, "older has no maps or tables");
}

TEST_CASE("a salvage report describes each loss in one line and escapes binary keys") {
    using Lost = SalvageLoss::Kind;
    SalvageReport report{.entries = 7, .reindexed_tables = {"accounts"}};
    report.losses = {{.kind = Lost::blocks, .file = "t", .offset = 512, .keys = {std::string("a\0", 2), "b\"\xff"}},
                     {.kind = Lost::commits,
                      .file = "l",
                      .first_commit = 4,
                      .last_commit = sequence_max,
                      .probable_keys = {"x", "y"}},
                     {.kind = Lost::commits, .file = "l", .offset = 64},
                     {.kind = Lost::partial_commit,
                      .file = "l",
                      .keys = {"a", std::string("c\0", 2)},
                      .first_commit = 2,
                      .last_commit = 3},
                     {.kind = Lost::catalogue, .file = "store"}};
    CHECK(report.to_string() == R"(7 entries were copied; these keys are lost or may be stale:
t at offset 512: unreadable blocks; keys above "a" below "b\x22\xff"
l at offset 0: unreadable commits 4 and later; any key, probably "x" "y"
l at offset 64: unreadable records that log cleaning had moved; any key
l at offset 0: commits 2 to 3 were copied, but their part in another shard is lost; keys from "a" through "c"
store: catalogue entries of maps or tables are lost, so their rows cannot be opened: )"
                                R"(salvage the store again with an older copy, such as a restored backup
the indexes of table accounts will be rebuilt when the program opens it
)");
}
