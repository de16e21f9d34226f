// The commits of a store in order. A recovered store is compared with it after a crash.
// docs/testing.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/detail/core/range_tombstones.hpp>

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
inline std::vector<std::string> keys_changed_by(const LogRecord& record, const Content& content) {
    if (record.kind() != Kind::range_tombstone) return {std::string(record.key())};
    const RangeTombstone erased(record);
    std::vector<std::string> keys;
    for (auto pair = content.lower_bound(erased.from); pair != content.end() && erased.ends_above(pair->first); ++pair)
        keys.push_back(pair->first);
    return keys;
}

inline void apply(Content& content, const LogRecord& record) {
    if (record.kind() == Kind::put)
        content[std::string(record.key())] = record.value();
    else
        for (const std::string& key : keys_changed_by(record, content)) content.erase(key);
}

// Describes the first difference between two contents; empty if they are equal.
inline std::string difference(const Content& wanted, const Content& found) {
    const auto shown = [](const Content& content, const std::string& key) -> std::string {
        const auto place = content.find(key);
        return place == content.end() ? "nothing" : "\"" + place->second.substr(0, 40) + "\"";
    };
    const auto check = [&](const std::string& key) -> std::string {
        const auto a = wanted.find(key);
        const auto b = found.find(key);
        if (a != wanted.end() && b != found.end() && a->second == b->second) return {};
        return "key \"" + key + "\" has " + shown(found, key) + " in place of " + shown(wanted, key);
    };
    for (const auto& pair : wanted)
        if (std::string text = check(pair.first); !text.empty()) return text;
    for (const auto& pair : found)
        if (std::string text = check(pair.first); !text.empty()) return text;
    return {};
}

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
    void begin(const Batch& batch) {
        undo_.clear();
        Parts parts;
        batch.for_each([&](const LogRecord& record) {
            for (std::size_t shard = 0; shard < states_.size(); ++shard)
                if (concerns(record, shard) && parts.emplace(shard, states_[shard].size()).second)
                    states_[shard].push_back(states_[shard].back());
            const std::vector<std::string> keys = keys_changed_by(record, content_);
            for (const std::string& key : keys) {
                states_[shard_of_(key)].back() -= fingerprint_of(key);
                const auto before = content_.find(key);
                undo_.emplace_back(key, before == content_.end() ? std::nullopt : std::optional(before->second));
            }
            apply(content_, record);
            for (const std::string& key : keys) states_[shard_of_(key)].back() += fingerprint_of(key);
        });
        commits_.push_back({batch, std::move(parts)});
    }

    // The last commit has returned: it must survive the death of the process, if the log survives that.
    void acknowledge() { acknowledged_ = begun(); }

    // The last commit.
    const Batch& last() const noexcept { return commits_.back().batch; }

    // The last commit failed and is known to have had no effect.
    void undo_last() {
        for (const auto& part : commits_.back().parts) states_[part.first].pop_back();
        commits_.pop_back();
        for (auto change = undo_.rbegin(); change != undo_.rend(); ++change) {
            if (change->second)
                content_[change->first] = *change->second;
            else
                content_.erase(change->first);
        }
    }

    // A recovery has kept exactly these commits; the history forgets all others.
    void truncate_to(const CommitCounts& commits) {
        CommitHistory kept(states_.size(), shard_of_);
        for (const Commit& commit : commits_)
            if (commit.parts_within(commits) != 0) kept.begin(commit.batch);
        kept.acknowledge();
        kept.mark_durable();
        *this = std::move(kept);
    }

    // All acknowledged commits are durable now: they must survive a power loss.
    void mark_durable() { durable_ = acknowledged_; }

    CommitCounts begun() const {
        CommitCounts counts;
        for (const auto& states : states_) counts.push_back(states.size() - 1);
        return counts;
    }
    const CommitCounts& acknowledged() const noexcept { return acknowledged_; }
    const CommitCounts& durable() const noexcept { return durable_; }

    // The content after all commits that have begun.
    const Content& content() const noexcept { return content_; }

    // Checks that each shard of `found` has the state after some number of commits from `least` to `most`, and that no
    // batch is there in part. Returns an empty string and the numbers in `commits`, or a sentence that says what is
    // wrong.
    std::string check(const Content& found, const CommitCounts& least, const CommitCounts& most,
                      CommitCounts& commits) const {
        std::vector<std::uint64_t> fingerprints(states_.size(), 0);
        for (const auto& [key, value] : found) fingerprints[shard_of_(key)] += fingerprint(key, value);
        commits.assign(states_.size(), 0);
        for (std::size_t shard = 0; shard < states_.size(); ++shard) {
            std::size_t n = most[shard] + 1;
            while (n > least[shard] && states_[shard][n - 1] != fingerprints[shard]) --n;
            if (n == least[shard]) return explain(found, shard, least[shard], most[shard]);
            commits[shard] = n - 1;
        }
        for (const Commit& commit : commits_)
            if (const std::size_t there = commit.parts_within(commits); there != 0 && there != commit.parts.size())
                return "a batch over " + std::to_string(commit.parts.size()) + " shards was recovered in only " +
                       std::to_string(there) + " of them";
        return {};
    }

private:
    using Parts = std::map<std::size_t, std::size_t>; // shard, and its number of commits including this one

    struct Commit {
        Batch batch;
        Parts parts;

        std::size_t parts_within(const CommitCounts& commits) const {
            std::size_t count = 0;
            for (const auto& [shard, number] : parts) count += number <= commits[shard];
            return count;
        }
    };

    // A range is erased in all shards.
    bool concerns(const LogRecord& record, std::size_t shard) const {
        return record.kind() == Kind::range_tombstone || shard_of_(record.key()) == shard;
    }

    static std::uint64_t fingerprint(Bytes key, Bytes value) noexcept { return mix(hash_key(key), hash_key(value)); }
    std::uint64_t fingerprint_of(Bytes key) const {
        const auto found = content_.find(key);
        return found == content_.end() ? 0 : fingerprint(key, found->second);
    }

    // Finds the most similar state of the history and describes the difference.
    std::string explain(const Content& found, std::size_t shard, std::size_t least, std::size_t most) const {
        Content here;
        for (const auto& pair : found)
            if (shard_of_(pair.first) == shard) here.insert(pair);
        Content state;
        std::size_t n = 0;
        std::size_t nearest = 0;
        std::size_t distance_nearest = ~std::size_t{0};
        Content wanted;
        const auto consider = [&] {
            const std::size_t distance = distance_of(state, here);
            if (distance > distance_nearest) return;
            distance_nearest = distance;
            nearest = n;
            wanted = state;
        };
        consider();
        for (const Commit& commit : commits_) {
            if (!commit.parts.contains(shard)) continue;
            commit.batch.for_each([&](const LogRecord& record) {
                if (concerns(record, shard)) apply(state, record);
            });
            ++n;
            consider();
        }
        std::string text = states_.size() == 1 ? "" : "shard " + std::to_string(shard) + ": ";
        text += "the recovered content is not the state after any commit from " + std::to_string(least) + " to " +
                std::to_string(most) + ", but ";
        if (distance_nearest == 0) return text + "that after commit " + std::to_string(nearest);
        return text + std::to_string(distance_nearest) + " keys from that after commit " + std::to_string(nearest) +
               ": " + difference(wanted, here);
    }

    static std::size_t distance_of(const Content& a, const Content& b) {
        std::size_t equal = 0;
        for (const auto& [key, value] : a) {
            const auto found = b.find(key);
            equal += found != b.end() && found->second == value;
        }
        return std::max(a.size(), b.size()) - equal;
    }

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
