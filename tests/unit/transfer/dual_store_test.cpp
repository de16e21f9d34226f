// Tests migrating a store without a change feed by writing to both stores.
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/remote/store.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/session.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world/manual_clock.hpp>

#include <doctest/doctest.h>

#include "../error_of.hpp"
#include "../ring/ring.hpp"
#include "../seed.hpp"
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

namespace {

// An engine on other machines, as the client sees it: it lists its keys in no order, and some calls fail. A write whose
// outcome is unknown may have happened.
struct Distant {
    struct Options {};
    static constexpr std::string_view name = "remote::Distant";

    class Backend {
    public:
        using ReadPoint = NoReadPoint;
        using PutOptions = detail::ExpiringWriteOptions;
        using EraseOptions = WriteOptions;
        using WriteResult = Result<void>;
        static constexpr Capabilities provides{
            kvilt::ext::Trait::total_order, Capability::threads_many,       Capability::expires,
            kvilt::ext::Trait::deadlines,   Capability::conditional_writes, kvilt::ext::Trait::lists_keys,
            kvilt::ext::Trait::remote};

        static Result<std::unique_ptr<Backend>> open(const Options&) { return std::make_unique<Backend>(); }

        Result<void> write(Bytes key, std::optional<Bytes> value, Always, const auto& options) {
            const Deadline deadline = kvilt::detail::as_put_options<PutOptions>(options).deadline(0);
            return attempt([&] { set(key, value, deadline); });
        }
        Result<bool> write(Bytes key, std::optional<Bytes> desired, Equals expected, const auto&) {
            bool equal = false;
            KVILT_TRY(attempt([&] {
                const auto found = values_.find(std::string(key));
                equal = found == values_.end() ? !expected.value : expected.value == found->second.value;
                if (equal) set(key, desired, no_deadline);
            }));
            return equal;
        }
        Result<Deadline> deadline_of(const PutOptions& options) const { return options.deadline(0); }
        Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const {
            RemainingTtl left;
            KVILT_TRY(read(key, at, [&](const Record& record) {
                left = kvilt::detail::ttl_until(DeadlineStamp::read(record.cell), 0);
            }));
            return left;
        }
        template <class Use>
        Result<bool> read(Bytes key, ReadAt<ReadPoint>, Use&& use) const {
            std::this_thread::yield();
            std::unique_lock lock(mutex_);
            if (fails(2)) return failure(Errc::unavailable, "get", "no server answers");
            const auto found = values_.find(std::string(key));
            const std::optional<Value> value = found == values_.end() ? std::nullopt : std::optional(found->second);
            lock.unlock();
            if (meanwhile) meanwhile();
            if (value) {
                const DeadlineStamp stamp(value->deadline);
                use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value->value}});
            }
            return value.has_value();
        }
        template <class Visitor>
        Result<void> for_each_key(Visitor visit) {
            std::unique_lock lock(mutex_);
            const auto values = values_;
            lock.unlock();
            for (const auto& [key, value] : values)
                if (visit(Bytes(key)) == Visit::stop) break;
            return {};
        }
        std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
        int stats() const { return 0; }
        Result<void> close() { return {}; }

        std::atomic<unsigned> percent_failing = 0;
        std::function<void()> meanwhile{}; // what others do before each write, and after each read

    private:
        struct Value {
            std::string value;
            Deadline deadline;
        };

        bool fails(std::uint64_t kind) const { return mix(seed() + kind, ++calls_) % 100 < percent_failing; }

        void set(Bytes key, std::optional<Bytes> value, Deadline deadline) {
            if (value)
                values_[std::string(key)] = {std::string(*value), deadline};
            else
                values_.erase(std::string(key));
        }

        template <class Write>
        Result<void> attempt(Write write_now) {
            if (meanwhile) meanwhile();
            std::this_thread::yield();
            const std::lock_guard lock(mutex_);
            if (fails(0)) return failure(Errc::unavailable, "put", "no server answers");
            const bool answers = !fails(1);
            if (answers || calls_ % 2 == 0) write_now();
            if (answers) return {};
            return failure(Errc::outcome_unknown, "put", "the server has not answered");
        }

        mutable std::mutex mutex_{};
        std::map<std::string, Value> values_{};
        mutable std::uint64_t calls_ = 0;
        std::shared_ptr<void> collections_in_use_{};
    };
};

using Remote = assemble<Distant>;
using Sorted = assemble<memtable::Art<threads::Many>, conflict::Expiring>;
using Ring = ring::Careful;

Ring open_ring(MemoryWorld& world, const char* directory = "ring") {
    return Ring::open(directory, {.partition = {.nodes = 3}}, world.environment()).value();
}

struct Order {
    std::string user;
    int id = 0;
    int cents = 0;
};
using Orders = Table<Order, PrimaryKey<&Order::user, &Order::id>>;

template <class S>
void set_failing(S& store, unsigned percent) {
    if constexpr (std::same_as<S, Remote>) kvilt::detail::BackendAccess::backend(store).percent_failing = percent;
}

template <class S>
std::map<std::string, std::string> content(S& store) {
    std::map<std::string, std::string> pairs;
    std::vector<std::string> keys;
    detail::collections::StoreKeys<S>::visit(store, {}, [&](Bytes key) {
        keys.emplace_back(key);
        return Visit::more;
    }).value();
    const auto values = detail::collections::read_current(store, keys).value();
    for (std::size_t n = 0; n < keys.size(); ++n)
        if (!detail::is_row_key(keys[n]))
            pairs[keys[n]] = *values[n].value + (values[n].deadline == no_deadline ? "" : " expires");
    return pairs;
}

// A program that writes few keys, so that its threads often meet.
template <class Both>
void write_something(Both& both, std::uint64_t draw) {
    const bool hot = draw % 3 == 0;
    const std::string key = hot ? "hot" + std::to_string(draw / 16 % 3) : "old" + std::to_string(draw / 16 % 900);
    if (draw / 4 % 4 == 0)
        (void)both.erase(key);
    else
        (void)both.put(key, std::to_string(draw));
}

// Moves a store to which several threads write.
template <class From, class To>
void move_busy_store(From& from, To& to) {
    for (int n = 0; n < 1'000; ++n) from.put("old" + std::to_string(n), std::to_string(n)).value();
    auto both = write_to_both(from, to).value();
    set_failing(from, 3);
    set_failing(to, 10);
    std::atomic<bool> stop = false;
    std::atomic<int> written = 0;
    const auto work = [&](std::uint64_t thread) {
        for (std::uint64_t n = 0; !stop; ++n, ++written) write_something(both, mix(seed() + thread, n));
    };
    std::vector<std::thread> threads;
    for (std::uint64_t thread = 0; thread < 3; ++thread) threads.emplace_back(work, thread);
    while (!both.copy({.memory_bytes_max = 1'000})) {
    }
    for (const int enough = written + 2'000; written < enough;) std::this_thread::yield();
    stop = true;
    for (std::thread& thread : threads) thread.join();
    while (!both.finish()) {
    }
    set_failing(from, 0);
    set_failing(to, 0);
    CHECK(content(to) == content(from));
    CHECK(to.get("old999").value() == "999");
    CHECK(write_to_both(from, to).error() == Errc::exists);
}

} // namespace

TEST_CASE("a store migrates without a change feed despite concurrent writes and failing calls") {
    Remote remote = Remote::open().value();
    Remote other = Remote::open().value();
    Sorted sorted;
    MemoryWorld world;
    Ring ring = open_ring(world);
    move_busy_store(ring, remote);
    move_busy_store(remote, sorted);
    move_busy_store(sorted, other);
}

TEST_CASE("any interleaving of writes to a key and the copier leaves both stores equal") {
    Remote from = Remote::open().value();
    Remote to = Remote::open().value();
    for (int n = 0; n < 500; ++n) from.put("old" + std::to_string(n), "1").value();
    auto both = write_to_both(from, to).value();
    unsigned depth = 0;
    std::uint64_t draws = 0;
    const std::function<void()> others = [&] { // another thread makes a whole call between two steps of this one
        const std::uint64_t draw = mix(seed(), ++draws);
        if (depth == 3 || draw % 8 != 0) return;
        ++depth;
        write_something(both, draw / 8);
        --depth;
    };
    const auto check_equal_after = [&](const std::function<void()>& act) {
        for (Remote* const store : {&from, &to}) kvilt::detail::BackendAccess::backend(*store).meanwhile = others;
        act();
        for (Remote* const store : {&from, &to}) kvilt::detail::BackendAccess::backend(*store).meanwhile = nullptr;
        CHECK(content(to) == content(from));
    };
    check_equal_after([&] { both.copy().value(); });
    for (std::uint64_t n = 0; n < 300; ++n) check_equal_after([&] { write_something(both, mix(seed() + 1, n)); });
}

TEST_CASE("collections and TTLs migrate with the entries even to and from a ring") {
    MemoryWorld world;
    Ring ring = open_ring(world);
    Remote remote = Remote::open().value();
    Sorted sorted;
    {
        auto both = write_to_both(ring, remote).value();
        auto orders = Orders::open(both, "orders").value();
        orders.put({"ann", 7, 120}).value();
        orders.put({"bob", 8, 10}).value();
        orders.erase("bob", 8).value();
        CHECK(orders.fetch("ann", 7).value().values.size() == 1);
        both.copy().value();
        both.finish().value();
    }
    CHECK(Orders::open(remote, "orders").value().get("ann", 7).value()->cents == 120);
    {
        auto both = write_to_both(remote, sorted).value();
        auto names = Map<int, std::string>::open(both, "names").value();
        names.put(1, "one").value();
        constexpr auto century = 24h * 36'525; // the clock of the remote store stands at 1970
        names.put(2, "two", {.expires_in = century}).value();
        CHECK(names.update(1, [](std::string& name) { name += "!"; }).value());
        both.put("key", "value", {.expires_in = century}).value();
        CHECK(both.finish().error() == Errc::invalid_argument); // nothing was copied yet
        both.copy().value();
        both.finish().value();
    }
    const auto names = Map<int, std::string>::open(sorted, "names").value();
    CHECK(names.get(1).value() == "one!");
    CHECK(names.ttl(2).value().value() != forever);
    CHECK(sorted.ttl("key").value().value() != forever);
    auto orders = Orders::open(sorted, "orders").value();
    CHECK(!orders.get("bob", 8).value());

    Ring other = open_ring(world, "other");
    copy(sorted, other).value();
    CHECK(other.ttl("key").value().value() != forever);
    Sorted tables;
    Orders::open(tables, "orders").value().put({"eve", 9, 5}).value();
    Map<int, std::string>::open(tables, "names").value().put(1, "one").value();
    Ring third = open_ring(world, "third");
    copy(tables, third).value();
    CHECK(Map<int, std::string>::open(third, "names").value().get(1).value() == "one");
    CHECK(Orders::open(third, "orders").value().get("eve", 9).value()->cents == 5);
    Sorted back;
    copy(third, back).value();
    CHECK(Orders::open(back, "orders").value().get("eve", 9).value()->cents == 5);
}

TEST_CASE("the next copy reconciles the stores after a process dies between two writes") {
    Remote remote = Remote::open().value();
    Sorted sorted;
    {
        auto both = write_to_both(remote, sorted).value();
        for (const char* key : {"a", "b", "c"}) both.put(key, "1").value();
        both.copy().value();
    }
    remote.erase("a").value(); // as if the process had ended afterwards
    remote.put("b", "2").value();
    remote.put("d", "1").value();
    auto both = write_to_both(remote, sorted).value();
    both.copy().value();
    CHECK(content(sorted) == content(remote));
}

TEST_CASE("writes that another process failed to mirror are copied after both have stopped") {
    Remote from = Remote::open().value();
    Remote to = Remote::open().value();
    auto both = write_to_both(from, to).value();
    both.copy().value();
    from.put("a", "of another process").value();
    set_failing(to, 100);
    both.put("b", "1").value();
    set_failing(to, 0);
    CHECK(both.missed() == 1);
    both.copy().value();
    both.finish().value();
    CHECK(content(to) == content(from));
}

TEST_CASE("a key that an exception kept from reaching the new store is not forgotten") {
    Remote from = Remote::open().value();
    Remote to = Remote::open().value();
    auto both = write_to_both(from, to).value();
    both.copy().value();
    set_failing(to, 100);
    both.put("a", "1").value();
    set_failing(to, 0);
    kvilt::detail::BackendAccess::backend(to).meanwhile = [calls = 0]() mutable {
        if (++calls > 1) throw std::bad_alloc(); // the first call reads the state of the move
    };
    CHECK_THROWS_AS((void)both.finish(), std::bad_alloc);
    kvilt::detail::BackendAccess::backend(to).meanwhile = nullptr;
    CHECK(both.finish().error() == Errc::invalid_argument);
    both.copy().value();
    both.finish().value();
    CHECK(content(to) == content(from));
}

TEST_CASE("handles of rings and of remote or dual stores survive a move and fail once a store is gone") {
    MemoryWorld world;
    auto first = std::make_unique<Ring>(open_ring(world));
    auto remote = Remote::open().value();
    auto both = write_to_both(*first, remote).value();
    auto ring = std::make_unique<Ring>(std::move(*first));
    first.reset();
    auto orders = Orders::open(both, "orders").value();
    orders.put({"ann", 1, 5}).value();
    both.put("k", "v").value();
    auto client = ring->via(NodeId{0});
    auto admin = ring->cluster();
    Session session(*ring);
    auto row = Orders::open(*ring, "orders").value().query("ann").begin();
    for (const std::string& value : ring->fetch("k").value().values) CHECK(value == "v");

    SUBCASE("the second store is closed") {
        auto map = Map<int, int>::open(remote, "map").value();
        remote.close().value();
        CHECK(error_of(map.get(1)) == Errc::closed);
        CHECK(client.get("k").value() == "v");
    }
    SUBCASE("the ring is destroyed") {
        ring.reset();
        for (const auto& error :
             {error_of(client.get("k")), error_of(client.put("k", "v")), error_of(client.erase("k")),
              error_of(session.get("k")), error_of(session.put("k", "v")), error_of(admin.stop(NodeId{0}))})
            CHECK(error == Errc::closed);
        CHECK(thrown_by([&] { (void)admin.nodes(); }) == Errc::closed);
        CHECK(thrown_by([&] { ++row; }) == Errc::closed);
    }
    CHECK(error_of(both.put("k", "w")) == Errc::closed);
    CHECK(error_of(orders.get("ann", 1)) == Errc::closed);
}

TEST_CASE("close() is rejected during a DualStore copy and inside view() of a remote store") {
    MemoryWorld world;
    Ring ring = open_ring(world);
    auto remote = Remote::open().value();
    auto both = write_to_both(ring, remote).value();
    both.put("k", "v").value();
    int refused = 0;
    const auto close_remote = [&](const auto&...) { refused += error_of(remote.close()) == Errc::invalid_argument; };
    const std::vector<Bytes> keys{"k"};
    remote.view("k", close_remote).value();
    remote.view_many(std::span(keys), close_remote).value();
    CHECK(refused == 2);
    const auto close_both = [&](const CopyProgress&) {
        CHECK(error_of(ring.close()) == Errc::invalid_argument);
        close_remote();
    };
    both.copy({.on_progress = close_both}).value();
    CHECK(refused > 2);
    CHECK(remote.close());
}

TEST_CASE("a copy from a store with unordered keys fits its chunks to memory_bytes_max") {
    Remote remote = Remote::open().value();
    for (int n = 0; n < 200; ++n) remote.put(std::to_string(n), std::string(1'000, 'v')).value();
    Sorted sorted;
    std::uint64_t before = 0;
    const auto check_chunk = [&](const CopyProgress& now) {
        CHECK(now.bytes - before <= 20'000);
        before = now.bytes;
    };
    CHECK(copy(remote, sorted, {.memory_bytes_max = 20'000, .on_progress = check_chunk}).value().entries == 200);
}

TEST_CASE("a copy from a store with unordered keys starts over after an error and keeps TTLs") {
    constexpr auto century = 24h * 36'525; // the remote store's clock stays at 1970
    Remote remote = Remote::open().value();
    for (int n = 0; n < 600; ++n) remote.put(std::to_string(n), "value").value();
    remote.put("timed", "value", {.expires_in = century}).value();
    Map<int, std::string>::open(remote, "names").value().put(1, "one").value();
    Sorted sorted;
    const auto disconnect = [&](const CopyProgress&) { set_failing(remote, 100); };
    CHECK(error_of(copy(remote, sorted, {.on_progress = disconnect})) == Errc::unavailable);
    set_failing(remote, 0);
    CHECK(!content(sorted).empty());
    CHECK(!sorted.get("timed").value());
    CHECK(error_of(write_to_both(remote, sorted)) == Errc::exists); // only copy() can resume this copy

    CHECK(copy(remote, sorted).value().entries == 602);
    CHECK(content(sorted) == content(remote));
    CHECK(Map<int, std::string>::open(sorted, "names").value().get(1).value() == "one");

    Remote back = Remote::open().value();
    CHECK(copy(sorted, back).value().entries == 602);
    CHECK(back.ttl("timed").value() == century);
    CHECK(back.ttl("0").value() == forever);
}

TEST_CASE("a copy replays a range erase in order on a target that cannot erase ranges") {
    const auto check = [](auto& to, int count) {
        for (int n = 0; n < count; ++n) to.put("b" + std::to_string(n), "old").value();
        for (const char* key : {"a", "c", "y", "z"}) to.put(key, "old").value();
        detail::collections::CopyTarget target(to);
        Batch changes; // as a LiveCopy reads them from the change feed
        changes.put("b-before", "new");
        changes.add({.key = "b", .cell = {.kind = RecordKind::range_tombstone, .value = "c"}});
        changes.put("b-after", "new");
        target.write(changes, {}, {.kind = "live copy"}).value();
        changes.clear();
        changes.add({.key = "z", .cell = {.kind = RecordKind::range_tombstone}}); // no upper bound
        target.write(changes).value();
        using Content = std::map<std::string, std::string>;
        CHECK(content(to) == Content{{"a", "old"}, {"b-after", "new"}, {"c", "old"}, {"y", "old"}});
        CHECK(target.find_state("live copy").value().has_value());
    };
    Remote remote = Remote::open().value();
    check(remote, 1'100); // more than one batch of erases
    MemoryWorld world;
    Ring ring = open_ring(world);
    check(ring, 10);
}

TEST_CASE("a table with an index cannot be copied to a ring") {
    Sorted sorted;
    Table<Order, PrimaryKey<&Order::user, &Order::id>, Index<&Order::cents>>::open(sorted, "orders").value();
    MemoryWorld world;
    Ring ring = open_ring(world);
    const auto refused = copy(sorted, ring);
    REQUIRE(error_of(refused) == Errc::incompatible);
    CHECK(refused.error().subject.starts_with("this ring cannot hold the table orders"));
    CHECK(!detail::collections::scan_all(kvilt::detail::BackendAccess::backend(ring), all())
               .next()); // nothing was written
}

TEST_CASE("a value that expires while it is being copied from a ring does not lose its TTL") {
    // Advances by a millisecond whenever the wall time is read.
    struct TickingClock final : Clock {
        std::chrono::microseconds monotonic_time() const override { return manual.monotonic_time(); }
        WallTime wall_time() const override {
            manual.advance(1ms);
            return manual.wall_time();
        }
        void sleep_for(Duration duration) override { manual.sleep_for(duration); }
        mutable ManualClock manual{};
    } ticking;
    MemoryWorld world;
    Environment environment = world.environment();
    environment.clock = &ticking;
    auto from = ring::Slotted::open("ring", {.partition = {.nodes = 3}}, environment).value();
    constexpr int attempts = 100;
    int present = 0;
    for (int n = 1; n <= attempts; ++n) { // the value expires at each step of the read in turn
        from.put("key", "value", {.expires_in = n * 1ms}).value();
        const auto current = detail::collections::read_current(from, {"key"}).value().at(0);
        present += current.value.has_value();
        if (current.value) CHECK(current.deadline != no_deadline);
    }
    CHECK(present > 0);
    CHECK(present < attempts);
}

TEST_CASE("maintenance calls do nothing on a type-erased remote store") {
    BasicDatabase<Capability::conditional_writes, Capability::expires> db = Remote::open().value();
    db.put("a", "1").value();
    CHECK(db.compact());
    CHECK(db.stats().sequence == 0);
    CHECK(db.get("a").value() == "1");
}
