// Simulates power loss and process crashes while values expire, and sets the clock back before reopening the store.
// Neither an expired value nor a value that it replaced may reappear.
#include <kvilt/detail/backend/clock_shift.hpp>
#include <kvilt/kvilt.hpp>

#include "../compositions/matrix.hpp"
#include "campaign.hpp"
#include "crash_during.hpp"
#include <map>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

constexpr std::uint64_t seconds = 1'000'000;

// One write of a key. Its value is the number of the write.
struct Write {
    std::uint64_t number;
    Deadline deadline; // 0: the key is erased
};

template <class S>
class Workload {
public:
    Workload(const typename S::Options& options, bool loses_time) : options_(options), loses_time_(loses_time) {}

    std::string run() {
        const auto check_after = [this](const sim::detail::CrashState& crash) { return check(crash); };
        return crash_during<S>(
            options_, check_after, [this](S& store, sim::detail::CrashTester& crashes, MemoryWorld& world) {
                crashes.watch(world);
                for (std::uint64_t number = 1; number <= 150 && crashes.violation().empty(); ++number) {
                    write(store, number, world);
                    if (number % 20 == 0) store.compact().value();
                    if (number % 10 == 0) {
                        store.sync().value();
                        synced_ = number;
                    }
                    if (number % 3 == 0) world.clock().advance(detail::from_us(mix(number) % 4 * seconds));
                    if (number % 7 == 0)
                        world.clock().set_wall_time(world.clock().wall_time() +
                                                    detail::from_us(mix(number) % 4 * seconds / 2));
                    seen_ = std::max(seen_, time_of(store));
                    crashes.point(world, "after a write");
                }
            });
    }

private:
    static std::string key_of(std::uint64_t number) { return "key" + std::to_string(mix(number) % 12); }

    void write(S& store, std::uint64_t number, MemoryWorld& world) {
        const std::string key = key_of(number), value = std::to_string(number);
        const std::uint64_t in = mix(number, 1) % 40 * seconds / 2;
        auto& writes = writes_[key];
        if (in == 0) {
            writes.push_back({number, 0});
            store.erase(key).value();
        } else if (in < 5 * seconds) {
            writes.push_back({number, no_deadline});
            store.put(key, value).value();
        } else {
            writes.push_back({number, detail::to_us(world.clock().wall_time()) + in});
            store.put(key, value, {.expires_in = std::chrono::microseconds(in)}).value();
        }
    }

    // The time of the store, from what is left until a time far away.
    static Deadline time_of(S& store) {
        constexpr Deadline far = 4'000'000'000 * seconds;
        store.put("clock", "", {.expires_at = std::chrono::system_clock::time_point(std::chrono::microseconds(far))})
            .value();
        const std::int64_t shift = kvilt::detail::clock_shift(kvilt::detail::BackendAccess::backend(store));
        return far - static_cast<Deadline>(store.ttl("clock").value()->count() - shift);
    }

    std::string check(const sim::detail::CrashState& crash) const {
        const auto world = crash.world();
        if (loses_time_) static_cast<void>(world->files().remove("store/CLOCK"));
        if (crash.draw % 2 == 0)
            world->clock().set_wall_time(world->clock().wall_time() - detail::from_us(crash.draw / 2 % 60 * seconds));
        auto store = S::open("store", options_, world->environment());
        if (!store) return store.error().message();
        const Deadline now = time_of(*store);
        if (now < seen_ && !loses_time_) return "the time of the store went back";
        for (const auto& [key, writes] : writes_) {
            const auto value = store->get(key);
            if (!value.ok()) return value.error().message();
            if (!possible(writes, *value, now)) return key + " is wrong: " + value->value_or("absent");
        }
        return {};
    }

    // Whether the newest write that has survived can have been this one: the last synced one, or one after it.
    bool possible(const std::vector<Write>& writes, const std::optional<std::string>& value, Deadline now) const {
        for (std::size_t n = writes.size(); n-- > 0;) {
            const Write& write = writes[n];
            const bool absent = write.deadline <= now;
            if (value ? *value == std::to_string(write.number) && write.deadline > seen_ : absent) return true;
            if (write.number <= synced_) return false;
        }
        return !value;
    }

    typename S::Options options_;
    bool loses_time_;
    std::map<std::string, std::vector<Write>> writes_{};
    std::uint64_t synced_ = 0; // the last write that survives a power loss
    Deadline seen_ = 0;        // the latest time that the store has shown
};

using Shards = HashShards<ExpiringTree>;

const ExpiringTree::Options small_tree{.memtable = {.entries_max = 12},
                                       .log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}};
const Shards::Options small_shards{.memtable = small_tree.memtable, .log = small_tree.log, .partition = {.shards = 3}};

} // namespace

TEST_CASE("expired values in an LSM tree never reappear after crashes or clock rollback") {
    CHECK(Workload<ExpiringTree>(small_tree, false).run() == "");
}

TEST_CASE("expired values in a log never reappear after crashes or clock rollback") {
    CHECK(Workload<ExpiringHashLog>({.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}}, false).run() ==
          "");
}

TEST_CASE("expired values in shards never reappear after crashes or clock rollback") {
    CHECK(Workload<Shards>(small_shards, false).run() == "");
}

TEST_CASE("values with a TTL are as crash-safe as other values") {
    campaign::crash<ExpiringTree>({.store = small_tree, .actions = 100});
    campaign::crash<Shards>({.store = small_shards, .actions = 60});
}

TEST_CASE("a log with TTLs keeps acknowledged writes under any I/O fault") {
    campaign::fail<ExpiringHashLog>({.store = {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB}}});
}

TEST_CASE("the checker catches a store whose expiry clock runs backwards after a crash") {
    CHECK(Workload<ExpiringTree>(small_tree, true).run() != "");
}
