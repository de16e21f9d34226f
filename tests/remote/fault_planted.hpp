// Clients with planted bugs that the checkers must catch.
#pragma once

#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/result.hpp>

#include <optional>
#include <string>
#include <utility>

namespace faults {

enum class Bug {
    time_outs_are_failures, // a write that may have happened is reported as one that has not
    stale_reads,            // reads ask one replica, whatever the others have
};

// `S` with this bug, for Clients.
template <class S, Bug bug>
class Planted {
public:
    explicit Planted(S store) : store_(std::move(store)) {}

    auto put(const std::string& key, const std::string& value) { return plant(store_.put(key, value)); }
    auto erase(const std::string& key) { return plant(store_.erase(key)); }
    auto put_if_absent(const std::string& key, const std::string& value) {
        return plant(store_.put_if_absent(key, value));
    }
    auto compare_and_set(const std::string& key, const std::string& expected, const std::string& desired) {
        return plant(store_.compare_and_set(key, expected, desired));
    }
    auto get(const std::string& key) const {
        if constexpr (bug == Bug::stale_reads)
            return store_.get(key, kvilt::level::one);
        else
            return store_.get(key);
    }

private:
    template <class Result>
    static Result plant(Result result) {
        if (bug == Bug::time_outs_are_failures && !result.ok() && result.error() == kvilt::Errc::outcome_unknown)
            return kvilt::failure(kvilt::Errc::unavailable, "write", "planted");
        return result;
    }

    S store_;
};

} // namespace faults
