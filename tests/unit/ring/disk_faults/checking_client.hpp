// A client that overwrites and erases its own keys, and checks each answer against what was acknowledged.
#pragma once

#include "any_ring.hpp"

namespace disk_faults {

using Time = std::chrono::steady_clock;

struct Outcome {
    std::uint64_t requests = 0;
    std::uint64_t failed = 0;
    Time::duration longest{}; // from a request's first attempt to its success
    Time::duration longest_open{};
    std::vector<std::string> violations{};

    void add(const Outcome& other) {
        requests += other.requests;
        failed += other.failed;
        longest = std::max(longest, other.longest);
        longest_open = std::max(longest_open, other.longest_open);
        violations.insert(violations.end(), other.violations.begin(), other.violations.end());
    }
};

class CheckingClient {
public:
    CheckingClient(const RingKind& kind, const std::string& name) : kind_(kind) {
        for (std::size_t number = 0; number < 2 * overwritten_keys; ++number)
            keys_.push_back({.name = name + std::to_string(number)});
    }

    // The caller must wait until all replicas have these writes.
    void load(AnyRing& ring) {
        for (const Key& key : keys_) ring.put(key.name, {1}, ConsistencyLevel::standard, false).value();
    }

    // Allows one write, the one in flight when the disk fails, to have an unknown outcome.
    void begin(const char* phase, bool disk_will_fail) {
        phase_ = phase;
        may_be_unknown_ = disk_will_fail;
    }

    void step(AnyRing& ring) {
        const std::size_t step = steps_++;
        const ConsistencyLevel level = step % 2 == 0 ? kind_.safe_level : ConsistencyLevel::standard;
        (void)read(ring, keys_[step * 7 % keys_.size()], kind_.reads_are_fresh);
        if (const std::size_t erased = overwritten_keys + step / 16; step % 16 == 0 && erased < keys_.size()) {
            Key& key = keys_[erased];
            key.version_min = 0;
            if (request([&] { return ring.erase(key.name, level); }).replicas >= 2) key.version_max = 0;
        }
        Key& key = keys_[step % overwritten_keys];
        const Reading next{key.version_max + 1, read(ring, key, kind_.reads_are_fresh).context};
        key.version_max = next.version;
        if (request([&] { return ring.put(key.name, next, level, step % 3 == 0); }).replicas >= 2)
            key.version_min = next.version;
    }

    // The replicas must have converged.
    void check_all(AnyRing& ring) {
        for (const Key& key : keys_) (void)read(ring, key, true);
    }

    const Outcome& outcome() const { return outcome_; }

private:
    static constexpr std::size_t overwritten_keys = 25; // as many again are erased one by one

    struct Key {
        std::string name;
        int version_min = 1;
        int version_max = 1;
    };

    Reading read(AnyRing& ring, const Key& key, bool is_fresh) {
        const Reading reading = request([&] { return ring.read(key.name); });
        if (is_fresh && (reading.version < key.version_min || reading.version > key.version_max))
            violate(key.name + " has version " + std::to_string(reading.version) + ", not " +
                    std::to_string(key.version_min) + " to " + std::to_string(key.version_max));
        return reading;
    }

    template <class Call, class Value = typename std::invoke_result_t<Call&>::value_type>
    Value request(Call call) {
        ++outcome_.requests;
        for (const auto began = Time::now(); outcome_.violations.empty(); std::this_thread::sleep_for(10ms)) {
            Result<Value> result = call();
            outcome_.longest = std::max(outcome_.longest, Time::now() - began);
            if (result) return std::move(*result);
            ++outcome_.failed;
            if (!is_allowed(result.error()) || Time::now() - began > 60s) violate(result.error().message());
        }
        return {};
    }

    bool is_allowed(const Error& error) {
        if (kind_.has_leaders) return error == Errc::outcome_unknown || error == Errc::unavailable;
        return error == Errc::outcome_unknown && std::exchange(may_be_unknown_, false);
    }

    void violate(const std::string& what) {
        if (outcome_.violations.empty()) outcome_.violations.push_back(phase_ + ": " + what);
    }

    const RingKind& kind_;
    std::vector<Key> keys_{};
    std::size_t steps_ = 0;
    std::string phase_{};
    bool may_be_unknown_ = false;
    Outcome outcome_{};
};

} // namespace disk_faults
