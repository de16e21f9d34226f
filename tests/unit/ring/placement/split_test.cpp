// Tests shard splits while the ring is in use and its membership changes.
#include <kvilt/ring/rebalancer.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/detail/sim/crash_tester.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include "../../../from_environment.hpp"
#include "../../seed.hpp"
#include "../orders.hpp"
#include "../ring.hpp"
#include <map>
#include <optional>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

template <class Store>
Result<MoveReport> split_at_row(Store& store, Bytes placed) {
    return detail::BackendAccess::backend(store).control().change(
        {.kind = detail::ring::MemberChange::Kind::split, .keys = {std::string(placed)}}, {});
}

// A ring, and a std::map with what should be in it.
template <class Store>
class ModelledRing {
public:
    explicit ModelledRing(std::uint64_t seed) : random_(seed) {
        options_.partition.nodes = 4;
        options_.partition.splits = {"key-5"};
        reopen();
    }

    void act() {
        const std::uint64_t what = random_.below(100);
        if (what < 50) return write();
        if (what < 60) return scan();
        if (what < 75) return query();
        if (what < 90) return split();
        if (what < 92) return reopen();
        if (what < 94) return change_nodes();
        if (what < 97 && !down_) {
            down_ = any_node();
            store_->cluster().stop(*down_).value();
        } else {
            heal();
        }
    }
    void heal() {
        if (down_) store_->cluster().start(*std::exchange(down_, std::nullopt)).value();
        REQUIRE(store_->cluster().repair().value().skipped.empty());
        REQUIRE(store_->cluster().differences().value() == 0);
        REQUIRE(store_->cluster().health().empty());
    }

    std::size_t splits = 0, interrupted_scans = 0;

private:
    std::string some_key() { return key(static_cast<int>(random_.below(1'000))); }
    std::string some_user() { return "user-" + std::to_string(random_.below(20)); }
    NodeId any_node() {
        const auto nodes = store_->cluster().nodes();
        return nodes[random_.below(nodes.size())].node;
    }

    void write() {
        for (std::uint64_t n = random_.below(20); n != 0; --n) {
            const std::string name = some_key();
            const Order order{some_user(), static_cast<std::int64_t>(random_.below(30)), ++written_};
            if (random_.below(4) == 0) {
                store_->erase(name).value();
                keys_.erase(name);
                orders_->erase(order.user, order.day).value();
                rows_.erase({order.user, order.day});
            } else {
                keys_[name] = std::to_string(written_);
                store_->put(name, keys_[name]).value();
                orders_->put(order).value();
                rows_[{order.user, order.day}] = order;
            }
        }
    }

    void split() {
        if (down_) return; // every node must record the split
        ++splits;
        if (random_.below(2) == 0) {
            store_->cluster().split(some_key().substr(0, 4 + random_.below(5))).value();
            return;
        }
        auto& node = detail::BackendAccess::backend(*store_);
        std::vector<std::string> placed;
        for (auto row = node.cursor(prefix(detail::table_marker), {}, KeySpace::all); row.next();)
            placed.emplace_back(detail::placed_part(row.key()));
        if (!placed.empty()) split_at_row(*store_, placed[random_.below(placed.size())]).value();
    }
    void interrupt() {
        if (random_.below(30) != 0) return;
        ++interrupted_scans;
        split();
    }

    void scan() {
        Range range = all();
        if (random_.below(3) != 0) range.from = some_key();
        if (random_.below(3) != 0) range.to = some_key();
        std::vector<std::pair<std::string, std::string>> expected, found;
        for (const auto& pair : keys_)
            if (range.contains(pair.first)) expected.push_back(pair);
        const bool reverse = random_.below(2) == 0;
        if (reverse) std::reverse(expected.begin(), expected.end());
        auto pairs = store_->scan(range);
        if (reverse) pairs = std::move(pairs).reverse();
        for (const auto& [name, text] : pairs) {
            found.emplace_back(name, text);
            interrupt();
        }
        REQUIRE(found == expected);
    }

    void query() {
        std::vector<Order> expected, found;
        const std::string user = some_user();
        const bool whole = random_.below(3) == 0, reverse = random_.below(2) == 0;
        for (const auto& [row_key, row] : rows_)
            if (whole || (row.user == user && row.day >= 5 && row.day < 25)) expected.push_back(row);
        if (reverse) std::reverse(expected.begin(), expected.end());
        const auto take = [&](auto rows) {
            for (const Order& order : rows) {
                found.push_back(order);
                interrupt();
            }
        };
        if (whole && reverse)
            take(orders_->scan().reverse());
        else if (whole)
            take(orders_->scan());
        else if (reverse)
            take(orders_->query(user).at_least(5).less_than(25).reverse());
        else
            take(orders_->query(user).at_least(5).less_than(25));
        REQUIRE(found == expected);
    }

    void reopen() {
        if (down_) return;
        orders_.reset();
        if (store_) store_->close().value();
        store_.emplace(Store::open("ring", options_, world_.environment()).value());
        orders_.emplace(Orders::open(*store_, "orders").value());
    }
    void change_nodes() {
        if (down_) return;
        if (store_->cluster().nodes().size() < 5)
            store_->cluster().join().value();
        else
            store_->cluster().leave(any_node()).value();
    }

    sim::detail::DeterministicRandom random_;
    MemoryWorld world_{};
    typename Store::Options options_{};
    std::optional<Store> store_{};
    std::optional<Table<Order, PrimaryKey<&Order::user, &Order::day>, Store>> orders_{};
    std::map<std::string, std::string> keys_{};
    std::map<std::pair<std::string, std::int64_t>, Order> rows_{};
    std::int64_t written_ = 0;
    std::optional<NodeId> down_{};
};

} // namespace

TEST_CASE_TEMPLATE("scans and repairs stay correct during splits and membership changes", Store, Ranged,
                   RangedLeaders) {
    std::size_t splits = 0, interrupted_scans = 0;
    for (std::uint64_t run = 0; run < 3; ++run) {
        CAPTURE(seed() + run);
        ModelledRing<Store> ring(seed() + run);
        for (int step = 0; step < 100; ++step) ring.act();
        ring.heal();
        splits += ring.splits;
        interrupted_scans += ring.interrupted_scans;
    }
    MESSAGE(splits, " splits, ", interrupted_scans, " in the middle of a scan");
}

TEST_CASE_TEMPLATE("a crash at any point of a split loses nothing and the next split succeeds", Store, Ranged,
                   RangedLeaders) {
    constexpr int keys = 80;
    typename Store::Options options = small<Store>(4);
    options.log.sync = Sync::every_write;
    const auto wrong = [](Store& store) -> std::string {
        int n = 0;
        for (const auto& [name, text] : store.scan(all()))
            if (name != key(1'000 + n) || text != value(n++)) return std::string(name) + " is wrong";
        return n == keys ? "" : std::to_string(n) + " keys are left";
    };
    MemoryWorld world({.file_bytes_max = 1_MiB});
    Store store = Store::open("ring", options, world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(1'000 + n), value(n)).value();
    const auto check = [&](const sim::detail::CrashState& crash) -> std::string {
        const auto left = crash.world();
        auto reopened = Store::open("ring", options, left->environment());
        if (!reopened) return "the ring does not open: " + reopened.error().message();
        if (auto text = wrong(*reopened); !text.empty()) return text;
        if (const auto again = reopened->cluster().split(key(1'040)); !again) return again.error().message();
        if (const auto next = reopened->cluster().split(key(1'060)); !next) return next.error().message();
        if (reopened->cluster().repair().value().cells != 0) return "replicas differ";
        reopened->cluster().faults().crash(NodeId{static_cast<std::uint32_t>(crash.draw % 4)}).value();
        return wrong(*reopened);
    };
    const std::uint64_t every = 16 * crash_every(), every_max = 50;
    const std::uint64_t only = from_environment("KVILT_CRASH_POINT", 0);
    sim::detail::CrashTester crashes({.every = std::min(every, every_max), .only = only}, check);
    crashes.watch(world);
    store.cluster().split(key(1'040)).value();
    store.cluster().split(key(1'020)).value();
    crashes.unwatch(world);
    CHECK((crashes.crash_states() != 0 || only != 0));
    CHECK(crashes.violation() == "");
}

TEST_CASE_TEMPLATE("a hot prefix is split until the load is balanced and then splitting stops", Store, Ranged,
                   RangedLeaders) {
    constexpr int keys = 1'000;
    MemoryWorld world;
    Store store = Store::open("ring", small<Store>(5), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(1'000 + n), value(n)).value();
    Rebalancer<Store> rebalancer(store);
    sim::detail::DeterministicRandom random(seed());
    const auto run = [&](int requests) {
        for (int n = 0; n < requests; ++n) {
            const int chosen = static_cast<int>(random.below(4) == 0 ? random.below(keys) : 700 + random.below(50));
            REQUIRE(store.get(key(1'000 + chosen)).value() == value(chosen));
        }
        return rebalancer.step().value();
    };
    CHECK(run(10'000).imbalance == doctest::Approx(5.0 / 3)); // two nodes get nothing
    const RebalancingReport split = run(10'000);
    CHECK(split.splits.size() > 4);
    CHECK(std::ranges::count_if(split.splits, [](const auto& at) { return at.starts_with("key-17"); }) >= 4);
    std::uint64_t exchanges = 0;
    for (int step = 0; step < 6; ++step) exchanges += run(10'000).exchanges;
    const RebalancingReport last = run(20'000);
    MESSAGE(split.splits.size(), " splits, ", exchanges, " exchanges, imbalance ", last.imbalance);
    CHECK(last.imbalance < 1.3);
    CHECK(last.splits.empty());
    CHECK(last.exchanges == 0);
    CHECK(store.cluster().differences().value() == 0);
}

TEST_CASE("a growing shard is split but a single key never is") {
    MemoryWorld world;
    Ranged store = Ranged::open("ring", small<Ranged>(4), world.environment()).value();
    Rebalancer<Ranged> rebalancer(store, {.bytes_per_shard = 10'000});
    store.put("huge", std::string(50'000, 'x')).value();
    CHECK(rebalancer.step().value().splits.empty());
    for (int n = 0; n < 400; ++n) store.put(key(1'000 + n), std::string(500, 'x')).value();
    std::size_t splits = 0;
    for (int step = 0; step < 30; ++step) splits += rebalancer.step().value().splits.size();
    CHECK(splits >= 400 * 500 / 10'000);
    CHECK(splits <= 2 * 400 * 500 / 10'000 + 1);
    std::size_t count = 0;
    for (const auto& [name, text] : store.scan(all())) count += text.size() == 500;
    CHECK(count == 400);
}

TEST_CASE_TEMPLATE("a node without shards can leave or be removed", Store, Ranged, RangedLeaders) {
    MemoryWorld world;
    Store store = Store::open("ring", small<Store>(5), world.environment()).value();
    store.put("key", "value").value(); // one shard, on three nodes
    store.cluster().leave(NodeId{4}).value();
    CHECK(store.cluster().nodes().size() == 4);
    store.cluster().faults().crash(NodeId{3}).value();
    store.cluster().remove(NodeId{3}).value();
    CHECK(store.cluster().nodes().size() == 3);
    CHECK(store.cluster().health().empty());
    CHECK(store.get("key").value() == "value");
}

TEST_CASE("an empty or oversized split key is rejected") {
    MemoryWorld world;
    Ranged store = Ranged::open("ring", small<Ranged>(3), world.environment()).value();
    CHECK(store.cluster().split("").error() == Errc::invalid_argument);
    CHECK(store.cluster().split(std::string(key_bytes_max + 1, 'k')).error() == Errc::invalid_argument);
}
