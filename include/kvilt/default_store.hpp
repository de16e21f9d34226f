// The store behind Database::open(), and the definition of that function.
// docs/guides/database.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/database/handle.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>

#include <string>
#include <type_traits>
#include <utility>

namespace kvilt {

/// The store type that Database::open() uses: a thread-safe LSM store with a write-ahead log and TTLs.
///
/// To use options or features that Database does not expose, such as backups and bulk loads, open the same directory as
/// a DefaultStore.
using DefaultStore = Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>, partition::Single,
                           replication::None, conflict::Expiring>;

template <class Unused>
Result<Database> Database::open(const std::string& directory, const DatabaseOptions& options) {
    using S = std::conditional_t<std::is_void_v<Unused>, DefaultStore, Unused>; // dependent, so instantiated on use
    const typename S::Options chosen{.memtable = {.bytes_max = options.memtable_bytes_max},
                                     .log = {.sync = options.sync_every_write ? Sync::every_write : Sync::never},
                                     .memory_bytes_max = options.memory_bytes_max,
                                     .read_only = options.read_only,
                                     .create = options.create,
                                     .error_if_exists = options.error_if_exists,
                                     .lock_timeout = options.lock_timeout};
    KVILT_TRY_ASSIGN(store, S::open(directory, chosen,
                                    options.environment != nullptr ? *options.environment : Environment::system()));
    return Database(std::move(store));
}

#ifdef KVILT_SEPARATE_COMPILATION
extern template Result<Database> Database::open<>(const std::string&, const DatabaseOptions&);
#endif

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
