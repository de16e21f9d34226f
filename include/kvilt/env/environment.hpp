// The operating system services that a store uses. They are chosen at run time, so a simulated store has the same type
// as a real one.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/env/clock.hpp>
#include <kvilt/env/executor.hpp>
#include <kvilt/env/file_system.hpp>
#include <kvilt/env/random.hpp>

namespace kvilt::inline KVILT_ABI {

/// The file system, clock, executor and random number source that a store runs on, similar to RocksDB's `Env`.
///
/// An Environment is a copyable set of non-owning pointers. The objects that it points to must outlive every store
/// opened with it. Use system() in production and MemoryWorld::environment() in tests, or start from either and replace
/// individual fields.
struct Environment {
    FileSystem* files = nullptr;  ///< Performs all file and directory operations.
    Clock* clock = nullptr;       ///< Supplies the time for TTLs, timeouts and periodic work.
    Executor* executor = nullptr; ///< Runs background work such as flushes and compactions.
    Random* random = nullptr;     ///< Supplies store identities and seeds.

    /// Returns the default environment: the system's files and clocks, and a pool of threads that all stores share.
    ///
    /// The objects behind it are shared by the whole process and are never destroyed, so stores with static lifetime
    /// can use them during exit. This function is defined in `kvilt/env/system.hpp`, which the file-backed policies
    /// include and in-memory stores do not need.
    static Environment system();
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
