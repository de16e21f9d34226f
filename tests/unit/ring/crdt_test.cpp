// Tests CRDT counters and sets on a ring whose nodes crash, restart and are partitioned.
#include <kvilt/ring/crdt.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include "../seed.hpp"
#include "isolation/slow_world.hpp"
#include <array>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

using Shop =
    assemble<memtable::Art<threads::Many>, log::Written, table::None, partition::ScatterGather<partition::Ring<16>>,
             replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::Crdt>;

// Every acknowledged change survives a power loss.
Shop open(MemoryWorld& world) {
    auto options = small<Shop>();
    options.log.sync = Sync::every_write;
    return Shop::open("ring", options, world.environment()).value();
}

// What must be in a set at the end.
struct Item {
    enum class Presence { no, maybe, yes };
    Presence presence = Presence::no;
    bool everywhere = true; // whether each replica has all inserts of it
};

// Random changes through all nodes, amid faults.
class Shopping {
public:
    explicit Shopping(std::uint64_t run_seed) : random_(run_seed), store_(open(*world_)) {}

    void run() {
        for (int step = 0; step < 80; ++step) act();
        heal();
        CHECK(store_->cluster().differences().value() == 0);
        const std::int64_t rest = Counters(*store_).get("likes").value() - acknowledged_;
        CHECK(sums_of_unknown_.contains(rest));
        const auto found = Sets(*store_).get("cart").value();
        CHECK(std::is_sorted(found.begin(), found.end()));
        for (std::size_t n = 0; n < items_.size(); ++n) {
            CAPTURE(n);
            const bool there = std::binary_search(found.begin(), found.end(), std::to_string(n));
            if (items_[n].presence != Item::Presence::maybe)
                CHECK(there == (items_[n].presence == Item::Presence::yes));
        }
        store_->cluster().repair().value(); // adds up parts of the counter, and changes no value
        CHECK(Counters(*store_).get("likes").value() - acknowledged_ == rest);
        CHECK(Sets(*store_).get("cart").value() == found);
    }

    std::size_t unknown() const noexcept { return unknown_; }
    std::size_t acknowledged() const noexcept { return changes_; }

private:
    void act() {
        const NodeId node{static_cast<std::uint32_t>(random_.below(5))};
        switch (random_.below(12)) {
        case 0: // a node dies, and nothing of its disk is lost
            store_->cluster().faults().crash(node).value();
            break;
        case 1:
            store_->cluster().stop(node).value();
            break;
        case 2:
        case 3:
            for (std::uint32_t n = 0; n < 5; ++n) (void)store_->cluster().start(NodeId{n});
            break;
        case 4: {
            const NodeId other{static_cast<std::uint32_t>(random_.below(5))};
            store_->cluster().faults().cut(node, other);
            if (random_.one_in(2)) store_->cluster().faults().cut(other, node);
            break;
        }
        case 5:
            cut_off(*store_, {node, NodeId{(node.number + 1) % 5}});
            break;
        case 6:
            if (random_.one_in(2))
                heal();
            else
                store_->cluster().faults().heal_all();
            break;
        case 7:
            if (random_.one_in(3)) lose_power();
            break;
        default:
            for (int n = 0; n < 4; ++n) change(NodeId{static_cast<std::uint32_t>(random_.below(5))});
        }
    }

    void change(NodeId node) {
        const auto client = store_->via(node);
        const std::size_t number = random_.below(items_.size());
        Item& item = items_[number];
        if (random_.one_in(2)) {
            if (sums_of_unknown_.size() > 1'000) return;
            const auto amount = static_cast<std::int64_t>(random_.below(1'000'000)) - 200'000;
            const auto added = Counters(client).add("likes", amount);
            if (added) acknowledged_ += amount;
            if (!added && check_unknown(added.error())) {
                std::set<std::int64_t> with = sums_of_unknown_;
                for (const std::int64_t sum : sums_of_unknown_) with.insert(sum + amount);
                sums_of_unknown_ = std::move(with);
            }
        } else if (random_.one_in(2)) {
            const auto inserted = Sets(client).insert("cart", std::to_string(number));
            if (!inserted && !check_unknown(inserted.error())) return;
            item.everywhere = false;
            if (inserted)
                item.presence = Item::Presence::yes;
            else if (item.presence == Item::Presence::no)
                item.presence = Item::Presence::maybe;
        } else {
            const auto removed = Sets(client).remove("cart", std::to_string(number));
            if (removed.ok() && !*removed) return; // not found: a sloppy quorum may miss any write
            if (!removed.ok() && !check_unknown(removed.error())) return;
            if (removed.ok() && item.everywhere)
                item.presence = Item::Presence::no;
            else if (item.presence == Item::Presence::yes)
                item.presence = Item::Presence::maybe;
        }
        ++changes_;
    }

    bool check_unknown(const Error& error) {
        unknown_ += error == Errc::outcome_unknown;
        CHECK((error == Errc::outcome_unknown || error == Errc::unavailable));
        return error == Errc::outcome_unknown;
    }

    void lose_power() {
        auto after = world_->crash(CrashChoice::seeded(random_.next(), 50));
        store_.reset();
        world_ = std::move(after);
        store_.emplace(open(*world_));
    }

    void heal() {
        store_->cluster().faults().heal_all();
        for (std::uint32_t n = 0; n < 5; ++n) store_->cluster().start(NodeId{n}).value();
        REQUIRE(store_->cluster().repair().value().skipped.empty());
        for (Item& item : items_) item.everywhere = true;
    }

    laws::detail::TestRandom random_;
    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>();
    std::optional<Shop> store_;
    std::int64_t acknowledged_ = 0;
    std::set<std::int64_t> sums_of_unknown_{0}; // each unknown addition counts once or not at all
    std::array<Item, 6> items_{};
    std::size_t changes_ = 0;
    std::size_t unknown_ = 0;
};

// The number of parts that a key is stored in.
std::size_t parts_of(const Shop& store, const std::string& key) {
    const auto client = detail::client_of(store);
    std::size_t parts = 0;
    detail::BackendAccess::requests(client)
        .read(key, ConsistencyLevel::all,
              [&parts](const auto& cell, const auto&) { parts = conflict::VectorClock<>::values(*cell); })
        .value();
    return parts;
}

} // namespace

TEST_CASE("every acknowledged addition counts once; no item is lost; no removed item reappears") {
    MESSAGE("KVILT_SEED=", seed());
    std::size_t unknown = 0;
    for (std::uint64_t n = 0; n < from_environment("KVILT_CAMPAIGN", 10); ++n) {
        CAPTURE(n);
        Shopping shopping(mix(seed(), n));
        shopping.run();
        unknown += shopping.unknown();
    }
    CHECK(unknown > 0);
}

TEST_CASE("fallback nodes add to counters and sets, but do not pass off their part as the whole") {
    MemoryWorld world;
    Shop store = open(world);
    const auto replicas = store.cluster().owners("k");
    const auto without_replicas = [&](auto act) {
        for (const NodeId replica : replicas) store.cluster().stop(replica).value();
        act();
        for (const NodeId replica : replicas) store.cluster().start(replica).value();
    };
    SUBCASE("counter") {
        Counters likes(store);
        likes.add("k", 100).value();
        without_replicas([&] {
            likes.add("k").value();
            CHECK(likes.get("k").error() == Errc::unavailable);
            CHECK(likes.erase("k").error() == Errc::unavailable);
        });
        CHECK(likes.get("k").value() == 101);
    }
    SUBCASE("set") {
        Sets carts(store);
        carts.insert("k", "eggs").value();
        without_replicas([&] {
            carts.insert("k", "jam").value();
            CHECK(carts.get("k").error() == Errc::unavailable);
            CHECK(carts.remove("k", "jam").error() == Errc::unavailable);
            store.cluster().start(replicas[0]).value();
            CHECK(carts.get("k").value().size() == 2);
            CHECK(carts.remove("k", "tea").error() == Errc::unavailable);
            CHECK(carts.remove("k", "eggs").value());
        });
        CHECK(carts.get("k").value() == std::vector<std::string>{"jam"});
    }
}

TEST_CASE("a counter stays small across crashes") {
    MemoryWorld world;
    Shop store = open(world);
    Counters likes(store, "likes/");
    for (std::uint32_t round = 0; round < 30; ++round) {
        for (std::uint32_t node = 0; node < 5; ++node) {
            store.cluster().faults().crash(NodeId{node}).value();
            store.cluster().start(NodeId{node}).value();
            likes.add("tea").value();
        }
        if (round % 3 == 0) store.cluster().repair().value();
    }
    store.cluster().repair().value();
    CHECK(likes.get("tea").value() == 150);
    CHECK(parts_of(store, "likes/tea") <= conflict::Crdt::counter_parts_max + 3);
}

TEST_CASE("plain reads and scans return a counter as an integer and a set as a vector of strings") {
    MemoryWorld world;
    Shop store = open(world);
    Counters likes(store, "likes/");
    Sets carts(store, "carts/");
    CHECK(likes.get("tea").value() == 0);
    CHECK(carts.get("ann").value().empty());
    CHECK_FALSE(carts.remove("ann", "milk").value());
    CHECK(carts.remove("ann", "milk", {.context = "any"}).error() == Errc::invalid_argument);
    CHECK(likes.add("tea", 1, {.context = "any"}).error() == Errc::invalid_argument);
    likes.add("tea", -7).value();
    likes.add("jam", 3).value();
    carts.insert("ann", "milk").value();
    carts.insert("ann", "eggs").value();
    CHECK(store.get<std::int64_t>("likes/tea").value() == -7);
    CHECK(store.get<std::vector<std::string>>("carts/ann").value() == std::vector<std::string>{"eggs", "milk"});
    std::int64_t sum = 0;
    for (const auto [key, count] : store.scan<Bytes, std::int64_t>(prefix("likes/"))) sum += count;
    CHECK(sum == -4);
    CHECK(carts.remove("ann", "milk").value());
    CHECK(carts.remove("ann", "eggs").value());
    CHECK(store.get("carts/ann").value() == std::nullopt);
    likes.erase("tea").value();
    CHECK(likes.get("tea").value() == 0);
    store.cluster().repair().value();
    likes.add("tea").value();
    CHECK(likes.get("tea").value() == 1);
}

TEST_CASE("set items may have other types and errors explain mismatches") {
    MemoryWorld world;
    Shop store = open(world);
    Sets sets(store);
    for (const int number : {300, -1, 7}) sets.insert("numbers", number).value();
    CHECK(sets.get<int>("numbers").value() == std::vector{-1, 7, 300});
    CHECK(sets.get<double>("numbers").error() == Errc::incompatible);
    CHECK(Counters(store).add("numbers").error().message().find("the key holds a set") != std::string::npos);
    CHECK(Counters(store).get("numbers").error() == Errc::incompatible);
    Counters(store).add("likes").value();
    CHECK(sets.get("likes").error() == Errc::incompatible);
    CHECK(sets.remove("likes", 1).error() == Errc::incompatible);
    int inserted = 0;
    while (sets.insert("many", inserted)) ++inserted;
    CHECK(inserted >= 250);
    CHECK(sets.insert("many", -1).error() == Errc::full);
    CHECK(sets.remove("many", 0).value());
    CHECK(sets.insert("many", -1));
}

TEST_CASE("a replica that has missed the erase of a counter does not add to the old sum") {
    MemoryWorld world;
    auto store = Shop::open("ring", small<Shop>(3), world.environment()).value();
    Counters counters(store);
    const NodeId updater = store.cluster().owners("likes").front();
    counters.add("likes", 100).value();
    store.cluster().stop(updater).value();
    counters.erase("likes").value();
    counters.add("likes", 10).value();
    store.cluster().start(updater).value();
    counters.add("likes", 1).value();
    counters.add("likes", 1).value();
    CHECK(counters.get("likes").value() == 12);
}

TEST_CASE("a replica does not add to the old sum while the erase of the counter waits in its queue") {
    SlowWorld world;
    auto options = synced<Shop>();
    options.log.sync = Shop::Options().log.sync;
    auto store = world.open<Shop>(options);
    std::vector<std::jthread> clients;
    for (int client = 0; client < 4; ++client)
        clients.emplace_back([&, name = key(client)] {
            const auto owners = store.cluster().owners(name);
            Counters here(store.via(owners[2])), there(store.via(owners[0]));
            int wrong = 0;
            for (int round = 0; round < 100; ++round) {
                here.add(name, 100).value();
                there.erase(name, {.sync = true}).value();
                here.add(name, 1).value();
                wrong += there.get(name).value() != 1;
            }
            CHECK(wrong == 0);
        });
}
