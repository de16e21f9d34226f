// Code shared by counters and sets: key prefixing, operations sent as writes, and reads of whole cells.
#pragma once

#include <kvilt/detail/ring/client/client_of.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// A ring whose conflict policy is conflict::Crdt.
template <class Ring>
concept RingWithCrdts = requires(Bytes item, const Cell& cell) {
    Ring::Conflict::add(std::int64_t{1});
    Ring::Conflict::insert(item);
    Ring::Conflict::items(cell);
};

template <class Ring>
class CrdtClient {
public:
    CrdtClient(const RingClient<Ring>& client, std::string prefix)
        : requests_(BackendAccess::requests(client)), prefix_(std::move(prefix)) {
        static_assert(RingWithCrdts<Ring>,
                      "kvilt: this store has no counters or sets. Use conflict::Crdt with replication::Quorum.");
    }

    Result<WriteSummary> write(KeyView key, Bytes operation, const RingWriteOptions& options) const {
        KVILT_TRY(requests_.cluster.check());
        KVILT_TRY(check_no_context(options));
        KVILT_TRY_ASSIGN(bytes, key_of(key));
        return requests_.cluster->write({bytes, RecordKind::put, operation, {}, options.level, options.sync},
                                        requests_.via);
    }

    // Takes the place of write() if the operation would change nothing.
    Result<void> write_nothing(KeyView key, const RingWriteOptions& options) const {
        KVILT_TRY(check_no_context(options));
        return options.sync ? detail::sync_unwritten(*requests_.cluster, key) : Result<void>();
    }

    Result<WriteSummary> erase(KeyView key, const RingWriteOptions& options) const {
        KVILT_TRY_ASSIGN(bytes, key_of(key));
        return requests_.erase(bytes, options);
    }

    // Calls use(const Cell&) -> Result<void> if the key has a cell.
    template <ring::ReadFor purpose = ring::ReadFor::value, class Use>
    Result<void> read(KeyView key, ConsistencyLevel level, Use use) const {
        KVILT_TRY_ASSIGN(bytes, key_of(key));
        Result<void> used;
        KVILT_TRY(requests_.template read<purpose>(bytes, level, [&](const std::optional<Cell>& cell, const auto&) {
            if (cell) used = use(*cell);
        }));
        return used;
    }

    // Whether a replica may lack an acknowledged write. An update can overtake the writes in a queue. Queues come
    // first, because a write that leaves one without being applied makes its replica stale.
    bool has_stale_replica(KeyView key) const {
        const Result<std::string> bytes = key_of(key);
        if (!bytes || !requests_.cluster.check()) return false;
        const auto& nodes = requests_.cluster->nodes();
        const typename ring::Cluster<Ring>::Gate::Pass pass(nodes.gate());
        const ShardId shard = nodes.placement().shard_of(*bytes);
        for (const NodeId replica : nodes.placement().replicas(shard))
            if (const auto* const isolated = nodes.slot(replica).isolated();
                isolated != nullptr && isolated->queue().has_unapplied())
                return true;
        return nodes.stale_replicas(shard) != 0;
    }

    // Returns the latest fence epoch that the coordinator knows.
    Result<std::uint64_t> fence_epoch() const {
        KVILT_TRY(requests_.cluster.check());
        auto& cluster = *requests_.cluster;
        const typename ring::Cluster<Ring>::Gate::Pass pass(cluster.nodes().gate()); // blocks joins
        std::uint64_t last = cluster.front_coordinator().fence_epoch();
        if (cluster.known(requests_.via))
            cluster.node_slot(requests_.via).with([&last](auto& member) {
                last = std::max(last, member.coordinator().fence_epoch());
            });
        return last;
    }

private:
    static Result<void> check_no_context(const RingWriteOptions& options) {
        if (options.context.empty()) return {};
        return failure(Errc::invalid_argument, "write", "counters and sets merge all changes, so omit the context");
    }

    Result<std::string> key_of(KeyView key) const {
        std::string bytes = prefix_;
        bytes.append(Bytes(key));
        KVILT_TRY(check_no_row_key(bytes));
        return bytes;
    }

    RingRequests<Ring> requests_;
    std::string prefix_;
};

} // namespace kvilt::inline KVILT_ABI::detail
