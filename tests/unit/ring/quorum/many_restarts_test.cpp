// Tests vector clocks across many restarts without close(). A key that is always written with its context must stay
// writable.
#include <kvilt/testing/detail/sim/crash_tester.hpp>

#include "../../../from_environment.hpp"
#include "../ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

Sloppy open(MemoryWorld& world) {
    return Sloppy::open("ring", {.partition = {.nodes = 6}}, world.environment()).value();
}

// The context of a key that was written in 265 incarnations of node 0. There is space for a few more.
std::string context_of_many_restarts() {
    std::string vector;
    for (std::uint64_t restart = 1; restart <= 265; ++restart)
        for (const std::uint64_t number : {std::uint64_t{0}, restart, std::uint64_t{1} << 32})
            detail::coding::append_varint(vector, number);
    return detail::ring::bind_context("cart", vector);
}

struct Scenario {
    const char* name;
    bool repairs = false;       // sometimes
    bool replicas_down = false; // the replicas stop before each write, so that fallback nodes take it
    bool erases = false;        // every second write is an erase
    bool via_other_nodes = false;
};

} // namespace

TEST_CASE("a key can be written with its context after each of many restarts") {
    for (const Scenario& scenario :
         {Scenario{.name = "and nobody repairs"}, Scenario{.name = "repairs", .repairs = true},
          Scenario{.name = "fallback nodes", .replicas_down = true}, Scenario{.name = "erases", .erases = true},
          Scenario{.name = "through others", .via_other_nodes = true}}) {
        CAPTURE(scenario.name);
        MemoryWorld world;
        std::string context = context_of_many_restarts();
        constexpr int restarts = 10;
        for (int restart = 1; restart <= restarts; ++restart) {
            Sloppy store = open(world);
            const bool there = restart != 1 && !(scenario.erases && restart % 2 == 1);
            const auto read = store.fetch("cart").value();
            REQUIRE(read.values.size() == there);
            if (restart != 1) context = read.context;
            if (scenario.replicas_down)
                for (const NodeId replica : store.cluster().owners("cart"))
                    store.cluster().faults().crash(replica).value();
            auto via = store.via(NodeId{static_cast<std::uint32_t>(restart % 6)});
            if (scenario.erases && restart % 2 == 0)
                store.erase("cart", {.context = context}).value();
            else if (scenario.via_other_nodes)
                via.put("cart", std::to_string(restart), {.context = context}).value();
            else
                store.put("cart", std::to_string(restart), {.context = context}).value();
            if (scenario.repairs && restart % 5 == 0) store.cluster().repair().value();
        }
        Sloppy store = open(world);
        store.cluster().repair().value();
        const auto last = store.fetch("cart").value();
        CHECK(last.values == (scenario.erases ? std::vector<std::string>{} : std::vector{std::to_string(restarts)}));
        CHECK(last.context.size() < 500);
        CHECK(store.cluster().differences().value() == 0);
    }
}

TEST_CASE("fallback nodes accept a thousand writes of a key and writes without context remain as siblings") {
    MemoryWorld world;
    Sloppy store = open(world);
    const auto replicas = store.cluster().owners("k");
    for (std::size_t round = 1; round <= 3; ++round) {
        for (const NodeId replica : replicas) store.cluster().stop(replica).value();
        store.put("k", "first").value(); // until then, the fallback nodes have nothing to fetch
        for (int write = 0; write < 350; ++write)
            store.put("k", std::to_string(write), {.context = store.fetch("k").value().context}).value();
        store.put("k", "blind").value();
        for (const NodeId replica : replicas) store.cluster().start(replica).value();
        REQUIRE(store.fetch("k").value().values.size() == 2 * round);
    }
}

TEST_CASE("a ring reopens with all nodes and writes after a crash during startup or shutdown") {
    Sloppy::Options options{.log = {.sync = Sync::every_write, .segment_bytes_min = 4096}, .partition = {.nodes = 4}};
    bool written = false;
    const auto check = [&](const sim::detail::CrashState& crash) -> std::string {
        const auto world = crash.world();
        auto store = Sloppy::open("ring", options, world->environment());
        if (!store) return "the ring does not open: " + store.error().message();
        for (const NodeStatus& node : store->cluster().nodes())
            if (!node.is_up) return node.down_reason->message();
        for (int n = 0; n < 10; ++n)
            if (store->get(key(n)).value() != (written ? std::optional(value(n)) : std::nullopt))
                return "a key is wrong";
        return {};
    };
    MemoryWorld world({.file_bytes_max = 1_MiB});
    sim::detail::CrashTester crashes({.every = crash_every(), .only = from_environment("KVILT_CRASH_POINT", 0)}, check);
    const auto watch = [&] { // between two syncs a power loss finds the same
        world.on_call([&](const Call& call) {
            if (call.kind == CallKind::sync && !call.done) crashes.point(world, "before a sync of " + call.path);
        });
    };
    watch();
    for (int run = 0; run < 3; ++run) {
        Sloppy store = Sloppy::open("ring", options, world.environment()).value();
        crashes.unwatch(world);
        for (int n = 0; n < 10 && !written; ++n) store.put(key(n), value(n)).value();
        written = true;
        watch();
        store.close().value();
    }
    crashes.unwatch(world);
    MESSAGE(crashes.points() << " crash points, " << crashes.crash_states() << " crashes");
    CHECK(crashes.violation() == "");
}
