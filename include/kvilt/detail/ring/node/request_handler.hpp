// Handles the requests that a node receives from coordinators.
#pragma once

#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/node/hints.hpp>
#include <kvilt/detail/ring/node/node_members.hpp>
#include <kvilt/detail/ring/node/repair_handler.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>

#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// `Members_` is NodeMembers or FixedMembers. Thread-safe under threads::Many.
template <class P, class Members_>
class RequestHandler {
public:
    using C = typename P::Conflict;
    using Coordinator = CoordinatorBaseOf<typename P::Threads, C>;
    using Members = Members_;

    RequestHandler(NodeMetadata& metadata, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer,
                   Hints<P>& hints, Coordinator& coordinator, Members& members)
        : metadata_(metadata), replica_store_(replica_store), hints_(hints), coordinator_(coordinator),
          members_(members), repair_(metadata, replica_store, comparer, hints, coordinator) {}

    void handle(const Message& request, ReplySink& sink) {
        Message reply = reply_to(request);
        if (const auto served = handle_admitted(request, reply, sink); !served) {
            if (is_write(request) && has_dropped_hints_after(served.error())) return handle(request, sink);
            if (request.hinted_for == no_node) count_failed_write(request, served.error());
            refuse(reply, served.error(), sink);
        }
    }

    // Rejects requests that carry another placement version or predate the latest fence.
    [[KVILT_ALWAYS_INLINE]] Result<void> admit(const Message& request) const {
        if (is_current(request)) [[likely]]
            return {};
        return rejection_reason(request);
    }

    // Returns whether this node must call NodeMetadata::set_ttl_marker() before it stores a write: see TtlState.
    [[KVILT_ALWAYS_INLINE]] bool lacks_ttl_marker() const noexcept {
        return marks_first_ttl<C> && P::on_disk && coordinator_.uses_ttls() && !metadata_.has_ttl_marker();
    }
    static bool is_write(const Message& request) noexcept {
        const MessageKind kind = request.kind;
        return kind == MessageKind::write || kind == MessageKind::update || kind == MessageKind::append_write;
    }

    void count_failed_write(const Message& request, const Error& error) noexcept {
        if (!is_write(request)) return;
        // This node has missed a member table, and the other replicas accept the write.
        if (request.placement_version > members_.version()) return void(failed_writes_.fetch_add(1));
        if (!is_failed_write(error)) return;
        failed_writes_.fetch_add(1);
        if (error.os_code != 0 && replica_store_.engine().healthy()) failed_at_.store(metadata_.writes());
        coordinator_.note_storage_failure();
    }

    // Returns false while the engine is read-only, and from a write that the disk has failed until the next that
    // succeeds. Never waits.
    bool can_write() const noexcept {
        return replica_store_.engine().healthy() && failed_at_.load() != metadata_.writes();
    }

    void refuse(Message& reply, const Error& error, ReplySink& sink) {
        if constexpr (P::Threads::many)
            if (detail::NoWait::absorb(error)) return;
        if (is_damage(error)) (error == Errc::corruption ? corruption_errors_ : device_errors_).fetch_add(1);
        std::string why = error.reason(); // the coordinator adds the operation name and error code
        replace_engine_advice(why);
        const std::string time = coordinator_.encode_latest_time();
        reply.error = error.code;
        reply.cell.reset();
        reply.payload = why;
        reply.fence_epoch = metadata_.fence_epoch();  // see Coordinator::learn_from
        reply.placement_version = members_.version(); // see WriteOperation::is_fault_of_node
        reply.context = time;
        sink.reply(reply);
    }

    RepairHandler<P>& repairs() noexcept { return repair_; }

    // See RoomCheck.
    Result<void> make_room(std::size_t bytes, bool grows) {
        Result<void> made = replica_store_.engine().make_room(bytes, grows);
        return !made && has_dropped_hints_after(made.error()) ? replica_store_.engine().make_room(bytes, grows) : made;
    }

    // Counts writes that arrived after a newer version was already stored.
    std::uint64_t superseded_writes() const noexcept { return superseded_writes_.load(); }
    std::uint64_t corruption_errors() const noexcept { return corruption_errors_.load(); }
    std::uint64_t device_errors() const noexcept { return device_errors_.load(); }
    // Counts writes that this replica is missing because it failed to store them or a member table.
    std::uint64_t failed_writes() const noexcept { return failed_writes_.load(); }

private:
    // Hints give way to user data. Only a healthy engine guarantees that the failed write has had no effect.
    [[KVILT_NOINLINE]] bool has_dropped_hints_after(const Error& error) {
        const auto& engine = replica_store_.engine();
        return error == Errc::full && engine.rejects_puts() && engine.healthy() && hints_.drop_optional();
    }

    [[KVILT_ALWAYS_INLINE]] bool is_current(const Message& request) const noexcept {
        return request.placement_version == members_.version() &&
               (request.fence_epoch >= metadata_.fence_epoch() || request.kind == MessageKind::fence);
    }
    [[KVILT_NOINLINE]] Result<void> rejection_reason(const Message& request) const {
        if (request.placement_version != members_.version())
            return failure(Errc::unavailable, "serve", "the sender has a different version of the shard placement");
        return metadata_.admit(request.fence_epoch);
    }

    [[KVILT_ALWAYS_INLINE]] Result<void> handle_admitted(const Message& request, Message& reply, ReplySink& sink) {
        if (!is_current(request)) [[unlikely]]
            return is_always_served(request) ? handle_cold(request, reply, sink) : rejection_reason(request);
        switch (request.kind) {
        case MessageKind::read:
            return read(request, reply, sink);
        case MessageKind::write:
            KVILT_TRY(
                write({request.hinted_for, request.shard, request.key, request.fence_epoch}, *request.cell, request));
            sink.reply(reply);
            return {};
        default:
            return handle_cold(request, reply, sink);
        }
    }

    // Handles requests that are off the hot path.
    Result<void> handle_cold(const Message& request, Message& reply, ReplySink& sink) {
        switch (request.kind) {
        case MessageKind::update:
            return update(request, reply, sink);
        case MessageKind::make_room:
            KVILT_TRY(make_room(request.page_bytes, request.write_kind == RecordKind::put));
            if (request.write_kind != RecordKind::put)
                KVILT_TRY(replica_store_.admit_tombstone(request.shard, request.key));
            return sink.reply(reply), Result<void>();
        case MessageKind::read_page:
            return page(request, reply, sink);
        case MessageKind::read_members:
        case MessageKind::adopt_members:
            return change_members(request, reply, sink);
        case MessageKind::save_clock:
            KVILT_TRY(metadata_.save_clock(request.payload));
            if (ReplicaStore<P>::has_leader || P::durable) KVILT_TRY(metadata_.make_durable()); // see ClockKeeper
            return sink.reply(reply), Result<void>();
        case MessageKind::list_tombstones:
        case MessageKind::confirm_tombstones:
            if (lacks_data(request)) return still_receiving_error();
            [[fallthrough]];
        default:
            return repair_.handle(request, reply, sink);
        }
    }

    // A corrupt cell produces an error and is never sent. With `sync`, the cell is made durable before it is sent.
    [[KVILT_ALWAYS_INLINE]] Result<void> read(const Message& request, Message& reply, ReplySink& sink) {
        if (cannot_read(request)) [[unlikely]]
            return still_receiving_error();
        bool replied = false;
        Result<void> synced;
        const auto answer = [&](const Cell& cell) {
            replied = true;
            if (request.sync && !(synced = replica_store_.sync_before_read(request.shard, request.key))) return;
            reply.cell = cell;
            sink.reply(reply); // inside the callback, while the bytes are valid
        };
        KVILT_TRY(request.hinted_for == no_node ? replica_store_.read(request.shard, request.key, answer)
                                                : hints_.read(request.hinted_for, request.shard, request.key, answer));
        if (!replied) sink.reply(reply);
        return synced;
    }

    // Until this node has received a shard, it accepts writes to it but creates no cells and confirms no tombstones.
    [[KVILT_ALWAYS_INLINE]] bool lacks_data(const Message& request) const noexcept {
        return members_.lacks(request.shard) && request.hinted_for == no_node;
    }
    // For reads, the data of the shard's source is enough.
    [[KVILT_ALWAYS_INLINE]] bool cannot_read(const Message& request) const {
        return lacks_data(request) && !members_.has_copied_source(request.shard);
    }
    [[KVILT_NOINLINE]] static Result<void> still_receiving_error() {
        return failure(Errc::unavailable, "serve", "this node is still receiving the shard");
    }

    static engine::SyncBy sync_by(const Message& message) noexcept {
        return message.sync_deferred ? engine::SyncBy::caller : engine::SyncBy::commit;
    }

    // Writes to this node's own replica, or stores a hint if `to` names another node.
    [[KVILT_ALWAYS_INLINE]] Result<void> write(const HintKey& to, const Cell& cell, const Message& request) {
        KVILT_TRY(check_stamp<C>(cell));
        KVILT_TRY(coordinator_.observe(C::time(cell)));
        if (lacks_ttl_marker()) [[unlikely]]
            KVILT_TRY(metadata_.set_ttl_marker());
        const bool must_sync = P::durable && request.sync;
        if (to.node != no_node && to.node != coordinator_.self()) {
            const bool is_counted = request.operation != 0; // otherwise, nobody reads the reply
            return hints_.store_hint(to, cell, is_counted ? coordinator_.wall_us() : optional_hint, must_sync,
                                     sync_by(request));
        }
        KVILT_TRY_ASSIGN(fresh, replica_store_.write(to.shard, to.key, cell, must_sync, to.fence_epoch));
        if (!fresh) superseded_writes_.fetch_add(1);
        return {};
    }

    // Creates the new cell on this node. A fallback node uses a fallback incarnation, because it forgets hints once it
    // has delivered them.
    //
    // Every error except Errc::outcome_unknown guarantees that the cell exists nowhere. If the cell may have reached
    // the WAL, a replica therefore returns it as not yet durable, and the other replicas can still form a quorum.
    Result<void> update(const Message& request, Message& reply, ReplySink& sink) {
        if (lacks_data(request)) [[unlikely]]
            return still_receiving_error();
        if (lacks_ttl_marker()) [[unlikely]]
            KVILT_TRY(metadata_.set_ttl_marker());
        if (request.write_kind != RecordKind::put)
            KVILT_TRY(replica_store_.admit_tombstone(request.shard, request.key));
        if constexpr (C::needs_current_value && P::Threads::many && P::on_disk)
            if (request.dry_run) [[unlikely]] {
                constexpr std::size_t new_stamp_bytes = 64;
                KVILT_TRY(replica_store_.prepare_update(
                    request.shard, request.key, request.payload.size() + request.context.size() + new_stamp_bytes,
                    request.write_kind == RecordKind::put));
            }
        if (request.dry_run) return sink.reply(reply), Result<void>();
        CellBuffer result;
        const bool must_sync = P::durable && request.sync;
        WriteStamp stamp = coordinator_.stamp();
        stamp.deadline = request.deadline;
        [[maybe_unused]] std::string unexpired_bytes;
        const auto make = [&](const Cell* current, std::string& scratch) -> Result<Cell> {
            [[maybe_unused]] Cell unexpired;
            if constexpr (ExpiresWithoutLeader<C>) // expired siblings must not count toward the limits of a key
                if (current != nullptr && coordinator_.uses_ttls()) {
                    const ExpiryTime time = coordinator_.expiry_time();
                    if (C::deadline(*current) <= time.durable)
                        current = &(unexpired = time.remove_expired<C>(*current, unexpired_bytes));
                    if (time.is_pending(C::deadline(*current))) return ExpiryTime::not_durable_error();
                }
            if constexpr (C::needs_current_value) stamp.time = metadata_.writes(); // this number never decreases
            stamp.fence_epoch = metadata_.fence_epoch();
            stamp.incarnation = metadata_.stamp_incarnation();
            if (request.hinted_for != no_node) KVILT_TRY(metadata_.take_fallback_incarnation(stamp.incarnation));
            return C::write(current, request.context, stamp, request.write_kind, request.payload, scratch);
        };
        if (request.hinted_for == no_node) {
            reply.sync_deferred =
                request.sync_deferred && P::durable && replica_store_.engine().syncs({.sync = must_sync});
            auto stored = replica_store_.update(request.shard, request.key, make, must_sync, result,
                                                request.fence_epoch, sync_by(reply));
            if (!stored.ok() && !result.cell()) return std::unexpected(std::move(stored).error());
            if (!stored.ok()) reply.sync_deferred = true;
        } else {
            KVILT_TRY(update_hint(request, make, result));
        }
        reply.cell = result.cell();
        sink.reply(reply);
        return {};
    }

    Result<void> update_hint(const Message& request, typename Hints<P>::MakeCell make, CellBuffer& result) {
        KVILT_TRY(metadata_.reserve_fallback_incarnations());
        const std::uint32_t failures = replica_store_.engine().failures();
        auto stored = hints_.update({request.hinted_for, request.shard, request.key, request.fence_epoch}, make,
                                    coordinator_.wall_us(), P::durable && request.sync, result);
        if (stored || replica_store_.engine().failures() == failures) return stored;
        return failure(Errc::outcome_unknown, "write", stored.error().reason() + "; the write may have taken effect");
    }

    Result<void> page(const Message& request, Message& reply, ReplySink& sink) {
        if (cannot_read(request)) [[unlikely]]
            return still_receiving_error();
        std::string cells;
        KVILT_TRY_ASSIGN(more, replica_store_.read_page(request.shard, request.key, request.reverse, request.page_bytes,
                                                        cells, request.context));
        reply.has_more = more;
        if (request.sync) KVILT_TRY(replica_store_.sync_before_read());
        return send_reply(reply, cells, sink);
    }

    // These requests are served regardless of the sender's placement version and fence epoch.
    static bool is_always_served(const Message& request) noexcept {
        return request.kind == MessageKind::read_members || request.kind == MessageKind::adopt_members ||
               request.kind == MessageKind::save_clock;
    }

    // The acceptor's side of MemberTableOperation. A node promises a fence epoch, or adopts a table, only if it has not
    // promised a later epoch, so at most one of two concurrent operations can proceed. A duplicate message gets the
    // same answer.
    Result<void> change_members(const Message& request, Message& reply, ReplySink& sink) {
        const auto again = std::pair(request.from, request.operation);
        if constexpr (!Members::has_table)
            return failure(Errc::invalid_argument, "serve", "this ring has fixed membership");
        if (request.new_fence_epoch <= metadata_.fence_epoch() &&
            !(request.new_fence_epoch == metadata_.fence_epoch() && again == members_changed_by_))
            return failure(Errc::unavailable, "change members",
                           "a concurrent membership change or fence took precedence: try again");
        KVILT_TRY(repair_.adopt_times(request));
        std::string encoded;
        if constexpr (Members::has_table) {
            if (request.kind == MessageKind::adopt_members) {
                const auto table = MemberTable::decode(request.payload);
                if (!table || table->version != request.new_fence_epoch) return malformed_message();
                if (request.new_fence_epoch != metadata_.fence_epoch())
                    KVILT_TRY(members_.adopt(*table, coordinator_.wall_us()));
            } else {
                KVILT_TRY(metadata_.set_fence_epoch(request.new_fence_epoch));
                encoded = members_.encoded_table();
                reply.received_version = members_.received_version();
                reply.has_hints = hints_.count() != 0;
            }
        }
        members_changed_by_ = again;
        coordinator_.learn_fence_epoch(request.new_fence_epoch);
        const std::string time = coordinator_.encode_latest_time();
        reply.context = time;
        return send_reply(reply, encoded, sink);
    }

    NodeMetadata& metadata_;
    ReplicaStore<P>& replica_store_;
    Hints<P>& hints_;
    Coordinator& coordinator_;
    Members& members_;
    RepairHandler<P> repair_;
    // sender and operation of the last accepted request
    std::pair<NodeId, std::uint64_t> members_changed_by_{no_node, 0};
    typename P::Threads::template Atomic<std::uint64_t> superseded_writes_{0};
    typename P::Threads::template Atomic<std::uint64_t> corruption_errors_{0}, device_errors_{0};
    typename P::Threads::template Atomic<std::uint64_t> failed_writes_{0};
    // NodeMetadata::writes() when the disk last failed a write
    typename P::Threads::template Atomic<std::uint64_t> failed_at_{~std::uint64_t{0}};
};

// Selects the membership state that a node with this coordinator keeps.
template <class P, class Coordinator>
using MembersOf =
    std::conditional_t<Coordinator::has_member_table, NodeMembers<P, typename Coordinator::Placement>, FixedMembers>;

} // namespace kvilt::inline KVILT_ABI::detail::ring
