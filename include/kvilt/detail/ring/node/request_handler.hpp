// Carries out the requests that other nodes send to this one.
#pragma once

#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/node/hints.hpp>
#include <kvilt/detail/ring/node/node_members.hpp>
#include <kvilt/detail/ring/node/replica_comparer.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::cluster {

inline Result<void> malformed_message() { return failure(Errc::corruption, "exchange", "the message is malformed"); }

template <class Conflict>
Result<void> check_stamp(const Cell& cell) {
    if (Conflict::well_formed(cell)) return {};
    return failure(Errc::corruption, "write", "a cell has a malformed stamp");
}

// Stores the cells that another node sends during anti-entropy or hinted handoff, as encoded by payload::append_cell().
// One device sync makes all of them as durable as `sync` asks.
// Errc::unavailable if there was a fence after `fence_epoch`.
template <class P, class Coordinator>
Result<void> store_cells(ReplicaStore<P>& replica_store, Coordinator& coordinator, Bytes cells, bool sync,
                         std::uint64_t fence_epoch) {
    if (cells.empty()) return {};
    const auto store = [&](const payload::Entry& entry) -> Result<void> {
        if (entry.shard >= replica_store.shards()) return malformed_message();
        KVILT_TRY(check_stamp<typename P::Conflict>(entry.cell));
        coordinator.adopt(entry.cell);
        KVILT_TRY(replica_store.write(entry.shard, entry.key, entry.cell, false, fence_epoch, engine::SyncBy::caller));
        return {};
    };
    bool read = true;
    KVILT_TRY(replica_store.write_and_sync(sync, [&] {
        Result<void> written;
        read = payload::for_each_cell(cells, [&](const payload::Entry& entry) {
            if (written) written = store(entry);
        });
        return written;
    }));
    return read ? Result<void>{} : malformed_message();
}

// Thread-safe under threads::Many.
template <class P, class Coordinator>
class RequestHandler {
public:
    using C = typename P::Conflict;
    using Placement = typename Coordinator::Placement;
    using Members =
        std::conditional_t<Coordinator::has_member_table, NodeMembers<P, Placement>, FixedMembers<Placement>>;

    RequestHandler(NodeMetadata<P>& metadata, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer,
                   Hints<P>& hints, Coordinator& coordinator, Members& members)
        : metadata_(metadata), replica_store_(replica_store), comparer_(comparer), hints_(hints),
          coordinator_(coordinator), members_(members) {}

    void handle(const Message& request, ReplySink& sink) {
        Message reply = reply_to(request);
        if (const auto served = handle_admitted(request, reply, sink); !served) {
            if (request.hinted_for == no_node) count_failed_write(request, served.error());
            refuse(reply, served.error(), sink);
        }
    }

    // Refuses requests of another placement, or from before a fence.
    [[gnu::always_inline]] Result<void> admit(const Message& request) const {
        if (is_current(request)) [[likely]]
            return {};
        return why_refused(request);
    }

    void count_failed_write(const Message& request, const Error& error) noexcept {
        const MessageKind kind = request.kind;
        const bool writes =
            kind == MessageKind::write || kind == MessageKind::update || kind == MessageKind::append_write;
        if (writes && is_failed_write(error)) failed_writes_.fetch_add(1);
    }

    void refuse(Message& reply, const Error& error, ReplySink& sink) {
        if (is_damage(error)) corruption_errors_.fetch_add(1);
        const std::string why = error.reason(); // the coordinator names operation and code
        const std::string time = coordinator_.encode_latest_time();
        reply.error = error.code;
        reply.cell.reset();
        reply.payload = why;
        reply.number = metadata_.fence_epoch(); // see Coordinator::learn_from
        reply.context = time;
        sink.reply(reply);
    }

    // Writes that came when a later one was stored already.
    std::uint64_t superseded_writes() const noexcept { return superseded_writes_.load(); }
    std::uint64_t corruption_errors() const noexcept { return corruption_errors_.load(); }
    // Writes that this replica lacks because it could not store them.
    std::uint64_t failed_writes() const noexcept { return failed_writes_.load(); }

private:
    [[gnu::always_inline]] bool is_current(const Message& request) const noexcept {
        return request.placement_version == members_.version() &&
               (request.fence_epoch >= metadata_.fence_epoch() || request.kind == MessageKind::fence);
    }
    [[gnu::noinline]] Result<void> why_refused(const Message& request) const {
        if (request.placement_version != members_.version())
            return failure(Errc::unavailable, "serve", "the message is of another placement");
        return metadata_.admit(request.fence_epoch);
    }

    [[gnu::always_inline]] Result<void> handle_admitted(const Message& request, Message& reply, ReplySink& sink) {
        if (!is_current(request)) [[unlikely]]
            return changes_members(request) ? change_members(request, reply, sink) : why_refused(request);
        switch (request.kind) {
        case MessageKind::read:
            return read(request, reply, sink);
        case MessageKind::write:
            KVILT_TRY(write({request.hinted_for, request.shard, request.key, request.fence_epoch}, *request.cell,
                            request.sync));
            sink.reply(reply);
            return {};
        default:
            return handle_rare(request, reply, sink);
        }
    }

    // Requests that are rare enough that a few more instructions do not matter.
    Result<void> handle_rare(const Message& request, Message& reply, ReplySink& sink) {
        switch (request.kind) {
        case MessageKind::update:
            return update(request, reply, sink);
        case MessageKind::read_page:
            return page(request, reply, sink);
        case MessageKind::digests:
            return compare(request, reply, sink, [this](const auto& common, const Message& of) {
                return comparer_.digests(common, of.number, of.payload);
            });
        case MessageKind::keys:
            return compare(request, reply, sink, [this](const auto& common, const Message& of) {
                return comparer_.key_digests(common, payload::decode_numbers<std::uint32_t>(of.payload));
            });
        case MessageKind::exchange:
            return exchange(request, reply, sink);
        case MessageKind::list_tombstones:
            return erased(request, reply, sink);
        case MessageKind::confirm_tombstones:
            return confirm(request, reply, sink);
        case MessageKind::fence:
            return fence(request, reply, sink);
        case MessageKind::drop_tombstones:
            KVILT_TRY(forget(request));
            break;
        case MessageKind::read_members:
        case MessageKind::adopt_members:
            return change_members(request, reply, sink);
        default:
            return failure(Errc::invalid_argument, "serve", name_of(request.kind));
        }
        sink.reply(reply);
        return {};
    }

    // A damaged copy gives an error and is never sent. With `sync`, a copy is made durable before it is sent.
    [[gnu::always_inline]] Result<void> read(const Message& request, Message& reply, ReplySink& sink) {
        if (lacks_data(request)) [[unlikely]]
            return still_receives();
        bool replied = false;
        Result<void> safe;
        const auto answer = [&](const Cell& cell) {
            replied = true;
            if (request.sync && !(safe = replica_store_.sync_before_read(request.shard, request.key))) return;
            reply.cell = cell;
            sink.reply(reply); // within the call, while the bytes are valid
        };
        KVILT_TRY(request.hinted_for == no_node ? replica_store_.read(request.shard, request.key, answer)
                                                : hints_.read(request.hinted_for, request.shard, request.key, answer));
        if (!replied) sink.reply(reply);
        return safe;
    }

    // Until this node has received a shard, it takes writes but shows nothing of it.
    [[gnu::always_inline]] bool lacks_data(const Message& request) const noexcept {
        return members_.lacks(request.shard) && request.hinted_for == no_node;
    }
    [[gnu::noinline]] static Result<void> still_receives() {
        return failure(Errc::unavailable, "serve", "this node is still receiving the shard");
    }

    // Writes to this node's own replica, or stores a hint if `to` names another node.
    [[gnu::always_inline]] Result<void> write(const typename Hints<P>::HintKey& to, const Cell& cell, bool sync) {
        KVILT_TRY(check_stamp<C>(cell));
        KVILT_TRY(coordinator_.observe(cell));
        const bool safe = P::durable && sync;
        if (to.node != no_node && to.node != coordinator_.self())
            return hints_.store_hint(to, cell, coordinator_.wall_us(), safe);
        KVILT_TRY_ASSIGN(fresh, replica_store_.write(to.shard, to.key, cell, safe, to.fence_epoch));
        if (!fresh) superseded_writes_.fetch_add(1);
        return {};
    }

    // The receiver makes the cell. If it is a fallback node, it uses a fallback incarnation, because it forgets hints
    // that it has delivered.
    Result<void> update(const Message& request, Message& reply, ReplySink& sink) {
        if (lacks_data(request)) [[unlikely]]
            return still_receives();
        CellBuffer result;
        const bool safe = P::durable && request.sync;
        WriteStamp stamp = coordinator_.stamp();
        const auto make = [&](const Cell* present, std::string& scratch) -> Result<Cell> {
            if constexpr (!requires { typename C::Clock; })
                stamp.time = metadata_.writes(); // this number never decreases
            stamp.fence_epoch = metadata_.fence_epoch();
            if (request.hinted_for != no_node) KVILT_TRY(metadata_.take_fallback_incarnation(stamp.incarnation));
            return C::write(present, request.context, stamp, request.write_kind, request.payload, scratch);
        };
        if (request.hinted_for == no_node) {
            KVILT_TRY(replica_store_.update(request.shard, request.key, make, safe, result, request.fence_epoch));
        } else {
            KVILT_TRY(metadata_.reserve_fallback_incarnations());
            KVILT_TRY(hints_.update({request.hinted_for, request.shard, request.key, request.fence_epoch}, make,
                                    coordinator_.wall_us(), safe, result));
        }
        reply.cell = result.cell();
        sink.reply(reply);
        return {};
    }

    Result<void> page(const Message& request, Message& reply, ReplySink& sink) {
        if (lacks_data(request)) [[unlikely]]
            return still_receives();
        std::string cells;
        const auto add = [&](Bytes key, const Cell& cell) {
            if (cells.size() >= request.number) {
                reply.number = 1;
                return false;
            }
            payload::append_cell(cells, request.shard, key, cell);
            return true;
        };
        KVILT_TRY(replica_store_.walk(request.shard, request.key, request.reverse, add, WalkFor::client));
        if (request.sync) KVILT_TRY(replica_store_.sync_before_read());
        reply.payload = cells;
        sink.reply(reply);
        return {};
    }

    // ---- repair

    template <class Make>
    Result<void> compare(const Message& request, Message& reply, ReplySink& sink, Make make) {
        const auto common = request.context.empty() ? coordinator_.placement().common(coordinator_.self(), request.from)
                                                    : payload::decode_numbers<ShardId>(request.context);
        for (const ShardId shard : common)
            if (shard >= coordinator_.placement().shards()) return malformed_message();
        KVILT_TRY_ASSIGN(text, make(common, request));
        reply.payload = text;
        sink.reply(reply);
        return {};
    }

    // Takes cells that other nodes have stored already, with one device sync for all of them, and returns the cells
    // that the sender wants.
    Result<void> exchange(const Message& request, Message& reply, ReplySink& sink) {
        KVILT_TRY(take_all(request.payload, request.sync, request.fence_epoch));
        std::string cells;
        Result<bool> found = true;
        const bool asked = payload::for_each_key_digest(request.context, [&](const payload::KeyDigest& key_digest) {
            if (found)
                found = replica_store_.read(key_digest.shard, key_digest.key, [&](const Cell& cell) {
                    payload::append_cell(cells, key_digest.shard, key_digest.key, cell);
                });
        });
        KVILT_TRY(found);
        if (!asked) return malformed_message();
        reply.payload = cells;
        sink.reply(reply);
        return {};
    }

    Result<void> take_all(Bytes cells, bool sync, std::uint64_t fence_epoch) {
        return store_cells(replica_store_, coordinator_, cells, sync, fence_epoch);
    }

    // ---- tombstones that all replicas have: see PurgeOperation

    // Values that have expired become tombstones here.
    Result<void> erased(const Message& request, Message& reply, ReplySink& sink) {
        if (lacks_data(request)) [[unlikely]]
            return still_receives();
        std::string key_digests;
        [[maybe_unused]] std::string expired, scratch;
        [[maybe_unused]] const Deadline now = has_deadlines<C> ? coordinator_.wall_us() : 0;
        KVILT_TRY(replica_store_.walk(request.shard, {}, false, [&](Bytes key, Cell cell) {
            if constexpr (has_deadlines<C>)
                if (C::deadline(cell) <= now) {
                    cell = C::expired(cell, scratch);
                    payload::append_cell(expired, request.shard, key, cell);
                }
            if (!ReplicaStore<P>::can_forget(cell)) return true;
            payload::append_key_digest(key_digests, request.shard, key, digest_of(cell));
            reply.number = std::max(reply.number, C::time(cell));
            return true;
        }));
        if constexpr (has_deadlines<C>) KVILT_TRY(take_all(expired, false, request.fence_epoch));
        reply.payload = key_digests;
        sink.reply(reply);
        return {};
    }

    // If this node still has the value of a tombstone, it takes the tombstone, whatever its own clock shows.
    Result<void> confirm(const Message& request, Message& reply, ReplySink& sink) {
        if (lacks_data(request)) [[unlikely]]
            return still_receives();
        std::string same;
        [[maybe_unused]] std::string expired, scratch;
        Result<bool> found = true;
        payload::for_each_key_digest(request.payload, [&](const payload::KeyDigest& key_digest) {
            if (found)
                found = replica_store_.read(key_digest.shard, key_digest.key, [&](Cell cell) {
                    if constexpr (has_deadlines<C>)
                        if (C::deadline(cell) != no_deadline) {
                            cell = C::expired(cell, scratch);
                            if (digest_of(cell) == key_digest.digest)
                                payload::append_cell(expired, key_digest.shard, key_digest.key, cell);
                        }
                    if (digest_of(cell) == key_digest.digest)
                        payload::append_key_digest(same, key_digest.shard, key_digest.key, key_digest.digest);
                });
        });
        KVILT_TRY(found);
        if constexpr (has_deadlines<C>) KVILT_TRY(take_all(expired, false, request.fence_epoch));
        KVILT_TRY(metadata_.make_durable());
        reply.payload = same;
        sink.reply(reply);
        return {};
    }

    // From now on, also after a restart, this node only makes stamps that are later than the purged tombstones.
    // Otherwise a new write would lose to a tombstone on replicas that still have it, and win on the others.
    Result<void> fence(const Message& request, Message& reply, ReplySink& sink) {
        // A purge names times. Its fence must be new here: requests from before it may have the number of a former one.
        if (!request.context.empty() && request.number <= metadata_.fence_epoch())
            return failure(Errc::unavailable, "fence", "another fence came first: try again");
        KVILT_TRY(adopt_times(request));
        KVILT_TRY(metadata_.set_fence_epoch(request.number));
        coordinator_.learn_fence_epoch(request.number);
        const std::string time = coordinator_.encode_latest_time();
        reply.number = hints_.count();
        reply.context = time; // later than what was purged before
        sink.reply(reply);
        return {};
    }

    Result<void> adopt_times(const Message& request) {
        for (const std::uint64_t time : payload::decode_numbers<std::uint64_t>(request.context)) {
            coordinator_.adopt(time);
            KVILT_TRY(metadata_.reserve_time(time, 0));
        }
        return {};
    }

    // These are served whatever the sender knows.
    static bool changes_members(const Message& request) noexcept {
        return request.kind == MessageKind::read_members || request.kind == MessageKind::adopt_members;
    }

    // See MemberTableOperation. A node promises each fence epoch, and adopts a table, only if it has promised no later
    // one. So of two operations at most one can go on. A repeated message gets the same answer.
    Result<void> change_members(const Message& request, Message& reply, ReplySink& sink) {
        const auto again = std::pair(request.from, request.operation);
        if constexpr (!Coordinator::has_member_table) return failure(Errc::invalid_argument, "serve", "fixed members");
        if (request.number <= metadata_.fence_epoch() &&
            !(request.number == metadata_.fence_epoch() && again == members_changed_by_))
            return failure(Errc::unavailable, "change members", "another change or fence came first: try again");
        KVILT_TRY(adopt_times(request));
        std::string text;
        if constexpr (Coordinator::has_member_table) {
            if (request.kind == MessageKind::adopt_members) {
                const auto table = MemberTable::read(request.payload);
                if (!table || table->version != request.number) return malformed_message();
                if (request.number != metadata_.fence_epoch())
                    KVILT_TRY(members_.adopt(*table, coordinator_.wall_us()));
            } else {
                KVILT_TRY(metadata_.set_fence_epoch(request.number));
                text = members_.table_text();
                reply.number = members_.received_version();
                if (hints_.count() != 0) reply.hinted_for = coordinator_.self();
            }
        }
        members_changed_by_ = again;
        coordinator_.learn_fence_epoch(request.number);
        const std::string time = coordinator_.encode_latest_time();
        reply.payload = text;
        reply.context = time;
        sink.reply(reply);
        return {};
    }

    Result<void> forget(const Message& request) {
        Result<void> result;
        payload::for_each_key_digest(request.payload, [&](const payload::KeyDigest& of) {
            if (result) result = replica_store_.forget(of.shard, of.key, of.digest, request.number);
        });
        return result;
    }

    NodeMetadata<P>& metadata_;
    ReplicaStore<P>& replica_store_;
    ReplicaComparer<P>& comparer_;
    Hints<P>& hints_;
    Coordinator& coordinator_;
    Members& members_;
    std::pair<NodeId, std::uint64_t> members_changed_by_{no_node, 0}; // sender and number of the last such message
    typename P::Threads::template Atomic<std::uint64_t> superseded_writes_{0};
    typename P::Threads::template Atomic<std::uint64_t> corruption_errors_{0};
    typename P::Threads::template Atomic<std::uint64_t> failed_writes_{0};
};

} // namespace kvilt::cluster
