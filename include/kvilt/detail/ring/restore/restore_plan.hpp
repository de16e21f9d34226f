// Decides how a node is restored, and whether that may lose a write. Rebuilds, repairs, replacements, removals,
// health() and the simulator all ask this one function. docs/design/ring_control_plane.md
#pragma once

#include <kvilt/detail/ring/control/replica_state.hpp>
#include <kvilt/detail/ring/restore/group_progress.hpp>
#include <kvilt/ring/reports.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct NodeFacts {
    bool is_member = false, is_running = false;
    bool is_stalled = false; // its disk is hung, and the operator has not given up on it
    bool can_write = true;   // a full disk counts, because it can still store a fence
    NodeFiles files = NodeFiles::intact;
    bool is_current = false;               // see Writes::promised
    bool is_current_since_open = false;    // see Writes::since_open
    bool is_torn = false;                  // see Writes::whole_commits
    const ReplicaSource* source = nullptr; // set once its records have been examined
};

struct RestoreFacts {
    const PlacementBase& placement;
    bool has_leader = false, uses_fallback_nodes = false;
    std::size_t promised_copies = 1;
    std::vector<NodeFacts> nodes{}; // by number
    NodeId target = no_node;
    DataLoss loss = DataLoss::refuse;
    bool keeps_files = false;    // the target's old files stay where they are
    bool is_handed_over = false; // every record of the target also exists on a running node
};

// If the target has a source, it keeps its intact records and only its holes are filled. Otherwise, it is one large
// hole.
struct RestorePlan {
    std::vector<NodeId> lost{};    // the other members that cannot be fenced, and must be down during the restore
    std::vector<NodeId> sources{}; // the nodes that fill the holes
    // With leaders, the target and a move's receiver would each wait for a majority that includes the other.
    bool undoes_moves = false;
    bool is_urgent = false;                                       // one more failure would lose data
    std::uint64_t shards = 0, shards_short = 0, shards_empty = 0; // see RebuildReport

    // These two are only for a target with a source.
    std::map<GroupId, GroupProgress> groups{};                        // with leaders: where the copy will be
    std::map<NodeId, std::map<ShardId, std::vector<Range>>> ranges{}; // what each node, and the target, contributes
};

// Fails with Errc::unavailable if another node must be started or fixed first. Without DataLoss::accept, it fails with
// Errc::corruption unless, for every key that the target loses, one of these holds:
// 1. A replica that is intact at the key has every promised write or, with leaders, has reached the target's position.
// 2. The nodes that cannot supply the key are too few to have acknowledged a write by themselves.
// 3. Writes need one acknowledgement, only the target cannot supply the key, and nothing readable is deleted. If its
//    disk could still return, another replica must also have missed nothing since the ring opened.
//
// Sources reveal their holes only as they are read. Pass the first plan as `begun` to check it again after the copy.
KVILT_DECL Result<RestorePlan> plan_restore(const RestoreFacts& facts, const RestorePlan* begun = nullptr);

// Whether a restore has failed for lack of DataLoss::accept. A refill reports that as Errc::unavailable.
inline constexpr const char* judge_restore = "check for data loss";
inline bool needs_consent(const Error& why) { return why == Errc::corruption || Bytes(why.operation) == judge_restore; }

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/restore/restore_plan.ipp>
#endif
