// Reads a replica's progress in a group with a leader from a node that may be damaged.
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

    Position last_write() const noexcept { return history.position_of(history.last_write(position)); }

    std::string encode_position() const {
        std::string encoded;
        position.append_to(encoded);
        return encoded += incomplete ? '\1' : '\0';
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
