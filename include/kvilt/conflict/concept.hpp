// The interface of the conflict slot: the stamp of a cell, the join of two cells of one key, and the result of a write.
// A conflict policy only computes; it does no I/O. docs/policies/conflict.md
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>

#include <string>

namespace kvilt {

// What a node passes to the policy when it stamps a write. `time` comes from the policy's clock, if it has a `Clock`
// (core/hybrid_clock.hpp), otherwise it is the last sequence number of the engine that receives the write.
// `incarnation` counts the starts of the node. A crash may have lost stamps of an earlier incarnation, and they must
// not be used again. After a clean shutdown with everything synced a node may keep its incarnation. `fence_epoch` is
// that of a replica that makes a cell from the present one.
struct WriteStamp {
    NodeId node{};
    std::uint32_t incarnation = 0;
    std::uint64_t time = 0;
    std::uint64_t fence_epoch = 0;
};

// Replicas that accept writes independently agree by a join. Between nodes a cell always has Kind::put; its stamp says
// whether it has one value, several, or none. A cell without a value is a tombstone of the ring, which must survive
// local compactions.
//
//   static constexpr bool total_order          of two cells, one always wins
//   static constexpr std::size_t stamp_bytes   minimum size of the stamp in each record; 0: no stamp, because the
//                                              sequence numbers of the only engine order the writes
//   Required if stamp_bytes != 0:
//   Cell join(const Cell& a, const Cell& b, std::string& scratch)
//       Commutative, associative and idempotent. Reads, writes, read repair and anti-entropy all use this function. The
//       bytes of the result lie in `a`, in `b` or in `scratch`, which is overwritten. The arguments must be well formed
//       and must not lie in `scratch`.
//   bool covers(const Cell& a, const Cell& b)  join(a, b) equals `a`
//   std::size_t values(const Cell&)            0: erased; more than 1: siblings. Policies with siblings provide the
//                                              capability `siblings`, or have a function for readers:
//                                              Bytes merged(const Cell&, std::string& scratch)
//   void for_each_value(const Cell&, visit)    calls visit(Bytes), in the same order on every node
//   std::string context(const Cell&)           what a client passes to the write that replaces this cell
//   bool well_formed(const Cell&)              checks a cell that comes from a disk or a network
//   static constexpr bool needs_current_value        write() needs the current cell, so it runs at a replica, under its
//   lock Result<Cell> write(const Cell* present, Bytes context, const WriteStamp&, Kind, Bytes value, std::string&
//   scratch)
//       Returns the cell after the write. `present` is the current cell, or null if there is none. The bytes of the
//       result lie in `present`, in `value` or in `scratch`. Errc::conflict if the policy refuses the write.
//   std::uint64_t time(const Cell&)            the time in its stamp, for the clock to observe; 0 if it has none
//   Required if a stamp grows because it remembers replaced writes:
//   bool needs_pruning(const Cell&)            the stamp is so long that a purge should shorten it
//   Cell pruned(const Cell&, std::string& scratch)  the same value without that memory, for use once all replicas agree
//       It may take a third argument, a fence epoch that all nodes have entered: none stamps a cell in an earlier one
//
// If a join may drop an acknowledged write, the policy also has a function that is used to count such losses:
//   bool drops_incoming(const Cell& present, const Cell& incoming)
// A policy that provides the capability `expires` has in addition:
//   PutOptions           options of a write: `sync`, has_deadline(), and deadline(Deadline now)
//   ttl(Deadline, Deadline now)    the same for a reader
// If stamp_bytes == 0, the stamp is the deadline (core/storage/deadline.hpp), and the policy also has:
//   Options::clock, system_clock()       the time of a store in memory
// Otherwise replicas store deadlines in their cells, and a write gets its deadline (u64) as its context:
//   Deadline deadline(const Cell&)       no_deadline if the cell has none
//   Cell expired(const Cell&, std::string& scratch)   a tombstone that covers the cell and nothing later, and that has
//                                        the same bytes wherever it is made
//
// Laws: testing/laws/conflict.hpp. Models: Overwrite, Expiring, LastWriteWins, ExpiringLastWriteWins, Version,
// VectorClock.
template <class C>
concept ConflictPolicy = Policy<C> && C::slot == Slot::conflict && requires {
    { C::total_order } -> std::convertible_to<bool>;
    { C::stamp_bytes } -> std::convertible_to<std::size_t>;
} && (C::stamp_bytes == 0 || requires(const Cell& cell, const WriteStamp& stamp, Bytes bytes, std::string& scratch) {
                             { C::join(cell, cell, scratch) } -> std::same_as<Cell>;
                             { C::covers(cell, cell) } -> std::same_as<bool>;
                             { C::values(cell) } -> std::same_as<std::size_t>;
                             C::for_each_value(cell, [](Bytes) {});
                             { C::context(cell) } -> std::same_as<std::string>;
                             { C::well_formed(cell) } -> std::same_as<bool>;
                             { C::needs_current_value } -> std::convertible_to<bool>;
                             { C::write(&cell, bytes, stamp, Kind::put, bytes, scratch) } -> std::same_as<Result<Cell>>;
                             { C::time(cell) } -> std::same_as<std::uint64_t>;
                         });

// Whether the stamps of the policy grow, so that a purge must shorten them.
template <class C>
concept prunes = requires(const Cell& cell, std::string& scratch) {
    { C::needs_pruning(cell) } -> std::same_as<bool>;
    { C::pruned(cell, scratch) } -> std::same_as<Cell>;
};

// Whether replicas store values with deadlines.
template <class C>
concept has_deadlines = requires(const Cell& cell, std::string& scratch) {
    { C::deadline(cell) } -> std::same_as<Deadline>;
    { C::expired(cell, scratch) } -> std::same_as<Cell>;
};

} // namespace kvilt
