// Saves the writes that a replica is about to give up, like MongoDB's rollback files.
// docs/decisions/0119-identify-a-disk-before-writing-to-it.md
#pragma once

#include <kvilt/detail/ring/leader/key_set.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/detail/ring/node/group_records.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The last writes of a complete replica.
struct GroupTail {
    GroupId group = 0;
    std::uint64_t after = 0; // the sequence number that precedes them
    Position last{};
    bool is_guess = false; // whether the histories cannot show that the other replicas lack them
};

// Durably writes the net effect of the tail to a file on `disk`, unless that exists. `own` has the stored keys of the
// group. If they may change meanwhile, a `suffix` for the file's name must keep it apart from the one that the catch-up
// has written. A tail that is only a guess is shortened until the file is small.
KVILT_DECL Result<void> save_undone_writes(NodeEngine& engine, const GroupTail& tail, const RangeSet& own,
                                           const engine::StoreDirectory& disk, Bytes suffix = {});

// Reads a damaged node; see ReplicaSource.
struct DamagedRecords {
    FunctionRef<Result<void>(const std::vector<Range>&, UseRecord)> read;
    FunctionRef<bool(const Range&)> is_intact;
};

// Like the other overload, but each read may take a pass over the node's files, so there are only two.
KVILT_DECL Result<void> save_undone_writes(const DamagedRecords& records, const GroupTail& tail, const RangeSet& own,
                                           const engine::StoreDirectory& disk, Bytes suffix);

// Returns the number of such files in the engine's directory, or 0 if it cannot be listed.
KVILT_DECL std::uint64_t count_undone_files(const NodeEngine& engine);

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/leader/undone_writes.ipp>
#endif
