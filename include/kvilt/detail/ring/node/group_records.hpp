// Updates a node's per-group records when the groups of a ring with leaders change.
// docs/decisions/0045-never-merge-replica-groups.md
#pragma once

#include <kvilt/detail/ring/node/engine_batch.hpp>
#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/detail/ring/placement/grouped_shard_placement.hpp>

#include <map>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Names of a node's per-group records: see GroupState. An empty record is equivalent to a missing one.
inline std::string vote_record(GroupId group) { return "vote/" + std::to_string(group); }
inline constexpr std::string_view position_prefix = "position/", terms_prefix = "terms/", commit_prefix = "committed/";
inline std::string position_record(GroupId group) { return std::string(position_prefix) + std::to_string(group); }
inline std::string terms_record(GroupId group) { return std::string(terms_prefix) + std::to_string(group); }
inline std::string commit_record(GroupId group) { return std::string(commit_prefix) + std::to_string(group); }
inline constexpr std::string_view log_prefix = "log/";
inline std::string log_record(GroupId group) { return std::string(log_prefix) + std::to_string(group); }
inline std::string resume_record(GroupId group) { return log_record(group) + "-resume"; }
inline constexpr std::string_view fallback_prefix = "fallback/";
inline std::string fallback_record(GroupId group) { return std::string(fallback_prefix) + std::to_string(group); }

// Collects changes to these records and writes them atomically. Not thread-safe; use it only while the node serves no
// requests.
template <class P>
class GroupRecords {
public:
    explicit GroupRecords(const NodeMetadata& metadata) : metadata_(metadata) {}

    // A group that splits off inherits its parent's vote, position and terms. This is valid because a prefix of the
    // parent's writes is also a prefix of the writes to any subset of its shards.
    Result<void> begin(GroupId group, GroupId parent) {
        for (const auto name_of : {vote_record, position_record, terms_record, commit_record, fallback_record}) {
            KVILT_TRY_ASSIGN(encoded, read(name_of(parent)));
            KVILT_TRY(replace(name_of(group), std::move(encoded)));
        }
        return replace(log_record(group), {});
    }
    // Records that the node has no writes of the group. Its vote is kept.
    Result<void> forget_writes(GroupId group) {
        KVILT_TRY(replace(position_record(group), {}));
        KVILT_TRY(replace(commit_record(group), {}));
        KVILT_TRY(replace(fallback_record(group), {}));
        KVILT_TRY(replace(log_record(group), {}));
        KVILT_TRY(replace(resume_record(group), {}));
        return replace(terms_record(group), {});
    }

    // Not durable until the engine is synced.
    Result<void> write(engine::EngineOf<P>& engine) const {
        EngineBatch records;
        for (const auto& [name, encoded] : changed_) records.put_metadata(StoredKey::own(name), encoded);
        return records.count() == 0 ? Result<void>() : write_batch(engine, records);
    }

private:
    Result<std::string> read(const std::string& name) const {
        const auto at = changed_.find(name);
        return at == changed_.end() ? metadata_.read_text(name) : at->second;
    }
    Result<void> replace(const std::string& name, std::string encoded) {
        KVILT_TRY_ASSIGN(current, read(name));
        if (current != encoded) changed_[name] = std::move(encoded);
        return {};
    }

    const NodeMetadata& metadata_;
    std::map<std::string, std::string> changed_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
