// The data that a node stores as a replica: one joined cell per key.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/write/update.hpp>
#include <kvilt/detail/ring/node/change_log.hpp>
#include <kvilt/detail/ring/node/digest_tree.hpp>
#include <kvilt/detail/ring/node/engine_batch.hpp>
#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/detail/ring/node/reclaim_index.hpp>
#include <kvilt/detail/ring/node/unsynced_writes.hpp>
#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/detail/ring/protocol/ttl_state.hpp>
#include <kvilt/detail/shards/stored_shards.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

using UseCell = detail::FunctionRef<void(const Cell&)>;
// Receives a key and its cell, and returns whether to continue.
using VisitCell = detail::FunctionRef<bool(Bytes, const Cell&)>;

// Every write is joined with the stored cell under the engine's writer lock. The newest record of a key is therefore
// the join of every write that this node has received for it, and neither reads nor compactions need to merge.
// Thread-safe under threads::Many.
template <class P>
class ReplicaStore {
public:
    using C = typename P::Conflict;
    using Tree = DigestTree<typename P::Threads>;
    static constexpr bool has_leader = requires(const Cell& cell) { C::position(cell); };
    static constexpr bool logs_changes = !has_leader && P::tables && P::durable;

    ReplicaStore(engine::EngineOf<P>& engine, NodeMetadata& metadata, std::size_t shards)
        : engine_(engine), updater_(engine, has_values), metadata_(metadata), shards_(shards), tree_(shards),
          newest_(metadata.time()) {}

    // Applies the splits that are not applied yet. Requires exclusive access.
    void follow(const std::vector<shards::ShardSplit>& splits) {
        for (; splits_ < splits.size(); ++splits_) {
            shards_.split(splits[splits_]);
            tree_.split(splits[splits_].shard);
        }
    }
    std::size_t shards() const noexcept { return shards_.count(); }

    // Calls use(const Cell&) if the key has a cell. Its bytes are valid during the call.
    template <class Use>
    [[KVILT_ALWAYS_INLINE]] Result<bool> read(ShardId shard, Bytes key, Use use) const {
        return engine_.read_newest(stored(shard, key), [&](const Record& record) { use(record.cell); });
    }
    // Like read(), for callers outside the hot paths, which share one instantiation.
    Result<bool> read_cold(ShardId shard, Bytes key, UseCell use) const { return read_stored(stored(shard, key), use); }

    // Appends the key's cell to a payload. Returns false if the key has no cell.
    Result<bool> append_cell(std::string& cells, ShardId shard, Bytes key) const {
        return read_cold(shard, key, [&](const Cell& cell) { payload::append_cell(cells, shard, key, cell); });
    }

    // Joins `cell` with the stored cell and returns whether the stored cell changed. Either way, the cell is as durable
    // as `sync` requires on return. `fence_epoch` comes from the message that carried the cell; returns
    // Errc::unavailable if there has been a fence since.
    [[KVILT_ALWAYS_INLINE]] Result<bool> write(ShardId shard, Bytes key, const Cell& cell, bool sync,
                                               std::uint64_t fence_epoch,
                                               engine::SyncBy sync_by = engine::SyncBy::commit) {
        const std::uint64_t time = C::time(cell);
        KVILT_TRY(metadata_.reserve_time(time, time_step));
        if (logs_changes && cell.value.empty()) [[unlikely]]
            KVILT_TRY(admit_tombstone(shard, key));
        const std::size_t leaf = tree_.prefetch(shard, key);
        std::string scratch;
        const ReclaimEntries entries = entries_of(cell);
        const auto join = [&](const Record* current, Cell& made) KVILT_INLINE_LAMBDA -> engine::Decision {
            KVILT_TRY(metadata_.admit(fence_epoch));
            newest_ = std::max(newest_, time);
            made = cell;
            if (current != nullptr) {
                const Cell& existing = current->cell;
                if (C::covers(existing, cell)) return false;
                if (!C::covers(cell, existing)) made = C::join(existing, cell, scratch);
            }
            if (logs_changes || current != nullptr || entries.any()) track(shard, key, current, made);
            return true;
        };
        const bool syncs = sync_by == engine::SyncBy::commit && begin_synced(sync, leaf);
        // A key whose TTL is renewed again and again must not leave an entry behind each time.
        const auto needs_current = [&] {
            return !newest_wins || time <= newest_ || entries.deadline != no_deadline ||
                   (entries.is_purgeable && (!P::tables || metadata_.has_ttl_marker()));
        };
        auto written = updater_.update(stored(shard, key), {.sync = sync}, needs_current, join, sync_by);
        if (entries.deadline != no_deadline) earliest_deadline_.note(entries.deadline);
        if (syncs) end_synced(Unsynced::slot_of(leaf));
        if (written.value_or(true)) // also on error: the cell may be stored even though its sync failed
            tree_.mark_dirty(leaf);
        else if (sync_by == engine::SyncBy::commit)
            KVILT_TRY(sync_if_needed(sync));
        return written;
    }
    // Erasing a tiny value takes more space than it frees, until its tombstone is purged. Errc::full: such erases are
    // about to take the room that a flush and the rewrite of a file need, without which a purge would free nothing.
    [[KVILT_NOINLINE]] Result<void> admit_tombstone([[maybe_unused]] ShardId shard, [[maybe_unused]] Bytes key) {
        if constexpr (logs_changes) {
            if (!engine_.device_full() || engine::ReserveScope::current() != engine::ReserveScope::none) return {};
            bool grows = true;
            (void)read_cold(shard, key, [&](const Cell& cell) {
                grows = has_values(cell) && cell.value.size() < 2 * key.size() + 64;
            });
            if (grows && detail::NoWait::is_active()) return detail::would_wait();
            if (!grows || !is_crowded() || engine_.make_room(key.size(), true) || !is_crowded()) return {};
            change_log_.void_marks();
            return failure(Errc::full, "erase", "its tombstones must be purged first, which needs all nodes");
        }
        return {};
    }

    // Like write() without `sync`, but not inlined: for cells that repair or hinted handoff copies from another node.
    Result<bool> write_cold(ShardId shard, Bytes key, const Cell& cell, std::uint64_t fence_epoch,
                            engine::SyncBy sync_by) {
        return write(shard, key, cell, false, fence_epoch, sync_by);
    }

    // Adds the first cell of a key to `batch`, which the caller must write before any other cell of that key. Requires
    // exclusive access.
    Result<void> add_to_batch(EngineBatch& batch, ShardId shard, Bytes key, const Cell& cell) {
        const std::uint64_t time = C::time(cell);
        KVILT_TRY(metadata_.reserve_time(time, time_step));
        newest_ = std::max(newest_, time);
        KVILT_ASSERT(!change_log_.is_on());
        batch.add(stored(shard, key), cell);
        entries_of(cell).replace({}, shards_.number(shard), key,
                                 [&](Bytes at, const Cell& entry) { batch.add(at, entry); });
        tree_.mark_dirty(shard, key);
        return {};
    }

    // Waits for whatever an update() of `key` that adds about `extra_bytes` would wait for. Changes no data.
    Result<void> prepare_update(ShardId shard, Bytes key, std::size_t extra_bytes, bool grows) {
        return updater_.prepare(stored(shard, key), extra_bytes + (!has_leader ? 3 * (key.size() + 48) : 0),
                                grows); // see track()
    }

    // Stores the cell returned by make(const Cell* present, std::string& scratch) -> Result<Cell>, and copies it to
    // `result`. `fence_epoch` is as for write(). With SyncBy::caller, a later write() of the same cell makes it
    // durable. After an error, `result` is empty unless the cell may have reached the WAL.
    template <class Make>
    Result<bool> update(ShardId shard, Bytes key, Make make, bool sync, CellBuffer& result, std::uint64_t fence_epoch,
                        engine::SyncBy sync_by = engine::SyncBy::commit) {
        std::string scratch;
        const auto decide = [&](const Record* current, Cell& made) -> engine::Decision {
            KVILT_TRY(metadata_.admit(fence_epoch));
            KVILT_TRY_ASSIGN(cell, make(current == nullptr ? nullptr : &current->cell, scratch));
            result.assign(cell);
            made = *result.cell();
            track(shard, key, current, made);
            return true;
        };
        const std::size_t leaf = tree_.leaf_of(shard, key);
        if (sync_by == engine::SyncBy::caller) has_deferred_syncs_.store(true);
        const bool syncs = sync_by == engine::SyncBy::commit && begin_synced(sync, leaf);
        bool is_in_doubt = false;
        auto written = update_record(stored(shard, key), {.sync = sync}, decide, sync_by, is_in_doubt);
        if (!written.ok() && !is_in_doubt) result.clear();
        if (result.cell()) earliest_deadline_.note(entries_of(*result.cell()).deadline);
        if (syncs) end_synced(Unsynced::slot_of(leaf));
        tree_.mark_dirty(leaf); // also on error
        return written;
    }

    // Runs write_many(), which calls write_cold() with SyncBy::caller, and then syncs once as `sync` requires.
    Result<void> write_and_sync(bool sync, detail::FunctionRef<Result<void>()> write_many) {
        const bool syncs = P::durable && engine_.syncs({.sync = sync});
        if (syncs) unsynced_.begin(Unsynced::every_slot);
        Result<void> written = write_many();
        auto synced = sync_if_needed(sync);
        if (syncs) end_synced(Unsynced::every_slot);
        return written ? std::move(synced) : std::move(written);
    }

    // Call after a read whose result must survive power loss. Syncs if a durable write to this key is still in
    // progress.
    Result<void> sync_before_read(ShardId shard, Bytes key) {
        const bool is_unsynced = has_deferred_syncs_.load() ||
                                 (unsynced_.any() && unsynced_.any_in(Unsynced::slot_of(tree_.leaf_of(shard, key))));
        return is_unsynced ? sync_if_needed(true) : Result<void>{};
    }
    Result<void> sync_before_read() {
        return has_deferred_syncs_.load() || unsynced_.any() ? sync_if_needed(true) : Result<void>{};
    }

    // Syncs if the WAL syncs every write or `sync` is set. Another call may have written the cell without syncing it
    // yet.
    Result<void> sync_if_needed(bool sync) {
        if constexpr (P::durable)
            if (engine_.syncs({.sync = sync})) return engine_.sync();
        return {};
    }

    // Returns whether `cell` is a tombstone that can be purged, or has a stamp that can be pruned, once all replicas
    // have the same cell.
    static bool is_purgeable(const Cell& cell) {
        if constexpr (Prunes<C>) return C::values(cell) == 0 || C::needs_pruning(cell);
        return C::values(cell) == 0;
    }

    // Removes a tombstone, or prunes the stamp of a cell with values, if the cell still has this digest. All replicas
    // must have confirmed it, after every node had entered `fence_epoch`.
    Result<void> forget(ShardId shard, Bytes key, std::uint64_t digest, std::uint64_t fence_epoch) {
        std::string scratch;
        const auto decide = [&](const Record* current, Cell& made) -> engine::Decision {
            if (current == nullptr || digest_of(current->cell) != digest) return false;
            made = Cell{.kind = RecordKind::tombstone};
            if constexpr (Prunes<C>)
                if (C::values(current->cell) != 0) made = pruned(current->cell, fence_epoch, scratch);
            track(shard, key, current, made, /*is_purge=*/true);
            return true;
        };
        // Not synced: a tombstone that returns after a power loss is purged again.
        KVILT_TRY_ASSIGN(gone, updater_.update_cold(stored(shard, key), {}, decide, engine::SyncBy::caller));
        if (gone) tree_.mark_dirty(shard, key);
        return {};
    }

    // Removes all data of a shard that this node does not replicate.
    Result<void> erase_shard(ShardId shard) {
        if constexpr (!has_leader) KVILT_TRY(erase_keys(purgeable_range(shard)));
        const Range range = stored_range(shard);
        const bool is_large =
            metadata_.engine().approximate_size(range) >= 128_KiB; // erase_keys() would read much of it
        const Result<void> erased = is_large ? metadata_.engine().erase(range) : erase_keys(range);
        tree_.mark_shard_dirty(shard);
        return erased;
    }

    // Removes the stored keys in `range`, which must have an end, without updating the digests.
    Result<void> erase_keys(const Range& range) {
        EngineBatch records;
        KVILT_TRY(add_erase(records, range));
        return records.count() == 0 ? Result<void>() : write_batch(engine_, records);
    }

    // Like erase_keys(), as part of a batch. Until that is written, neither it nor another write may add keys to the
    // range.
    Result<void> add_erase(EngineBatch& records, const Range& range) const {
        if (range.empty()) return {};
        std::vector<std::string> keys;
        engine::FewKeys few(engine_);
        const Result<bool> are_few = few.find(range, [&](Bytes key) { keys.emplace_back(key); });
        if (!are_few.ok() && are_few.error() != Errc::corruption) return std::unexpected(are_few.error());
        if (!are_few.value_or(false)) return records.remove_range(range.from, *range.to), Result<void>();
        for (const std::string& key : keys) records.remove(key);
        return {};
    }

    // Like read() and walk(), for stored keys of any kind, and with the checks of an ordinary read.
    Result<bool> read_stored(Bytes key, UseCell use) const {
        return engine_.read_newest(key, [&](const Record& record) { use(record.cell); });
    }
    Result<void> walk_stored(Range range, VisitCell visit) const {
        if (range.empty()) return {};
        auto scan = engine_.cursor(std::move(range), {}, KeySpace::all);
        while (scan.next())
            if (!visit(scan.key(), scan.cell())) return {};
        return scan.status();
    }

    // With leaders, removes the tombstones that releases before 0.29 have stored as cells, from about 1 MiB of data.
    // Returns false if none are left. Such a cell is equivalent to none, so each node drops them on its own.
    Result<bool> drop_old_tombstones() {
        KVILT_TRY_ASSIGN(from, metadata_.read_text("swept"));
        const Range data = prefix(Bytes(&StoredKey::data_space, 1));
        if (from == data.to) return false;
        std::vector<std::string> keys;
        std::string next = *data.to;
        std::size_t bytes = 0;
        KVILT_TRY(walk_stored({std::max(from, data.from), data.to}, [&](Bytes key, const Cell& cell) {
            if (bytes >= 1_MiB) return next = key, false;
            if (C::values(cell) == 0) keys.emplace_back(key);
            return bytes += 256 + key.size() + cell.value.size(), true;
        }));
        const auto drop = [](const Record* current, Cell& made) -> engine::Decision {
            made = Cell{.kind = RecordKind::tombstone};
            return current != nullptr && C::values(current->cell) == 0;
        };
        for (const std::string& key : keys) KVILT_TRY(updater_.update_cold(key, {}, drop, engine::SyncBy::caller));
        KVILT_TRY(metadata_.write_own("swept", next));
        return true;
    }

    // Calls add(EngineBatch&, stored key, cell) for each record in `range`, and writes the results in small batches.
    Result<void> rewrite(Range range, detail::FunctionRef<void(EngineBatch&, Bytes, const Cell&)> add) {
        for (;;) {
            EngineBatch records;
            {
                auto scan = engine_.cursor(range, {}, KeySpace::all);
                for (typename engine::Scan<typename P::Storage>::Verified verified;
                     !records.is_large() && scan.next();) {
                    KVILT_TRY(scan.verify_current(verified));
                    add(records, scan.key(), scan.cell());
                    range.from.assign(scan.key()).push_back('\0');
                }
                KVILT_TRY(scan.status());
            }
            if (records.count() == 0) return {};
            KVILT_TRY(write_batch(engine_, records));
        }
    }

    // Calls visit(key, cell) for the records of a shard until it returns false. Iterates forward from `from`, or in
    // reverse from the last key below `from` (from the shard's last key if `from` is empty). Each cell's checksum is
    // verified first, because repair, rebuild and catch-up give the cell a new checksum on another node.
    Result<void> walk(ShardId shard, Bytes from, bool reverse, VisitCell visit) const {
        return walk_for<WalkFor::copy>(shard, from, reverse, visit);
    }

    // Like walk(), for a bounded range of stored keys. Stops at the first key for which `page` has at least `bytes`
    // bytes, and returns that key, or else the end of the range. Each page verifies the WAL frames that it touches, so
    // a page grows with large frames. Copying a large commit would otherwise take quadratic time.
    Result<std::string> walk_page(const Range& range, std::size_t bytes, const std::string& page,
                                  VisitCell visit) const {
        auto scan = engine_.cursor(range, {}, KeySpace::all);
        for (Verified verified; scan.next(); visit(scan.key(), scan.cell())) {
            KVILT_TRY(scan.verify_current(verified));
            if (page.size() >= std::max(bytes, verified.large_bytes / 16)) return std::string(scan.key());
        }
        KVILT_TRY(scan.status());
        return *range.to;
    }

    // Appends a page of a client's scan to `cells`, in the order of walk(), until `cells` has at least `bytes` bytes.
    // Returns whether more cells follow. For `limit`, see PageRequest.
    Result<bool> read_page(ShardId shard, Bytes from, bool reverse, std::size_t bytes, std::string& cells,
                           Bytes limit = {}) const {
        bool more = false;
        KVILT_TRY(walk_for<WalkFor::client>(shard, from, reverse, [&](Bytes key, const Cell& cell) {
            if (!limit.empty() && (key < limit) == reverse) return false;
            if (cells.size() >= bytes) {
                more = true;
                return false;
            }
            payload::append_cell(cells, shard, key, cell);
            return true;
        }));
        return more;
    }

    // Whether a comparison of replicas must tell the cell from an absent one.
    bool is_compared(const Cell& cell) const {
        if constexpr (has_leader)
            return C::values(cell) != 0 && C::deadline(cell) > engine_.ttl_clock().compared_after.load();
        return true;
    }

    // ---- TTLs with leaders. The engine hides the cells that have expired by the durable time.

    Deadline ring_time() const { return engine_.ttl_clock().ring_time(); }
    // Call before a request relies on a cell with this deadline: see rule 5 of ClockKeeper.
    Result<void> check_unexpired(Deadline deadline) const {
        if (deadline == no_deadline || deadline > ring_time()) return {};
        return ExpiryTime::not_durable_error();
    }

    Result<void> refresh(ShardId shard) {
        if (has_leader) tree_.mark_shard_dirty(shard); // only differences() needs digests, so writes skip them
        if (!tree_.dirty(shard)) return {};
        return tree_.rebuild(shard, [&](auto add) {
            return walk(shard, {}, false, [&](Bytes key, const Cell& cell) {
                if (is_compared(cell)) add(key, digest_of(cell));
                return true;
            });
        });
    }

    // Returns the engine key under which the cell is stored.
    [[KVILT_ALWAYS_INLINE]] StoredKey stored(ShardId shard, Bytes key) const {
        return StoredKey::data(shards_.number(shard), key);
    }
    // Like stored(), for the end of a range, which is empty if the range is open.
    StoredKey stored_end(ShardId shard, Bytes end) const {
        return StoredKey::data(shards_.number(shard) + end.empty(), end);
    }
    Range stored_range(ShardId shard) const { return range_from(shard, {}); }

    // ---- without leaders: the change log, and the indexes of tombstones and deadlines

    ChangeLog& change_log() noexcept { return change_log_; }
    EarliestDeadline& earliest_deadline() noexcept { return earliest_deadline_; }
    Range purgeable_range(ShardId shard) const {
        Range range = stored_range(shard);
        range.from.front() = range.to->front() = StoredKey::purgeable_space;
        return range;
    }

    // Calls use() with the cell of an index entry if is_indexed() accepts it, and otherwise removes the entry.
    Result<void> read_indexed(Bytes entry, ShardId shard, Bytes key, detail::FunctionRef<bool(const Cell&)> is_indexed,
                              UseCell use) {
        for (const bool is_removed : {false, true}) { // a concurrent write may have renewed the entry
            bool is_valid = false;
            KVILT_TRY(read_cold(shard, key, [&](const Cell& cell) {
                if ((is_valid = is_indexed(cell))) use(cell);
            }));
            if (is_valid != is_removed) break;
            EngineBatch records;
            is_valid ? records.add(entry, {}) : records.remove(entry);
            KVILT_TRY(write_batch(engine_, records));
        }
        return {};
    }

    // ---- reads at a snapshot of the engine

    using Snapshot = typename engine::EngineOf<P>::ReadPoint;

    Result<bool> read_at(const Snapshot& snapshot, ShardId shard, Bytes key, UseCell use) const {
        return engine_.read(stored(shard, key), {&snapshot}, [&](const Record& record) { use(record.cell); });
    }

    // Like walk(), for the keys of the shard that lie in `keys`, and with the checks of an ordinary read.
    Result<void> walk_at(const Snapshot& snapshot, ShardId shard, const Range& keys, bool reverse,
                         VisitCell visit) const {
        Range range = range_from(shard, keys.from);
        if (keys.to) range.to = std::min(*range.to, std::string(Bytes(stored(shard, *keys.to))));
        Verified unused;
        return walk_range<WalkFor::client>(std::move(range), {&snapshot}, reverse, visit, unused);
    }
    engine::EngineOf<P>& engine() noexcept { return engine_; }
    Tree& tree() noexcept { return tree_; }
    const Tree& tree() const noexcept { return tree_; }

private:
    // If the timestamp alone decides, a cell newer than everything on this node replaces the stored cell without
    // reading it.
    static constexpr bool newest_wins =
        C::total_order && !C::needs_current_value && requires { requires C::newest_wins; };
    // After a restart, a node's stamps can be up to this far ahead of its clock. It is a fifth of the default
    // `drift_max`, so that other nodes do not reject them.
    static constexpr std::uint64_t time_step = std::uint64_t{100'000} << 12; // us, shifted as in a hybrid clock

    [[KVILT_ALWAYS_INLINE]] static ReclaimEntries entries_of([[maybe_unused]] const Cell& cell) {
        ReclaimEntries entries;
        if constexpr (!has_leader) entries.is_purgeable = is_purgeable(cell);
        if constexpr (!has_leader && ExpiresWithoutLeader<C>) entries.deadline = C::deadline(cell);
        return entries;
    }

    // Adds the entries of the change log and the indexes to the frame in which `made` replaces `current`.
    void track(ShardId shard, Bytes key, const Record* current, const Cell& made, bool is_purge = false) {
        if (has_leader) return;
        const auto write_also = [this](Bytes at, const Cell& entry) { updater_.write_also(at, entry); };
        const ReclaimEntries previous = current != nullptr ? entries_of(current->cell) : ReclaimEntries(),
                             next = made.kind == RecordKind::put ? entries_of(made) : ReclaimEntries();
        if (previous.any() || next.any()) next.replace(previous, shards_.number(shard), key, write_also);
        if (logs_changes && change_log_.is_on())
            change_log_.add(key, is_purge ? ChangeLog::purged : digest_of(made), write_also);
    }

    // Client writes take this path only if the conflict policy needs the current value.
    template <class Decide>
    [[KVILT_ALWAYS_INLINE]] Result<bool> update_record(Bytes stored_key, const WriteOptions& options, Decide& decide,
                                                       engine::SyncBy sync_by, [[maybe_unused]] bool& is_in_doubt) {
        if constexpr (C::needs_current_value)
            return updater_.update(stored_key, options, [] { return true; }, decide, sync_by, &is_in_doubt);
        else
            return updater_.update_cold(stored_key, options, decide, sync_by);
    }

    // If another program has already taken most of that room, there is nothing left to protect.
    bool is_crowded() {
        const std::size_t needed = engine_.room_to_reclaim();
        const std::size_t free = engine_.disk().free_bytes().value_or(0);
        return free < needed && free >= needed / 4 &&
               metadata_.engine().approximate_size(prefix(Bytes(&StoredKey::purgeable_space, 1))) >= needed / 16;
    }

    static bool has_values(const Cell& cell) { return C::values(cell) != 0; }

    using Verified = typename engine::Scan<typename P::Storage>::Verified;

    // A client scan performs only the checks of an ordinary read.
    enum class WalkFor : bool { copy, client };

    template <WalkFor purpose, class Visit>
    Result<void> walk_for(ShardId shard, Bytes from, bool reverse, Visit visit) const {
        Verified verified;
        return walk_range<purpose>(reverse ? range_below(shard, from) : range_from(shard, from), {}, reverse, visit,
                                   verified);
    }

    template <WalkFor purpose, class Visit>
    Result<void> walk_range(Range&& range, ReadAt<Snapshot> at, bool reverse, Visit& visit,
                            [[maybe_unused]] Verified& verified) const {
        if (range.empty()) return {};
        auto scan = engine_.cursor(std::move(range), at, KeySpace::all);
        const auto direction = reverse ? detail::Direction::backward : detail::Direction::forward;
        while (detail::step(scan, direction)) {
            if constexpr (purpose == WalkFor::copy) KVILT_TRY(scan.verify_current(verified));
            if (!visit(StoredKey::key_of_data(scan.key()), scan.cell())) return {};
        }
        return scan.status();
    }

    Range range_from(ShardId shard, Bytes from) const { return ring::stored_range(shards_, shard, from); }
    Range range_below(ShardId shard, Bytes end) const {
        Range range = range_from(shard, {});
        if (!end.empty()) range.to = std::min(*range.to, std::string(Bytes(stored(shard, end))));
        return range;
    }

    static Cell pruned(const Cell& cell, [[maybe_unused]] std::uint64_t fence_epoch, std::string& scratch) {
        if constexpr (requires { C::pruned(cell, scratch, fence_epoch); })
            return C::pruned(cell, scratch, fence_epoch);
        else
            return C::pruned(cell, scratch);
    }

    using Unsynced = UnsyncedWrites<typename P::Threads>;

    // Returns false if the write need not be durable when its call returns.
    [[KVILT_ALWAYS_INLINE]] bool begin_synced(bool sync, std::size_t leaf) {
        const bool syncs = P::durable && engine_.syncs({.sync = sync});
        if (syncs) unsynced_.begin(Unsynced::slot_of(leaf));
        return syncs;
    }
    // After a failed sync, the write remains counted, so that readers request another sync.
    [[KVILT_ALWAYS_INLINE]] void end_synced(std::size_t slot) {
        if (engine_.healthy()) unsynced_.end(slot);
    }

    engine::EngineOf<P>& engine_;
    engine::Updater<typename P::Storage> updater_;
    NodeMetadata& metadata_;
    shards::StoredShards shards_;
    std::size_t splits_ = 0; // number of splits applied to shards_
    Tree tree_;
    ChangeLog change_log_{metadata_};
    EarliestDeadline earliest_deadline_{};
    Unsynced unsynced_{};
    // Set permanently by the first update that defers its sync to a later request, which unsynced_ cannot track.
    typename P::Threads::template Atomic<bool> has_deferred_syncs_{false};
    std::uint64_t newest_; // upper bound on all stored timestamps; guarded by the engine's writer lock
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
