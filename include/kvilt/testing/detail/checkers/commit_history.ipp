// Definitions for commit_history.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/commit_history.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL std::vector<std::string> keys_changed_by(const LogRecord& record, const Content& content) {
    if (record.kind() != RecordKind::range_tombstone) return {std::string(record.key())};
    const RangeTombstone erased(record);
    std::vector<std::string> keys;
    for (auto pair = content.lower_bound(erased.from); pair != content.end() && erased.ends_above(pair->first); ++pair)
        keys.push_back(pair->first);
    return keys;
}

KVILT_DECL void apply(Content& content, const LogRecord& record) {
    if (record.kind() == RecordKind::put)
        content[std::string(record.key())] = record.value();
    else
        for (const std::string& key : keys_changed_by(record, content)) content.erase(key);
}

KVILT_DECL std::string difference(const Content& wanted, const Content& found) {
    const auto shown = [](const Content& content, const std::string& key) -> std::string {
        const auto place = content.find(key);
        return place == content.end() ? "nothing" : "\"" + place->second.substr(0, 40) + "\"";
    };
    const auto check = [&](const std::string& key) -> std::string {
        const auto a = wanted.find(key);
        const auto b = found.find(key);
        if (a != wanted.end() && b != found.end() && a->second == b->second) return {};
        return "key \"" + key + "\" has " + shown(found, key) + " instead of " + shown(wanted, key);
    };
    for (const auto& pair : wanted)
        if (std::string text = check(pair.first); !text.empty()) return text;
    for (const auto& pair : found)
        if (std::string text = check(pair.first); !text.empty()) return text;
    return {};
}

KVILT_DECL void CommitHistory::begin(const Batch& batch) {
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

KVILT_DECL void CommitHistory::undo_last() {
    for (const auto& part : commits_.back().parts) states_[part.first].pop_back();
    commits_.pop_back();
    for (auto change = undo_.rbegin(); change != undo_.rend(); ++change) {
        if (change->second)
            content_[change->first] = *change->second;
        else
            content_.erase(change->first);
    }
}

KVILT_DECL void CommitHistory::truncate_to(const CommitCounts& commits) {
    CommitHistory kept(states_.size(), shard_of_);
    for (const Commit& commit : commits_)
        if (commit.parts_within(commits) != 0) kept.begin(commit.batch);
    kept.acknowledge();
    kept.mark_durable();
    *this = std::move(kept);
}

KVILT_DECL CommitCounts CommitHistory::begun() const {
    CommitCounts counts;
    for (const auto& states : states_) counts.push_back(states.size() - 1);
    return counts;
}

KVILT_DECL std::string CommitHistory::check(const Content& found, const CommitCounts& least, const CommitCounts& most,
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
            return "a batch spanning " + std::to_string(commit.parts.size()) + " shards was recovered in only " +
                   std::to_string(there) + " of them";
    return {};
}

KVILT_DECL std::size_t CommitHistory::Commit::parts_within(const CommitCounts& commits) const {
    std::size_t count = 0;
    for (const auto& [shard, number] : parts) count += number <= commits[shard];
    return count;
}

KVILT_DECL bool CommitHistory::concerns(const LogRecord& record, std::size_t shard) const {
    return record.kind() == RecordKind::range_tombstone || shard_of_(record.key()) == shard;
}

KVILT_DECL std::uint64_t CommitHistory::fingerprint_of(Bytes key) const {
    const auto found = content_.find(key);
    return found == content_.end() ? 0 : fingerprint(key, found->second);
}

KVILT_DECL std::string CommitHistory::explain(const Content& found, std::size_t shard, std::size_t least,
                                              std::size_t most) const {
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
    text += "the recovered data does not match the state after any commit from " + std::to_string(least) + " to " +
            std::to_string(most) + "; ";
    if (distance_nearest == 0) return text + "it matches commit " + std::to_string(nearest);
    return text + "the closest is commit " + std::to_string(nearest) + ", which differs in " +
           std::to_string(distance_nearest) + " keys: " + difference(wanted, here);
}

KVILT_DECL std::size_t CommitHistory::distance_of(const Content& a, const Content& b) {
    std::size_t equal = 0;
    for (const auto& [key, value] : a) {
        const auto found = b.find(key);
        equal += found != b.end() && found->second == value;
    }
    return std::max(a.size(), b.size()) - equal;
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
