// Handles anti-entropy, hint delivery, purge and fence requests.
#pragma once

#include <kvilt/detail/ring/node/hints.hpp>
#include <kvilt/detail/ring/node/replica_comparer.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

inline Result<void> malformed_message() { return failure(Errc::corruption, "exchange", "the message is malformed"); }

// Ends a request that has succeeded.
inline Result<void> send_reply(Message& reply, Bytes payload, ReplySink& sink) {
    reply.payload = payload;
    sink.reply(reply);
    return {};
}

template <class Conflict>
Result<void> check_stamp(const Cell& cell) {
    if (Conflict::well_formed(cell)) return {};
    return failure(Errc::corruption, "write", "a cell has a malformed stamp");
}

// RequestHandler forwards these requests after admitting them. Thread-safe under threads::Many.
template <class P>
class RepairHandler {
public:
    using C = typename P::Conflict;
    using Coordinator = CoordinatorBaseOf<typename P::Threads, C>;

    RepairHandler(NodeMetadata& metadata, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer, Hints<P>& hints,
                  Coordinator& coordinator)
        : metadata_(metadata), replica_store_(replica_store), comparer_(comparer), hints_(hints),
          coordinator_(coordinator) {}

    // Replies only on success. Returns Errc::invalid_argument for any other kind of request.
    Result<void> handle(const Message& request, Message& reply, ReplySink& sink) {
        switch (request.kind) {
        case MessageKind::digests:
        case MessageKind::keys:
            return compare(request, reply, sink);
        case MessageKind::exchange:
            return exchange(request, reply, sink);
        case MessageKind::list_tombstones:
            return list_tombstones(request, reply, sink);
        case MessageKind::confirm_tombstones:
            return confirm_tombstones(request, reply, sink);
        case MessageKind::fence:
            return fence(request, reply, sink);
        case MessageKind::drop_tombstones:
            KVILT_TRY(drop_tombstones(request));
            return send_reply(reply, {}, sink);
        default:
            return failure(Errc::invalid_argument, "serve", std::string(name_of(request.kind)));
        }
    }

    // Makes this node's future stamps later than the timestamps in the request, even after a restart.
    Result<void> adopt_times(const Message& request) {
        for (const std::uint64_t time : payload::decode_numbers<std::uint64_t>(request.context)) {
            coordinator_.adopt(time);
            KVILT_TRY(metadata_.reserve_time(time, 0));
        }
        return {};
    }

    // Stores the cells that another node sends during anti-entropy or hinted handoff, as encoded by
    // payload::append_cell(). One device sync makes all of them as durable as `sync` asks. Errc::unavailable if there
    // was a fence after `fence_epoch`.
    Result<void> store_cells(Bytes cells, bool sync, std::uint64_t fence_epoch) {
        if (cells.empty()) return {};
        const auto store = [&](const payload::Entry& entry) -> Result<void> {
            if (entry.shard >= replica_store_.shards()) return malformed_message();
            KVILT_TRY(check_stamp<C>(entry.cell));
            coordinator_.adopt(C::time(entry.cell));
            KVILT_TRY(
                replica_store_.write_cold(entry.shard, entry.key, entry.cell, fence_epoch, engine::SyncBy::caller));
            return {};
        };
        bool read = true;
        KVILT_TRY(replica_store_.write_and_sync(sync, [&] {
            Result<void> written;
            read = payload::for_each_cell(cells, [&](const payload::Entry& entry) {
                if (written) written = store(entry);
            });
            return written;
        }));
        return read ? Result<void>{} : malformed_message();
    }

    // See Replica::take_expired().
    Result<bool> take_expired(Deadline now, detail::FunctionRef<Result<void>(Bytes)> store)
        requires ExpiresWithoutLeader<C>
    {
        EarliestDeadline& earliest = replica_store_.earliest_deadline();
        if (now < earliest.get()) return false;
        const Deadline horizon = now + 10'000'000,
                       from = earliest.reset(horizon); // bounds the walk over erased entries
        std::string cells, scratch;
        std::size_t bytes = 0;
        const Range due{std::string(StoredKey::expiring(from, {})), std::string(StoredKey::expiring(horizon, {}))};
        Result<void> taken = walk_index(due, [&](Bytes entry) -> Result<bool> {
            const Deadline deadline = StoredKey::number_of(entry);
            if (deadline > now || bytes >= batch_bytes) return earliest.note(deadline), false;
            const Bytes key = StoredKey::key_of_expiring(entry);
            const ShardId shard = coordinator_.placement().shard_of(key);
            const auto is_indexed = [&](const Cell& cell) {
                return C::deadline(cell) == deadline && coordinator_.placement().holds(shard, coordinator_.self());
            };
            bytes += key.size() + 1_KiB;
            KVILT_TRY(replica_store_.read_indexed(entry, shard, key, is_indexed, [&](const Cell& cell) {
                bytes += cell.value.size();
                payload::append_cell(cells, shard, key, C::expired(cell, now, scratch));
            }));
            return true;
        });
        if (taken) taken = store(cells);
        if (!taken) earliest.note(from);
        KVILT_TRY(taken);
        return bytes != 0;
    }

private:
    static constexpr std::size_t batch_bytes = 1_MiB;

    // Calls visit() with each stored key in `range`, until it returns false.
    Result<void> walk_index(const Range& range, detail::FunctionRef<Result<bool>(Bytes)> visit) {
        Result<bool> more = true;
        KVILT_TRY(replica_store_.walk_stored(
            range, [&](Bytes entry, const Cell&) { return (more = visit(entry)).value_or(false); }));
        KVILT_TRY(more);
        return {};
    }

    // ---- anti-entropy

    Result<void> compare(const Message& request, Message& reply, ReplySink& sink) {
        const auto common = request.context.empty() ? coordinator_.placement().common(coordinator_.self(), request.from)
                                                    : payload::decode_numbers<ShardId>(request.context);
        for (const ShardId shard : common)
            if (shard >= coordinator_.placement().shards()) return malformed_message();
        if (request.page_bytes != 0) return send_page(common, request, reply, sink);
        KVILT_TRY_ASSIGN(encoded,
                         request.kind == MessageKind::digests
                             ? comparer_.digests(common, request.tree_level, request.payload)
                             : comparer_.key_digests(common, payload::decode_numbers<std::uint32_t>(request.payload)));
        return send_reply(reply, encoded, sink);
    }

    Result<void> send_page(const std::vector<ShardId>& shards, const Message& request, Message& reply,
                           ReplySink& sink) {
        std::string cells;
        for (const ShardId shard : shards) {
            if (shard < request.shard) continue;
            const auto add = [&](Bytes key, const Cell& cell) {
                return payload::append_cell(cells, shard, StoredKey::key_of_data(key), cell), true;
            };
            const Range range = stored_range(coordinator_.placement().stored_shards(), shard,
                                             shard == request.shard ? request.key : Bytes());
            KVILT_TRY_ASSIGN(next, replica_store_.walk_page(range, request.page_bytes, cells, add));
            if (next == range.to) continue;
            reply.has_more = true;
            reply.shard = shard;
            reply.key = StoredKey::key_of_data(next);
            return send_reply(reply, cells, sink);
        }
        return send_reply(reply, cells, sink);
    }

    // Stores cells from other replicas, with a single sync for all of them, and returns the cells that the sender asked
    // for.
    Result<void> exchange(const Message& request, Message& reply, ReplySink& sink) {
        KVILT_TRY(store_cells(request.payload, request.sync, request.fence_epoch));
        std::string cells;
        Result<bool> found = true;
        const bool asked = payload::for_each_key_digest(request.context, [&](const payload::KeyDigest& key_digest) {
            if (cells.size() >= batch_bytes)
                ++reply.page_bytes; // the number of keys to ask for again
            else if (found.ok())
                found = replica_store_.append_cell(cells, key_digest.shard, key_digest.key);
        });
        KVILT_TRY(found);
        if (!asked) return malformed_message();
        return send_reply(reply, cells, sink);
    }

    // ---- tombstone purge: see PurgeOperation

    // Returns the tombstone that replaces `cell` if all its values have expired at `now`. In a ring with leaders, only
    // the leader may replace a value, so the result is always empty.
    std::optional<Cell> tombstone_if_expired([[maybe_unused]] const Cell& cell, [[maybe_unused]] Deadline now,
                                             [[maybe_unused]] std::string& scratch) const {
        if constexpr (ExpiresWithoutLeader<C>)
            if (coordinator_.uses_ttls() && C::deadline(cell) <= now)
                if (const Cell rest = C::expired(cell, now, scratch); C::values(rest) == 0) return rest;
        return std::nullopt;
    }

    // Lists a shard's purgeable cells. A scan converts expired values to tombstones first.
    Result<void> list_tombstones(const Message& request, Message& reply, ReplySink& sink) {
        std::string key_digests;
        std::string expired, scratch;
        const ExpiryTime time = coordinator_.uses_ttls() ? coordinator_.expiry_time() : ExpiryTime();
        const auto list = [&](Bytes key, Cell cell) {
            if (const auto tombstone = tombstone_if_expired(cell, time.durable, scratch)) {
                time.copies->use(time.durable);
                cell = *tombstone;
                payload::append_cell(expired, request.shard, key, cell);
            }
            if (!ReplicaStore<P>::is_purgeable(cell)) return true;
            payload::append_key_digest(key_digests, request.shard, key, digest_of(cell));
            reply.latest_time = std::max(reply.latest_time, C::time(cell));
            return true;
        };
        const auto look_up = [&](Bytes entry) -> Result<bool> {
            const Bytes key = StoredKey::key_of_data(entry);
            const auto is_indexed = [](const Cell& cell) { return ReplicaStore<P>::is_purgeable(cell); };
            KVILT_TRY(replica_store_.read_indexed(entry, request.shard, key, is_indexed,
                                                  [&](const Cell& cell) { list(key, cell); }));
            return key_digests.size() < request.page_bytes;
        };
        KVILT_TRY(request.page_bytes != 0 ? walk_index(replica_store_.purgeable_range(request.shard), look_up)
                                          : replica_store_.walk(request.shard, {}, false, list));
        if constexpr (ExpiresWithoutLeader<C>) KVILT_TRY(store_cells(expired, false, request.fence_epoch));
        return send_reply(reply, key_digests, sink);
    }

    // Confirms the listed cells that this node also has. If it still has the value from which an expiry tombstone was
    // made, it adopts the tombstone regardless of its own clock.
    Result<void> confirm_tombstones(const Message& request, Message& reply, ReplySink& sink) {
        std::string same;
        std::string expired, scratch;
        Result<bool> found = true;
        payload::for_each_key_digest(request.payload, [&](const payload::KeyDigest& key_digest) {
            if (found.ok())
                found = replica_store_.read_cold(key_digest.shard, key_digest.key, [&](Cell cell) {
                    const auto tombstone = tombstone_if_expired(cell, no_deadline - 1, scratch);
                    if (tombstone && digest_of(*tombstone) == key_digest.digest) {
                        cell = *tombstone;
                        payload::append_cell(expired, key_digest.shard, key_digest.key, cell);
                    }
                    if (digest_of(cell) == key_digest.digest)
                        payload::append_key_digest(same, key_digest.shard, key_digest.key, key_digest.digest);
                });
        });
        KVILT_TRY(found);
        if constexpr (ExpiresWithoutLeader<C>) KVILT_TRY(store_cells(expired, false, request.fence_epoch));
        if (!request.sync_deferred) KVILT_TRY(metadata_.make_durable());
        return send_reply(reply, same, sink);
    }

    // From now on, even after a restart, this node issues only stamps later than the purged tombstones. Otherwise a new
    // write would lose to a tombstone on replicas that still have it, and win on the others.
    Result<void> fence(const Message& request, Message& reply, ReplySink& sink) {
        // Only a purge sends timestamps. Its fence epoch must be new to this node, because requests from before the
        // purge may carry the epoch of an earlier fence.
        if (!request.context.empty() && request.new_fence_epoch <= metadata_.fence_epoch())
            return failure(Errc::unavailable, "fence", "a concurrent fence took precedence: try again");
        KVILT_TRY(adopt_times(request));
        KVILT_TRY(metadata_.set_fence_epoch(request.new_fence_epoch));
        coordinator_.learn_fence_epoch(request.new_fence_epoch);
        const std::string time = coordinator_.encode_latest_time();
        reply.has_hints = hints_.count() != 0;
        reply.context = time; // later than everything purged earlier
        return send_reply(reply, {}, sink);
    }

    Result<void> drop_tombstones(const Message& request) {
        Result<void> result;
        payload::for_each_key_digest(request.payload, [&](const payload::KeyDigest& of) {
            if (result) result = replica_store_.forget(of.shard, of.key, of.digest, request.new_fence_epoch);
        });
        return result;
    }

    NodeMetadata& metadata_;
    ReplicaStore<P>& replica_store_;
    ReplicaComparer<P>& comparer_;
    Hints<P>& hints_;
    Coordinator& coordinator_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
