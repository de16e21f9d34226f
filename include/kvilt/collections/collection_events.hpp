// How a change feed reports that a map or table was dropped or renamed.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <string>

namespace kvilt::inline KVILT_ABI {

/// Tells a visitor of `visit_changes()` that the map or table was dropped. Discard everything derived from its rows.
///
/// A subscriber that resumes from a saved position also receives this event if the collection was dropped and created
/// again while the subscriber was away. The rows of the new collection follow the event.
struct DroppedCollection {
    std::string name{}; ///< The name that the collection had when it was dropped.
};

/// Tells a visitor of `visit_changes()` that the map or table was renamed.
///
/// The handle continues to deliver the changes to the same rows. It does not follow another collection that later takes
/// the name `from`.
struct RenamedCollection {
    std::string from{}; ///< The previous name.
    std::string to{};   ///< The new name.
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
