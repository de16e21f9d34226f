// Database and BasicDatabase without any engine. Unlike <kvilt/database.hpp>, it never defines Database::open().
// docs/guides/database.md
#pragma once

#include <kvilt/database/options.hpp>
#include <kvilt/detail/database/backend_adapter.hpp>
#include <kvilt/detail/database/erased_backend.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/front/maintenance.hpp>
#include <kvilt/front/reads.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>

#include <concepts>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt {

namespace detail {

// A front end that owns its backend, other than a BasicDatabase.
template <class S>
concept ErasableStore = std::derived_from<std::remove_cvref_t<S>, Maintenance<std::remove_cvref_t<S>>> &&
                        !Provides<std::remove_cvref_t<S>, Capability::type_erased>;

} // namespace detail

/// Owns a store of any composition that has the capabilities `listed`, and hides its type.
///
/// A file that uses only this class compiles no engine. The capabilities stay known to the compiler: a call that needs
/// one that is not listed does not compile, and neither does the conversion of a store that lacks one. Database is the
/// list that suits most programs; docs/guides/database.md has lists for weaker stores, and says what each capability
/// allows.
///
/// The calls are those of Reads, Writes and Maintenance, and each costs one virtual call more than on the store itself.
/// Maps, tables and transact() take the handle in the place of a store. Maintenance that does not apply to the store,
/// such as flush() without SSTables, succeeds without doing anything; only checkpoint() returns an error instead.
///
/// Move-only. Maps, tables, scans and snapshots stay valid when the handle is moved. They may outlive it: their calls
/// then fail with Errc::closed. With Capability::threads_many, any thread may call any member, except close(), moves
/// and the destructor. A forked child must open its own, even if the store is in memory.
template <Capability... listed>
class BasicDatabase : public Reads<BasicDatabase<listed...>>,
                      public Writes<BasicDatabase<listed...>>,
                      public Maintenance<BasicDatabase<listed...>> {
    static_assert((!detail::never_erased.has(listed) && ...),
                  "kvilt: a BasicDatabase offers no consistency levels, siblings, metrics or calls of a single remote "
                  "engine, so remove that capability from its list and make such calls on the store itself.");
    using Backend = detail::ErasedBackend<listed...>;
    using Owner = detail::BackendOwner<Backend, true>;

public:
    /// ExpiringWriteOptions with Capability::expires, otherwise WriteOptions.
    using PutOptions = typename Backend::PutOptions;
    /// The options of erase().
    using EraseOptions = WriteOptions;
    /// The result of put() and erase().
    using PutResult = Result<void>;
    /// The listed capabilities, those that they imply, and those that the handle emulates for any store.
    static constexpr Capabilities provides = Backend::provides;
    /// Whether `provides` contains the capability `one`.
    template <Capability one>
    static constexpr bool has = provides.has(one);

    /// Takes over `store`: `kvilt::Database db = MyStore::open("bank").value();`
    ///
    /// Compiles every operation of the store that the handle offers, so convert in one file only. Maps, tables,
    /// snapshots and batches that were made on the store stay valid, and belong to the same store as those of the
    /// handle. If the store is closed, or was opened by the parent process, the handle is closed.
    template <detail::ErasableStore S>
    BasicDatabase(S&& store) : backend_(take(std::forward<S>(store))) {} // NOLINT: meant to be implicit

    /// Returns the statistics of the engines. They are all zero for a remote store and after close().
    [[nodiscard]] Stats stats() const { return backend_.get() ? backend_->stats() : Stats{.writable = false}; }

private:
    friend struct detail::BackendAccess;

    explicit BasicDatabase(Owner backend) : backend_(std::move(backend)) {}

    template <class S>
    static Owner take(S&& store) {
        using Real = detail::BackendIn<std::remove_cvref_t<S>>;
        constexpr bool movable = std::same_as<S, std::remove_cvref_t<S>>;
        constexpr Capability missing = detail::first_missing(Backend::required, Real::provides);
        static_assert(movable, "kvilt: a database owns its store, so pass the store with std::move().");
        static_cast<void>(sizeof(detail::StoreLacks<missing>));
        if constexpr (movable && missing == Capability::count_) {
            static_cast<void>(sizeof(detail::HidesNothing<Backend, Real>));
            if (detail::BackendAccess::check(store))
                return Owner(
                    std::make_unique<Backend>(std::in_place_type<detail::StoreAdapter<S, Real, Backend>>, store));
        }
        return Owner();
    }

    Result<void> check_usable() const {
        if (backend_.get() != nullptr) [[likely]]
            return {};
        return detail::store_is_closed();
    }
    Result<void> check_not_forked() const {
        KVILT_TRY(backend_.creator().check_is_current());
        return check_usable();
    }

    Owner backend_;
};

/// A durable, ordered, thread-safe store with TTLs, snapshots and transactions, whose type names no policy.
///
///     auto db = kvilt::Database::open("bank").value();
///     auto accounts = kvilt::Map<int, Account>::open(db, "accounts").value();
///
/// Every store that can do as much converts to it by move. BasicDatabase describes the calls, lifetimes and threads.
class Database
    : public BasicDatabase<Capability::ordered_keys, Capability::ordered_placement, Capability::durable,
                           Capability::syncs, Capability::threads_many, Capability::expires, Capability::transactions> {
public:
    using BasicDatabase::BasicDatabase;

    /// Opens a DefaultStore in `directory`, or creates one if there is none. Needs <kvilt/database.hpp>.
    ///
    /// Header-only, the calling file compiles that store; with KVILT_SEPARATE_COMPILATION, `kvilt::compiled` has it.
    /// Never name the template argument: it only keeps files that do not call this function from compiling the store.
    ///
    /// @retval Errc::not_found There is no store, and `options` forbids creating one.
    /// @retval Errc::locked Another store has the directory open.
    /// @retval Errc::incompatible Another composition, or a newer version of kvilt, has written the directory.
    /// @retval Errc::invalid_option An option is out of range.
    /// @retval Errc::corruption A file is damaged.
    /// Also Errc::full and Errc::io.
    template <class Unused = void>
    [[nodiscard]] static Result<Database> open(const std::string& directory, const DatabaseOptions& options = {});
};

static_assert(std::same_as<detail::BackendIn<Database>, detail::DatabaseBackend>);

#ifdef KVILT_SEPARATE_COMPILATION
// kvilt::compiled contains these, so that not every file with a Database compiles them.
extern template class detail::BackendOwner<detail::DatabaseBackend, true>;
extern template class detail::BackendRef<detail::DatabaseBackend>;
extern template class detail::BackendRef<detail::DatabaseTransaction>;
extern template class detail::ErasedTransaction<detail::DatabaseBackend>;
extern template void detail::BackendOwner<detail::DatabaseTransaction>::reset() noexcept;
#endif

} // namespace kvilt
