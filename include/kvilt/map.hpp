// Maps: named, typed collections of key-value pairs within a store.
// docs/guides/maps.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/map.hpp>
#include <kvilt/detail/collections/schema/rename_and_drop.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Returns the names of all maps in `store`, in sorted order.
///
/// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
///     Errc::history_unavailable.
template <class S>
[[nodiscard]] Result<std::vector<std::string>> map_names(S& store) {
    static_cast<void>(detail::collections::CanHoldCollections<S>());
    KVILT_TRY_ASSIGN(catalogue, detail::collections::catalogue_of(store));
    return catalogue.names("map");
}

/// Atomically renames a map. Open handles to the map remain valid.
///
/// To rename a map in a new release of your program, pass renamed_from() to Map::open() instead.
///
/// @retval Errc::not_found The store has no map called `from`.
/// @retval Errc::exists The store already has a collection called `to`.
/// @retval Errc::incompatible The store cannot change two keys atomically, like Redis or a leaderless ring,
///     `to` is reserved, or a migration that takes a transaction converts or uses either name.
/// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class S>
[[nodiscard]] Result<void> rename_map(S& store, std::string_view from, std::string_view to) {
    return detail::collections::rename(store, "map", from, to);
}

/// Deletes a map and all of its entries.
///
/// The entries are erased with a range tombstone, even on a full disk, and their space is reclaimed in the background.
/// If the process crashes partway through, the map stays dropped, and the next call to drop_map() or drop_table()
/// erases the remaining entries. A ring erases the entries one at a time, which takes linear time.
///
/// The name can be used again. To remove a map in a new release of your program, call retire_map() instead.
///
/// @return true if the map was dropped; false if there was no map with this name.
/// @retval Errc::incompatible A migration links the map to other collections, and upgrade() has not opened it yet.
/// @retval Errc::locked The map is still in use. Destroy all handles to it, and any batches that write to it, first.
/// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class S>
[[nodiscard]] Result<bool> drop_map(S& store, std::string_view name) {
    static_cast<void>(detail::collections::CanHoldCollections<S>());
    static_assert(detail::collections::Has<S, Capability::ordered_keys>,
                  "kvilt: drop_map() needs ordered keys to find a map's entries, and this store is unordered. Erase "
                  "them one by one, or use memtable::Art or remote::Etcd.");
    return detail::collections::drop(store, "map", name);
}

/// Deletes a map that this release of the program no longer has, and reserves its name for good.
///
/// Call it at every start, after upgrade(). It works like drop_map(), and writes nothing once it has succeeded. Stores
/// that have not seen this release still have the old entries, so opening a collection of this name now fails with
/// Errc::incompatible. A map that had former names needs a call for each, beginning with the newest.
///
/// A name with a `*` must be the pattern of a declare_each() in that upgrade(). All of its tenants are dropped, and all
/// unused names that it matches are reserved. A single tenant is deleted with drop_map().
///
/// @return true if the map was dropped; false if there was no map with this name, or if the store is
///     read-only or too full, which leaves the work to the next start.
/// @retval Errc::incompatible The name belongs to another kind of collection or to a single tenant, is a former name of
///     a collection that is not retired, or takes part in a migration with a transaction and has not been passed to
///     upgrade() yet.
/// @retval other The errors of drop_map(): Errc::locked, Errc::invalid_argument, Errc::closed, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class S>
[[nodiscard]] Result<bool> retire_map(S& store, std::string_view name) {
    static_cast<void>(detail::collections::CanHoldCollections<S>());
    static_assert(detail::collections::Has<S, Capability::ordered_keys>,
                  "kvilt: retire_map() needs ordered keys to find a map's entries, and this store is unordered. Erase "
                  "them one by one, or use memtable::Art or remote::Etcd.");
    return detail::collections::drop(store, "map", name, true);
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
