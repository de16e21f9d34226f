// Opens presets::Mirrored as a Database. With kvilt::compiled, the caller compiles neither the ring nor its engine.
// docs/guides/mirrored.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/database/handle.hpp>
#include <kvilt/ring/presets.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI {

/// Opens a presets::Mirrored, creating it if necessary, and returns it as a Database.
///
///     auto db = kvilt::open_mirrored("bank", {.partition = {.nodes = {
///         {.directory = "/disk1/bank"}, {.directory = "/disk2/bank"}, {.directory = "/disk3/bank"}}}}).value();
///
/// The arguments and errors are those of Store::open(). Use cluster_of() to administer the disks.
///
/// In a header-only build, the ring is compiled into every source file that calls this function. With
/// `KVILT_SEPARATE_COMPILATION`, it comes from the `kvilt::compiled` library instead.
///
/// @tparam S Do not specify this.
template <class S = presets::Mirrored>
[[nodiscard]] Result<Database> open_mirrored(const Path& directory, const typename S::Options& options = {},
                                             const Environment& environment = Environment::system()) {
    KVILT_TRY_ASSIGN(store, S::open(directory, options, environment));
    return Database(std::move(store));
}

#ifdef KVILT_SEPARATE_COMPILATION
/// @cond
extern template Result<Database> open_mirrored<>(const Path&, const presets::Mirrored::Options&, const Environment&);
/// @endcond
#endif

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
