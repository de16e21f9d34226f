// Selects the operating system whose file system a MemoryWorld imitates.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/namespaces.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::testing {

/// The rules of a simulated file system for open and mapped files. They do not depend on the system that runs the test.
enum class FileRules : std::uint8_t {
    /// An open file can be replaced, truncated and moved, and File::sync() covers the writes through its mappings.
    posix,
    /// File::sync() covers a write through a mapping only if Mapping::flush() came in between. These calls fail with
    /// `EBUSY`: truncating a mapped file; renaming over a file that is open or mapped; and renaming or removing a
    /// directory that is held open, or in which a file is open, even if that file has been removed.
    windows,
};

} // namespace kvilt::inline KVILT_ABI::testing

#include <kvilt/detail/core/restore_macros.def>
