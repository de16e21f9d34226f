// Detects that a node has committed writes which another node's leaders have replaced.
// docs/decisions/0119-identify-a-disk-before-writing-to-it.md
#pragma once

#include <kvilt/detail/ring/leader/commit_record.hpp>
#include <kvilt/detail/ring/leader/undone_writes.hpp>

#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// One node's terms and commit index in each of its groups. Empty in a ring without leaders.
class GroupHistories {
public:
    using Records = std::map<std::string, std::string, std::less<>>;

    GroupHistories() = default;
    // `records` has the node's metadata by name. Groups whose records are missing or malformed are left out.
    GroupHistories(const Records& records, std::uint64_t boot_id) {
        for (const auto& [name, terms] : records) {
            Group group;
            if (!name.starts_with(terms_prefix) || !group.terms.decode(terms)) continue;
            const std::string id = name.substr(terms_prefix.size());
            const auto position = records.find(std::string(position_prefix) + id);
            const auto commits = records.find(std::string(commit_prefix) + id);
            if (position != records.end()) {
                coding::Reader reader(position->second);
                group.position = Position::decode(reader);
                group.is_complete = reader.fixed<std::uint8_t>() == 0 && reader.done();
            }
            if (position != records.end() && commits != records.end())
                group.committed = CommitRecord::decode(commits->second).binding(group.position, group.terms, boot_id);
            groups_.emplace(id, std::move(group));
        }
    }
    static Result<GroupHistories> read(NodeEngine& engine, std::uint64_t boot_id) {
        Records records;
        KVILT_TRY(engine.scan(prefix(StoredKey::own({})), [&](const Record& record) -> Result<void> {
            records.emplace(record.key.substr(1), record.cell.value);
            return {};
        }));
        return GroupHistories(records, boot_id);
    }

    // Reads the same groups from a running node, with lookups, because a scan would verify the WAL beside its writers.
    // A commit record that is older than the position can claim too much only in the node's current term.
    Result<GroupHistories> read_same_groups(const NodeMetadata& running) const {
        Records records;
        for (const auto& group : groups_)
            for (const Bytes names : {commit_prefix, position_prefix, terms_prefix}) {
                const std::string name = std::string(names) + group.first;
                KVILT_TRY(running.view(name, [&](Bytes value) { records.emplace(name, value); }));
            }
        return GroupHistories(records, running.boot_id());
    }

    bool has_diverged_from(const GroupHistories& other) const {
        return std::ranges::any_of(groups_, [&](const auto& own) {
            const auto theirs = other.groups_.find(own.first);
            return theirs != other.groups_.end() && (own.second.terms.has_replaced(theirs->second.committed) ||
                                                     theirs->second.terms.has_replaced(own.second.committed));
        });
    }

    // Returns the writes that this node has in the group, and maybe none of the others. With `only_replaced`, one of
    // those must also have begun a later term.
    std::optional<GroupTail> tail_missing_from(const std::vector<GroupHistories>& others, GroupId id,
                                               bool only_replaced) const {
        const auto own = groups_.find(std::to_string(id));
        if (own == groups_.end() || !own->second.is_complete) return std::nullopt;
        const Group& group = own->second;
        std::optional<Position> common;
        bool is_due = false;
        for (const GroupHistories& other : others)
            if (const auto theirs = other.groups_.find(own->first); theirs != other.groups_.end()) {
                const Group& peer = theirs->second;
                common = std::max(common, group.terms.common(group.position, peer.terms, peer.position));
                is_due |= !only_replaced || peer.position.term > group.position.term;
            }
        const std::uint64_t shared = group.terms.shared_until(group.position, common);
        if (!is_due || group.terms.last_write(group.position) <= shared) return std::nullopt;
        return GroupTail{id, shared, group.position, !common};
    }

private:
    struct Group {
        TermHistory terms{};
        Position position{}, committed{};
        bool is_complete = false;
    };

    std::map<std::string, Group> groups_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
