// The clocks, durations and time points of std::chrono, without its calendar and its stream operators.
// docs/decisions/0065-use-saturating-durations.md
#pragma once

#include <kvilt/detail/env/os/compiler.hpp>

// libstdc++ declares them in <mutex>, which kvilt needs anyway. Its <chrono> makes a store 2.5 % slower to compile.
#ifdef KVILT_LIBSTDCXX
#include <mutex>
#else
#include <chrono>
#endif
