// Reads and changes the catalogue of a store's maps and tables.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>

#include <algorithm>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::collections {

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
        Catalogue catalogue;
        catalogue.backend_ = &backend;
        catalogue.read_ = read_from<S>;
        catalogue.swap_ = swap_in<S>;
        catalogue.sync_ = sync_shards<S>;
        catalogue.settle_ = settle_shards<S>;
        catalogue.in_use_ = CollectionsInUse::of(backend);
        return catalogue;
    }

    const std::shared_ptr<CollectionsInUse>& in_use() const noexcept { return in_use_; }

    // Returns an entry without a kind if no collection has this name. Never writes.
    Result<StoredEntry> find(std::string_view name) const {
        KVILT_TRY_ASSIGN(root, read_root());
        StoredEntry stored{{.name = std::string(name), .generation = root.root.first_generation},
                           catalogue_key(entry_key_prefix, name)};
        if (!root.bytes || !is_legacy_list(*root.bytes)) {
            KVILT_TRY_ASSIGN(bytes, read_(backend_, stored.key));
            stored.bytes = std::move(bytes);
        }
        if (stored.bytes) {
            Result<CatalogueEntry> entry = decode_entry(*stored.bytes);
            return with_entry(std::move(stored), std::move(entry));
        }
        KVILT_TRY_ASSIGN(list, decode_legacy_list(root.root));
        for (const LegacyEntry& legacy : list.entries)
            if (legacy.name == name)
                return with_entry({stored.entry, std::string(map_catalogue_key), root.bytes}, import_entry(legacy));
        KVILT_TRY_ASSIGN(of_ring, read_(backend_, catalogue_key(ring_entry_key_prefix, name)));
        if (!of_ring) return stored;
        KVILT_TRY_ASSIGN(legacy, ValueCodec<LegacyEntry>::decode(*of_ring));
        return with_entry(std::move(stored), import_entry(legacy));
    }

    // Finds a collection that may have been renamed. Errc::not_found: it was dropped.
    Result<StoredEntry> find_again(const CatalogueEntry& known) const {
        const auto is_it = [&](const StoredEntry& one) {
            return !one.entry.kind.empty() && one.entry.number == known.number;
        };
        KVILT_TRY_ASSIGN(same, find(known.name));
        if (is_it(same)) return same;
        KVILT_TRY_ASSIGN(all, names(known.kind));
        for (const std::string& name : all) {
            KVILT_TRY_ASSIGN(other, find(name));
            if (is_it(other)) return other;
        }
        return failure(Errc::not_found, "use collection", "the " + known.kind + " " + known.name + " was dropped");
    }

    // Replaces the entry unless it has changed since `stored` was read. On success, `stored` is the new one. Over
    // shards, the entry is durable when this call returns.
    Result<bool> replace(StoredEntry& stored, CatalogueEntry next) const {
        KVILT_TRY_ASSIGN(ready, prepare(stored));
        if (!ready) return false;
        const std::uint64_t number = next.number;
        next.generation = next_generation(stored.entry.generation, number);
        if (describes_rows(stored.entry, next)) KVILT_TRY(settle_(backend_));
        std::string bytes(ValueBytes<CatalogueEntry>{next});
        KVILT_TRY_ASSIGN(replaced, swap_(backend_, stored.key, stored.bytes, bytes));
        if (!replaced) return false;
        in_use_->observe(number, next.generation);
        if (!stored.bytes && !stored.entry.kind.empty()) KVILT_TRY(retire_ring_entry(next.name));
        stored.entry = std::move(next);
        stored.bytes = std::move(bytes);
        return true;
    }

    // Does what must precede a write to the key of `stored`. Returns false if the caller must find() it again.
    Result<bool> prepare(const StoredEntry& stored) const {
        if (stored.bytes && stored.key != map_catalogue_key) return true;
        KVILT_TRY_ASSIGN(imported, import_legacy_list());
        if (imported || stored.bytes) return false;
        KVILT_TRY(change_root([&](CatalogueRoot& root) { root.names.push_back(stored.entry.name); }));
        return true;
    }

    std::uint64_t next_generation(std::uint64_t stored, std::uint64_t number) const {
        return std::max(stored, in_use_->observe(number, 0).load()) + 1;
    }

    // The sorted names of all collections of this kind. `candidates` are further names to try.
    Result<std::vector<std::string>> names(std::string_view kind, std::vector<std::string> candidates = {}) const {
        KVILT_TRY_ASSIGN(root, read_root());
        KVILT_TRY_ASSIGN(list, decode_legacy_list(root.root));
        std::vector<std::string> found;
        if (root.bytes && is_legacy_list(*root.bytes)) {
            for (const LegacyEntry& legacy : list.entries)
                if (legacy.kind == kind) found.push_back(legacy.name);
        } else {
            for (const LegacyEntry& legacy : list.entries) candidates.push_back(legacy.name);
        }
        candidates.insert(candidates.end(), root.root.names.begin(), root.root.names.end());
        for (std::uint64_t page = 0; page < root.root.pages; ++page) {
            KVILT_TRY_ASSIGN(bytes, read_(backend_, page_key(page)));
            if (!bytes) return failure(Errc::corruption, "list collections", "a page of their names is lost");
            KVILT_TRY_ASSIGN(more, ValueCodec<std::vector<std::string>>::decode(*bytes));
            candidates.insert(candidates.end(), more.begin(), more.end());
        }
        for (const std::string& name : candidates) {
            KVILT_TRY_ASSIGN(stored, find(name));
            if (stored.entry.kind == kind) found.push_back(name);
        }
        std::sort(found.begin(), found.end());
        found.erase(std::unique(found.begin(), found.end()), found.end());
        return found;
    }

    struct StoredRoot {
        CatalogueRoot root{};
        Value bytes{};
    };
    Result<StoredRoot> read_root() const {
        KVILT_TRY_ASSIGN(bytes, read_(backend_, map_catalogue_key));
        if (!bytes) return StoredRoot();
        KVILT_TRY_ASSIGN(root, decode_root(*bytes));
        return StoredRoot{std::move(root), std::move(bytes)};
    }

    // `change` may run several times.
    Result<void> change_root(const std::function<void(CatalogueRoot&)>& change) const {
        constexpr std::size_t page_names = 32; // every open() reads the root, so it stays small
        for (;;) {
            KVILT_TRY_ASSIGN(stored, read_root());
            CatalogueRoot& root = stored.root;
            // Names are only appended, and a full page is written before the next append. So concurrent writers of a
            // page agree on its content.
            if (root.names.size() >= page_names) {
                const std::string key = page_key(root.pages++);
                const std::string page(ValueBytes<std::vector<std::string>>{std::exchange(root.names, {})});
                KVILT_TRY_ASSIGN(present, read_(backend_, key));
                KVILT_TRY(swap_(backend_, key, present, page));
            }
            change(root);
            KVILT_TRY_ASSIGN(done, swap_(backend_, map_catalogue_key, stored.bytes, ValueBytes<CatalogueRoot>{root}));
            if (done) return {};
        }
    }

    // Gives each entry of a LegacyList its own key. The first step freezes the list and locks out kvilt 0.6.0; after a
    // crash, the next call continues. Returns whether there was such a list.
    Result<bool> import_legacy_list() const {
        KVILT_TRY_ASSIGN(stored, read_root());
        if (stored.root.importing.empty()) return false;
        if (is_legacy_list(*stored.bytes)) {
            KVILT_TRY(decode_legacy_list(stored.root));
            KVILT_TRY(swap_(backend_, map_catalogue_key, stored.bytes, ValueBytes<CatalogueRoot>{stored.root}));
            KVILT_TRY(import_legacy_list());
            return true;
        }
        KVILT_TRY_ASSIGN(list, decode_legacy_list(stored.root));
        for (const LegacyEntry& legacy : list.entries) {
            KVILT_TRY_ASSIGN(entry, import_entry(legacy));
            KVILT_TRY(swap_(backend_, catalogue_key(entry_key_prefix, entry.name), std::nullopt,
                            ValueBytes<CatalogueEntry>{entry}));
        }
        KVILT_TRY(change_root([&](CatalogueRoot& root) {
            if (std::exchange(root.importing, {}).empty()) return;
            for (const LegacyEntry& legacy : list.entries) root.names.push_back(legacy.name);
            root.garbage = list.dropped;
        }));
        KVILT_TRY(change_root([](CatalogueRoot&) {})); // moves the names to a page
        return true;
    }

    // Whether apply() copies the catalogue from another store. That ends when the user erases the key of the position.
    Result<bool> is_replica() const {
        KVILT_TRY_ASSIGN(position_key, read_(backend_, catalogue_key(replica_key_prefix, "")));
        if (!position_key) return false;
        KVILT_TRY_ASSIGN(position, read_(backend_, *position_key));
        return position.has_value();
    }

    // Over shards, a device may keep a row and lose the entry that describes it, which is on another shard.
    Result<void> make_durable() const { return sync_(backend_); }

private:
    Catalogue() = default;

    static std::string page_key(std::uint64_t page) { return catalogue_key(page_key_prefix, std::to_string(page)); }

    static Result<StoredEntry> with_entry(StoredEntry&& stored, Result<CatalogueEntry> entry) {
        if (!entry) return std::unexpected(std::move(entry).error());
        if (entry->name != stored.entry.name) return damaged_catalogue();
        stored.entry = std::move(*entry);
        return std::move(stored);
    }

    // Makes kvilt 0.6.0 refuse a table whose entry it can no longer see.
    Result<void> retire_ring_entry(std::string_view name) const {
        const std::string key = catalogue_key(ring_entry_key_prefix, name);
        KVILT_TRY_ASSIGN(legacy, read_(backend_, key));
        KVILT_TRY(swap_(backend_, key, legacy, "moved"));
        return {};
    }

    template <class S>
    static Result<Value> read_from(void* backend, Bytes key) {
        Value value;
        KVILT_TRY(static_cast<BackendOf<S>*>(backend)->view(key, std::nullopt, [&](Bytes bytes) { value = bytes; }));
        return value;
    }

    template <class S>
    static Result<bool> swap_in(void* erased, Bytes key, const Value& expected, Bytes desired) {
        auto& backend = *static_cast<BackendOf<S>*>(erased);
        if constexpr (S::template has<Capability::replicated>) {
            const auto in_use = CollectionsInUse::of(backend);
            const std::lock_guard lock(in_use->ring_mutex());
            KVILT_TRY_ASSIGN(present, read_from<S>(erased, key));
            if (present != expected) return false;
            KVILT_TRY(backend.put(key, desired, {.sync = BackendOf<S>::P::durable}));
            return true;
        } else {
            KVILT_TRY_ASSIGN(swapped, backend.compare_and_set(key, expected, desired, WriteOptions()));
            KVILT_TRY(sync_shards<S>(erased));
            return swapped;
        }
    }

    template <class S>
    static Result<void> sync_shards([[maybe_unused]] void* backend) {
        if constexpr (S::template has<Capability::sharded> && S::template has<Capability::durable> &&
                      !S::template has<Capability::replicated>)
            return static_cast<BackendOf<S>*>(backend)->sync();
        else
            return {};
    }

    // Before an entry says something about all rows, they must be durable. A checkpoint copies one shard after the
    // other and the catalogue last, so none may be running that has copied a shard before these rows were written.
    template <class S>
    static Result<void> settle_shards(void* backend) {
        if constexpr (S::template has<Capability::sharded> && on_disk<S> && !S::template has<Capability::replicated>)
            static_cast<void>(static_cast<BackendOf<S>*>(backend)->hold_back_checkpoints());
        return sync_shards<S>(backend);
    }

    // Whether the change may rest on a pass over the rows, unlike a new collection or a new schema.
    static bool describes_rows(const CatalogueEntry& before, const CatalogueEntry& after) {
        const auto is_retired = [](const CatalogueSchema& schema) { return schema.state == SchemaState::retired; };
        return !before.upgrader.empty() || before.staging != 0 || before.garbage.size() > after.garbage.size() ||
               std::count_if(before.schemas.begin(), before.schemas.end(), is_retired) <
                   std::count_if(after.schemas.begin(), after.schemas.end(), is_retired);
    }

    void* backend_ = nullptr;
    Result<Value> (*read_)(void*, Bytes) = nullptr;
    Result<bool> (*swap_)(void*, Bytes, const Value&, Bytes) = nullptr;
    Result<void> (*sync_)(void*) = nullptr;
    Result<void> (*settle_)(void*) = nullptr;
    std::shared_ptr<CollectionsInUse> in_use_{};
};

// Errc::closed: the store is closed, or belongs to the parent process. Errc::invalid_argument: the function of a
// transact() has called, and changes of the catalogue cannot be part of a transaction.
template <class S>
Result<Catalogue> catalogue_of(S& store) {
    KVILT_TRY(detail::BackendAccess::check(store));
    auto& backend = detail::BackendAccess::backend(store);
    KVILT_TRY(RunningTransaction::check_none(&backend, "use collections",
                                             "open, list, rename and drop maps and tables before transact()"));
    return Catalogue::of<S>(backend);
}

} // namespace kvilt::collections
