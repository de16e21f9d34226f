// Tables: named collections of structs with composite primary keys, secondary indexes and range queries.
// The table/ directory is unrelated: it holds the SSTable policies.
// docs/guides/maps.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/table.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Returns the names of all tables in `store`, in sorted order.
///
/// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
///     Errc::history_unavailable.
template <class S>
[[nodiscard]] Result<std::vector<std::string>> table_names(S& store) {
    static_cast<void>(detail::collections::CanHoldCollections<S>());
    KVILT_TRY_ASSIGN(catalogue, detail::collections::catalogue_of(store));
    return catalogue.names("table");
}

/// Atomically renames a table. Open handles to the table remain valid.
///
/// To rename a table in a new release of your program, pass renamed_from() to Table::open() instead.
///
/// @retval Errc::not_found The store has no table called `from`.
/// @retval Errc::exists The store already has a collection called `to`.
/// @retval Errc::incompatible The store cannot change two keys atomically, like Redis or a leaderless ring,
///     `to` is reserved, or a migration that takes a transaction converts or uses either name.
/// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class S>
[[nodiscard]] Result<void> rename_table(S& store, std::string_view from, std::string_view to) {
    return detail::collections::rename(store, "table", from, to);
}

/// Deletes a table with all of its rows and indexes.
///
/// The rows are erased with a range tombstone, even on a full disk, and their space is reclaimed in the background. If
/// the process crashes partway through, the table stays dropped, and the next call to drop_table() or drop_map() erases
/// the remaining rows. A ring erases the rows one at a time, which takes linear time.
///
/// The name can be used again. To remove a table in a new release of your program, call retire_table() instead.
///
/// @return true if the table was dropped; false if there was no table with this name.
/// @retval Errc::incompatible A migration links the table to other collections, and upgrade() has not opened it yet.
/// @retval Errc::locked The table is still in use. Destroy all handles to it, and any batches that write to it, first.
/// @retval Errc::invalid_argument The call was made inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class S>
[[nodiscard]] Result<bool> drop_table(S& store, std::string_view name) {
    static_cast<void>(detail::collections::CanHoldCollections<S>());
    static_assert(detail::collections::Has<S, Capability::ordered_keys>,
                  "kvilt: drop_table() needs ordered keys to find a table's rows, and this store is unordered. Erase "
                  "them one by one, or use memtable::Art or remote::Etcd.");
    return detail::collections::drop(store, "table", name);
}

/// Deletes a table that this release of the program no longer has, and reserves its name for good.
///
/// Call it at every start, after upgrade(). It works like drop_table(), and writes nothing once it has succeeded.
/// Stores that have not seen this release still have the old rows, so opening a collection of this name now fails with
/// Errc::incompatible. A table that had former names needs a call for each, beginning with the newest.
///
/// A name with a `*` must be the pattern of a declare_each() in that upgrade(). All of its tenants are dropped, and all
/// unused names that it matches are reserved. A single tenant is deleted with drop_table().
///
/// @return true if the table was dropped; false if there was no table with this name, or if the store is
///     read-only or too full, which leaves the work to the next start.
/// @retval Errc::incompatible The name belongs to another kind of collection or to a single tenant, is a former name of
///     a collection that is not retired, or takes part in a migration with a transaction and has not been passed to
///     upgrade() yet.
/// @retval other The errors of drop_table(): Errc::locked, Errc::invalid_argument, Errc::closed, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class S>
[[nodiscard]] Result<bool> retire_table(S& store, std::string_view name) {
    static_cast<void>(detail::collections::CanHoldCollections<S>());
    static_assert(detail::collections::Has<S, Capability::ordered_keys>,
                  "kvilt: retire_table() needs ordered keys to find a table's rows, and this store is unordered. Erase "
                  "them one by one, or use memtable::Art or remote::Etcd.");
    return detail::collections::drop(store, "table", name, true);
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
