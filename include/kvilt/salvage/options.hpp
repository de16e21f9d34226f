// The options of kvilt::salvage().
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/path.hpp>
#include <kvilt/env/system.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI {

/// Options for salvage().
struct SalvageOptions {
    /// The directory of an older copy of the store, such as a restored backup, or empty if there is none.
    ///
    /// salvage() uses this copy only if the catalogue, which records the names and types of all maps and tables, is
    /// lost together with its redundant copy. No other data is taken from it.
    Path older_copy{};
    /// Whether to do without the maps and tables whose catalogue entries cannot be recovered.
    ///
    /// By default, a store with such a loss refuses to create collections, with Errc::corruption, because `open()`
    /// cannot tell a new name from a lost one. If this is true, a lost collection opens as an empty one.
    bool abandon_lost_collections = false;
    /// The file system and other system services to use.
    Environment environment = Environment::system();
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
