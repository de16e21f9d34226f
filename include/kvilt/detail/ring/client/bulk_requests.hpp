// The requests with which the library lists, clears and fills a ring.
// docs/decisions/0090-let-a-copy-stamp-its-own-writes.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/client/cluster_scan.hpp>
#include <kvilt/detail/ring/client/read_barrier.hpp>
#include <kvilt/detail/ring/protocol/metadata_levels.hpp>
#include <kvilt/detail/ring/quorum/write_operation.hpp>

#include <algorithm>
#include <span>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A copy must replace its own earlier writes, including those that failed and survive on a replica that is down. No
// read can provide a context for these. With vector clocks, the copy therefore stamps its writes itself, as one writer.
//
// Invariants:
//   1. Each write of the copy takes a higher counter than all earlier ones, so its version vector covers them.
//   2. An attempt starts `attempt_counters` beyond the counter of the progress record, and makes that record durable
//      before it writes anything else. Invariant 1 thus holds after a crash, whatever the wall clock says.
//
// A view of the cluster, with the same thread safety.
template <class Cluster>
class BulkRequests {
    using Ring = typename Cluster::Ring;
    using C = typename Ring::Conflict;
    using R = typename Ring::Replication;
    using Scan = ClusterScan<Ring>;

public:
    // Whether overwrite() can store several values under a key.
    static constexpr bool keeps_siblings = requires { C::copied_counter(Cell()); };

    explicit BulkRequests(Cluster& cluster) noexcept : cluster_(cluster) {}

    // The ring's default levels, raised to a quorum where a read could otherwise miss a write.
    ConsistencyLevel read_level() const {
        if (Ring::has_leader || R::provides.has(Capability::reads_see_writes)) return ConsistencyLevel::standard;
        return at_least_quorum(R::read_plan);
    }
    ConsistencyLevel write_level() const { return at_least_quorum(R::write_plan); }

    // Makes reads at read_level() see all writes that were acknowledged at level `written`: see ReadBarrier.
    Result<void> read_barrier([[maybe_unused]] const char* operation,
                              [[maybe_unused]] ConsistencyLevel written = ConsistencyLevel::standard) const {
        if constexpr (!R::provides.has(Capability::reads_see_writes))
            return ReadBarrier(cluster_, written, read_level()).run(operation);
        return {};
    }

    // Calls visit() on each key of `range`, with or without siblings, until it returns false. Holds one page at a time.
    Result<void> for_each(const Range& range, ConsistencyLevel level, KeySpace keys,
                          detail::FunctionRef<Result<bool>(const Scan&)> visit) const {
        for (std::size_t part = 0; part < cluster_.shard_count(); ++part) {
            Scan rows(cluster_.front_coordinator(), cluster_.nodes(), range, level, keys, static_cast<ShardId>(part));
            rows.keep_siblings();
            while (rows.next()) {
                KVILT_TRY_ASSIGN(wants_more, visit(rows));
                if (!wants_more) return {};
            }
            KVILT_TRY(rows.status());
        }
        return {};
    }

    // Calls erase() on each key of `range`, possibly twice. Asks every replica while all are healthy, because a value
    // that has reached only one of them would reappear later. The rows were written at level `written` or above.
    Result<void> erase_each(const Range& range, ConsistencyLevel written,
                            detail::FunctionRef<Result<void>(const Scan&)> erase) const {
        KVILT_TRY(read_barrier("erase rows", written));
        const auto visit = [&](const Scan& row) -> Result<bool> {
            KVILT_TRY(erase(row));
            return true;
        };
        if (!Ring::has_leader && all_are_alive() && for_each(range, ConsistencyLevel::all, KeySpace::all, visit))
            return {};
        return for_each(range, read_level(), KeySpace::all, visit);
    }

    // Erases the values that a scan of `range` finds.
    Result<void> clear(const Range& range, ConsistencyLevel level = ConsistencyLevel::standard) const {
        KVILT_TRY(R::write_plan(level, cluster_.options().replication));
        return erase_each(range, ConsistencyLevel::standard, [&](const Scan& row) -> Result<void> {
            const auto erase = [&](ConsistencyLevel chosen) {
                return cluster_.erase(row.key(), {.context = has_contexts<C> ? row.context() : "", .level = chosen},
                                      cluster_.front());
            };
            const auto erased = level == ConsistencyLevel::standard ? write_safely(erase) : erase(level);
            if (erased || (C::total_order && erased.error() == Errc::conflict)) return {}; // or written since the scan
            return std::unexpected(erased.error());
        });
    }

    // Starts an attempt to copy into the ring. The next write must be a synced overwrite() of `progress_key`.
    Result<void> begin_copy([[maybe_unused]] Bytes progress_key) const {
        if constexpr (keeps_siblings) {
            std::optional<std::uint64_t> stored = 0;
            KVILT_TRY(cluster_.read(progress_key, read_level(), cluster_.front(), [&](const auto& cell, const auto&) {
                if (cell) stored = C::copied_counter(*cell);
            }));
            if (!stored)
                return failure(
                    Errc::exists, "copy store",
                    "the new store contains a copy made by kvilt 0.15 or earlier: start with an empty store");
            // A sloppy quorum may have missed the latest progress record, so the clock provides another lower bound.
            const std::uint64_t seconds = cluster_.front_coordinator().wall_us() / 1'000'000 & 0xffff'ffff;
            auto& counter = cluster_.copy_counter();
            counter.store(std::max({*stored, counter.load(), seconds * attempt_counters}) + attempt_counters);
        }
        return {};
    }

    // Replaces whatever the copy has written to `key` with `values`, or erases the key if there are none.
    Result<void> overwrite(Bytes key, std::span<const std::pair<Bytes, Deadline>> values, bool sync = false) const {
        KVILT_ASSERT(keeps_siblings || values.size() <= 1);
        WriteRequest request{.key = key, .kind = values.empty() ? RecordKind::tombstone : RecordKind::put};
        for (const auto& value : values) request.deadline = std::min(request.deadline, value.second);
        request.sync = sync && Ring::P::durable;
        if (values.empty())
            cluster_.upkeep().has_tombstones.store(true, std::memory_order_relaxed);
        else
            request.value = values.front().first;
        std::string scratch;
        [[maybe_unused]] Cell cell;
        if constexpr (keeps_siblings) {
            const std::uint64_t counter = cluster_.copy_counter().fetch_add(values.size() + 1);
            KVILT_ASSERT(counter >= attempt_counters);
            KVILT_TRY_ASSIGN(copied, C::copied(counter, values, scratch));
            request.cell = &(cell = copied);
        }
        const auto write = [&](ConsistencyLevel level) -> Result<WriteSummary> {
            if constexpr (has_contexts<C> && !keeps_siblings) {
                KVILT_TRY(cluster_.read(key, read_level(), cluster_.front(), [&](const auto& current, const auto&) {
                    if (current) request.context = scratch = C::context(*current);
                }));
            }
            request.level = level;
            return cluster_.replicate(request, cluster_.front());
        };
        const bool needs_both = MetadataLevels::needs_both_replicas<Ring> && is_in_catalogue(key);
        auto written = needs_both ? write(ConsistencyLevel::all) : write_safely(write);
        if (!written && needs_both) written.error().subject += MetadataLevels::both_replicas_advice;

        if (!written) return std::unexpected(written.error());
        return {};
    }

private:
    static constexpr std::uint64_t attempt_counters = std::uint64_t{1} << 30;

    template <class Plan>
    ConsistencyLevel at_least_quorum(Plan plan) const {
        const auto usual = plan(ConsistencyLevel::standard, cluster_.options().replication);
        const auto quorum = plan(ConsistencyLevel::quorum, cluster_.options().replication);
        return usual && quorum && usual->needed < quorum->needed ? ConsistencyLevel::quorum
                                                                 : ConsistencyLevel::standard;
    }

    // With two replicas, a quorum needs both, so the ring's default level has to do while one of them is down.
    Result<WriteSummary> write_safely(detail::FunctionRef<Result<WriteSummary>(ConsistencyLevel)> write) const {
        const ConsistencyLevel level = write_level();
        Result<WriteSummary> written = write(level);
        if (written || R::replication_factor > 2 || level == ConsistencyLevel::standard) return written;
        return write(ConsistencyLevel::standard);
    }

    bool all_are_alive() const {
        const typename Cluster::Gate::Pass pass(cluster_.nodes().gate());
        for (const NodeId node : cluster_.nodes().members())
            if (cluster_.front_coordinator().liveness(node) != Liveness::alive) return false;
        return !cluster_.placement().is_moving();
    }

    Cluster& cluster_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
