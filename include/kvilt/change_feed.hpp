// Change data capture (CDC): subscribe to a store to keep a cache, a search index or another store up to date.
// <kvilt/kvilt.hpp> does not include this header.
//
//     auto shop = kvilt::Database::open("shop", {.change_feed = true}).value();
//
//     auto feed = kvilt::subscribe(shop, position).value(); // a saved position; omit it to start from now
//     while (auto commit = feed.next(1s).value()) {         // waits for up to a second
//         for (const kvilt::Change& change : *commit) ...   // change.key, .value, .erased_up_to
//         position = commit->position();                    // save it together with the data you derived
//     }
//
// docs/guides/change_feed.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/transfer/replica_state.hpp>
#include <kvilt/front/change_feed.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/log/with_history.hpp>

#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

namespace detail {

// Instantiated first, so that these messages are the first compiler errors.
template <class S>
struct CanSubscribe {
    static_assert(
        !detail::collections::Has<S, ext::Trait::type_erased> ||
            collections::Has<S, Capability::syncs, Capability::snapshots>,
        "kvilt: a change feed needs a Database, or a BasicDatabase with Capability::syncs and Capability::snapshots.");
    static_assert(!detail::collections::Has<S, Capability::replicated>,
                  "kvilt: a replicated store has no change feed, because each node has its own log. Read it with "
                  "scans, or subscribe to a store without replication.");
    static_assert(
        detail::collections::Has<S, Capability::replicated> || detail::collections::Has<S, ext::Trait::type_erased> ||
            requires { requires S::Composition::Log::Implementation::keeps_history; },
        "kvilt: this store's log keeps no history for subscribers. Use log::WithHistory<log::Written>.");
    using Feed = ChangeFeed<collections::BackendOf<S>>;
};

// Returns the history of a store for a new subscription.
template <class Backend>
Result<std::unique_ptr<engine::AnyHistory>> claim_history(Backend& backend) {
    std::unique_ptr<engine::AnyHistory> history;
    KVILT_TRY(detail::maintenance_of(backend).open_history(history));
    if (!history->is_on())
        return failure(Errc::invalid_option, "subscribe",
                       "the change feed of this store is off: open it for writing with {.change_feed = true}, or a "
                       "Store with {.log = {.keep_history = true}}");
    KVILT_TRY(history->claim());
    return history;
}

// A snapshot of the current state, together with the log position in each shard that corresponds to it.
template <class Backend>
class SubscriptionPoint {
public:
    SubscriptionPoint(Backend& backend, const engine::AnyHistory& history)
        : ends_(history.log_ends()), snapshot_(backend) {
        const void* real = &snapshot_.mark();
        if constexpr (Provides<Backend, ext::Trait::type_erased>)
            real = static_cast<const GatedSnapshot*>(snapshot_.mark().snapshot)->real;
        if (real != nullptr) positions_ = history.positions(ends_, real); // otherwise the caller's sync() fails
    }

    ReadAtOf<Backend> at() const noexcept { return snapshot_.at(); }
    const std::vector<engine::HistoryPosition>& positions() const noexcept { return positions_; }

private:
    std::vector<LogPosition> ends_; // read before the snapshot is taken
    SnapshotGuard<Backend> snapshot_;
    std::vector<engine::HistoryPosition> positions_{};
};

} // namespace detail

/// Opens a ChangeFeed that delivers the commits made to `store` after `position` (change data capture).
///
/// Each put, erase, batch and transaction is one Commit. Commits arrive in the order they were made. In a sharded
/// store, that order is guaranteed within each shard, and a batch that spans shards still arrives as one commit.
/// Creating, renaming or dropping a collection arrives before all later writes, whichever shard they go to. The feed
/// delivers only commits that are durable against power loss, and syncs the log when necessary.
///
/// @param store A Database with DatabaseOptions::change_feed, or a store whose log policy is log::WithHistory.
/// @param position A saved Commit::position() or ChangeFeed::position(), or empty to start from the current state.
/// @retval Errc::history_unavailable The store has discarded some of the changes after `position`, or was restored from
///     a backup that does not include them. Use copy_and_subscribe() to start over.
/// @retval Errc::invalid_argument `position` is malformed, or came from a store with a different number of shards; or
///     `store` is a secondary, or a Database that wraps a store without log::WithHistory.
/// @retval Errc::invalid_option The store's change feed is off.
/// @retval Errc::read_only The log could not be synced because an earlier write failed.
/// @retval Errc::io The log could not be read or synced.
/// @retval Errc::full The disk filled up while the log was being synced, or has been full since the store was opened.
/// @retval Errc::not_found The store's files were deleted while it was open.
/// @retval Errc::closed The store is closed.
template <class S>
[[nodiscard]] Result<typename detail::CanSubscribe<S>::Feed> subscribe(S& store, Bytes position = {}) {
    using Feed = typename detail::CanSubscribe<S>::Feed;
    KVILT_TRY(detail::BackendAccess::check(store));
    const auto ref = detail::BackendAccess::ref(store);
    auto& backend = *ref;
    const detail::CallGate::Pass pass(detail::gate_of(backend));
    KVILT_TRY_ASSIGN(history, detail::claim_history(backend));
    if (!position.empty()) {
        KVILT_TRY_ASSIGN(positions, detail::shards::decode_positions(position, history->shards()));
        return Feed::open(ref, std::move(history), positions);
    }
    const detail::SubscriptionPoint moment(backend, *history);
    KVILT_TRY_ASSIGN(entries, detail::collections::read_open_entries(backend));
    KVILT_TRY(backend.sync());
    return Feed::open(ref, std::move(history), moment.positions(), std::move(entries));
}

/// Delivers the current contents of `store`, then returns a ChangeFeed for the commits that follow.
///
/// The contents are passed to `use(const Commit&)` in chunks, each a commit made up of puts. Only the last chunk has a
/// position. Discard any data derived from an earlier subscription before calling this. `use` can return `void`, or a
/// `Result<void>` whose error aborts the copy and is returned.
///
/// @retval Errc::history_unavailable The changes made during the copy are not in the store's history, for example
///     because they include a bulk load. Start over.
/// @retval Errc::invalid_argument `store` is a secondary, or a Database that wraps a store without log::WithHistory.
/// @retval Errc::invalid_option The store's change feed is off.
/// @retval Errc::read_only The log could not be synced because an earlier write failed.
/// @retval Errc::corruption The store is damaged.
/// @retval Errc::io A file operation failed.
/// @retval Errc::full The disk filled up while the log was being synced, or has been full since the store was opened.
/// @retval Errc::not_found The store's files were deleted while it was open.
/// @retval Errc::closed The store is closed.
template <class S, class Use>
[[nodiscard]] Result<typename detail::CanSubscribe<S>::Feed> copy_and_subscribe(S& store, Use&& use) {
    static_assert(detail::collections::Has<S, Capability::ordered_keys>,
                  "kvilt: copy_and_subscribe() needs ordered keys, and this store is unordered. Use memtable::Art, or "
                  "call subscribe() before the first write.");
    constexpr std::size_t part_bytes = 256_KiB;
    using Feed = typename detail::CanSubscribe<S>::Feed;
    KVILT_TRY(detail::BackendAccess::check(store));
    const auto ref = detail::BackendAccess::ref(store);
    auto& backend = *ref;
    const detail::CallGate::Pass pass(detail::gate_of(backend));
    KVILT_TRY_ASSIGN(history, detail::claim_history(backend));
    const detail::RunningCallback running(detail::identity_of(backend));
    const detail::SubscriptionPoint moment(backend, *history);
    KVILT_TRY(backend.sync());
    Batch records;
    detail::InitialCopy chunks(detail::shards::encode_positions(moment.positions()));
    const auto deliver = [&, shift = detail::clock_shift(backend)](std::string position) {
        records.shift_deadlines(-shift);
        return chunks.pass_on(records, std::move(position), use);
    };
    for (std::size_t shard = 0; shard < moment.positions().size(); ++shard) {
        auto rows = detail::collections::shard_cursor(backend, shard, all(), moment.at());
        while (rows.next()) {
            records.add({.key = rows.key(), .cell = rows.cell()});
            if (records.bytes().size() < part_bytes) continue;
            KVILT_TRY(rows.status());
            KVILT_TRY(deliver({}));
        }
        KVILT_TRY(rows.status());
    }
    KVILT_TRY(deliver(detail::shards::encode_positions(moment.positions())));
    return Feed::open(ref, std::move(history), moment.positions());
}

/// Turns the change feed of `store` off, durably, and deletes its history. Does nothing if the feed is off.
///
/// Open feeds fail with Errc::history_unavailable from then on, and no saved position can be used again. To turn the
/// feed back on, reopen the store with DatabaseOptions::change_feed. A Store with `log::WithHistory<L>` does so on
/// every open. Other threads may use the store during the call, which also works on a full disk.
///
/// @retval Errc::read_only The store was opened read-only.
/// @retval Errc::invalid_argument `store` is a secondary, or a Database that wraps a store without log::WithHistory.
/// @retval Errc::io A file operation failed. The feed may be on or off, so repeat the call.
/// @retval Errc::closed The store is closed.
template <class S, class = typename detail::CanSubscribe<S>::Feed>
[[nodiscard]] Result<void> discard_history(S& store) {
    KVILT_TRY(detail::BackendAccess::check(store));
    const detail::CallGate::Pass pass(detail::gate_of(detail::BackendAccess::backend(store)));
    std::unique_ptr<detail::engine::AnyHistory> history;
    KVILT_TRY(detail::maintenance_of(detail::BackendAccess::backend(store)).open_history(history));
    return history->discard();
}

/// Atomically applies a commit from a change feed to a replica, and saves the commit's position under `position_key`.
///
/// To resume after a restart, subscribe from the saved position:
///
///     auto feed = kvilt::subscribe(shop, copy.get("position").required());
///
/// The replica receives the maps, tables and TTLs of the original. While `position_key` exists, creating, renaming or
/// dropping a collection fails with Errc::read_only, and opening one writes nothing. To promote the replica to a
/// primary, erase that key.
///
/// Each call checks that the commit is the next one for this replica, which costs two lookups and one small record.
/// Repeating the last commit does nothing. Only one thread at a time may apply commits to a replica.
///
/// @retval Errc::history_unavailable The commit does not follow the replica's position, or something else has written
///     to the replica. Such writes are not detected if `copy` is remote. Nothing is written.
/// @retval Errc::exists The commit is the first of an initial copy or of its store, and the replica is not empty.
/// @retval Errc::incompatible The commit has TTLs or range deletions, and the replica does not support them.
/// @retval Errc::invalid_argument `position_key` is reserved for maps and tables, or the commit is too large.
/// @retval Errc::closed The store is closed.
/// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
template <class S, class Key>
[[nodiscard]] Result<void> apply(S& copy, const Commit& commit, const Key& position_key) {
    KVILT_TRY(detail::BackendAccess::check(copy));
    auto& backend = detail::BackendAccess::backend(copy);
    const KeyView key(position_key);
    KVILT_TRY(detail::check_no_row_key(key));
    KVILT_TRY_ASSIGN(state, detail::collections::ReplicaState::read(backend, key));
    KVILT_TRY_ASSIGN(is_new, state.admit(backend, commit, key));
    if (!is_new) return {};
    if (commit.has_deadlines()) {
        if constexpr (detail::collections::Has<S, Capability::expires>)
            KVILT_TRY(backend.deadline_of({.expires_in = std::chrono::microseconds::max()}));
        else
            return failure(Errc::incompatible, "apply commit",
                           "the commit has TTLs: add the policy conflict::Expiring to the copy");
    }
    if constexpr (!ext::Provides<detail::collections::BackendOf<S>, Capability::range_erase>)
        if (commit.records().erases_ranges())
            return failure(Errc::incompatible, "apply commit",
                           "the commit erases a range of keys, which the copy does not support: give it the policies "
                           "of the original");
    Batch records = commit.records();
    if (commit.has_deadlines()) records.shift_deadlines(detail::clock_shift(backend));
    if (commit.position().empty())
        records.erase(position_key);
    else
        records.put(position_key, commit.position());
    bool changes_catalogue = false;
    records.for_each(
        [&](const ext::LogRecord& record) { // an id sequence changes with every insert, and affects no schema
            changes_catalogue |= detail::collections::is_catalogue_key(record.key()) &&
                                 !record.key().starts_with(detail::sequence_key_prefix);
        });
    if (changes_catalogue || !state.is_recorded() || commit.is_initial_copy())
        records.add({.key = detail::collections::catalogue_key(detail::collections::replica_key_prefix, ""),
                     .cell = {.value = key}});
    state.add_record(records, commit);
    const Result<void> applied = copy.apply(records);
    if (changes_catalogue && detail::BackendAccess::check(copy))
        detail::collections::CollectionsInUse::of(backend)->invalidate();
    if (!applied || !detail::BackendAccess::check(copy)) return applied;
    if (commit.is_initial_copy())
        detail::collections::CollectionsInUse::of(backend)->set_being_filled(commit.position().empty());
    detail::collections::protect_copied(copy, records);
    return applied;
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
