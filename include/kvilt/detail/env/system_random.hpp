// Selects the class for the operating system's random numbers.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/windows/random.hpp>
#else
#include <kvilt/detail/env/posix/random.hpp>
#endif

namespace kvilt::inline KVILT_ABI::detail {

#ifdef KVILT_WINDOWS
using SystemRandom = WindowsRandom;
#else
using SystemRandom = PosixRandom;
#endif

} // namespace kvilt::inline KVILT_ABI::detail
