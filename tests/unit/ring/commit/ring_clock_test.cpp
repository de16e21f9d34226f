// The TTL clock of a ring with leaders: nothing revives an expired row, and expiry is no write.
#include <kvilt/backup.hpp>
#include <kvilt/ring/presets.hpp>

#include "../ring.hpp"
#include "faulty_links.hpp"

namespace ring_clock {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
using presets::Mirrored;

struct Fixture {
    Fixture() {
        open();
        store->put("key", "value", {.expires_in = 1h, .sync = true}).value();
    }

    void open(const std::string& directory = "ring") {
        store.emplace(Mirrored::open(directory, {}, world->environment()).value());
    }
    void set_clock_back() { world->clock().set_wall_time(world->clock().wall_time() - 24h); }
    void lose_power() {
        auto next = world->crash(CrashChoice::seeded(1, 0));
        store.reset();
        world = std::move(next);
    }
    void maintain() {
        (void)store->cluster().maintain({.anti_entropy_interval = never, .scrub_interval = never});
        world->run_pending();
    }
    void fill() {
        for (int n = 0; n < 100; ++n) store->put(ring::key(n), std::string(10'000, 'v'), {.expires_in = 1h}).value();
        store->flush().value();
    }
    // Makes the manifests of a closed ring look like those of 0.28.
    void downgrade(const std::string& directory) {
        for (const char* node : {"/node-0", "/node-1", "/node-2"}) {
            auto manifest = detail::engine::Manifest::read(world->environment(), directory + node).value();
            auto state = manifest.state();
            std::erase_if(state.formats, [](const auto& one) { return one.first == detail::engine::replica_format; });
            for (auto& file : state.tables) file.deadlines = {};
            manifest.rewrite(state).value();
        }
    }
    auto& backend() { return detail::BackendAccess::backend(*store); }
    auto& member(std::uint32_t node) { return *backend().node_slot(NodeId{node}).member(); }
    NodeId leader() { return backend().front_coordinator().leader_cache().leader(0)->node; }

    std::unique_ptr<MemoryWorld> world = std::make_unique<MemoryWorld>();
    sim::detail::DeterministicRandom random{1};
    commits::FaultyLinks links{random};
    std::optional<Mirrored> store{};
};

TEST_CASE_FIXTURE(Fixture, "a revealed expiry survives a power loss, a lost disk and a step of the clock") {
    store->cluster().stop(NodeId{2}).value();
    store->sync().value();
    world->clock().advance(2h);
    SUBCASE("by a get") { CHECK_FALSE(store->get("key").value()); }
    SUBCASE("by a scan") { CHECK_FALSE(store->cursor(all()).first().value()); }
    SUBCASE("by a condition") { CHECK(store->put_if_absent("key", "unsynced").value()); }
    SUBCASE("by a compaction") { store->compact().value(); }
    lose_power();
    set_clock_back();
    ring::lose_disk(*world, "ring/node-0");
    open();
    CHECK(store->get("key").value() != "value");
}

TEST_CASE_FIXTURE(Fixture, "new disks and backups get the clock") {
    world->clock().advance(2h);
    CHECK_FALSE(store->get("key").value());
    const Deadline reached = backend().now();
    for (const std::uint32_t node : {0U, 1U, 2U}) {
        store->cluster().faults().crash(NodeId{node}).value();
        ring::lose_disk(*world, "ring/node-" + std::to_string(node));
        store->cluster().rebuild(NodeId{node}).value();
    }
    Backups("backups", world->environment()).add(*store).value();
    lose_power();
    set_clock_back();
    Backups("backups", world->environment()).restore("restored").value();
    for (const char* directory : {"ring", "restored"}) {
        open(directory);
        CHECK(backend().now() >= reached);
    }
}

TEST_CASE_FIXTURE(Fixture, "a backup avoids a replica that has missed the clock, until maintenance has sent it again") {
    links.install(backend());
    links.before = [](detail::ring::OwnedMessage& request) {
        if (request.message().kind == MessageKind::save_clock && request.message().to == NodeId{0})
            request.message().payload = {};
    };
    world->clock().advance(2h);
    CHECK_FALSE(store->get("key").value());
    Backups("backups", world->environment()).add(*store).value();
    maintain();
    CHECK(member(0).metadata().clock_version() == member(1).metadata().clock_version());
    lose_power();
    set_clock_back();
    Backups("backups", world->environment()).restore("restored").value();
    open("restored");
    CHECK_FALSE(store->get("key").value());
}

TEST_CASE_FIXTURE(Fixture, "a disk that returns with a later clock moves the ring's time forward") {
    store->cluster().stop(NodeId{2}).value();
    world->clock().advance(2h);
    CHECK_FALSE(store->get("key").value());
    store.reset();
    set_clock_back();
    ring::lose_disk(*world, "ring/node-0");
    world->inject({.kind = CallKind::open, .call = 1, .os_code = EACCES, .for_ever = true, .path = "node-1/"});
    open();
    CHECK(store->get("key", level::one).value() == "value"); // may be stale
    world->clear_faults();
    store->cluster().start(NodeId{1}).value();
    CHECK_FALSE(store->get("key").value());
}

TEST_CASE_FIXTURE(Fixture, "TTLs keep their length after a step back, also while the ring is closed") {
    set_clock_back();
    store->put("at", "value", {.expires_at = world->clock().wall_time() + 1h}).value();
    CHECK(detail::clock_shift(backend()) == Duration(24h).count());
    store->cluster().stop(NodeId{0}).value(); // keeps a record that is ten seconds ahead
    store.reset();
    world->clock().advance(1s);
    open();
    for (const char* key : {"key", "at"}) CHECK(store->ttl(key).value() == 1h - 1s);
}

TEST_CASE_FIXTURE(Fixture, "no expiry is revealed while the disks cannot record the time") {
    std::string full;
    SUBCASE("all of them") {}
    SUBCASE("one, while another is out") {
        store->cluster().stop(NodeId{2}).value();
        full = "node-1/";
    }
    world->inject({.kind = CallKind::write, .call = 1, .os_code = ENOSPC, .for_ever = true, .path = full});
    world->clock().advance(2h);
    CHECK(store->get("key", level::one).error() == Errc::unavailable);
}

TEST_CASE_FIXTURE(Fixture, "an idle ring reclaims expired values while a disk is out, and otherwise writes no clock") {
    fill();
    store.reset();
    SUBCASE("of this release") {}
    SUBCASE("of a release that did not record their deadlines") { downgrade("ring"); }
    open();
    store->cluster().stop(NodeId{2}).value();
    const std::uint64_t version = member(0).metadata().clock_version();
    for (int minute = 0; minute < 3; ++minute) {
        world->clock().advance(1min);
        maintain();
        CHECK(store->get("key").value() == "value");
    }
    CHECK(member(0).metadata().clock_version() == version);
    CHECK(store->stats().sstable_bytes > 2'000'000);
    const auto position = member(0).serving_group(0)->status().value().position;
    world->clock().advance(2h);
    maintain();
    CHECK(store->stats().sstable_bytes < 100'000);
    CHECK(member(0).serving_group(0)->status().value().position == position);
    store->cluster().start(NodeId{2}).value();
    CHECK(store->cluster().differences().value() == 0);
}

TEST_CASE_FIXTURE(Fixture, "the first TTL after an upgrade rewrites no SSTable") {
    open("old");
    store->put("archive", "value").value();
    store->flush().value();
    store.reset();
    downgrade("old");
    open("old");
    store->put("key", "value", {.expires_in = 1h}).value();
    maintain();
    CHECK(store->stats().compactions == 0);
}

TEST_CASE_FIXTURE(Fixture, "while clients write, the engines learn of a few expired values that nobody reads") {
    store->put("archive", std::string(100'000, 'v')).value();
    store->flush().value();
    store.reset();
    open();
    world->clock().advance(2h);
    store->put("other", "value").value();
    CHECK_FALSE(member(0).replica_store().read_cold(0, "key", [](const Cell&) {}).value());
}

TEST_CASE_FIXTURE(Fixture, "the record of a shutdown on an absent disk does not undo a later expiry") {
    store->put("soon", "value", {.expires_in = 5s, .sync = true}).value();
    auto& metadata = member(2).metadata();
    const std::string settled = backend().ttl_state().clock->source().freeze();
    metadata.save_clock(detail::ring::ClockRecord::encode(metadata.clock_version() + 1, settled)).value();
    store->sync().value();
    lose_power();
    world->inject({.kind = CallKind::open, .call = 1, .os_code = EACCES, .for_ever = true, .path = "node-2/"});
    open();
    CHECK_FALSE(store->get("soon").value());
    lose_power();
    open();
    CHECK_FALSE(store->get("soon").value());
}

TEST_CASE_FIXTURE(Fixture, "a pin that a follower sets late reads at the time of the snapshot") {
    const NodeId late{(leader().number + 1) % 3};
    std::optional<detail::ring::OwnedMessage> delayed;
    links.install(backend());
    links.before = [&](detail::ring::OwnedMessage& request) {
        if (request.message().to != late || request.message().kind == MessageKind::save_clock) return;
        if (request.message().kind == MessageKind::append_write) delayed.emplace(request.message());
        ++request.message().placement_version; // is refused
    };
    bool is_erased = false;
    SUBCASE("after a put") { store->put("other", "value").value(); }
    SUBCASE("after a range erase") {
        store->erase_range(range("k", "l")).value();
        is_erased = true;
    }
    const auto snapshot = store->snapshot();
    world->clock().advance(2h);
    store->compact().value();
    detail::ring::IgnoredReplies ignored;
    member(late.number).receive(delayed.value().message(), ignored);
    links.before = {};
    for (const std::uint32_t other : {1U, 2U})
        store->cluster().faults().crash(NodeId{(late.number + other) % 3}).value();
    CHECK(snapshot.get("key").value().has_value() == !is_erased);
}

TEST_CASE_FIXTURE(Fixture, "an undo record outlives the cell that it holds") {
    auto& replica = member(0).replica_store();
    detail::ring::RangeSet own;
    own.add(replica.stored_range(0).from, *replica.stored_range(0).to);
    const detail::ring::UndoLog undo(replica, own);
    const std::string stamp = std::string(16, '\1') + '\0';
    const Cell newer{.stamp = stamp, .value = "newer"};
    detail::ring::EngineBatch records;
    CHECK(undo.save(records, replica.stored(0, "key"), newer).value());
    records.add(replica.stored(0, "key"), newer);
    write_batch(replica.engine(), records).value();
    world->clock().advance(2h);
    store->compact().value();
    undo.roll_back().value();
    CHECK_FALSE(replica.read_cold(0, "key", [](const Cell&) {}).value());
}

} // namespace ring_clock
