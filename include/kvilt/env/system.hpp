// Defines Environment::system(), the default environment of a store.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/system_clock.hpp>
#include <kvilt/detail/env/system_file_system.hpp>
#include <kvilt/detail/env/system_random.hpp>
#include <kvilt/env/environment.hpp>
#include <kvilt/env/thread_executor.hpp>

namespace kvilt::inline KVILT_ABI {

// The instance is leaked on purpose: stores with static lifetime may still use it during exit.
inline Environment Environment::system() {
    struct System {
        detail::SystemFileSystem files;
        detail::SystemClock clock;
        ext::ThreadExecutor executor;
        detail::SystemRandom random;
    };
    static auto* const system = new System;
    return {.files = &system->files, .clock = &system->clock, .executor = &system->executor, .random = &system->random};
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
