// Handles the requests that a node receives in a ring with leaders.
#pragma once

#include <kvilt/detail/ring/leader/group_participant.hpp>
#include <kvilt/detail/ring/node/request_handler.hpp>

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Forwards requests that do not involve leaders to the common RequestHandler, but rejects any that would bypass the
// leader's write order. Thread-safe under threads::Many.
template <class P, class Coordinator>
class LeaderRequestHandler {
public:
    using C = typename P::Conflict;
    using Group = GroupParticipant<P>;
    using Members = MembersOf<P, Coordinator>;

    LeaderRequestHandler(NodeMetadata& metadata, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer,
                         Hints<P>& hints, Coordinator& coordinator, Members& members)
        : base_(metadata, replica_store, comparer, hints, coordinator, members), metadata_(metadata),
          replica_store_(replica_store), coordinator_(coordinator), members_(members),
          settings_{coordinator.replication().log_bytes_min, coordinator.replication().catch_up_page_bytes} {}

    Result<void> open() {
        if (metadata_.is_first_run()) (void)replica_store_.drop_old_tombstones(); // records that an empty node has none
        undone_files_.store(count_undone_files(metadata_.engine()));
        return join_groups();
    }

    // Call after the node has recorded a new member table, while it handles no requests.
    void follow_members() {
        // on failure, the next request reloads the state
        if (joined_version_ != members_.version()) (void)join_groups();
    }

    void handle(const Message& request, ReplySink& sink) {
        if (members_.lacks(request.shard) && targets_shard(request)) [[unlikely]] {
            Message reply = reply_to(request);
            const auto why = failure(Errc::unavailable, "serve", "this node is still receiving the shard");
            return base_.refuse(reply, why.error(), sink);
        }
        handle_own(request, sink);
    }

    // Like handle(), but also serves a shard that is still incoming. The node sends itself such requests to fill it.
    void handle_own(const Message& request, ReplySink& sink) {
        switch (request.kind) {
        case MessageKind::read_members:
        case MessageKind::adopt_members:
            base_.handle(request, sink);
            return follow_members();
        case MessageKind::save_clock:
        case MessageKind::digests:
        case MessageKind::keys:
        case MessageKind::fence:
            return base_.handle(request, sink);
        default:
            break;
        }
        Message reply = reply_to(request);
        auto served = base_.admit(request);
        if (base_.lacks_ttl_marker() && served && base_.is_write(request)) [[unlikely]]
            served = metadata_.set_ttl_marker();
        if (served) served = dispatch(request, reply, sink);
        if (served) return;
        base_.count_failed_write(request, served.error());
        base_.refuse(reply, served.error(), sink);
    }

    std::uint64_t superseded_writes() const noexcept { return 0; } // a leader's writes never arrive late
    std::uint64_t corruption_errors() const noexcept { return base_.corruption_errors(); }
    std::uint64_t device_errors() const noexcept { return base_.device_errors(); }
    std::uint64_t forced_tears() const noexcept { return forced_tears_.load(); }
    std::uint64_t undone_files() const noexcept { return undone_files_.load(); }
    std::uint64_t failed_writes() const noexcept { return base_.failed_writes(); }
    bool can_write() const noexcept { return base_.can_write(); }
    std::uint64_t leading_term(ShardId shard) {
        const auto group = group_of(shard);
        return group ? (*group)->leading_term() : 0;
    }

    // For calls that bypass the messages. Null unless this node would serve a request for the shard.
    Group* serving_group(ShardId shard) noexcept {
        if (joined_version_ != coordinator_.placement().placement_version() || members_.lacks(shard)) return nullptr;
        return groups_[coordinator_.placement().group_of(shard)].get();
    }

    // See GroupParticipant::is_behind(). The result is sorted. The membership must not change during the call.
    std::vector<GroupId> groups_behind() const {
        std::vector<GroupId> behind;
        for (GroupId group = 0; group < groups_.size(); ++group)
            if (groups_[group] != nullptr && groups_[group]->is_behind()) behind.push_back(group);
        return behind;
    }
    bool is_torn() const {
        return std::any_of(groups_.begin(), groups_.end(), [](const auto& group) { return group && group->is_torn(); });
    }

private:
    static bool targets_shard(const Message& request) noexcept {
        const MessageKind kind = request.kind;
        return kind != MessageKind::digests && kind != MessageKind::keys && kind != MessageKind::fence &&
               kind != MessageKind::read_members && kind != MessageKind::adopt_members &&
               kind != MessageKind::save_clock;
    }

    // Joins the groups that this node replicates or votes in, and leaves the others. Groups that it was already in keep
    // their state.
    Result<void> join_groups() {
        const auto& placement = coordinator_.placement();
        std::vector<std::unique_ptr<Group>> before = std::exchange(groups_, {});
        const std::size_t known = before.size();
        before.resize(placement.end_group());
        groups_.resize(placement.end_group());
        joined_version_ = members_.version();
        Result<void> joined;
        std::size_t replicated = 0;
        for (GroupId group = placement.begin_group(); group < placement.end_group(); ++group) {
            const ShardId shard = placement.first_shard(group);
            const bool replica = placement.is_replica(shard, coordinator_.self());
            // If the group's replicas are lost later on, that must not look like a fork from this node's history.
            if (!replica && !metadata_.read_text(commit_record(group)).value_or("").empty())
                (void)metadata_.write_own(commit_record(group), {});
            if (!replica && !Coordinator::Replication::all_nodes_vote) continue;
            settings_.groups = std::max<std::size_t>(replicated += replica, 1);
            const bool is_new = members_.lacks(shard);
            if (before[group] != nullptr && !is_new) {
                groups_[group] = std::move(before[group]);
                continue;
            }
            groups_[group] = std::make_unique<Group>(coordinator_.self(), replica, placement.shards_of(group), group,
                                                     replica_store_, metadata_, settings_, commits());
            if (auto opened = groups_[group]->open(); !opened && joined) joined = std::move(opened);
            if (known == 0 || group < known || is_new) continue;
            GroupId parent = group; // the ancestor that this node was in: several splits may have happened at once
            while (parent >= known) parent = placement.parent_group(parent);
            const Group* const of = before[parent] != nullptr ? before[parent].get() : groups_[parent].get();
            if (of != nullptr) groups_[group]->continue_from(*of);
        }
        for (std::size_t group = known; known != 0 && group < groups_.size(); ++group)
            if (Group* const of = groups_[placement.parent_group(static_cast<GroupId>(group))].get()) of->lose_keys();
        for (std::size_t group = 0; group < known; ++group)
            if (before[group] != nullptr && groups_[group] == nullptr) before[group]->retire();
        return joined;
    }

    // If all nodes vote, a failover may legitimately discard a write that most replicas have.
    typename GroupState<P>::Commits commits() const {
        if (Coordinator::Replication::all_nodes_vote) return {};
        return {coordinator_.leases(), metadata_.engine().survives_process() ? metadata_.boot_id() : 0};
    }

    Result<Group*> group_of(ShardId shard) {
        if (shard < coordinator_.placement().shards())
            if (Group* group = groups_[coordinator_.placement().group_of(shard)].get()) return group;
        return failure(Errc::invalid_argument, "serve", "this node is not a replica of the shard");
    }

    Result<void> dispatch(const Message& request, Message& reply, ReplySink& sink) {
        KVILT_TRY_ASSIGN(group, group_of(request.shard));
        switch (request.kind) {
        case MessageKind::read:
            return read(*group, request, reply, sink);
        case MessageKind::read_page:
            return page(*group, request, reply, sink);
        case MessageKind::update:
            return request.is_commit ? commit(*group, request, reply, sink) : update(*group, request, reply, sink);
        case MessageKind::make_room:
            return make_room(*group, request, reply, sink);
        case MessageKind::group_status:
            return report_status(*group, request, reply, sink);
        case MessageKind::request_vote: {
            KVILT_TRY_ASSIGN(at, decode_position(request));
            return answer(*group, group->vote(leader_of(request), at), request, reply, sink);
        }
        case MessageKind::begin_term:
            if (auto* const leases = coordinator_.leases())
                leases->begin_term(coordinator_.placement().group_of(request.shard), request.term);
            return answer(*group, group->become_leader(request.term), request, reply, sink);
        case MessageKind::append_write:
            return append_write(*group, request, reply, sink);
        case MessageKind::read_catch_up:
            return read_catch_up(*group, request, reply, sink);
        case MessageKind::apply_catch_up:
            return apply_catch_up(*group, request, reply, sink);
        default:
            break;
        }
        return failure(Errc::invalid_argument, "serve",
                       std::string(name_of(request.kind)) + ": writes to a shard must go through its leader");
    }

    static Leader leader_of(const Message& request) noexcept { return {request.term, request.leader}; }

    static Result<Position> decode_position(const Message& request) {
        coding::Reader reader(request.context);
        const Position position = Position::decode(reader);
        if (!reader.done()) return failure(Errc::corruption, "serve", "a position is malformed");
        return position;
    }

    // Before reporting a position, syncs the writes up to it if the WAL syncs every write or the request asks for it.
    // While this node is receiving the shard, it reports only to itself, and NodeMembers::finish_receiving() syncs
    // everything.
    Result<void> answer(Group& group, const Result<GroupStatus>& status, const Message& request, Message& reply,
                        ReplySink& sink) {
        if (!status) return std::unexpected(status.error());
        if constexpr (P::durable)
            if (replica_store_.engine().syncs({.sync = request.sync}) && !members_.lacks(request.shard)) {
                KVILT_TRY(replica_store_.engine().sync());
                group.note_synced(status->position);
            }
        send_status(*status, reply, sink);
        return {};
    }
    static void send_status(const GroupStatus& status, Message& reply, ReplySink& sink) {
        SmallBuffer<32> encoded;
        status.append_to(encoded);
        reply.context = encoded;
        sink.reply(reply);
    }

    bool syncs_every_write() const { return P::durable && replica_store_.engine().syncs({}); }

    // A request that carries a term comes from a read, which asks whether the term is still current and up to which
    // position this node's writes are durable. The read therefore does not wait for the sync of a write that it does
    // not return. A request that names only a leader is for that leader.
    Result<void> report_status(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        if (request.term == 0 && request.leader == coordinator_.self()) {
            KVILT_TRY_ASSIGN(status, group.status());
            status.done = status.is_leader;
            return answer(group, status, request, reply, sink);
        }
        if (request.term != 0 && syncs_every_write()) {
            KVILT_TRY_ASSIGN(synced, group.synced_status());
            if (synced) {
                send_status(*synced, reply, sink);
                return {};
            }
        }
        return answer(group, group.status(), request, reply, sink);
    }

    // If the request names a leader, only that leader answers; otherwise any replica does. The data and the position in
    // the reply belong to the same term, so the reader can ask other nodes whether they have that position.
    Result<void> read(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        CellBuffer cell;
        const auto read_cell = [&]() -> Result<void> {
            KVILT_TRY(replica_store_.read(request.shard, request.key, [&](const Cell& found) { cell.assign(found); }));
            if (!cell.cell()) KVILT_TRY(group.read_absent(request.shard, request.key, cell));
            return replica_store_.check_unexpired(cell.cell() ? C::deadline(*cell.cell()) : no_deadline);
        };
        KVILT_TRY_ASSIGN(status, read_in_one_term(group, request, read_cell));
        if (status.done) reply.cell = cell.cell();
        if (!syncs_every_write() || (reply.cell && !group.is_synced(C::position(*reply.cell))))
            return answer(group, status, request, reply, sink);
        send_status(status, reply, sink);
        return {};
    }

    Result<void> page(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        std::string cells;
        bool more = false;
        const auto read_page = [&]() -> Result<void> {
            const Deadline now = replica_store_.ring_time(); // first, so that cells may expire during the read
            KVILT_TRY_ASSIGN(follows, replica_store_.read_page(request.shard, request.key, request.reverse,
                                                               request.page_bytes, cells));
            more = follows;
            Deadline first = no_deadline;
            if (now != 0)
                payload::for_each_cell(
                    cells, [&](const payload::Entry& entry) { first = std::min(first, C::deadline(entry.cell)); });
            return first <= now ? replica_store_.check_unexpired(first) : Result<void>();
        };
        KVILT_TRY_ASSIGN(status, read_in_one_term(group, request, read_page));
        reply.payload = cells;
        reply.has_more = more;
        return answer(group, status, request, reply, sink);
    }

    template <class Read>
    Result<GroupStatus> read_in_one_term(Group& group, const Message& request, Read read) {
        const bool of_leader = request.leader == coordinator_.self();
        const std::uint64_t term = group.leading_term();
        const auto not_now = [&]() -> Result<GroupStatus> {
            KVILT_TRY_ASSIGN(status, group.status());
            status.done = false;
            return status;
        };
        if (of_leader && term == 0) return not_now();
        KVILT_TRY_ASSIGN(before, group.status());
        KVILT_TRY(read());
        KVILT_TRY_ASSIGN(status, group.status());
        status.done = of_leader ? status.is_leader && status.current_term == term : before.is_consistent_until(status);
        return status;
    }

    Result<void> update(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        std::string scratch;
        Cell made;
        Position before;
        KVILT_TRY_ASSIGN(status, group.update(request, scratch, made, before));
        std::string encoded = before.encode();
        if (coordinator_.lag_observer() != nullptr) group.append_history(before, encoded);
        reply.payload = encoded;
        if (status.done) reply.cell = made;
        return answer_write(group, status, before, request, reply, sink);
    }

    // The payload of the reply is: position before the commit | u8 verdict. Where requests do not catch up every
    // follower, the term history may follow, as it may in the reply to an update and in the context of an append.
    Result<void> commit(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        Verdict verdict = Verdict::committed;
        Position before;
        KVILT_TRY_ASSIGN(status, group.commit(request, verdict, before));
        std::string encoded = before.encode();
        encoded.push_back(static_cast<char>(verdict));
        if (coordinator_.lag_observer() != nullptr) group.append_history(before, encoded);
        reply.payload = encoded;
        if (verdict == Verdict::committed) return answer_write(group, status, before, request, reply, sink);
        send_status(status, reply, sink);
        return {};
    }

    Result<void> answer_write(Group& group, const GroupStatus& status, Position before, const Message& request,
                              Message& reply, ReplySink& sink) {
        reply.sync_deferred =
            request.sync_deferred && P::durable && replica_store_.engine().syncs({.sync = request.sync});
        Result<void> stored;
        if (status.done && status.position == before) {
            stored = failure(Errc::io, "write", "the WAL has failed");
        } else if (!reply.sync_deferred) {
            stored = answer(group, status, request, reply, sink);
            if (stored || !status.done) return stored;
        }
        // Once the write has a position, an error must not reach the coordinator, which would repeat the write.
        if (!stored) base_.count_failed_write(request, stored.error());
        reply.sync_deferred = true;
        send_status(status, reply, sink);
        return {};
    }

    Result<void> make_room(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        KVILT_TRY_ASSIGN(status, group.status());
        const bool grows = request.write_kind == RecordKind::put || status.incomplete;
        KVILT_TRY(base_.make_room(request.page_bytes + group.owed_bytes(), grows));
        if (status.incomplete && replica_store_.engine().rejects_puts())
            return failure(Errc::full, "write", "it lacks earlier writes: free some disk space");
        return sink.reply(reply), Result<void>();
    }

    Result<void> append_write(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        if (request.dry_run) [[unlikely]] {
            (void)group.record_commits(); // the client has its result, and the next write reports a failed disk
            return send_status({}, reply, sink), Result<void>();
        }
        coding::Reader reader(request.context);
        const Position before = Position::decode(reader);
        if (!reader.ok() || !(request.is_commit || (request.cell && C::well_formed(*request.cell))))
            return failure(Errc::corruption, "follow", "the message is malformed");
        const Position at = request.is_commit ? before.next() : C::position(*request.cell);
        if (request.sync_deferred) detail::NoWait::allow_write_behind();
        if (at.term != request.term)
            return failure(Errc::corruption, "follow", "the write belongs to a different term");
        const auto status = group.replicate(leader_of(request), before, at, request, reader.rest());
        group.note_outcome(request, status);
        // The follower reports the gap itself, because a write that has its quorum no longer reads replies.
        if (status && !status->done && coordinator_.lag_observer() != nullptr)
            coordinator_.lag_observer()->note_lagging(coordinator_.self());
        return answer(group, status, request, reply, sink);
    }

    Result<void> read_catch_up(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        const auto follower = GroupStatus::decode(request.context);
        auto wanted = CatchUpRequest::decode(request.payload);
        if (!follower || (!wanted && !request.payload.empty()))
            return failure(Errc::corruption, "catch up", "the follower's request is malformed");
        std::string chunk;
        KVILT_TRY_ASSIGN(status, group.read_chunk(request.term, *follower, std::move(wanted), chunk));
        reply.payload = chunk;
        if (request.payload.empty()) return answer(group, status, request, reply, sink);
        send_status(status, reply, sink);
        return {};
    }

    // An incomplete follower acknowledges nothing, so only the last step syncs.
    Result<void> apply_catch_up(Group& group, const Message& request, Message& reply, ReplySink& sink) {
        const auto chunk = CatchUpChunk::decode(request.payload);
        if (!chunk) return failure(Errc::corruption, "catch up", "the catch-up data is malformed");
        KVILT_TRY_ASSIGN(before, group.status());
        const bool exceeds_reserve =
            request.uses_reserve || before.incomplete || chunk->step == CatchUpChunk::Step::page;
        // A torn node cannot lead. That is harmless if a majority is ahead of it, and otherwise the last resort.
        const auto may_be_torn = [&](std::uint64_t sequence) {
            if (!Coordinator::Replication::provides.has(Capability::reads_see_writes))
                return true; // the leader suffices
            const auto* const leases = coordinator_.leases();
            if (leases && leases->covers(coordinator_.placement().group_of(request.shard), request.term, sequence))
                return true;
            if (!exceeds_reserve || can_replace_leader(request)) return false;
            forced_tears_.fetch_add(1);
            return true;
        };
        std::optional<engine::ReserveScope> reserve; // any number of pages may follow
        if (request.uses_reserve && chunk->step == CatchUpChunk::Step::page)
            reserve.emplace(engine::ReserveScope::like_erases);
        std::string wanted;
        const auto taken = group.take(leader_of(request), *chunk, wanted, may_be_torn);
        if (group.take_has_saved()) undone_files_.store(count_undone_files(metadata_.engine()));
        group.note_outcome(request, taken);
        KVILT_TRY_ASSIGN(status, taken);
        reply.payload = wanted;
        if (status.incomplete) return send_status(status, reply, sink), Result<void>();
        KVILT_TRY(answer(group, status, request, reply, sink));
        // After the reply, because the group's writes wait for that. On error, the next catch-up clears the log.
        if (chunk->token != 0 && wanted.empty()) (void)group.clear_undo_log();
        return {};
    }

    // Returns whether enough followers work to elect one of them, which would undo the writes that they cannot store.
    bool can_replace_leader(const Message& request) const {
        std::size_t followers = 1;
        for (const NodeId node : coordinator_.placement().replicas(request.shard))
            followers += node != request.leader && node != coordinator_.self() && !coordinator_.is_out(node);
        return followers >= Coordinator::Replication::majority;
    }

    RequestHandler<P, Members> base_;
    NodeMetadata& metadata_;
    ReplicaStore<P>& replica_store_;
    Coordinator& coordinator_;
    Members& members_;
    GroupSettings settings_;
    typename P::Threads::template Atomic<std::uint64_t> forced_tears_{0}, undone_files_{0};
    PlacementVersion joined_version_ = 0;
    std::vector<std::unique_ptr<Group>> groups_{}; // null for groups that this node is not in
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
