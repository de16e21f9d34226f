// Selects the class for the operating system's files.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/windows/file_system.hpp>
#else
#include <kvilt/detail/env/posix/file_system.hpp>
#endif

namespace kvilt::inline KVILT_ABI::detail {

#ifdef KVILT_WINDOWS
using SystemFileSystem = WindowsFileSystem;
#else
using SystemFileSystem = PosixFileSystem;
#endif

} // namespace kvilt::inline KVILT_ABI::detail
