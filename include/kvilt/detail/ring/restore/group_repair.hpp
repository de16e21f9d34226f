// Chooses the log position at which a damaged replica of a group with a leader is restored.
// docs/decisions/0086-repair-a-damaged-node-beside-its-files.md
#pragma once

#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/detail/ring/node/group_records.hpp>
#include <kvilt/detail/ring/open/replica_source.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A replica's records for one group; see GroupState.
struct GroupProgress {
    Position position{};
    bool incomplete = false;
    TermHistory history{};

    // Returns nullopt if the records are lost.
    static std::optional<GroupProgress> of(const ReplicaSource& source, GroupId group) {
        const auto at = source.metadata(position_record(group)), terms = source.metadata(terms_record(group));
        GroupProgress progress;
        if (!at || !terms || !progress.history.decode(*terms)) return std::nullopt;
        if (at->size() > Position::bytes) {
            coding::Reader reader(*at);
            progress.position = Position::decode(reader);
            progress.incomplete = at->back() != 0;
        }
        progress.history.truncate(progress.position); // a running node may have begun a term between the two reads
        return progress;
    }

    // Whether `source` has received all writes up to `position`, so that its intact cells are at least that new.
    bool is_reached_by(const ReplicaSource& source, GroupId group) const {
        const auto other = of(source, group);
        return other && other->history.contains(position, other->position);
    }

    std::string encode_position() const {
        std::string encoded;
        position.append_to(encoded);
        return encoded += incomplete ? '\1' : '\0';
    }
};

// The node keeps its position if it can get all writes up to it. Otherwise it takes the latest position of its peers.
// That includes every committed write if all peers report theirs, or if the latest has missed nothing. Returns nullopt
// if no position is safe, unless the caller accepts a stale one.
inline std::optional<GroupProgress> choose_progress(GroupId group, const ReplicaSource& own, bool has_holes,
                                                    const Sources& peers, std::size_t replicas, bool accepts_stale) {
    const auto kept = GroupProgress::of(own, group);
    std::optional<GroupProgress> latest;
    std::size_t reported = 0;
    bool can_keep = !has_holes, is_any_settled = false;
    for (const ReplicaSource* const peer : peers) {
        const auto progress = GroupProgress::of(*peer, group);
        if (!progress) continue;
        ++reported;
        is_any_settled = is_any_settled || peer->is_settled;
        can_keep = can_keep || (kept && kept->is_reached_by(*peer, group));
        if (!latest || latest->position < progress->position) latest = progress;
    }
    // A lost WAL frame may have held a later position, which the node has acknowledged.
    const bool may_be_behind = kept && own.has_lost_commits() && latest && kept->position < latest->position;
    if (kept && can_keep && !may_be_behind) return kept;
    return reported + 1 == replicas || is_any_settled || accepts_stale ? latest : std::nullopt;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
