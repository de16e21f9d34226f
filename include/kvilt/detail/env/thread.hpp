// Selects the class for the threads that kvilt starts.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/windows/thread.hpp>
#else
#include <kvilt/detail/env/posix/thread.hpp>
#endif

namespace kvilt::inline KVILT_ABI::detail {

#ifdef KVILT_WINDOWS
using Thread = WindowsThread;
#else
using Thread = PosixThread;
#endif

} // namespace kvilt::inline KVILT_ABI::detail
