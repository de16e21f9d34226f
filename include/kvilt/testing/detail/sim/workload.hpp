// A random workload that exercises every kind of store operation. It uses few keys so that operations interact. See
// docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/reflection/enumerators.hpp>
#include <kvilt/testing/detail/checkers/commit_history.hpp>

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

struct Action {
    enum class Kind : std::uint8_t {
        write,
        sync,
        flush,
        compact,
        checkpoint,
        snapshot, // takes a snapshot, or checks and releases it
        reopen,   // closes and opens the store
        background,
    };
    Kind kind = Kind::write;
    Batch batch{};       // the records of a write; a single record is written by put or erase
    bool synced = false; // {.sync = true}
};

constexpr std::string_view name_of(Action::Kind kind) noexcept { return reflection::enumerator_name(kind); }

// The nth action depends only on the seed and n. No value is written twice, and batches meet the requirements of
// CommitHistory.
class Workload {
public:
    struct Options {
        std::uint64_t seed = 1;
        std::size_t keys = 48;
        std::size_t value_bytes_max = 3000; // most values are much smaller
        bool syncs = true;                  // also use {.sync = true}
        bool erases_ranges = false;         // range deletions can remove any key
        std::uint64_t values_before = 0;    // number of values written by earlier workloads on the same store
    };

    Workload(const Options& options, CommitHistory::ShardOf shard_of)
        : options_(options), shard_of_(std::move(shard_of)), values_(options.values_before) {
        for (std::size_t n = 0; n < options_.keys; ++n) keys_.push_back(key_of(n));
    }

    const std::vector<std::string>& keys() const noexcept { return keys_; }

    Action next() {
        const std::uint64_t draw = mix(options_.seed, ++number_);
        Action action;
        action.kind = kind_of(draw % 100);
        if (action.kind == Action::Kind::write) {
            action.batch = batch(draw / 100);
            action.synced = options_.syncs && draw / 100 % 16 == 0;
        }
        return action;
    }

    // Creates a random write from `draw`. No value is ever reused, so two calls with the same `draw` still yield
    // different batches.
    Batch batch(std::uint64_t draw) {
        Batch made;
        if (draw % 5 == 0) {
            const std::size_t count = 2 + draw / 5 % 4;
            for (std::size_t n = 0; n < count; ++n) add_pair(made, mix(draw, n));
        } else if (draw % 5 == 1 && options_.erases_ranges && draw / 5 % 3 == 0) {
            erase_range(made, mix(draw));
        } else if (draw % 5 == 1) {
            made.erase(erasable_key(draw / 5));
        } else {
            const std::uint64_t which = mix(draw);
            put(made, which % 2 == 0 ? lasting_key(which / 2) : erasable_key(which / 2), draw);
        }
        return made;
    }

    // A write of one key with a new value.
    Batch put(const std::string& key) {
        Batch made;
        put(made, key, ++number_);
        return made;
    }

private:
    static Action::Kind kind_of(std::uint64_t percent) noexcept {
        using enum Action::Kind;
        constexpr std::pair<std::uint64_t, Action::Kind> rows[] = {{80, write},   {84, sync},       {87, flush},
                                                                   {89, compact}, {90, checkpoint}, {94, snapshot},
                                                                   {96, reopen},  {100, background}};
        for (const auto& [below, kind] : rows)
            if (percent < below) return kind;
        return write;
    }

    // A key is a letter followed by a number, such as "a0" or "z1". Keys with an even number are never erased, whereas
    // keys with an odd number may be.
    static std::string key_of(std::size_t n) {
        return std::string(1, static_cast<char>('a' + n / 2 % 26)) + std::to_string(n / 52 * 2 + n % 2);
    }
    const std::string& lasting_key(std::uint64_t draw) const { return keys_[draw % (keys_.size() / 2) * 2]; }
    const std::string& erasable_key(std::uint64_t draw) const { return keys_[draw % (keys_.size() / 2) * 2 + 1]; }

    void put(Batch& to, const std::string& key, std::uint64_t draw) {
        const std::size_t bytes = draw % 8 == 0 ? mix(draw, 7) % (options_.value_bytes_max + 1) : mix(draw, 7) % 100;
        std::string value = std::to_string(++values_) + ":";
        for (std::size_t at = value.size(); at < bytes; ++at)
            value.push_back(static_cast<char>('A' + (draw + at) % 60));
        to.put(key, value);
    }

    // Usually deletes a few keys, but sometimes half of them or an unbounded range.
    void erase_range(Batch& to, std::uint64_t draw) {
        const int letters = draw % 8 == 0 ? 13 : 1 + static_cast<int>(draw % 4);
        const std::string first = keys_[draw / 8 % keys_.size()];
        const std::string last = draw % 64 == 1 ? "" : std::string(1, static_cast<char>(first[0] + letters));
        to.add({.key = first, .cell = {.kind = RecordKind::range_tombstone, .value = last}});
        // If there are several shards, also put a new value in each one, so that a test can tell which shards applied
        // their part of the batch.
        std::map<std::size_t, std::string> one_of_each;
        for (std::size_t n = 0; n < keys_.size(); n += 2) one_of_each.emplace(shard_of_(keys_[n]), keys_[n]);
        if (one_of_each.size() > 1)
            for (const auto& [shard, key] : one_of_each) put(to, key, mix(draw, shard));
    }

    void add_pair(Batch& to, std::uint64_t draw) {
        const std::string& key = lasting_key(draw / 4);
        put(to, key, draw);
        if (draw % 4 >= 2) return;
        const std::string& other = erasable_key(mix(draw));
        if (shard_of_(other) != shard_of_(key)) return;
        if (draw % 4 == 0)
            to.erase(other);
        else
            put(to, other, draw);
    }

    Options options_;
    CommitHistory::ShardOf shard_of_;
    std::vector<std::string> keys_{};
    std::uint64_t number_ = 0;
    std::uint64_t values_;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
