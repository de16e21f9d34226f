// One interface to all kinds of ring, so that the scenario is compiled only once.
#pragma once

#include "faulty_disks.hpp"

namespace disk_faults {

// A key's value is a version number, which only grows.
struct Reading {
    int version = 0; // the highest among the siblings, or 0 if the key is absent
    std::string context{};
};

class AnyRing {
public:
    virtual ~AnyRing() = default;
    virtual Result<Reading> read(const std::string& key) = 0;
    virtual Result<WriteSummary> put(const std::string& key, const Reading& next, ConsistencyLevel level,
                                     bool sync) = 0;
    virtual Result<WriteSummary> erase(const std::string& key, ConsistencyLevel level) = 0;
    virtual Result<void> flush() = 0;
    virtual void close() = 0;
    // Returns why the ring is not whole, or nothing if it is. Repairs nothing, but verify() stands in for the monthly
    // scrub in finding damage that no request has read.
    virtual std::string problem() = 0;
};

template <class Store>
class RingOf final : public AnyRing {
public:
    // All options other than the directories have their defaults.
    static std::unique_ptr<AnyRing> open(FaultyDisks& disks) {
        typename Store::Options options;
        options.partition.nodes = {
            {.directory = node_path(0)}, {.directory = node_path(1)}, {.directory = node_path(2)}};
        return std::make_unique<RingOf>(Store::open(store_path, options, disks.environment()).value());
    }
    explicit RingOf(Store store) : store_(std::move(store)) {}

    Result<Reading> read(const std::string& key) override {
        KVILT_TRY_ASSIGN(fetched, store_.fetch(key));
        Reading reading{.context = fetched.context};
        for (const std::string& value : fetched.values) reading.version = std::max(reading.version, std::stoi(value));
        return reading;
    }
    Result<WriteSummary> put(const std::string& key, const Reading& next, ConsistencyLevel level, bool sync) override {
        const std::string value = std::to_string(next.version) + std::string(100, '.');
        return store_.put(key, value, {.context = next.context, .level = level, .sync = sync});
    }
    Result<WriteSummary> erase(const std::string& key, ConsistencyLevel level) override {
        return store_.erase(key, {.level = level});
    }
    Result<void> flush() override {
        if constexpr (Store::template has<Capability::sstables>) KVILT_TRY(store_.flush());
        return store_.sync();
    }
    void close() override { (void)store_.close(); } // it may report the bad disk

    std::string problem() override {
        if (const auto problems = store_.cluster().health(); !problems.empty()) return problems[0].text;
        const auto differences = store_.cluster().differences();
        if (!differences.ok()) return differences.error().message();
        if (*differences != 0) return "health() is empty, but " + std::to_string(*differences) + " keys differ";
        const auto verified = store_.verify();
        return verified.ok() ? "" : verified.error().message();
    }

private:
    Store store_;
};

struct RingKind {
    const char* name;
    std::unique_ptr<AnyRing> (*open)(FaultyDisks&);
    bool has_leaders = false;
    bool reads_are_fresh = true;
    // Half of the writes use this level, so that two replicas acknowledge them.
    ConsistencyLevel safe_level = ConsistencyLevel::standard;
};

} // namespace disk_faults
