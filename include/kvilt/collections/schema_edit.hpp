// Edits to a stored type that a migration can carry out without a function.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <string>
#include <string_view>

namespace kvilt {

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

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
