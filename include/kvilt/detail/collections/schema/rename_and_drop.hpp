// The explicit calls that rename or remove something: collections and indexes.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/rewrite_rows.hpp>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::collections {

// The entry that remains under the name of a dropped or renamed collection.
KVILT_DECL CatalogueEntry vacated(const CatalogueEntry& entry);

// Moves an entry to another name, in one commit of both keys.
template <class S>
Result<void> rename(S& store, std::string_view kind, std::string_view from, std::string_view to) {
    static_cast<void>(CanHoldCollections<S>());
    static_cast<void>(NeedsOneStore<S>());
    KVILT_TRY_ASSIGN(catalogue, catalogue_of(store));
    if constexpr (!CommitsRows<BackendOf<S>>) {
        return failure(Errc::incompatible, "rename",
                       "this store cannot change two keys atomically: copy the " + std::string(kind) + " instead");
    } else {
        return until_committed([&]() -> Result<bool> {
            KVILT_TRY_ASSIGN(source, catalogue.find(from));
            KVILT_TRY_ASSIGN(target, catalogue.find(to));
            if (source.entry.kind != kind)
                return failure(Errc::not_found, "rename",
                               "the store has no " + std::string(kind) + " " + std::string(from));
            if (from == to) return true;
            if (!target.entry.kind.empty())
                return failure(Errc::exists, "rename",
                               "the store already has a " + target.entry.kind + " " + target.entry.name);
            if (!source.bytes || source.key == map_catalogue_key) { // an entry of kvilt 0.6.0 first needs its own key
                KVILT_TRY(catalogue.replace(source, source.entry));
                return false;
            }
            KVILT_TRY_ASSIGN(ready, catalogue.prepare(target));
            KVILT_TRY(catalogue.make_durable());
            CatalogueEntry moved = source.entry;
            moved.name = to;
            moved.generation =
                catalogue.next_generation(std::max(moved.generation, target.entry.generation), moved.number);
            CatalogueEntry left = vacated(moved);
            left.name = from;
            left.garbage = target.entry.garbage;
            RowCommit<BackendOf<S>> commit(detail::BackendAccess::backend(store), source.key);
            KVILT_TRY(commit.read());
            if (!ready || commit.stored() != *source.bytes) return false;
            commit.expect(target.key, target.bytes);
            commit.put(source.key, ValueBytes<CatalogueEntry>(left));
            commit.put(target.key, ValueBytes<CatalogueEntry>(moved));
            KVILT_TRY_ASSIGN(done, commit.commit({}));
            KVILT_TRY(catalogue.make_durable());
            return done;
        });
    }
}

// Returns whether there was a collection with this kind and name. First takes away its name, then erases its rows.
KVILT_DECL Result<bool> drop(const Catalogue& catalogue, std::string_view kind, std::string_view name,
                             const RowWork& work);

template <class S>
Result<bool> drop(S& store, std::string_view kind, std::string_view name) {
    static_cast<void>(CanHoldCollections<S>());
    static_cast<void>(NeedsOneStore<S>());
    KVILT_TRY_ASSIGN(catalogue, catalogue_of(store));
    return drop(catalogue, kind, name,
                {.backend = &detail::BackendAccess::backend(store), .erase = erase_number<BackendOf<S>>});
}

// Drops the indexes on exactly these fields that the program does not declare. Returns whether there were any.
KVILT_DECL Result<bool> drop_index(const Collection& table, const std::vector<std::string_view>& fields,
                                   const RowWork& work);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/rename_and_drop.ipp>
#endif
