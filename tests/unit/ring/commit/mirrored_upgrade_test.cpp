// upgrade() on presets::Mirrored is atomic, whichever nodes, messages or unsynced writes are lost during it.
#include "../../../from_environment.hpp"
#include "../../collections/two_versions.hpp"
#include "../ring.hpp"
#include "faulty_links.hpp"

namespace mirrored_upgrade {

using namespace kvilt;
using namespace kvilt::testing;
using namespace two_versions;
using presets::Mirrored;

struct Fixture {
    explicit Fixture(std::uint64_t round = 0) : random(mix(from_environment("KVILT_SEED", 1), round)) {
        links.install(ring);
        fill(db);
    }

    MemoryWorld world{};
    sim::detail::DeterministicRandom random;
    commits::FaultyLinks links{random};
    Mirrored store = Mirrored::open("store", {}, world.environment()).value();
    kvilt::detail::BackendIn<Mirrored>& ring = kvilt::detail::BackendAccess::backend(store);
    Database db = std::move(store);
};

// Checks that one version sees all data, and that the upgrade can be finished. Returns whether it had been published.
bool check_versions(Database& db) {
    const bool is_old = check_old_version(db);
    check_new_version(db);
    return !is_old;
}

TEST_CASE("after a power loss during an upgrade of Mirrored one version sees all data") {
    const std::uint64_t every = from_environment("KVILT_UPGRADE_CRASH_EVERY", 3);
    Fixture f;
    std::vector<std::unique_ptr<MemoryWorld>> images;
    std::uint64_t writes = 0;
    f.world.on_call([&](const Call& call) {
        if (!call.done || call.kind != CallKind::write || ++writes % every != 0) return;
        images.push_back(f.world.crash(CrashChoice::seeded(f.random.below(1'000'000), 80)));
        images.push_back(f.world.kill());
    });
    new_version(f.db).value();
    f.world.on_call({});
    std::set<bool> outcomes;
    for (const auto& image : images) {
        Database db = Mirrored::open("store", {}, image->environment()).value();
        outcomes.insert(check_versions(db));
    }
    CHECK(outcomes.size() == 2);
}

TEST_CASE("after a failover or a partition during an upgrade of Mirrored one version sees all data") {
    const std::uint64_t every = from_environment("KVILT_UPGRADE_CRASH_EVERY", 3);
    std::set<bool> outcomes;
    for (const std::uint32_t lost : {1U, 2U})
        for (std::uint64_t point = 1;; point += every) {
            INFO(lost, " nodes lost at message ", point);
            Fixture f;
            const NodeId leader = f.ring.front_coordinator().leader_cache().leader(0)->node;
            std::uint64_t messages = 0;
            f.links.after = [&](const Message& sent) {
                if (sent.kind == MessageKind::read || ++messages != point) return;
                for (std::uint32_t n = 0; n < lost; ++n)
                    f.ring.network().cut(f.ring.front(), {(leader.number + n) % 3});
            };
            const bool has_succeeded = new_version(f.db).has_value();
            f.links.after = {};
            if (messages < point) break;
            auto admin = cluster_of(f.db).value();
            admin.faults().heal_all();
            if (lost == 1) admin.faults().crash(leader).value();
            const bool is_published = check_versions(f.db);
            CHECK((is_published || !has_succeeded));
            outcomes.insert(is_published);
        }
    CHECK(outcomes.size() == 2);
}

TEST_CASE("after an upgrade of Mirrored has lost random messages one version sees all data") {
    for (std::uint64_t round = 0; round < 10 * from_environment("KVILT_CAMPAIGN", 1); ++round) {
        CAPTURE(round);
        Fixture f(round);
        f.links.loss_percent = static_cast<unsigned>(1 + round % 10);
        const bool has_succeeded = new_version(f.db).has_value();
        f.links.loss_percent = 0;
        for (int late = 0; late < 5; ++late) f.links.deliver_late();
        CHECK((check_versions(f.db) || !has_succeeded));
    }
}

TEST_CASE("a failed upgrade of Mirrored changes none of its collections") {
    MemoryWorld world;
    Mirrored store = Mirrored::open("store", {}, world.environment()).value();
    for (const char* name : {"first", "second"}) Numbers::open(store, name).value().put(1, 5).value();
    for (const bool fails : {true, false}) {
        const auto add = migration<2>([&](int number, Transaction<Mirrored>& t) -> Result<int> {
            t.put("migrated", "yes");
            if (fails) return failure(Errc::full, "test");
            return number + t.in(Numbers::declare("first")).get(1).value().value();
        });
        const auto opened = upgrade(store, Numbers::declare("first", migration<1>([](int n) { return 100 * n; })),
                                    Numbers::declare("second", add.uses(Numbers::declare("first"), plain_keys)));
        REQUIRE(opened.has_value() != fails);
        CHECK(store.contains("migrated").value() != fails);
        if (fails)
            CHECK(Numbers::open(store, "first").value().get(1).value() == 5);
        else
            CHECK(std::get<1>(*opened).get(1).value() == 505);
    }
}

} // namespace mirrored_upgrade
