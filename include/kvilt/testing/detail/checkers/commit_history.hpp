// Records a store's commits in order, as the model that a recovered store is compared with. See docs/design/testing.md.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// The key-value pairs of a store.
using Content = std::map<std::string, std::string, std::less<>>;

// The number of commits in each shard.
using CommitCounts = std::vector<std::size_t>;

// Returns the keys that `record` affects: its own key, or all keys in the range that it deletes.
KVILT_DECL std::vector<std::string> keys_changed_by(const LogRecord& record, const Content& content);

KVILT_DECL void apply(Content& content, const LogRecord& record);

// Describes the first difference between the two maps, or returns an empty string if they are equal.
KVILT_DECL std::string difference(const Content& wanted, const Content& found);

// The history stores only a fingerprint of each state, so the workload must never write the same value twice.
//
// A cross-shard batch counts as one commit in each shard that it touches. In each of those shards, the batch must write
// a key that is never deleted afterwards. Otherwise, the loss of that shard's part of the batch could go undetected.
class CommitHistory {
public:
    using ShardOf = std::function<std::size_t(Bytes)>;

    explicit CommitHistory(
        std::size_t shards = 1, ShardOf shard_of = [](Bytes) { return std::size_t{0}; })
        : shard_of_(std::move(shard_of)), states_(shards, {0}), acknowledged_(shards), durable_(shards) {}

    std::size_t shard_of(Bytes key) const { return shard_of_(key); }

    // Records the start of a commit. From now on, the commit may survive a crash.
    KVILT_DECL void begin(const Batch& batch);

    // Records that the last commit was acknowledged. From now on, the commit must survive a process crash if the log
    // policy guarantees this for acknowledged writes.
    void acknowledge() { acknowledged_ = begun(); }

    // Returns the batch of the last commit.
    const Batch& last() const noexcept { return commits_.back().batch; }

    // Removes the last commit, which failed and is known to have had no effect.
    KVILT_DECL void undo_last();

    // Discards all commits except those that recovery kept.
    KVILT_DECL void truncate_to(const CommitCounts& commits);

    // Records that all acknowledged commits are durable and must survive a power loss.
    void mark_durable() { durable_ = acknowledged_; }

    KVILT_DECL CommitCounts begun() const;
    const CommitCounts& acknowledged() const noexcept { return acknowledged_; }
    const CommitCounts& durable() const noexcept { return durable_; }

    // The store's contents after all commits that have started.
    const Content& content() const noexcept { return content_; }

    // Checks that each shard of `found` matches the state after n commits, for some n from `least` to `most`, and that
    // no batch was partially applied. On success, stores the matching counts in `commits` and returns an empty string;
    // otherwise describes the violation.
    KVILT_DECL std::string check(const Content& found, const CommitCounts& least, const CommitCounts& most,
                                 CommitCounts& commits) const;

private:
    using Parts = std::map<std::size_t, std::size_t>; // maps a shard to its commit count, including this commit

    struct Commit {
        Batch batch;
        Parts parts;

        KVILT_DECL std::size_t parts_within(const CommitCounts& commits) const;
    };

    // A range deletion affects every shard.
    KVILT_DECL bool concerns(const LogRecord& record, std::size_t shard) const;

    static std::uint64_t fingerprint(Bytes key, Bytes value) noexcept { return mix(hash_key(key), hash_key(value)); }
    KVILT_DECL std::uint64_t fingerprint_of(Bytes key) const;

    // Finds the closest state in the history and describes how `found` differs from it.
    KVILT_DECL std::string explain(const Content& found, std::size_t shard, std::size_t least, std::size_t most) const;

    KVILT_DECL static std::size_t distance_of(const Content& a, const Content& b);

    ShardOf shard_of_;
    std::vector<std::vector<std::uint64_t>> states_; // fingerprints of each shard's state after 0, 1, ... commits
    CommitCounts acknowledged_;
    CommitCounts durable_;
    Content content_{};
    std::vector<Commit> commits_{};
    // The values that the last commit overwrote or erased, which undo_last() restores.
    std::vector<std::pair<std::string, std::optional<std::string>>> undo_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/commit_history.ipp>
#endif
