// Definitions for secondary_backend.hpp.
#pragma once

#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/database/cursor_adapter.hpp>
#include <kvilt/detail/database/erased_backend.hpp>
#include <kvilt/detail/secondary/secondary_backend.hpp>

namespace kvilt::inline KVILT_ABI::detail::secondary {

// A cursor that keeps its generation open.
struct KeptGeneration {
    std::shared_ptr<const Generation> generation;
};
struct GenerationCursor : KeptGeneration, detail::ErasedCursor {
    Bytes value() const noexcept { return value_in_store(); }
};

inline detail::AnyCursor* keep_open(const std::shared_ptr<const Generation>& kept, detail::ErasedCursor cursor) {
    return new detail::CursorAdapter<GenerationCursor, true, true>(
        [&] { return GenerationCursor{{kept}, std::move(cursor)}; });
}

// Hashes the catalogue's entries. An unordered store has no indexes, so its handles need not notice changes.
inline Result<std::uint64_t> hash_catalogue(const detail::AnyOwner& store) {
    std::uint64_t hash = 0;
    if (!store.actual.has(Capability::ordered_keys)) return hash;
    const auto add = [&](Bytes value) { hash = checksum64(value, hash); };
    KVILT_TRY(store.view_newest(map_catalogue_key, detail::Callback<Bytes>::to(add)));
    detail::ErasedCursor entries(
        store.shard_cursor(store.shard_index(map_catalogue_key), prefix(collections::entry_key_prefix), nullptr));
    while (entries.next()) add(entries.value());
    KVILT_TRY(entries.status());
    return hash;
}

KVILT_DECL Result<std::shared_ptr<const Generation>> Primary::open_generation(const Generation* previous) const {
    KVILT_TRY_ASSIGN(files, FrozenFiles::take(*environment.files, directories));
    if (previous != nullptr && previous->files->identity() != files->identity())
        return failure(Errc::incompatible, "refresh",
                       directories.front() + " now holds a different store: open a new secondary");
    Environment frozen = environment;
    frozen.files = files.get();
    KVILT_TRY_ASSIGN(store, open(frozen));
    store->raise_clock(0);
    KVILT_TRY_ASSIGN(hash, hash_catalogue(*store));
    return std::make_shared<const Generation>(Generation{std::move(files), std::move(store), hash});
}

KVILT_DECL SecondaryBackend::SecondaryBackend(Start&& start)
    : AnyOwner(this, start.first->store->actual), primary_(std::move(start.primary)), newest_(std::move(start.first)) {}

KVILT_DECL Result<bool> SecondaryBackend::refresh() {
    const std::lock_guard refreshing(refreshing_);
    const std::shared_ptr<const Generation> previous = newest(); // released after mutex_, because closing it is slow
    const auto apply = [&](Bytes records) { return previous->store->apply_foreign_commit(records); };
    KVILT_TRY_ASSIGN(progress, previous->files->catch_up(apply));
    if (progress != FrozenFiles::Progress::needs_new_copy) return progress == FrozenFiles::Progress::applied;
    KVILT_TRY_ASSIGN(next, primary_.open_generation(previous.get()));
    const auto in_use = collections::CollectionsInUse::at(collections_in_use_);
    const std::lock_guard lock(mutex_);
    if (next->catalogue_hash != previous->catalogue_hash) in_use->invalidate();
    next->store->raise_clock(previous->store->raise_clock(0)); // expired records stay expired
    newest_ = std::move(next);
    return true;
}

KVILT_DECL detail::AnyCursor* SecondaryBackend::cursor(Range&& range, const void* snapshot, KeySpace keys) const {
    const Point at = point(snapshot);
    detail::ErasedCursor inner(at.generation->store->cursor(std::move(range), at.snapshot, keys));
    return keep_open(at.generation, std::move(inner));
}

KVILT_DECL detail::AnyCursor* SecondaryBackend::shard_cursor(std::size_t shard, Range&& range,
                                                             const void* snapshot) const {
    const Point at = point(snapshot);
    detail::ErasedCursor inner(at.generation->store->shard_cursor(shard, std::move(range), at.snapshot));
    return keep_open(at.generation, std::move(inner));
}

KVILT_DECL const void* SecondaryBackend::take_snapshot() const {
    auto taken = std::make_unique<Point>(Point{newest()});
    taken->snapshot = taken->generation->store->take_snapshot();
    return taken.release();
}

KVILT_DECL void SecondaryBackend::release_snapshot(const void* snapshot) const noexcept {
    const std::unique_ptr<const Point> taken(static_cast<const Point*>(snapshot));
    taken->generation->store->release_snapshot(taken->snapshot);
}

KVILT_DECL detail::AnyTransaction* SecondaryBackend::begin_transaction() {
    std::shared_ptr<const Generation> generation = newest();
    std::unique_ptr<detail::AnyTransaction> transaction(generation->store->begin_transaction());
    // Makes the transaction take its snapshot now, so that it sees the same state whatever a later refresh does.
    const auto ignore = [](Bytes) {};
    static_cast<void>(transaction->view_newest(row_marker, detail::Callback<Bytes>::to(ignore)));
    transaction->keeps_open = std::move(generation);
    return transaction.release();
}

KVILT_DECL std::shared_ptr<const Generation> SecondaryBackend::newest() const noexcept {
    const std::lock_guard lock(mutex_);
    return newest_;
}

KVILT_DECL std::unexpected<Error> SecondaryBackend::refuse(const char* operation) const {
    return failure(Errc::read_only, operation,
                   primary_.directories.front() + " is open as a secondary, which only reads: use open() instead");
}

} // namespace kvilt::inline KVILT_ABI::detail::secondary
