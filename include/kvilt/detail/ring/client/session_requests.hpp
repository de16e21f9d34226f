// Read-your-writes and monotonic reads for Session.
// docs/reference/consistency.md
#pragma once

#include <kvilt/ring/client.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Remembers the stamps of the cells that it reads and writes. If a read result does not cover a remembered stamp, the
// read is retried on more replicas.
template <class Ring>
class SessionRequests {
    using Conflict = typename Ring::Conflict;
    using Replication = typename Ring::Replication;

public:
    static constexpr bool is_shareable = false; // no lock protects the stamps

    SessionRequests(const RingRequests<Ring>& requests, std::size_t keys_max)
        : requests_(requests), memory_(std::make_unique<Memory>()), keys_max_(keys_max) {}

    Result<WriteSummary> put(Bytes key, Bytes value, const RingPutOptions<Conflict>& options) const {
        KVILT_TRY(requests_.cluster.check());
        return requests_.cluster->put(key, value, options, requests_.via, write_observer(key, options.level));
    }

    // If the policy keeps siblings, the erase covers the versions that the session can read.
    Result<WriteSummary> erase(Bytes key, const RingWriteOptions& options) const {
        KVILT_TRY(requests_.cluster.check());
        requests_.cluster->note_erase();
        for (bool is_retry = false;; is_retry = true) {
            std::string context = options.context;
            if constexpr (!Conflict::total_order)
                if (context.empty())
                    KVILT_TRY(read<ring::ReadFor::removal>(key, options.level, [&](const auto& cell, const auto&) {
                        if (cell) context = ring::context_of<Conflict>(key, *cell);
                    }));
            auto erased =
                requests_.cluster->write({key, RecordKind::tombstone, {}, context, options.level, options.sync},
                                         requests_.via, write_observer(key, options.level));
            // A conflict without a context means that the key was created after the read.
            if (Conflict::total_order || erased || erased.error() != Errc::conflict || !options.context.empty() ||
                is_retry)
                return erased;
        }
    }

    template <ring::ReadFor purpose = ring::ReadFor::value, class Use>
    Result<void> read(Bytes key, ConsistencyLevel level, Use use) const {
        KVILT_TRY(requests_.cluster.check());
        const auto found = memory_->keys.find(std::string(key));
        const bool forgotten = found == memory_->keys.end() && memory_->is_full;
        std::optional<ConsistencyLevel> asked = forgotten ? strongest : level;
        for (bool again = false;; again = true) {
            const std::uint64_t fence_epoch = this->fence_epoch();
            const std::optional<ConsistencyLevel> next = stronger(*asked);
            bool used = false;
            const auto take = [&](const std::optional<Cell>& cell, const auto& summary) {
                if (found != memory_->keys.end() && !has_all(found->second, cell) &&
                    (next || !is_gone(key, found->second, cell)))
                    return;
                used = true;
                if (cell) remember(key, *cell, fence_epoch, true, *asked);
                use(cell, summary);
            };
            if (auto read = requests_.template read<purpose>(key, *asked, take); !read)
                return again ? older_than_seen(read.error().code, read.error().reason()) : read;
            if (used) return {};
            if (!next) return older_than_seen(Errc::unavailable, "no other replica has caught up");
            asked = next;
        }
    }

    const auto& ring() const noexcept { return requests_.cluster; }

private:
    // The versions of a key that the session has seen. Every later read must cover all of them.
    struct Seen {
        std::vector<std::string> stamps{}; // just one, unless clients write without a read context
        bool erased = false;
        bool is_committed = false;     // with leaders, no failover can lose it
        std::uint64_t fence_epoch = 0; // the ring's fence epoch before the latest of them was read
    };
    struct Memory {
        std::unordered_map<std::string, Seen> keys{};
        bool is_full = false;
    };

    static constexpr ConsistencyLevel strongest = Ring::has_leader ? ConsistencyLevel::standard : ConsistencyLevel::all;

    // Returns the next level that requires more replicas, if any. With leaders, `standard` already sees every write.
    std::optional<ConsistencyLevel> stronger(ConsistencyLevel level) const {
        if constexpr (Ring::has_leader) {
            return level == ConsistencyLevel::one ? std::optional(ConsistencyLevel::standard) : std::nullopt;
        } else {
            const std::size_t reads = detail::standard_reads<Replication>(requests_.cluster->options().replication);
            const auto answers = [reads](ConsistencyLevel of) {
                return required_answers(of, Replication::replication_factor, reads);
            };
            std::optional<ConsistencyLevel> next;
            for (const ConsistencyLevel each :
                 {ConsistencyLevel::all, ConsistencyLevel::standard, ConsistencyLevel::quorum, ConsistencyLevel::two})
                if ((each != ConsistencyLevel::two || Replication::template offers<ConsistencyLevel::two>) &&
                    answers(each) > answers(level) && answers(each) <= answers(next.value_or(ConsistencyLevel::all)))
                    next = each;
            return next;
        }
    }

    // The stamp identifies the write, so comparisons do not need the value.
    static Cell without_value(const std::string& stamp) noexcept { return {RecordKind::put, stamp, {}}; }

    static bool has_all(const Seen& seen, const std::optional<Cell>& cell) {
        // A purge may have removed the tombstone. With leaders, it stands for the latest erase of any key.
        if (!cell || (Ring::has_leader && Conflict::values(*cell) == 0)) return seen.erased;
        return std::all_of(seen.stamps.begin(), seen.stamps.end(),
                           [&cell](const std::string& stamp) { return Conflict::covers(*cell, without_value(stamp)); });
    }

    // Returns whether the strongest read is right although it does not cover the remembered versions. With leaders, it
    // is if the key is absent, and no failover has lost the remembered write.
    bool is_gone([[maybe_unused]] Bytes key, const Seen& seen, [[maybe_unused]] const std::optional<Cell>& cell) const {
        if constexpr (Ring::has_leader) {
            if (cell && Conflict::values(*cell) != 0) return false;
            if (seen.is_committed) return true;
            auto& cluster = *requests_.cluster;
            const typename ring::Cluster<Ring>::Gate::Pass pass(cluster.nodes().gate());
            const ShardId shard = cluster.placement().shard_of(key);
            bool has_survived = false;
            std::uint64_t latest_term = 0;
            const detail::NoWait no_wait(false);
            for (const NodeId replica : cluster.placement().replicas(shard))
                cluster.node_slot(replica).with([&](auto& member) {
                    const auto* const group = member.serving_group(shard);
                    if (group == nullptr || group->leading_term() <= latest_term) return;
                    latest_term = group->leading_term();
                    has_survived = group->has_write(Conflict::position(without_value(seen.stamps.back())));
                });
            return has_survived;
        } else {
            return was_purged(seen);
        }
    }

    // Returns whether a purge may have removed the remembered versions from all replicas. Every purge raises a fence,
    // and no fence succeeds while a node is down or holds hints, so a read from all replicas is then complete.
    bool was_purged(const Seen& seen) const {
        auto& cluster = *requests_.cluster;
        const typename ring::Cluster<Ring>::Gate::Pass pass(cluster.nodes().gate()); // blocks leaves
        bool complete = fence_epoch() > seen.fence_epoch;
        for (std::uint32_t node = 0; complete && node < cluster.placement().nodes(); ++node) {
            complete = !cluster.known(NodeId{node}); // it has left the ring
            cluster.node_slot(NodeId{node}).with([&](auto& member) { complete = member.hints().count() == 0; });
        }
        return complete;
    }

    // Remembers the cell of a write that is about to start.
    struct WriteObserver {
        const SessionRequests& session;
        Bytes key;
        std::uint64_t fence_epoch;
        ConsistencyLevel level;

        void operator()(const std::optional<Cell>& cell) const {
            if (cell) session.remember(key, *cell, fence_epoch, false, level);
        }
    };
    WriteObserver write_observer(Bytes key, ConsistencyLevel level) const { return {*this, key, fence_epoch(), level}; }

    void remember(Bytes key, const Cell& cell, std::uint64_t fence_epoch, bool replaces, ConsistencyLevel level) const {
        auto found = memory_->keys.find(std::string(key));
        if (found == memory_->keys.end()) {
            if (memory_->keys.size() >= keys_max_) {
                memory_->is_full = true;
                return;
            }
            found = memory_->keys.emplace(std::string(key), Seen{}).first;
        }
        Seen& seen = found->second;
        if (Ring::has_leader && !seen.stamps.empty() && !Conflict::covers(cell, without_value(seen.stamps.back()))) {
            seen.erased = true; // a value that has expired, or a replica that knows only earlier erases
            return;
        }
        std::erase_if(seen.stamps, [&](const std::string& stamp) {
            return replaces || Conflict::covers(cell, without_value(stamp));
        });
        seen.stamps.emplace_back(cell.stamp);
        seen.erased = seen.stamps.size() == 1 && Conflict::values(cell) == 0;
        seen.fence_epoch = fence_epoch;
        seen.is_committed = Replication::provides.has(Capability::linearizable) && level != ConsistencyLevel::one &&
                            level != ConsistencyLevel::two;
    }

    static Result<void> older_than_seen(Errc code, const std::string& why) {
        return failure(code, "read",
                       "the replicas that responded are behind what this session has already seen, and " + why +
                           ": start the nodes that are down, or start a new session");
    }

    std::uint64_t fence_epoch() const { return requests_.cluster->front_coordinator().fence_epoch(); }

    RingRequests<Ring> requests_;
    std::unique_ptr<Memory> memory_;
    std::size_t keys_max_;
};

} // namespace kvilt::inline KVILT_ABI::detail
