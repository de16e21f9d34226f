// Selects the class for the operating system's clocks.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/windows/clock.hpp>
#else
#include <kvilt/detail/env/posix/clock.hpp>
#endif

namespace kvilt::inline KVILT_ABI::detail {

#ifdef KVILT_WINDOWS
using SystemClock = WindowsClock;
#else
using SystemClock = PosixClock;
#endif

} // namespace kvilt::inline KVILT_ABI::detail
