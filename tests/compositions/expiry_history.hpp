// Runs random writes with TTLs against a model that tracks which values must have expired. The clock jumps in both
// directions, and the store is closed, is killed or loses power.
#pragma once

#include <kvilt/detail/backend/clock_shift.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include "history/history_generator.hpp"
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace history {

using namespace kvilt;
using namespace kvilt::testing;

inline std::chrono::system_clock::time_point time_point(Deadline deadline) {
    return std::chrono::system_clock::time_point(std::chrono::microseconds(deadline));
}

// The value of a key, and when it expires.
struct Expiring {
    std::string value;
    Deadline deadline = no_deadline;
};
using ExpiringModel = std::map<std::string, Expiring>;

template <class S>
class ExpiryHistory {
    static constexpr bool on_disk = S::template has<Capability::durable> || S::template has<Capability::sstables>;
    static constexpr bool survives_kill = S::template has<Capability::durable>;
    static constexpr bool ordered = S::template has<Capability::scans>;
    static constexpr bool has_snapshots = S::template has<Capability::snapshots>;

public:
    struct Options {
        typename S::Options store{};
        std::uint64_t seed = 1;
        bool loses_time = false; // a planted bug: a restart forgets how late it was
    };

    explicit ExpiryHistory(Options options) : options_(std::move(options)) { open(); }
    ~ExpiryHistory() { snapshots_.clear(); }

    // Returns an empty string, or what is wrong.
    std::string run(std::size_t operations) {
        for (std::size_t n = 0; n < operations && wrong_.empty(); ++n) {
            RandomNumbers draw(mix(options_.seed, n));
            const std::size_t kind = draw.below(100);
            if (kind < 70)
                write(draw);
            else if (kind < 85)
                move_clock(draw);
            else if (kind < 90)
                maintain(draw);
            else if (kind < 97)
                take_or_drop_snapshot(draw);
            else
                restart(draw);
            if (n % 8 == 0) compare(draw);
            if (!wrong_.empty()) wrong_ += ", after operation " + std::to_string(n);
        }
        return wrong_;
    }

    std::size_t expired() const noexcept { return expired_; } // values that were seen to expire

private:
    ManualClock& clock() noexcept { return on_disk ? world_->clock() : clock_; }

    void expect(bool holds, const std::string& sentence) {
        if (!holds && wrong_.empty()) wrong_ = sentence;
    }

    // The time of the store: it follows the shifted wall clock or, while that is behind, a slower monotonic clock.
    Deadline now() {
        const std::uint64_t ticks = detail::to_us(clock().monotonic_time());
        const std::uint64_t passed = ticks - ticks_;
        const Deadline wall = detail::to_us(clock().wall_time()), expected = exact_ + passed;
        constexpr Deadline slewed = 15'000'000;
        if (expected > wall + shift_ + slewed || wall + shift_ >= expected + shift_ / 2)
            shift_ = expected > wall + slewed ? (expected - wall) / 1'000 * 1'000 : 0;
        exact_ = std::max(wall + shift_, exact_ + passed - passed / 20);
        ticks_ = ticks;
        return exact_ - exact_ % 1'000;
    }
    Deadline time_of_store() {
        const auto left = store_->ttl(anchor).value();
        if (!left) return 0;
        return anchor_deadline + anchor_shift_ - static_cast<Deadline>(left->count());
    }

    // Removes what has expired. The store must agree from now on, whatever its clock shows later.
    void expire() {
        const Deadline time = now();
        expired_ += std::erase_if(pairs_, [&](const auto& pair) { return pair.second.deadline <= time; });
    }

    detail::ExpiringWriteOptions random_deadline(RandomNumbers& draw, Deadline& deadline) {
        constexpr std::uint64_t seconds = 1'000'000;
        const std::uint64_t in = draw.one_in(4) ? 3'600 * seconds : draw.below(30) * seconds / 2;
        switch (draw.below(4)) {
        case 0:
            return {};
        case 1:
            deadline = std::max<Deadline>(detail::to_us(clock().wall_time()) + in, 1) + shift_;
            return {.expires_at = time_point(deadline - shift_)};
        default:
            deadline = now() + in;
            return {.expires_in = std::chrono::microseconds(in)};
        }
    }

    void write(RandomNumbers& draw) {
        expire();
        const std::string key = std::to_string(draw.below(60));
        const std::string value = std::to_string(draw.next()) + std::string(draw.below(200), 'v');
        const auto present = pairs_.find(key);
        Deadline deadline = no_deadline;
        const detail::ExpiringWriteOptions options = random_deadline(draw, deadline);
        switch (draw.below(9)) {
        case 0:
            store_->erase(key).value();
            pairs_.erase(key);
            return;
        case 1:
            expect(store_->put_if_absent(key, value, options).value() == (present == pairs_.end()),
                   "put_if_absent disagrees about " + key);
            pairs_.try_emplace(key, value, deadline);
            return;
        case 2:
        case 3: {
            const std::string expected = present == pairs_.end() ? "old" : present->second.value;
            expect(store_->compare_and_set(key, expected, value, options).value() == (present != pairs_.end()),
                   "compare_and_set disagrees about " + key);
            if (present == pairs_.end()) return;
            present->second = {value, options.has_deadline() ? deadline : present->second.deadline};
            return;
        }
        case 4: {
            Batch batch;
            const std::string other = std::to_string(draw.below(60));
            batch.in(*store_).put(key, value, options).value();
            batch.put(other, "batched");
            store_->apply(batch).value();
            pairs_[key] = {value, deadline};
            pairs_[other] = {"batched"};
            return;
        }
        case 5:
            return write_in_transaction(key, value, options, deadline);
        default:
            store_->put(key, value, options).value();
            pairs_[key] = {value, deadline};
        }
    }

    // Puts a key if another one is present, else erases it.
    void write_in_transaction(const std::string& key, const std::string& value,
                              const detail::ExpiringWriteOptions& options, Deadline deadline) {
        if constexpr (!S::template has<Capability::evicting>) {
            const std::string other = std::to_string(value.size() % 60);
            const bool found = transact(*store_, [&](auto& t) {
                                   const bool present = t.get(other).value().has_value();
                                   present ? t.put(key, value, options) : t.erase(key);
                                   return present;
                               }).value();
            expect(found == pairs_.contains(other), "a transaction disagrees about " + other);
            pairs_.erase(key);
            if (found) pairs_[key] = {value, deadline};
        }
    }

    // Every change is seen by the store, which is asked for the time.
    void move_clock(RandomNumbers& draw) {
        if (draw.one_in(8))
            clock().set_wall_time(clock().wall_time() - detail::from_us(draw.below(7'200) * 1'000'000));
        else if (draw.one_in(8))
            clock().set_wall_time(clock().wall_time() + detail::from_us(draw.below(9'000) * 1'000));
        else
            clock().advance(detail::from_us(draw.below(400) * 20'000)); // of which a twentieth is whole milliseconds
        expire();
        expect(time_of_store() == now(), "the store has another time");
        if constexpr (on_disk)
            if (draw.one_in(2)) world_->run_pending();
    }

    void maintain(RandomNumbers& draw) {
        if (S::template has<Capability::evicting>) return; // a compaction evicts what was not used
        if (draw.one_in(2)) return store_->compact().value();
        if constexpr (S::template has<Capability::sstables>) store_->flush().value();
        if constexpr (on_disk) {
            if (draw.one_in(4)) check_checkpoint();
        }
    }

    void check_checkpoint() {
        const std::string copy = "copy" + std::to_string(++copies_);
        store_->checkpoint(copy).value();
        auto opened = S::open(copy, options_.store, world_->environment()).value();
        expire();
        check_pairs(opened, pairs_, "a checkpoint");
        check_times(opened);
    }

    void take_or_drop_snapshot(RandomNumbers& draw) {
        if constexpr (has_snapshots) {
            expire();
            if (snapshots_.size() < 3 && draw.one_in(2))
                snapshots_.push_back({store_->snapshot(), pairs_});
            else if (!snapshots_.empty())
                snapshots_.erase(snapshots_.begin() + static_cast<std::ptrdiff_t>(draw.below(snapshots_.size())));
        }
    }

    void restart(RandomNumbers& draw) {
        if constexpr (on_disk) {
            snapshots_.clear();
            expire();
            const Deadline before = time_of_store();
            const std::size_t way = survives_kill ? draw.below(3) : 0;
            // A close or a new TTL persists the time. Reads persist only the expiries that they reveal.
            const bool keeps_time = way == 0 || expired_ % 2 == 0;
            if (!keeps_time)
                check_pairs(*store_, pairs_, "the store");
            else if (way != 0)
                store_->put(anchor, "", {.expires_at = time_point(anchor_deadline)}).value();
            if (way == 0) store_->close().value();
            if constexpr (S::template has<Capability::syncs>)
                if (way == 2) store_->sync().value();
            auto next = way == 2 ? world_->crash(CrashChoice::seeded(draw.next(), 50)) : world_->kill();
            store_.reset();
            world_ = std::move(next);
            if (options_.loses_time) static_cast<void>(world_->files().remove("store/CLOCK"));
            if (draw.one_in(2))
                clock().set_wall_time(clock().wall_time() - detail::from_us(draw.below(100) * 1'000'000));
            ticks_ = detail::to_us(clock().monotonic_time());
            open();
            if (options_.loses_time) return;
            const Deadline after = time_of_store();
            expect(after >= before || !keeps_time, "the time of the store went back");
            // After a power loss, a kill while the time was slower, and a clean close.
            const Deadline ahead = way == 2 ? 10'001'000 : way == 1 ? 600'000 : 2'000;
            expect(after <= std::max<Deadline>(before + ahead, detail::to_us(clock().wall_time())),
                   "the time of the store went forwards");
            exact_ = after;
            expire();
            check_pairs(*store_, pairs_, "the restarted store");
        }
    }

    void open() {
        if constexpr (on_disk) {
            store_ = std::make_unique<S>(S::open("store", options_.store, world_->environment()).value());
        } else {
            options_.store.conflict.clock = &clock_;
            store_ = std::make_unique<S>(S::open(options_.store).value());
        }
        store_->put(anchor, "", {.expires_at = time_point(anchor_deadline)}).value();
        shift_ = anchor_shift_ =
            static_cast<Deadline>(kvilt::detail::clock_shift(kvilt::detail::BackendAccess::backend(*store_)));
    }

    void compare(RandomNumbers& draw) {
        expire();
        check_pairs(*store_, pairs_, "the store");
        check_times(*store_);
        if constexpr (has_snapshots)
            for (const auto& [snapshot, pairs] : snapshots_) check_snapshot(snapshot, pairs);
        if constexpr (ordered) {
            const std::string from = std::to_string(draw.below(60)), to = std::to_string(draw.below(60));
            if (from < to) check_scan(store_->scan({from, to}), pairs_.lower_bound(from), pairs_.lower_bound(to));
        }
    }

    void check_pairs(const S& store, const ExpiringModel& pairs, const std::string& where) {
        std::vector<std::string> keys;
        for (int n = 0; n < 60; ++n) keys.push_back(std::to_string(n));
        const auto values = store.template get_many<std::string>(std::span<const std::string>(keys)).value();
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const auto pair = pairs.find(keys[n]);
            const auto expected = pair == pairs.end() ? std::nullopt : std::optional(pair->second.value);
            expect(values[n] == expected, where + " has a wrong value in get_many: " + keys[n]);
            expect(store.get(keys[n]).value() == expected, where + " has a wrong value in get: " + keys[n]);
        }
        if constexpr (ordered) {
            check_scan(store.scan(prefix("")), pairs.begin(), pairs.end());
            check_scan(store.scan(prefix("")).reverse(), pairs.rbegin(), pairs.rend());
        }
    }
    void check_times(const S& store) {
        for (const auto& [key, pair] : pairs_) {
            const auto left = store.ttl(key).value();
            const auto right = pair.deadline == no_deadline
                                   ? forever
                                   : std::chrono::microseconds(static_cast<std::int64_t>(pair.deadline - now()));
            expect(left == right, "ttl is wrong for " + key);
        }
    }
    template <class Snapshot>
    void check_snapshot(const Snapshot& snapshot, const ExpiringModel& pairs) {
        for (int n = 0; n < 60; ++n) {
            const auto pair = pairs.find(std::to_string(n));
            const auto expected = pair == pairs.end() ? std::nullopt : std::optional(pair->second.value);
            expect(snapshot.get(std::to_string(n)).value() == expected, "a snapshot changes: " + std::to_string(n));
        }
        if constexpr (ordered) {
            check_scan(snapshot.scan(prefix("")), pairs.begin(), pairs.end());
            check_scan(snapshot.scan(prefix("")).reverse(), pairs.rbegin(), pairs.rend());
        }
    }
    template <class Scan, class Iterator>
    void check_scan(Scan scan, Iterator next, Iterator last) {
        for (const auto& [key, value] : scan) {
            if (key == anchor) continue;
            if (next == last || next->first != key || next->second.value != value)
                return expect(false, "a scan has a wrong pair: " + std::string(key));
            ++next;
        }
        expect(next == last, "a scan ends too early");
    }

    static constexpr const char* anchor = "anchor"; // its deadline shows the time of the store
    static constexpr Deadline anchor_deadline = 4'000'000'000'000'000;

    template <class Store>
    struct SnapshotOf {
        using type = int;
    };
    template <class Store>
        requires has_snapshots
    struct SnapshotOf<Store> {
        using type = decltype(std::declval<const Store&>().snapshot());
    };
    struct TakenSnapshot {
        typename SnapshotOf<S>::type snapshot;
        ExpiringModel pairs;
    };

    Options options_;
    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>(MemoryWorld::Options{.file_bytes_max = 64_MiB});
    ManualClock clock_{};
    std::unique_ptr<S> store_{};
    std::vector<TakenSnapshot> snapshots_{};
    ExpiringModel pairs_{};
    std::uint64_t exact_ = 0; // the time of the store, as the model has computed it
    Deadline shift_ = 0;
    Deadline anchor_shift_ = 0; // when the anchor was written
    std::uint64_t ticks_ = 0;
    std::size_t copies_ = 0;
    std::size_t expired_ = 0;
    std::string wrong_{};
};

} // namespace history
