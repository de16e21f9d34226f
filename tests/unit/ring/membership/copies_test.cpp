// Tests reopening a ring with a different replication factor.
#include <kvilt/testing/detail/sim/crash_tester.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include "../../../from_environment.hpp"
#include "../../seed.hpp"
#include "../model.hpp"
#include <algorithm>
#include <optional>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

template <std::size_t N, std::size_t majority = N / 2 + 1>
using Copies = SlottedOf<replication::Quorum<N, majority, majority>>;

constexpr int keys = 100;
// Opens the ring with this number of replicas, uses it, and closes it.
template <std::size_t N>
void use(MemoryWorld& world, Model& model, typename Copies<N>::Options options = {}) {
    options.replication.drop_replicas = true;
    CAPTURE(N);
    auto store = Copies<N>::open("ring", options, world.environment()).value();
    REQUIRE(wrong(store, model, keys) == "");
    for (int round = 0; round < 3; ++round) write_some(store, model, keys, round + static_cast<int>(N), 3);
    store.cluster().continue_moves().value();
    REQUIRE(wrong(store, model, keys) == "");
    for (int n = 0; n < keys; ++n) CHECK(store.cluster().owners(key(n)).size() == N);
    std::uint64_t stored = 0;
    const auto count_cells = [&](NodeId, detail::ring::Replica& replica) {
        return replica.storage().scan(prefix(detail::ring::StoredKey::all_data()),
                                      [&](const Record&) { return ++stored, Result<void>(); });
    };
    detail::BackendAccess::backend(store).nodes().each(count_cells).value();
    CHECK(stored <= keys * N); // replicas that were given up are gone
    CHECK(store.cluster().differences().value() == 0);
    const auto nodes = store.cluster().nodes();
    for (std::size_t down = 0; down < N - N / 2 - 1; ++down) { // a majority is enough
        store.cluster().faults().crash(nodes[(N + down) % nodes.size()].node).value();
        REQUIRE(wrong(store, model, keys) == "");
    }
    for (const NodeStatus& node : nodes) store.cluster().start(node.node).value();
    store.cluster().repair().value();
    CHECK(store.cluster().health().empty());
    store.close().value();
}

// Opens a ring again and again with another number of replicas. In between nodes join, leave, die and lose their disks,
// disks fail while the ring opens, and power fails in the middle of all that.
class RandomRing {
public:
    explicit RandomRing(std::uint64_t seed) : random_(seed), world_(std::make_unique<MemoryWorld>()) {
        open<3>(5).value();
    }

    // Returns what went wrong, or an empty text.
    std::string run(int rounds) {
        for (; rounds != 0 && violation_.empty(); --rounds) {
            harm();
            if (open(1 + 2 * random_.below(3))) continue;
            ++refused; // a node is down, or there are too few: but the ring opens as before
            const std::set<std::uint64_t> possible = copies_;
            std::string why;
            const auto opens = [&](std::uint64_t copies) {
                const Result<void> opened = open(copies);
                if (!opened) why += "; " + opened.error().message();
                return opened.has_value();
            };
            if (std::none_of(possible.begin(), possible.end(), opens)) return "the ring does not open any more" + why;
        }
        return violation_;
    }

    int changed = 0, refused = 0, power_losses = 0, lost_disks = 0, failures = 0;

private:
    // Before the ring opens, a node loses its disk if others have all its data, or its disk will fail at some call.
    void harm() {
        const std::string& node = nodes_[random_.below(nodes_.size())];
        if (settled_ && random_.below(4) == 0) {
            lose_disk(*world_, node);
            ++lost_disks;
        } else if (random_.below(3) == 0) {
            const bool all = random_.below(8) == 0; // disks of all nodes
            settled_ = settled_ && !all;
            constexpr CallKind kinds[] = {CallKind::create, CallKind::reserve, CallKind::write, CallKind::sync};
            world_->inject({.kind = kinds[random_.below(4)],
                            .call = 1 + random_.below(random_.below(2) == 0 ? 10 : 100),
                            .os_code = random_.below(2) == 0 ? ENOSPC : EIO,
                            .for_ever = random_.below(2) == 0,
                            .path = all ? "ring" : node + "/"});
            ++failures;
        }
    }

    Result<void> open(std::uint64_t copies) { return copies == 1 ? open<1>() : copies == 3 ? open<3>() : open<5>(); }

    template <std::size_t N>
    Result<void> open(std::size_t nodes = 0) {
        typename Copies<N>::Options options = small<Copies<N>>(nodes);
        options.log.sync = Sync::every_write;
        options.replication.hint_bytes_max = random_.below(2) * 1_MiB;
        options.replication.drop_replicas = true;
        std::unique_ptr<MemoryWorld> after; // a power loss in the middle of a call
        Model model_after;
        std::uint64_t calls = nodes == 0 && random_.below(2) == 0 ? random_.below(2'000) : ~std::uint64_t{};
        const auto lose_power = [&](const Call& call) {
            if (call.done || writes_ || after != nullptr || calls-- != 0) return;
            model_after = model_;
            after = world_->crash(CrashChoice::seeded(random_.next(), 50));
        };
        world_->on_call(lose_power);
        auto store = Copies<N>::open("ring", options, world_->environment());
        copies_.insert(N); // also if it has failed half-way
        if (store) {
            changed += copies_.size() != 1;
            copies_ = {N};
            use(*store);
            if (random_.below(2) == 0) (void)store->close();
        }
        world_->clear_faults();
        Result<void> opened = store ? Result<void>() : std::unexpected(store.error());
        store = std::unexpected(Error{}); // the ring ends before its world
        world_->on_call({});
        if (after == nullptr) return opened;
        ++power_losses;
        world_ = std::move(after);
        model_ = std::move(model_after);
        copies_ = {1, 3, 5};
        settled_ = false;
        return {};
    }

    template <class Store>
    void use(Store& store) {
        constexpr std::size_t copies = Store::Composition::Replication::replication_factor;
        auto cluster = store.cluster();
        if (std::exchange(settled_, false) && copies != 1) check(store, "after opening");
        world_->clear_faults();
        (void)store.resume();
        for (const NodeStatus& node : cluster.nodes()) (void)cluster.start(node.node);
        for (const NodeStatus& node : cluster.nodes())
            if (!node.is_up) cluster.rebuild(node.node).value();
        if (!cluster.health().empty()) cluster.continue_moves().value(); // the disk may have failed during a change
        check(store, "after all nodes have started");
        if (random_.below(3) != 0) cluster.continue_moves().value();
        for (int step = 0; step < 3 && violation_.empty(); ++step) {
            const auto nodes = cluster.nodes();
            const NodeId chosen = nodes[random_.below(nodes.size())].node;
            const bool spare = nodes.size() > std::max<std::size_t>(copies, 4);
            switch (random_.below(5)) {
            case 0:
                cluster.join().value();
                break;
            case 1:
                if (spare) cluster.leave(chosen).value();
                break;
            case 2: // its keys have other replicas, of which each write needs a majority
                if (copies == 1) break;
                cluster.continue_moves().value();
                cluster.faults().crash(chosen).value();
                write(store);
                if (random_.below(2) == 0 && spare) {
                    cluster.remove(chosen).value();
                } else if (random_.below(2) == 0) {
                    cluster.rebuild(chosen).value();
                } else {
                    cluster.start(chosen).value();
                }
                break;
            case 3:
                (void)cluster.maintain();
                break;
            default:
                write(store);
            }
            check(store, "after step " + std::to_string(step));
        }
        nodes_.clear();
        for (const NodeStatus& node : cluster.nodes()) nodes_.push_back(node.directory);
        if (random_.below(2) == 0) return;
        cluster.continue_moves().value();
        cluster.repair().value();
        settled_ = copies != 1 && cluster.health().empty();
    }
    template <class Store>
    void write(Store& store) {
        writes_ = true;
        write_some(store, model_, keys, static_cast<int>(random_.below(1'000)), 3);
        writes_ = false;
    }
    template <class Store>
    void check(Store& store, const std::string& when) {
        const std::string text = wrong(store, model_, keys);
        if (text.empty() || !violation_.empty()) return;
        violation_ = when + " with " + std::to_string(*copies_.begin()) + ": " + text;
        for (const HealthProblem& problem : store.cluster().health()) violation_ += "\n" + problem.text;
    }

    sim::detail::DeterministicRandom random_;
    std::unique_ptr<MemoryWorld> world_;
    Model model_{};
    std::set<std::uint64_t> copies_{}; // how many the ring may have
    std::vector<std::string> nodes_{"ring/node-0"};
    bool settled_ = false; // all replicas are there and equal
    bool writes_ = false;
    std::string violation_{};
};

} // namespace

TEST_CASE("a ring adopts the replication factor of the program that opens it") {
    MemoryWorld world;
    Model model;
    use<3>(world, model, small<Copies<3>>(5));
    use<5>(world, model);
    use<1>(world, model);
    use<3>(world, model, small<Copies<3>>(5));
}

TEST_CASE("replicas are dropped only on request") {
    MemoryWorld world;
    Model model;
    use<3>(world, model);
    const auto mistaken = Copies<1>::open("ring", {}, world.environment());
    REQUIRE(!mistaken);
    CHECK(mistaken.error().message().contains("drop_replicas"));
    lose_disk(world, "ring/node-1");
    auto store = Copies<3>::open("ring", {}, world.environment()).value();
    CHECK(wrong(store, model, keys) == "");
    store.cluster().rebuild(NodeId{1}).value();
}

TEST_CASE("no replica is dropped while another one is damaged") {
    using Single = assemble<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<64>,
                            replication::Quorum<1, 1, 1>, conflict::LastWriteWins<>>;
    MemoryWorld world;
    const auto row = [](int n) { return value(n) + std::string(5'000, 'v'); };
    auto store = Careful::open("ring", {}, world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), row(n)).value();
    store.flush().value();
    store.cluster().repair().value();
    store.close().value();
    const std::vector<std::string> names = world.files().list("ring/node-0").value();
    for (const std::string& name : names)
        if (const std::string path = "ring/node-0/" + name; name.starts_with("table-"))
            world.flip(path, world.contents(path).value().size() / 2, 1).value();
    const Single::Options options{.replication = {.drop_replicas = true}};
    REQUIRE(!Single::open("ring", options, world.environment()));
    store = Careful::open("ring", {}, world.environment()).value();
    store.cluster().rebuild(NodeId{0}).value();
    store.close().value();
    auto single = Single::open("ring", options, world.environment()).value();
    for (int n = 0; n < keys; ++n) CHECK((single.get(key(n)).value() == row(n)));
}

TEST_CASE("a write held only by a majority survives a change of replication factor") {
    MemoryWorld world;
    Model model;
    auto options = small<Copies<5>>(5);
    options.replication.hint_bytes_max = 0;
    auto store = Copies<5>::open("ring", options, world.environment()).value();
    for (const std::uint32_t node : {0u, 2u}) store.cluster().faults().crash(NodeId{node}).value();
    for (int round = 0; round < 3; ++round) write_some(store, model, keys, round, 3);
    store.close().value();
    use<3>(world, model);
}

TEST_CASE("a ring is usable right after its replication factor grows and maintenance adds the missing replicas") {
    MemoryWorld world;
    Model model;
    use<3>(world, model, small<Copies<3>>(6));
    auto store = Copies<5>::open("ring", {}, world.environment()).value();
    CHECK(wrong(store, model, keys) == "");
    const auto health = store.cluster().health();
    REQUIRE(health.size() == 1);
    CHECK(health.front().kind == HealthProblem::Kind::under_replicated);
    CHECK(health.front().text.find("64 shards have too few replicas") == 0);
    std::uint64_t moved = 0;
    for (int calls = 0; !store.cluster().health().empty(); ++calls) {
        REQUIRE(calls < 1'000);
        moved += store.cluster().maintain({.time_max = 0s}).shards_moved;
        write_some(store, model, keys, calls, 3);
        REQUIRE(wrong(store, model, keys) == "");
    }
    CHECK(moved >= 56); // opening has moved as many already
    CHECK(store.cluster().differences().value() == 0);
    CHECK(store.cluster().repair().value().purged_keys > 0);
}

TEST_CASE("a ring with too few nodes or a node down keeps its replication factor and the error suggests a fix") {
    MemoryWorld world;
    Model model;
    const auto refused = [&](const std::string& why) {
        const auto store = Copies<5>::open("ring", {}, world.environment());
        REQUIRE(!store);
        CAPTURE(store.error().message());
        CHECK(store.error().message().find(why) != std::string::npos);
        CHECK(store.error().message().find("open the store with Quorum<3, ...>") != std::string::npos);
    };
    use<3>(world, model); // with three nodes
    refused("the ring has 3: add nodes with join() first");
    {
        auto store = Copies<3>::open("ring", {}, world.environment()).value();
        store.cluster().join({.directory = "disk"}).value();
        store.cluster().join().value();
        store.close().value();
    }
    lose_disk(world, "ring/node-1");
    refused("node 1 is down");
    CHECK(!Copies<1>::open("ring", {.replication = {.drop_replicas = true}}, world.environment()));
    {
        auto store = Copies<3>::open("ring", {}, world.environment()).value();
        CHECK(wrong(store, model, keys) == "");
        store.cluster().rebuild(NodeId{1}).value();
        store.cluster().leave(NodeId{0}).value();
        store.cluster().join().value();
        store.close().value();
    }
    use<5>(world, model);
    use<3>(world, model);
}

TEST_CASE("after a crash at any point of the change the ring opens with either replication factor") {
    Model model;
    const auto check_with = [&]<std::size_t N>(std::integral_constant<std::size_t, N>, MemoryWorld& world,
                                               std::uint64_t draw) -> std::string {
        typename Copies<N>::Options options;
        options.replication.drop_replicas = true;
        options.log.sync = Sync::every_write;
        auto store = Copies<N>::open("ring", options, world.environment());
        if (!store) return "the ring does not open: " + store.error().message();
        if (auto text = wrong(*store, model, keys); !text.empty()) return text;
        if (const auto continued = store->cluster().continue_moves(); !continued)
            return "the change does not continue: " + continued.error().message();
        if (auto text = wrong(*store, model, keys); !text.empty()) return text + " after the change";
        const auto nodes = store->cluster().nodes();
        for (std::size_t down = 0; down < N / 2; ++down) // a majority is enough
            store->cluster().faults().crash(nodes[(draw + down) % nodes.size()].node).value();
        return wrong(*store, model, keys);
    };
    const auto crash_during = [&]<std::size_t from, std::size_t to>(std::integral_constant<std::size_t, from> former,
                                                                    std::integral_constant<std::size_t, to> next) {
        CAPTURE(from);
        CAPTURE(to);
        MemoryWorld world({.file_bytes_max = 1_MiB});
        typename Copies<from>::Options made = small<Copies<from>>(5);
        made.log.sync = Sync::every_write;
        auto store = Copies<from>::open("ring", made, world.environment()).value();
        model.clear();
        for (int round = 0; round < 3; ++round) write_some(store, model, keys, round, 3);
        store.close().value();
        const auto check = [&](const sim::detail::CrashState& crash) {
            const auto after = crash.world();
            return crash.draw % 2 == 0 ? check_with(former, *after, crash.draw / 2)
                                       : check_with(next, *after, crash.draw / 2);
        };
        const std::uint64_t every = 128 * crash_every(), every_max = 300;
        const std::uint64_t only = from_environment("KVILT_CRASH_POINT", 0);
        sim::detail::CrashTester crashes({.every = std::min(every, every_max), .only = only}, check);
        typename Copies<to>::Options options;
        options.replication.drop_replicas = true;
        options.log.sync = Sync::every_write;
        crashes.watch(world);
        auto changed = Copies<to>::open("ring", options, world.environment()).value();
        changed.cluster().continue_moves().value();
        crashes.unwatch(world);
        CHECK((crashes.crash_states() != 0 || only != 0));
        CHECK(crashes.violation() == "");
    };
    constexpr std::integral_constant<std::size_t, 1> one;
    constexpr std::integral_constant<std::size_t, 3> three;
    constexpr std::integral_constant<std::size_t, 5> five;
    crash_during(three, five);
    crash_during(five, three);
    crash_during(one, three);
    crash_during(one, five); // whose keys are not readable before two batches of moves
}

TEST_CASE("nothing is lost under random changes of replication factor and membership with power failures") {
    const std::uint64_t first = seed(), seeds = from_environment("KVILT_CAMPAIGN", 2);
    int changed = 0, refused = 0, power_losses = 0, lost_disks = 0, failures = 0;
    for (std::uint64_t seed = first; seed < first + seeds; ++seed) {
        CAPTURE(seed);
        RandomRing ring(seed);
        REQUIRE(ring.run(12) == "");
        changed += ring.changed, refused += ring.refused, power_losses += ring.power_losses;
        lost_disks += ring.lost_disks, failures += ring.failures;
    }
    MESSAGE(changed, " changes of the replicas, ", refused, " refused, ", power_losses, " power losses, ", lost_disks,
            " lost disks, ", failures, " failing disks");
}
