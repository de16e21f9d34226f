// A workload in which a reader can check that it sees a prefix of whole commits.
#pragma once

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/default_store.hpp>
#include <kvilt/secondary.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"

namespace numbered_commits {

using namespace kvilt;
using namespace kvilt::ext;

using Shards = test_stores::MergedShards<test_stores::SharedFeedTree>; // truncates the WAL files that it retires
using Log = test_stores::SharedExpiringLog;

inline constexpr int slots = 40;
inline constexpr int copies = 6;

template <class S>
typename S::Options small_files() {
    typename S::Options options;
    options.memtable.bytes_max = 64_KiB;
    options.log.segment_bytes_min = 4_KiB;
    options.log.segment_bytes_max = 16_KiB;
    if constexpr (std::same_as<S, Shards>) options.partition.shards = 3;
    return options;
}

template <class S>
auto follow(const std::string& directory, const Environment& environment = Environment::system()) {
    if constexpr (std::same_as<S, DefaultStore>)
        return open_secondary(directory, {.environment = &environment});
    else if constexpr (std::same_as<S, Shards>)
        return open_secondary<S, Database>(directory, small_files<S>(), environment);
    else
        return open_secondary<S>(directory, small_files<S>(), environment);
}

inline std::string slot_of(int number) { return "slot" + std::to_string(number % slots); }
inline std::string filler_of(int number) { return std::string(600, 'x') + std::to_string(number); }

// Commit n stores n under several keys, which spread over all shards, and overwrites the oldest slot.
template <class S>
Result<void> commit(S& store, int number) {
    Batch batch;
    for (int copy = 0; copy < copies; ++copy) batch.put("last" + std::to_string(copy), number);
    batch.put(slot_of(number), filler_of(number));
    return store.apply(batch, {.sync = number % 16 == 0});
}

template <class S>
int last_commit(const S& store) {
    return store.template get<int>("last0").value().value_or(0);
}

// Returns the number of the last commit, after checking that the store holds exactly the commits up to that number.
template <class S>
int check_prefix(const S& store) {
    const int last = last_commit(store);
    for (int copy = 1; copy < copies; ++copy)
        REQUIRE(store.template get<int>("last" + std::to_string(copy)).value().value_or(0) == last);
    for (int number = last; number > last - slots; --number)
        REQUIRE(store.get(slot_of(number + slots)).value().value_or("") == (number > 0 ? filler_of(number) : ""));
    return last;
}

} // namespace numbered_commits
