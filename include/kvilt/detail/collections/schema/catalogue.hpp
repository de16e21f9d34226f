// Reads and changes the catalogue of a store's maps and tables.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/database/erased_backend.hpp>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::collections {

class CollectionsInUse;

// An entry, with the key and value from which it was read.
struct StoredEntry {
    CatalogueEntry entry{};
    std::string key{};
    std::optional<std::string> bytes{};
    // A generation that this process had seen before the read, if known. It exceeds the entry's own if the catalogue
    // was overwritten or evicted since.
    std::uint64_t newest = 0;
};

// Each entry has a key of its own and changes by compare-and-set, so the cost of opening a collection does not depend
// on how many there are. Entries are never erased: a dropped collection leaves its generation behind.
//
// The catalogue of kvilt 0.6.0 is read in place until its first change, which imports all of it.
//
// Thread-safe and cheap to copy. The class is no template, so that a program compiles it only once.
class Catalogue {
public:
    using Value = std::optional<std::string>;

    // For a store of type S. `backend` must outlive every call.
    template <class S>
    static Catalogue of(BackendOf<S>& backend) {
        return {&backend, {read_from<S>, swap_in<S>, sync_shards<S>, settle_shards<S>}, backend.collections_in_use()};
    }

    const std::shared_ptr<CollectionsInUse>& in_use() const noexcept { return in_use_; }

    // Returns an entry without a kind if no collection has this name. Changes nothing.
    KVILT_DECL Result<StoredEntry> find(std::string_view name) const;

    // Finds a collection that may have been renamed. Errc::not_found: it was dropped.
    KVILT_DECL Result<StoredEntry> find_again(const CatalogueEntry& known) const;

    // Replaces the entry unless it has changed since `stored` was read. On success, `stored` is the new one. Over
    // shards, the entry is durable when this call returns.
    KVILT_DECL Result<bool> replace(StoredEntry& stored, CatalogueEntry next) const;

    // Does what must precede a write to the key of `stored`. Returns false if the caller must find() it again.
    KVILT_DECL Result<bool> prepare(const StoredEntry& stored) const;

    KVILT_DECL std::uint64_t next_generation(std::uint64_t stored, std::uint64_t number) const;

    // The sorted names of all collections of this kind. `candidates` are further names to try.
    KVILT_DECL Result<std::vector<std::string>> names(std::string_view kind,
                                                      std::vector<std::string> candidates = {}) const;

    struct StoredRoot {
        CatalogueRoot root{};
        Value bytes{};
    };
    KVILT_DECL Result<StoredRoot> read_root() const;

    // `change` may run several times.
    KVILT_DECL Result<void> change_root(const std::function<void(CatalogueRoot&)>& change) const;

    // Gives each entry of a LegacyList its own key. The first step freezes the list and locks out kvilt 0.6.0; after a
    // crash, the next call continues. Returns whether there was such a list.
    KVILT_DECL Result<bool> import_legacy_list() const;

    // Whether apply() copies the catalogue from another store. That ends when the user erases the key of the position.
    KVILT_DECL Result<bool> is_replica() const;

    // Over shards, a device may keep a row and lose the entry that describes it, which is on another shard.
    KVILT_DECL Result<void> make_durable() const;

private:
    struct Calls {
        Result<Value> (*read)(void*, Bytes);
        Result<bool> (*swap)(void*, Bytes, const Value&, Bytes);
        Result<void> (*sync)(void*);
        Result<void> (*settle)(void*);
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

    KVILT_DECL Catalogue(void* backend, const Calls& calls, std::shared_ptr<void>& in_use);

    // On a ring with vector clocks, a key of the catalogue has siblings if a write has missed an earlier one, as after
    // a network partition. Every reader merges them in the same way, and stores the result as read repair does.
    KVILT_DECL static Result<Value> merge_siblings(Bytes key, std::vector<std::string> siblings);

    // Makes kvilt 0.6.0 refuse a table whose entry it can no longer see.
    KVILT_DECL Result<void> retire_ring_entry(std::string_view name) const;

    template <class S>
    static Result<Value> read_from(void* backend, Bytes key) {
        if constexpr (Provides<BackendOf<S>, Capability::replicated>) {
            std::vector<std::string> siblings;
            KVILT_TRY(static_cast<BackendOf<S>*>(backend)->read_unmerged(key, siblings));
            const bool has_several = siblings.size() > 1;
            KVILT_TRY_ASSIGN(merged, merge_siblings(key, std::move(siblings)));
            if (has_several) static_cast<void>(swap_in<S>(backend, key, merged, *merged)); // else the next read does
            return merged;
        } else {
            Value value;
            KVILT_TRY(detail::copy_value(*static_cast<BackendOf<S>*>(backend), key, value));
            return value;
        }
    }

    template <class S>
    static Result<bool> swap_in(void* erased, Bytes key, const Value& expected, Bytes desired) {
        auto& backend = *static_cast<BackendOf<S>*>(erased);
        if constexpr (S::template has<Capability::replicated>) {
            const RingLock lock(backend.collections_in_use());
            std::vector<std::string> siblings;
            KVILT_TRY_ASSIGN(context, backend.read_unmerged(key, siblings));
            KVILT_TRY_ASSIGN(present, merge_siblings(key, std::move(siblings)));
            if (present != expected) return false;
            typename BackendOf<S>::PutOptions options{.sync = Provides<BackendOf<S>, Capability::durable>};
            if constexpr (!Provides<BackendOf<S>, Capability::expires>) options.context = std::move(context);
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
        if constexpr (Provides<BackendOf<S>, Capability::type_erased> || needs_sync(BackendOf<S>::provides)) {
            auto& shards = *static_cast<BackendOf<S>*>(backend);
            if (needs_sync(detail::actual_capabilities(shards))) return shards.sync();
        }
        return {};
    }

    // Before an entry says something about all rows, they must be durable. A checkpoint copies one shard after the
    // other and the catalogue last, so none may be running that has copied a shard before these rows were written.
    template <class S>
    static Result<void> settle_shards(void* backend) {
        if constexpr (Provides<BackendOf<S>, Capability::type_erased> ||
                      Provides<BackendOf<S>, Capability::sharded, Capability::checkpoints>)
            static_cast<BackendOf<S>*>(backend)->wait_for_checkpoint();
        return sync_shards<S>(backend);
    }

    void* backend_;
    Calls calls_;
    std::shared_ptr<CollectionsInUse> in_use_;
};

// Errc::closed: the store is closed, or belongs to the parent process. Errc::invalid_argument: the function of a
// transact() has called, and changes of the catalogue cannot be part of a transaction.
template <class S>
Result<Catalogue> catalogue_of(S& store) {
    KVILT_TRY(detail::BackendAccess::check(store));
    auto& backend = detail::BackendAccess::backend(store);
    KVILT_TRY(detail::RunningTransaction::check_none(detail::identity_of(backend), "use collections",
                                                     "open, list, rename and drop maps and tables before transact()"));
    return Catalogue::of<S>(backend);
}

#ifdef KVILT_SEPARATE_COMPILATION
extern template Result<Catalogue> catalogue_of(Database&);
#endif

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/catalogue.ipp>
#endif
