// The durable LSM store for many threads, with values that expire.
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include "../collections.hpp"
#include "kvilt.hpp"
#include <atomic>

namespace bench {

namespace {

using namespace std::chrono_literals;

using ExpiringStore = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped,
                                   kvilt::table::Lsm<kvilt::reads::Mapped>, kvilt::partition::Single,
                                   kvilt::replication::None, kvilt::conflict::Expiring>;

// The clock of the system, which can be turned forward.
class TurnedClock final : public kvilt::Clock {
public:
    void turn(std::chrono::microseconds forward) { added_us_ += forward.count(); }

    std::chrono::microseconds monotonic_time() const override { return system_.monotonic_time() + added(); }
    kvilt::WallTime wall_time() const override { return system_.wall_time() + added(); }
    void sleep_for(kvilt::Duration duration) override { system_.sleep_for(duration); }

private:
    std::chrono::microseconds added() const { return std::chrono::microseconds(added_us_.load()); }

    kvilt::detail::PosixClock system_{};
    std::atomic<std::int64_t> added_us_{0};
};

TurnedClock& turned_clock() {
    static TurnedClock clock; // outlives the store
    return clock;
}

kvilt::Environment environment() {
    kvilt::Environment environment = kvilt::Environment::system();
    environment.clock = &turned_clock();
    return environment;
}

class KviltExpiry final : public ExpirySession {
public:
    explicit KviltExpiry(ExpiringStore& store) : store_(store) {}

    void put(Bytes key, Bytes value, bool expires) override {
        expires ? must(store_.put(key, value, {.expires_in = 1h})) : must(store_.put(key, value));
    }
    bool get(Bytes key, std::string& value) override {
        return must(store_.view(key, [&](Bytes found) { value.assign(found); }));
    }
    void let_an_hour_pass() override { turned_clock().turn(1h); }
    void free_expired() override { must(store_.compact()); }

private:
    ExpiringStore& store_;
};

class KviltExpiring final : public KviltEngine<ExpiringStore> {
public:
    KviltExpiring(const EngineOptions& options, const ExpiringStore::Options& tuned)
        : KviltEngine<ExpiringStore>(options, tuned, environment()) {}

    std::unique_ptr<ExpirySession> expiry() override { return std::make_unique<KviltExpiry>(store()); }
};

} // namespace

std::unique_ptr<Engine> open_lsm_expiry(const EngineOptions& options) {
    return open_kvilt<ExpiringStore, KviltExpiring>(options);
}

} // namespace bench
