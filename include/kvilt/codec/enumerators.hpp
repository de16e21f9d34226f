// Declarations that explain an edited enum to maps and tables.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/error.hpp>

#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// Lists the enumerators of `Enum` that have a new name but the same meaning.
///
/// Maps and tables record the names of enumerators, and fail to open if a number has a different name, because they
/// cannot tell a rename from a replacement. Specialize this variable in the global namespace, after the enum and before
/// any code that opens a collection with it. No rows are rewritten, and programs with the old names keep working.
///
///     template <> inline constexpr std::string_view kvilt::renamed_enumerators<Role> = "banned=blocked root=admin";
template <class Enum>
inline constexpr std::string_view renamed_enumerators{};

/// @cond
// Programs may have stored error codes with kvilt 0.20.0 or earlier.
template <>
inline constexpr std::string_view renamed_enumerators<Errc> = "unknown=outcome_unknown gap=history_unavailable";
/// @endcond

/// Lists the enumerators of `Enum` that no stored key or value has, so that their numbers may change or be reused.
///
/// Specialize it like renamed_enumerators, and separate the names with spaces.
///
///     template <> inline constexpr std::string_view kvilt::unstored_enumerators<Role> = "count";
template <class Enum>
inline constexpr std::string_view unstored_enumerators{};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
