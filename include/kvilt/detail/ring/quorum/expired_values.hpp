// Determines which tombstones a read writes back to the replicas before it omits an expired value.
// docs/decisions/0033-turn-expired-values-on-a-ring-into-replicated-tombstones.md
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/detail/ring/protocol/ttl_state.hpp>
#include <kvilt/replication/concept.hpp>

#include <map>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Returns how many replicas must have the tombstone before the read returns. This is normally as many as an erase
// needs, so that no later read returns the value, even through a coordinator with a slow clock. A read below the
// default read quorum waits for one replica. A sloppy quorum waits for none, because its reads may miss any write
// anyway.
template <ReplicationPolicy R>
[[KVILT_NOINLINE]] std::size_t tombstones_needed(const ReadPlan& plan, const typename R::Options& options) {
    if (plan.uses_fallback_nodes) return 0;
    return plan.needed < detail::standard_reads<R>(options) ? 1 : detail::standard_writes<R>(options);
}

// Returns how many nodes must have recorded the time by which the read finds a value expired.
inline std::size_t clock_copies_needed(const ReadPlan& plan) noexcept {
    return plan.uses_fallback_nodes ? 1 : plan.needed;
}

// Whether an expired value may have been removed from this cell. A cell with siblings keeps no trace of that.
template <ConflictPolicy C>
bool may_hide_expired(const Cell& cell) noexcept {
    return !C::total_order || C::values(cell) == 0;
}

// Joins the pages that several replicas of a shard have sent, and removes the values that have expired.
// Returns, as a page, the cells that may hide an expired value and that one of the replicas may lack.
template <ConflictPolicy C, class Pages>
Result<std::string> missing_tombstones(const Pages& pages, ShardId shard, ExpiryTime time) {
    struct Row {
        JoinedCell<C> joined{};
        std::size_t replicas = 0; // that have the joined cell
    };
    std::map<Bytes, Row> rows;
    const auto visit = [&pages](auto use) {
        for (const auto& page : pages) payload::for_each_cell(page.cells, use);
    };
    visit([&](const payload::Entry& entry) { rows[entry.key].joined.add(entry.cell); });
    std::string scratch;
    for (auto& [key, row] : rows) {
        if (C::deadline(*row.joined.cell()) <= time.durable)
            row.joined.add(time.remove_expired<C>(*row.joined.cell(), scratch));
        if (time.is_pending(C::deadline(*row.joined.cell()))) return ExpiryTime::not_durable_error(time.nodes);
    }
    visit([&](const payload::Entry& entry) {
        Row& row = rows[entry.key];
        row.replicas += row.joined.cell()->stamp == entry.cell.stamp;
    });
    std::string missing;
    for (const auto& [key, row] : rows)
        if (may_hide_expired<C>(*row.joined.cell()) && row.replicas < pages.size())
            payload::append_cell(missing, shard, key, *row.joined.cell());
    return missing;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
