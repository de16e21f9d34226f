// Reads and updates the catalogue of a store's maps and tables. Its invariants are listed in ../collection.hpp.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/required_flags.hpp>
#include <kvilt/detail/database/erased_backend.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

class CollectionsInUse;
struct CatalogueSurvey;

// A decoded entry, together with the key and bytes that it was read from.
struct StoredEntry {
    CatalogueEntry entry{};
    std::string key{};
    std::optional<std::string> bytes{};
    // The highest generation of this entry that the process had seen before the read, if known. It can be higher than
    // the generation in `entry` if the catalogue has been overwritten or evicted in the meantime.
    std::uint64_t newest = 0;
    detail::RequiredFlags required{}; // of the entry and the root
};

// Each entry has its own key and is updated by compare-and-set, so after the first one, opening a collection costs the
// same however many there are. Entries are never erased: a dropped collection leaves its generation behind.
//
// Thread-safe and cheap to copy. The class is not a template, so a program compiles it only once.
class Catalogue {
public:
    using Value = std::optional<std::string>;

    // Returns the catalogue of a store of type S. `backend` must outlive every call.
    template <class S>
    static Catalogue of(BackendOf<S>& backend) {
        const detail::CallGate::Pass pass(detail::gate_of(backend));
        return {&backend,
                {read_from<S>, read_together<S>, swap_in<S>, sync_shards<S>, settle_shards<S>, time_in<S>},
                backend.collections_in_use(),
                detail::catalogue_place(backend)};
    }

    const std::shared_ptr<CollectionsInUse>& in_use() const noexcept { return in_use_; }

    // Returns an entry with an empty kind if no collection has this name. Does not modify the catalogue.
    KVILT_DECL Result<StoredEntry> find(std::string_view name) const;

    // Finds a collection even if it has been renamed. Fails with Errc::not_found if it was dropped.
    KVILT_DECL Result<StoredEntry> find_again(const CatalogueEntry& known) const;

    // Replaces the entry unless it has changed since `stored` was read, and updates `stored` on success. In a sharded
    // store, the entry is durable when the call returns.
    KVILT_DECL Result<bool> replace(StoredEntry& stored, CatalogueEntry next) const;

    // Like replace(), but for several entries, which `commit` must write atomically if its condition holds.
    struct Replacement {
        const StoredEntry* stored;
        CatalogueEntry next;
    };
    KVILT_DECL Result<bool> replace_all(std::span<Replacement> changes,
                                        detail::FunctionRef<Result<bool>(const Batch&, const AllEqual&)> commit) const;

    // Must be called before writing to the key of `stored`. Adds the name to the root if it is new.
    KVILT_DECL Result<void> prepare(const StoredEntry& stored) const;

    KVILT_DECL std::uint64_t next_generation(std::uint64_t stored, std::uint64_t number) const;

    // Returns the number for the rows of a new collection with the name of this entry.
    [[KVILT_COLD]] KVILT_DECL Result<std::uint64_t> number_for(const CatalogueEntry& vacant) const;

    // Returns the other entries that list this number of the collection `name`. Only kvilt 0.23 and earlier made any.
    [[KVILT_COLD]] KVILT_DECL Result<detail::LeanVector<StoredEntry>> sharers_of(std::uint64_t number,
                                                                                 std::string_view name) const;

    // Returns the probe of the narrowest pattern that matches `name`, or an empty entry: see Tenants. It may miss a
    // pattern that was first upgraded after the store was opened.
    [[KVILT_COLD]] KVILT_DECL Result<StoredEntry> probe_for(std::string_view name) const;

    // Returns the sorted names of all collections of this kind.
    KVILT_DECL Result<std::vector<std::string>> names(std::string_view kind) const;

    // Returns every name that has had an entry, in any order and possibly repeated.
    KVILT_DECL Result<std::vector<std::string>> listed_names() const;

    struct StoredRoot {
        CatalogueRoot root{};
        Value bytes{};
    };
    KVILT_DECL Result<StoredRoot> read_root() const;

    // `change` may run several times.
    KVILT_DECL Result<void> change_root(const std::function<void(CatalogueRoot&)>& change) const;

    // Whether this store is a replica, whose catalogue apply() copies from another store. A store stops being a replica
    // when the key that holds its change feed position is erased.
    KVILT_DECL Result<bool> is_replica() const;

    // Fails with Errc::read_only on a replica. Precedes every change to the catalogue.
    KVILT_DECL Result<void> check_not_replica() const;

    // Whether the store rejects all writes. Changes nothing.
    KVILT_DECL bool is_read_only() const;

    // Syncs a sharded store. Otherwise a crash could preserve a row but lose its catalogue entry on another shard.
    KVILT_DECL Result<void> make_durable() const;

    // Brings the CatalogueCopy up to date after `written`, which came from another store, has been committed.
    KVILT_DECL void protect(const Batch& written) const;

    // Fails with Errc::corruption if `vacant` may be the name of a collection whose entry salvage could not recover.
    KVILT_DECL Result<void> check_not_lost(const CatalogueEntry& vacant) const;

    // Orders all earlier writes before all later ones, in case of a crash: see settle_shards().
    Result<void> settle() const { return calls_.settle(backend_); }

    // Returns the time of a remote store's TTL clock, or no_deadline if it has none.
    Result<Deadline> now() const { return calls_.now(backend_); }

    // Returns the stored bytes of an entry, a lease or a staged row.
    Result<Value> read(Bytes key) const { return calls_.read(backend_, key); }

    // On a ring with vector clocks, failed writes and releases before 0.38 can leave a catalogue key with siblings.
    // Every reader merges them deterministically and writes the result back, like read repair.
    KVILT_DECL static Result<Value> merge_siblings(Bytes key, std::vector<std::string> siblings);

private:
    struct Calls {
        Result<Value> (*read)(void*, Bytes);
        Result<bool> (*read_together)(void*, std::span<const Bytes>, Value*);
        Result<bool> (*swap)(void*, Bytes, const Value&, Bytes);
        Result<void> (*sync)(void*);
        Result<void> (*settle)(void*);
        Result<Deadline> (*now)(void*);
    };

    // Holds CollectionsInUse::ring_mutex().
    class RingLock {
    public:
        KVILT_DECL explicit RingLock(std::shared_ptr<void>& in_use);
        RingLock(const RingLock&) = delete;
        RingLock& operator=(const RingLock&) = delete;
        KVILT_DECL ~RingLock();

    private:
        CollectionsInUse& in_use_;
    };

    KVILT_DECL Catalogue(void* backend, const Calls& calls, std::shared_ptr<void>& in_use,
                         const detail::CataloguePlace& place);

    // Calls use(n, value) with the value of key_of(n), for each n below `count`. A server gets few requests.
    [[KVILT_COLD]] KVILT_DECL Result<void>
    read_each(std::uint64_t count, detail::FunctionRef<std::string(std::uint64_t)> key_of,
              detail::FunctionRef<Result<void>(std::uint64_t, const Result<Value>&)> use) const;

    // Reads all entries, but only the first time. Skips those that are damaged.
    [[KVILT_COLD]] KVILT_DECL Result<std::shared_ptr<const CatalogueSurvey>> survey() const;

    // Records an entry, and the id sequence of its table, in the CatalogueCopy.
    [[KVILT_COLD]] KVILT_DECL void protect(const StoredEntry& stored) const;

    // Records the store's value of `key` in the CatalogueCopy, if it can be read.
    KVILT_DECL void protect_key(const std::string& key) const;

    template <class S>
    static Result<Value> read_from(void* backend, Bytes key) {
        if constexpr (Provides<BackendOf<S>, Capability::replicated>) {
            std::vector<std::string> siblings;
            KVILT_TRY(static_cast<BackendOf<S>*>(backend)->read_unmerged(key, siblings));
            const bool has_several = siblings.size() > 1;
            KVILT_TRY_ASSIGN(merged, merge_siblings(key, std::move(siblings)));
            if (has_several) static_cast<void>(swap_in<S>(backend, key, merged, *merged)); // best effort
            return merged;
        } else {
            Value value;
            KVILT_TRY(detail::copy_value(*static_cast<BackendOf<S>*>(backend), key, value));
            return value;
        }
    }

    // Returns false, without reading, unless the store is on a server.
    template <class S>
    static Result<bool> read_together([[maybe_unused]] void* erased, [[maybe_unused]] std::span<const Bytes> keys,
                                      [[maybe_unused]] Value* values) {
        if constexpr (MayBeRemote<BackendOf<S>>) {
            const auto& backend = *static_cast<BackendOf<S>*>(erased);
            if (!collections::is_remote(backend)) return false;
            const auto keep = [&](std::size_t n, const Record& record) { values[n] = record.cell.value; };
            KVILT_TRY(detail::read_many(backend, keys, {}, keep));
            return true;
        } else {
            return false;
        }
    }

    template <class S>
    static Result<bool> swap_in(void* erased, Bytes key, const Value& expected, Bytes desired) {
        auto& backend = *static_cast<BackendOf<S>*>(erased);
        if constexpr (Has<S, Capability::replicated>) {
            const RingLock lock(backend.collections_in_use());
            KVILT_TRY_ASSIGN(levels, backend.prepare_metadata_write(key));
            if constexpr (CommitsRows<BackendOf<S>>) // renames and upgrades do not take the lock
                return backend.write(key, desired, Equals{expected}, WriteOptions());
            std::vector<std::string> siblings;
            KVILT_TRY_ASSIGN(context, backend.read_unmerged(key, siblings));
            KVILT_TRY_ASSIGN(present, merge_siblings(key, std::move(siblings)));
            if (present != expected) return false;
            typename BackendOf<S>::PutOptions options{.sync = Provides<BackendOf<S>, Capability::durable>};
            options.context = std::move(context);
            options.level = ConsistencyLevel::all;
            if (levels.writes_try_all && backend.write(key, desired, Always(), options)) return true;
            options.level = levels.write;
            KVILT_TRY(backend.write(key, desired, Always(), options));
            return true;
        } else {
            KVILT_TRY_ASSIGN(swapped, backend.write(key, desired, Equals{expected}, WriteOptions()));
            KVILT_TRY(sync_shards<S>(erased));
            return swapped;
        }
    }

    template <class S>
    static Result<void> sync_shards([[maybe_unused]] void* backend) {
        constexpr auto needs_sync = [](Capabilities store) {
            return store.has({Capability::sharded, Capability::syncs}) && !store.has(Capability::replicated);
        };
        if constexpr (Provides<BackendOf<S>, Trait::type_erased> || needs_sync(BackendOf<S>::provides)) {
            auto& shards = *static_cast<BackendOf<S>*>(backend);
            if (needs_sync(detail::actual_capabilities(shards))) return shards.sync();
        }
        return {};
    }

    // Called before a catalogue entry records that all rows have been processed. Makes the rows durable.
    template <class S>
    static Result<void> settle_shards(void* backend) {
        if constexpr (Provides<BackendOf<S>, Trait::partition_commits, Capability::syncs>)
            return static_cast<BackendOf<S>*>(backend)->sync();
        return sync_shards<S>(backend);
    }

    template <class S>
    static Result<Deadline> time_in([[maybe_unused]] void* backend) {
        if constexpr (MayBeRemote<BackendOf<S>> && Provides<BackendOf<S>, Trait::deadlines, Capability::expires>)
            return static_cast<BackendOf<S>*>(backend)->deadline_of(
                typename BackendOf<S>::PutOptions{.expires_in = std::chrono::microseconds(1)});
        else
            return no_deadline;
    }

    void* backend_;
    Calls calls_;
    std::shared_ptr<CollectionsInUse> in_use_;
};

// Fails with Errc::closed if the store is closed or was inherited through fork(), and with Errc::invalid_argument
// inside a transact() callback, because catalogue changes cannot be part of a transaction.
template <class S>
Result<Catalogue> catalogue_of(S& store) {
    KVILT_TRY(detail::BackendAccess::check(store));
    auto& backend = detail::BackendAccess::backend(store);
    KVILT_TRY(detail::RunningTransaction::check_none(
        detail::identity_of(backend), "use collections",
        "open, list, rename and drop maps and tables outside transact() and migrations"));
    return Catalogue::of<S>(backend);
}

// Must follow the commit of records that came from another store, because they may include parts of its catalogue.
template <class S>
void protect_copied([[maybe_unused]] S& store, [[maybe_unused]] const Batch& written) {
    if constexpr (Provides<BackendOf<S>, Capability::checkpoints, Capability::conditional_writes>) {
        bool has_catalogue = false;
        written.for_each([&](const LogRecord& record) { has_catalogue |= is_in_catalogue(record.key()); });
        if (has_catalogue) Catalogue::of<S>(detail::BackendAccess::backend(store)).protect(written);
    }
}

#ifdef KVILT_SEPARATE_COMPILATION
extern template Result<Catalogue> catalogue_of(Database&);
#endif

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/catalogue.ipp>
#endif
