// Renames collections, and drops collections and indexes.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/rewrite_rows.hpp>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Moves an entry to a new name, writing both keys in one commit. rewrite_rows.hpp explains why this is a template.
template <class Backend = RowBackend>
Result<void> rename_entry(const Catalogue& catalogue, detail::AnyBackend& erased, std::string_view kind,
                          std::string_view from, std::string_view to);

template <class S>
Result<void> rename(S& store, std::string_view kind, std::string_view from, std::string_view to) {
    static_cast<void>(CanHoldCollections<S>());
    static_cast<void>(NeedsOneStore<S>());
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    if constexpr (!CommitsRows<BackendOf<S>>) {
        return failure(Errc::incompatible, "rename",
                       "this store cannot change two keys atomically: copy the " + std::string(kind) + " instead");
    } else {
        auto&& erased = collections::erase_type(detail::BackendAccess::backend(store));
        return rename_entry(catalogue, erased, kind, from, to);
    }
}

struct DropMode {
    bool reserves_name = false;
    bool upgrades_jointly = false; // see Declaration
};

// Removes the collection's name and then erases its rows. Returns whether a collection of this kind and name existed.
KVILT_DECL Result<bool> drop(const Catalogue& catalogue, std::string_view kind, std::string_view name,
                             const RowWork& work, DropMode mode);

// The counterpart of erase_number() for a ring, which has no range tombstones.
template <class Ring>
Result<void> erase_number_on_ring(const RowWork& work, std::uint64_t number) {
    Ring& ring = *static_cast<Ring*>(work.store);
    for (const std::string& first : prefixes_of_number(number)) KVILT_TRY(ring.bulk().clear(prefix(first)));
    return ring.sync(); // before the catalogue forgets the rows
}

template <class S>
Result<bool> drop(S& store, std::string_view kind, std::string_view name, bool reserves_name = false) {
    static_cast<void>(CanHoldCollections<S>());
    constexpr bool is_ring = Provides<BackendOf<S>, Capability::replicated, Trait::embedded> &&
                             !Provides<BackendOf<S>, Capability::range_erase>;
    static_assert(is_ring || Provides<BackendOf<S>, Capability::batches> ||
                      Provides<BackendOf<S>, Trait::type_erased> || !Provides<BackendOf<S>, Capability::ordered_keys>,
                  "kvilt: a DualStore cannot drop a map or table, so drop it in both of its stores.");
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    auto& backend = detail::BackendAccess::backend(store);
    const DropMode mode{reserves_name, upgrades_atomically<S>};
    if constexpr (is_ring) {
        KVILT_TRY(backend.bulk().read_barrier("drop")); // before the name is removed
        return drop(catalogue, kind, name, {.erase = erase_number_on_ring<BackendOf<S>>, .store = &backend}, mode);
    } else {
        auto&& erased = collections::erase_type(backend);
        return drop(catalogue, kind, name, {.backend = &erased, .erase = erase_number<>}, mode);
    }
}

// Drops any index on exactly these fields, unless the program declares it. Returns whether an index was dropped.
KVILT_DECL Result<bool> drop_index(const Collection& table, const std::vector<std::string_view>& fields,
                                   const RowWork& work);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/rename_and_drop.ipp>
#endif
