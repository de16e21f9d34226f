// Edits to a stored type, its indexes or its name that need no migration function.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <initializer_list>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// An argument of migration(). Create one with renamed(), dropped() or renumbered().
///
/// Fields are named by their paths, such as `address.zip`. A path skips optionals, sequences and sets. It includes the
/// name of a variant's alternative, and the position of an element of a pair, tuple or map. The errors of `open()` show
/// the paths to use.
struct SchemaEdit {
    std::string from{}; ///< The old path of a renamed or dropped field. Empty for renumbered().
    std::string to{};   ///< The new path of a renamed field. Otherwise empty.
};

/// Keeps the values of a field whose name has changed. The two paths may differ only in their last component.
inline SchemaEdit renamed(std::string_view from, std::string_view to) { return {std::string(from), std::string(to)}; }

/// Erases the stored values of a field. If the type has a field with this path, it is reset to its default.
inline SchemaEdit dropped(std::string_view field) { return {std::string(field), {}}; }

/// Gives each stored enumerator the number that its name has now.
///
/// The migration fails with Errc::incompatible if a row has a removed enumerator of a renumbered enum, or a number that
/// had no name, such as a combination of flags.
inline SchemaEdit renumbered() { return {}; }

/// An argument of Table::open() or Table::declare(). Create one with dropped_index().
struct DroppedIndex {
    std::string fields{}; ///< The names of the fields or computed keys, in quotes and separated by commas.
};

/// Makes Table::open() or upgrade() drop the index on these fields or computed keys, as Table::drop_index() would.
///
///     Users::open(db, "users", kvilt::dropped_index({"email"}))
///
/// The index is dropped in the same commit as the other schema changes, so a failed upgrade keeps it. This is not a
/// migration: it rewrites no rows, may appear anywhere among the migrations, and does not prevent a rollback. It has
/// no effect if there is no such index, if the table type declares it, or if the store is read-only or a replica.
/// For a unique index, later releases must keep this argument, because stores that skip releases still need it.
inline DroppedIndex dropped_index(std::initializer_list<std::string_view> fields) {
    DroppedIndex index;
    for (const std::string_view field : fields)
        index.fields.append(index.fields.empty() ? "\"" : ", \"").append(field) += '"';
    return index;
}

/// An argument of `open()` or `declare()` of a Map or Table. Create one with renamed_from().
struct RenamedFrom {
    std::string name{}; ///< The collection's name in earlier releases.
};

/// Makes `open()` or upgrade() take over the collection that earlier releases of the program called `name`.
///
///     Users::open(db, "users", kvilt::renamed_from("people"))
///
/// The name changes in the same commit as the other schema changes, and no row is rewritten. The old name is then
/// reserved, so programs that open it get Errc::incompatible. Later releases must keep this argument, and append
/// another for each further rename. It may appear anywhere among the migrations.
///
/// `open_existing()`, a read-only store and a replica find the collection under either name, and leave it there.
/// Opening fails with Errc::incompatible if the store has collections under both names, or if `name` was retired.
inline RenamedFrom renamed_from(std::string_view name) { return {std::string(name)}; }

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
