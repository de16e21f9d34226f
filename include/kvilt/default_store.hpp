// The store behind Database::open(), and the definition of that function.
// docs/guides/database.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/database/handle.hpp>
#include <kvilt/detail/front/monitored_store.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/with_history.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/compression_linked.hpp>
#include <kvilt/table/lsm.hpp>

#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// The store type that Database::open() uses: a thread-safe LSM store with a write-ahead log and TTLs.
///
/// Its options turn on metrics and events, the change feed, compression and memory mapping at run time. With all of
/// them off, it works like `assemble<memtable::Art<threads::Many>, log::Written, table::Lsm<>, conflict::Expiring>`.
using DefaultStore = Store<detail::MonitoredMemTable<memtable::Art<threads::Many>, detail::OptionalHook>,
                           log::WithHistory<log::Mapped, false>, table::Lsm<compression::Selectable, reads::Mixed>,
                           partition::Single, replication::None, conflict::Expiring>;

namespace detail {

// `S` is DefaultStore. As a parameter, it spares other files the instantiation of that class.
template <class S>
typename S::Options store_options(const DatabaseOptions& options, const compression::Codecs& codecs) {
    typename S::Options chosen{
        .memtable = {.bytes_max = options.memtable_bytes_max},
        .log = {.history_bytes_max = options.history_bytes_max, .keep_history = options.change_feed},
        .table = {.cache_bytes_max = options.cache_bytes_max, .compression = options.compression, .codecs = &codecs},
        .memory_bytes_max = options.memory_bytes_max,
        .on_event = options.on_event,
        .metrics = options.metrics};
    chosen.table.map_files = chosen.log.map_files = options.map_files;
    if (options.sync_interval.count() != 0) {
        chosen.log.sync = Sync::interval;
        chosen.log.sync_interval = options.sync_interval;
    }
    if (options.sync_every_write) chosen.log.sync = Sync::every_write;
    OpenOptions::of(options).copy_to(chosen);
    return chosen;
}

} // namespace detail

/// Returns the options that Database::open() would pass to DefaultStore::open(), apart from the environment.
///
/// To set an option that DatabaseOptions lacks, change the result, open a DefaultStore and move it into a Database.
///
/// @tparam Libraries The compression libraries that the store can use. Do not specify this; see compression::Linked.
/// @tparam S Do not specify this.
template <class Libraries = compression::Linked, class S = DefaultStore>
[[nodiscard]] typename S::Options default_store_options(const DatabaseOptions& options = {}) {
    return detail::store_options<S>(options, Libraries::codecs);
}

template <class Unused>
Result<Database> Database::open_with(const std::string& directory, const DatabaseOptions& options,
                                     const compression::Codecs& codecs) {
    using S = std::conditional_t<std::is_void_v<Unused>, DefaultStore, Unused>; // dependent, so instantiated on use
    KVILT_TRY_ASSIGN(store, S::open(directory, detail::store_options<S>(options, codecs),
                                    options.environment != nullptr ? *options.environment : Environment::system()));
    return Database(std::move(store));
}

#ifdef KVILT_SEPARATE_COMPILATION
extern template Result<Database> Database::open_with<>(const std::string&, const DatabaseOptions&,
                                                       const compression::Codecs&);
#endif

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
