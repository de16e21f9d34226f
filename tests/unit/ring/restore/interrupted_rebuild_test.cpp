// Wherever a crash interrupts a rebuild, the node is either whole or known to be incomplete.
#include <kvilt/destroy.hpp>

#include "../../../from_environment.hpp"
#include "../../../rings.hpp"
#include "../ring.hpp"

namespace interrupted_rebuild {

using namespace ring;

constexpr int rows = 30;
constexpr NodeId rebuilt{2};

template <class Store>
Store open(MemoryWorld& world) {
    auto options = small<Store>();
    options.partition.nodes = {{.directory = "disk0"}, {.directory = "disk1"}, {.directory = "disk2"}};
    return Store::open("ring", options, world.environment()).value();
}

template <class Store>
void check_heals(MemoryWorld& world) {
    Store store = open<Store>(world);
    if (const auto started = store.cluster().start(rebuilt); !started)
        CHECK_MESSAGE(started.error().message().contains("rebuild did not finish"), started.error().message());
    for (int round = 0; round < 4 && !store.cluster().health().empty(); ++round) {
        world.clock().advance(1min);
        store.cluster().maintain({.time_max = never, .anti_entropy_interval = never});
    }
    for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
    CHECK_FALSE(world.files().exists("disk2/KVILT-REBUILDING").value());
    for (const NodeId other : {NodeId{0}, NodeId{1}}) store.cluster().stop(other).value();
    for (int n = 0; n < rows; ++n) CHECK(store.get(key(n), {.level = ConsistencyLevel::one}).value() == value(n));
}

TEST_CASE_TEMPLATE("maintenance finishes a rebuild after a crash at any point", Store, presets::Mirrored,
                   presets::DynamoDb, documented::ReadmeRing) {
    MemoryWorld world;
    Store store = open<Store>(world);
    for (int n = 0; n < rows; ++n) {
        store.put(key(n), value(n)).value();
        if (n % 10 == 5) store.flush().value();
    }
    store.sync().value();

    std::vector<std::unique_ptr<MemoryWorld>> crashes;
    world.on_call([&, calls = std::uint64_t{0}](const Call& call) mutable {
        if (!call.done || !call.path.starts_with("disk2") || call.kind == CallKind::read) return;
        if (call.kind != CallKind::remove && ++calls % crash_every() != 0) return;
        crashes.push_back(world.kill());
        crashes.push_back(world.crash(CrashChoice::seeded(crashes.size(), 50)));
    });
    store.cluster().rebuild(rebuilt).value();
    world.on_call({});

    REQUIRE(crashes.size() > 20);
    for (const auto& crashed : crashes) check_heals<Store>(*crashed);
}

TEST_CASE("a marker that an earlier release has left behind condemns no node") {
    MemoryWorld world;
    auto store = open<presets::Mirrored>(world);
    store.cluster().stop(rebuilt).value();
    world.files().open("disk2/KVILT-REBUILDING", OpenMode::create).value();
    SUBCASE("CURRENT is damaged") { world.flip("disk2/CURRENT", 12, 0x40).value(); }
    SUBCASE("CURRENT is lost after the next start") {
        store.cluster().start(rebuilt).value();
        store.cluster().stop(rebuilt).value();
        world.files().remove("disk2/CURRENT").value();
    }
    CHECK(store.cluster().start(rebuilt).error() == Errc::corruption);
}

TEST_CASE("no copy of the data is left behind by a rebuild or a repair that was killed") {
    MemoryWorld world;
    auto store = open<presets::Mirrored>(world);
    for (int n = 0; n < rows; ++n) store.put(key(n), value(n)).value();
    store.flush().value();
    SUBCASE("rebuild") {}
    SUBCASE("repair") {
        const auto names = world.files().list("disk2").value();
        for (const std::string& name : names)
            if (const std::string path = "disk2/" + name; name.starts_with("table-"))
                world.flip(path, world.contents(path).value().find(value(7)), 1).value();
    }
    std::vector<std::unique_ptr<MemoryWorld>> kills;
    world.on_call([&](const Call& call) {
        if (call.done && call.path.starts_with("disk2") &&
            (call.kind == CallKind::remove || call.kind == CallKind::rename))
            kills.push_back(world.kill());
    });
    store.cluster().rebuild(rebuilt).value();
    world.on_call({});

    REQUIRE(kills.size() > 3);
    const auto count_files = [](MemoryWorld& in, const char* path) {
        return in.files().list(path).value_or(std::vector<std::string>()).size();
    };
    for (const auto& killed : kills) {
        const auto reopened = killed->kill();
        if (open<presets::Mirrored>(*reopened).cluster().nodes().back().is_up)
            CHECK(count_files(*reopened, "disk2/KVILT-REPAIR") == 0);
        destroy("ring", {.node_directories = {"disk0", "disk1", "disk2"}, .environment = killed->environment()})
            .value();
        CHECK(count_files(*killed, "disk2/KVILT-REPAIR") == 0);
        CHECK(count_files(*killed, "disk2") == 0);
    }
}

} // namespace interrupted_rebuild
