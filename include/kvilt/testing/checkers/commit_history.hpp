// The commits of a store in order. A recovered store is compared with it after a crash.
// docs/design/testing.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// Pairs of key and value.
using Content = std::map<std::string, std::string, std::less<>>;

// Number of commits of each shard.
using CommitCounts = std::vector<std::size_t>;

// The keys that the record changes: its own, or those in the range that it erases.
KVILT_DECL std::vector<std::string> keys_changed_by(const LogRecord& record, const Content& content);

KVILT_DECL void apply(Content& content, const LogRecord& record);

// Describes the first difference between two contents; empty if they are equal.
KVILT_DECL std::string difference(const Content& wanted, const Content& found);

// Each state is stored as a fingerprint, so a value must never be written twice. A batch over several shards counts as
// one commit in each of them. To detect that such a batch is missing in a shard, it must put a key there that is never
// erased.
class CommitHistory {
public:
    using ShardOf = std::function<std::size_t(Bytes)>;

    explicit CommitHistory(
        std::size_t shards = 1, ShardOf shard_of = [](Bytes) { return std::size_t{0}; })
        : shard_of_(std::move(shard_of)), states_(shards, {0}), acknowledged_(shards), durable_(shards) {}

    std::size_t shard_of(Bytes key) const { return shard_of_(key); }

    // A commit has begun: from now on it may survive a crash.
    KVILT_DECL void begin(const Batch& batch);

    // The last commit has returned: it must survive the death of the process, if the log survives that.
    void acknowledge() { acknowledged_ = begun(); }

    // The last commit.
    const Batch& last() const noexcept { return commits_.back().batch; }

    // The last commit failed and is known to have had no effect.
    KVILT_DECL void undo_last();

    // A recovery has kept exactly these commits; the history forgets all others.
    KVILT_DECL void truncate_to(const CommitCounts& commits);

    // All acknowledged commits are durable now: they must survive a power loss.
    void mark_durable() { durable_ = acknowledged_; }

    KVILT_DECL CommitCounts begun() const;
    const CommitCounts& acknowledged() const noexcept { return acknowledged_; }
    const CommitCounts& durable() const noexcept { return durable_; }

    // The content after all commits that have begun.
    const Content& content() const noexcept { return content_; }

    // Checks that each shard of `found` has the state after some number of commits from `least` to `most`, and that no
    // batch is there in part. Returns an empty string and the numbers in `commits`, or a sentence that says what is
    // wrong.
    KVILT_DECL std::string check(const Content& found, const CommitCounts& least, const CommitCounts& most,
                                 CommitCounts& commits) const;

private:
    using Parts = std::map<std::size_t, std::size_t>; // shard, and its number of commits including this one

    struct Commit {
        Batch batch;
        Parts parts;

        KVILT_DECL std::size_t parts_within(const CommitCounts& commits) const;
    };

    // A range is erased in all shards.
    KVILT_DECL bool concerns(const LogRecord& record, std::size_t shard) const;

    static std::uint64_t fingerprint(Bytes key, Bytes value) noexcept { return mix(hash_key(key), hash_key(value)); }
    KVILT_DECL std::uint64_t fingerprint_of(Bytes key) const;

    // Finds the most similar state of the history and describes the difference.
    KVILT_DECL std::string explain(const Content& found, std::size_t shard, std::size_t least, std::size_t most) const;

    KVILT_DECL static std::size_t distance_of(const Content& a, const Content& b);

    ShardOf shard_of_;
    std::vector<std::vector<std::uint64_t>> states_; // fingerprints of each shard's state after 0, 1, ... commits
    CommitCounts acknowledged_;
    CommitCounts durable_;
    Content content_{};
    std::vector<Commit> commits_{};
    // Previous values of the keys of the last commit.
    std::vector<std::pair<std::string, std::optional<std::string>>> undo_{};
};

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/checkers/commit_history.ipp>
#endif
