// Database and BasicDatabase, without the engine. Unlike <kvilt/database.hpp>, this does not define Database::open().
// docs/guides/database.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/path.hpp>
#include <kvilt/database/options.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/detail/database/backend_adapter.hpp>
#include <kvilt/detail/database/erased_backend.hpp>
#include <kvilt/detail/database/gated_backend.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/front/maintenance.hpp>
#include <kvilt/front/reads.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>

#include <concepts>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

namespace detail {

// A store that can be moved into a BasicDatabase: it owns its backend and is not itself a BasicDatabase.
template <class S>
concept ErasableStore = std::derived_from<std::remove_cvref_t<S>, Maintenance<std::remove_cvref_t<S>>> &&
                        !Provides<BackendIn<std::remove_cvref_t<S>>, ext::Trait::type_erased>;

} // namespace detail

/// A type-erased store: it owns a store of any composition that provides the `listed` capabilities.
///
/// Source files that use only this class do not compile the storage engine, which shortens builds. Capabilities are
/// still checked at compile time, both when you call an operation and when you convert a store. Most programs can use
/// Database, which has a standard set of capabilities. docs/guides/database.md describes each capability and shows
/// which ones to list for stores that provide fewer.
///
/// The operations are inherited from Reads, Writes and Maintenance, and each adds two virtual calls. Maps, tables and
/// transact() accept the handle wherever they accept a store. Maintenance operations that do not apply to the
/// underlying store, such as flush() without SSTables, succeed and do nothing. The exceptions are checkpoint() and
/// approximate_size(), which return Errc::invalid_argument. So do Backups::add(), BulkLoad, subscribe() and
/// metrics_of() if the store lacks the feature.
///
/// **Lifetime.** The handle can be moved but not copied. Maps, tables, scans and snapshots remain valid when it is
/// moved. They may also outlive it, in which case their operations fail with Errc::closed. A forked child process must
/// open its own database, even if the store is in memory.
///
/// **Thread safety.** With Capability::threads_many, all members can be called concurrently except the move
/// operations and the destructor. Calls that overlap with close() finish or fail with Errc::closed, and so do calls on
/// maps, tables and other handles that overlap with the destructor. See docs/reference/threads.md.
template <Capability... listed>
class BasicDatabase : public Reads<BasicDatabase<listed...>>,
                      public Writes<BasicDatabase<listed...>>,
                      public Maintenance<BasicDatabase<listed...>> {
    static_assert((!detail::never_erased.has(listed) && ...),
                  "kvilt: a BasicDatabase hides the shards, replicas and siblings of its store. Remove that capability "
                  "from the list, and use the concrete store for those calls.");
    using Backend = detail::ErasedBackend<listed...>;
    using Owner = detail::BackendOwner<Backend, true>;

public:
    /// The options of put(): a BasicWriteOptions, which can have a TTL with Capability::expires.
    using PutOptions = typename Backend::PutOptions;
    /// The options of erase().
    using EraseOptions = WriteOptions;
    /// The result of put() and erase().
    using WriteResult = Result<void>;

    /// Takes ownership of `store`: `kvilt::Database db = MyStore::open("bank").value();`
    ///
    /// The conversion instantiates every operation that the handle offers, so it is best done in a single source file.
    /// Maps, tables, snapshots and batches created from the store remain valid, and can be used together with those
    /// created from the handle. If the store is closed, or was opened before a fork, the new handle is closed.
    template <detail::ErasableStore S>
    BasicDatabase(S&& store) : backend_(take(std::forward<S>(store))) {} // NOLINT: meant to be implicit

    /// Returns the store's current counters and sizes. They are all zero for a remote store and after close().
    [[nodiscard]] Stats stats() const { return backend_.is_open() ? backend_->stats() : Stats{.writable = false}; }

private:
    friend struct detail::BackendAccess;

    explicit BasicDatabase(Owner backend) : backend_(std::move(backend)) {}

    template <class S>
    static Owner take(S&& store) {
        using Real = detail::BackendIn<std::remove_cvref_t<S>>;
        constexpr bool movable = std::same_as<S, std::remove_cvref_t<S>>;
        constexpr Capabilities missing = Backend::required - Real::provides;
        static_assert(movable, "kvilt: a database owns its store, so pass the store with std::move().");
        if constexpr (std::same_as<Backend, detail::DatabaseBackend> && missing.has(Capability::durable)) {
            static_assert(sizeof(S) == 0, "kvilt: this database needs a write-ahead log, so add log::Written to the "
                                          "store, or call Database::open_in_memory().");
        } else if constexpr (!missing.empty()) {
            static_cast<void>(sizeof(detail::StoreLacks<detail::first_of(missing)>));
        } else if constexpr (movable) {
            static_cast<void>(sizeof(detail::HidesNothing<Backend, Real>));
            if (detail::BackendAccess::check(store)) {
                detail::Lifetime& wrapped = *detail::BackendAccess::lifetime(store);
                Owner owner(detail::make_erased<Backend, detail::StoreAdapter<S, Real, Backend>>(store));
                wrapped.keep(owner.lifetime(), detail::gate_of(*owner)); // for cluster_of()
                return owner;
            }
        }
        return Owner();
    }

    [[KVILT_ALWAYS_INLINE]] Result<void> check_usable(detail::Access access = {}) const {
        return backend_.check(access);
    }

    Owner backend_;
};

/// A durable, ordered, thread-safe store with TTLs, snapshots and transactions, with no template parameters.
///
///     auto db = kvilt::Database::open("bank").value();
///     auto accounts = kvilt::Map<int, Account>::open(db, "accounts").value();
///
/// Backups, BulkLoad, subscribe() and metrics_of() accept it like a Store. DatabaseOptions turn on the features that
/// have a cost: compression, the change feed, metrics and events.
///
/// Any store with these capabilities can be moved into a Database. See BasicDatabase for the operations, lifetime rules
/// and thread safety.
class Database : public BasicDatabase<Capability::scans, Capability::syncs, Capability::threads_many,
                                      Capability::expires, Capability::transactions> {
public:
    using BasicDatabase::BasicDatabase;

    /// Opens the DefaultStore in `directory`, creating it if necessary. Requires `<kvilt/database.hpp>`.
    ///
    /// In a header-only build, the storage engine is compiled into every source file that calls this function. With
    /// `KVILT_SEPARATE_COMPILATION`, it comes from the `kvilt::compiled` library instead.
    ///
    /// @tparam Libraries The compression libraries that the database can use. Do not specify this; see
    ///     compression::Linked.
    /// @retval Errc::not_found No store exists in `directory`, and `options.create` is false or `options.read_only` is
    ///     true.
    /// @retval Errc::exists The store already exists, and `options.error_if_exists` is true.
    /// @retval Errc::locked Another store still had the directory open after `options.lock_timeout`.
    /// @retval Errc::incompatible The files were written with different policies or by a newer version of kvilt,
    ///     LevelDB or RocksDB, or a destroy() of the store was interrupted. Also returned if `directory` holds
    ///     backups, or if SSTables are compressed with an algorithm that this build does not link.
    /// @retval Errc::invalid_option An option is out of range, or names an algorithm that this build does not link.
    /// @retval Errc::corruption A file is damaged or missing. See salvage().
    /// @retval Errc::full There is not enough disk space or memory.
    /// @retval Errc::io A file operation failed.
    template <class Libraries = compression::Linked>
    [[nodiscard]] static Result<Database> open(const Path& directory, const DatabaseOptions& options = {}) {
        return open_with(directory, options, Libraries::codecs);
    }

    /// Opens a new, empty database that keeps everything in memory, for unit tests. Requires `<kvilt/database.hpp>`.
    ///
    /// It is the store of open() with its files in memory, so it behaves the same, except that checkpoint() fails with
    /// Errc::invalid_argument. Its data is gone once it is closed. If `options.environment` is set, everything but its
    /// file system is used, so a test can control the clock.
    ///
    /// @tparam Libraries Do not specify this; see open().
    /// @retval Errc::invalid_option An option is out of range, `options.read_only` is true or `options.create` is
    ///     false.
    /// @retval Errc::full There is not enough memory.
    template <class Libraries = compression::Linked>
    [[nodiscard]] static Result<Database> open_in_memory(const DatabaseOptions& options = {}) {
        return open_in_memory_with(options, Libraries::codecs);
    }

    /// @cond
    explicit Database(...) = delete; // kvilt: call Database::open(directory).value()
    template <class T>
    Database(const Result<T>&) = delete; // kvilt: open() returns a Result, so add .value()
    KVILT_REFUSE(static auto open(...),
                 "Database::open() takes a directory and then any options, as in open(directory, {.read_only = true}).")
    /// @endcond

private:
    // A template only so that files that never call open() do not compile the engine.
    template <class Unused = void>
    static Result<Database> open_with(const std::string& directory, const DatabaseOptions& options,
                                      const compression::Codecs& codecs);
    template <class Unused = void>
    static Result<Database> open_in_memory_with(const DatabaseOptions& options, const compression::Codecs& codecs);
};

static_assert(std::same_as<detail::BackendIn<Database>, detail::DatabaseBackend>);

#ifdef KVILT_SEPARATE_COMPILATION
/// @cond
// Instantiated once in kvilt::compiled, instead of in every file that uses a Database.
extern template class detail::BackendOwner<detail::DatabaseBackend, true>;
extern template class detail::BackendRef<detail::DatabaseBackend>;
extern template class detail::BackendRef<detail::DatabaseTransaction>;
extern template class detail::ErasedTransaction<detail::DatabaseBackend>;
extern template Result<void> detail::sync_unwritten(detail::DatabaseBackend&, Bytes);
extern template void detail::BackendOwner<detail::DatabaseTransaction>::reset() noexcept;
/// @endcond
#endif

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
