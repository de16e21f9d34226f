// Serializable transactions with optimistic concurrency control.
// docs/decisions/0029-validate-optimistic-transactions-against-the-wal.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>
#include <kvilt/detail/backend/work_timer.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/detail/txn/transaction_outcome.hpp>
#include <kvilt/detail/txn/transaction_state.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// Options for transact().
struct TransactionOptions {
    /// The maximum number of times to run the function before transact() gives up with Errc::conflict.
    ///
    /// The function always runs at least once. A higher limit makes failure under contention less likely, but allows a
    /// longer wait. With a limit of 1, the transaction never blocks other writers while its function runs.
    std::size_t attempts_max = 10'000;
    /// If true, the commit is durable against power loss when transact() returns. Costs one write-ahead log sync.
    /// So is everything that the transaction has read, even if it writes nothing. Passing `sync` to any write inside
    /// the transaction has the same effect.
    bool sync = false;
};

namespace detail {

/// @cond
// Instantiated first, so that these messages are the first compiler errors.
template <class S>
struct CanHoldTransactions {
private:
    using CheckedBackend = collections::BackendOf<S>; // refuses anything but a store
    static constexpr bool claims = Provides<S, Capability::transactions>;
    static constexpr bool is_nested = collections::is_transaction<S>;
    static constexpr bool is_cache = collections::Has<S, Capability::evicting>;
    static constexpr bool is_per_key_ring = collections::is_per_key_ring<S>;
    static constexpr bool is_unversioned = !is_nested && !is_cache && !is_per_key_ring &&
                                           !collections::Has<S, Capability::snapshots> &&
                                           !collections::Has<S, Trait::type_erased>;

    static_assert(claims || !is_nested,
                  "kvilt: transactions cannot be nested. Pass the open transaction to the code that needs one.");
    static_assert(claims || !is_per_key_ring,
                  "kvilt: this ring has no transactions, because it cannot write several keys atomically. Use "
                  "presets::Mirrored, or presets::DynamoDb for transactions within one partition key.");
    static_assert(claims || !is_cache,
                  "kvilt: a cache has no transactions, because it could evict entries that a transaction has read. Use "
                  "a different memtable.");
    static_assert(claims || !is_unversioned,
                  "kvilt: this engine has no transactions, because it keeps no old versions. Keep related data in a "
                  "single value and update it with compare_and_set(), or use remote::Etcd.");
    static_assert(claims || is_nested || is_per_key_ring || is_cache || is_unversioned,
                  "kvilt: a transaction cannot begin on a snapshot, a DualStore, or a BasicDatabase without "
                  "Capability::transactions. Pass the store itself, or list that capability.");
};
/// @endcond

} // namespace detail

/// A serializable transaction on a store of type `S`. transact() passes one to your function, and begin_transaction()
/// returns one that you commit yourself.
///
/// The operations are inherited from Reads and Writes. Reads see a snapshot taken at the first read, plus the
/// transaction's own writes. Writes are buffered until the commit.
///
/// To call a member template such as `t.get<long>("count")`, declare the parameter as `kvilt::Transaction<Bank>& t`.
/// With `auto& t`, C++ requires you to write `t.template get<long>("count")`.
///
/// **Lifetime.** A transaction can be moved but not copied. Its scans, snapshots, maps and tables remain valid when the
/// transaction or its store is moved. Once the transaction has ended, its operations and theirs fail with Errc::closed.
/// Destroying an open transaction, or closing or destroying its store, rolls it back. A forked child process cannot
/// commit a transaction that it has inherited.
///
/// **Thread safety.** Only one thread at a time may use a transaction and its handles, but it does not have to be the
/// thread that began the transaction.
template <class S = Database>
class Transaction : detail::CanHoldTransactions<S>, public Reads<Transaction<S>>, public Writes<Transaction<S>> {
    using Backend = typename detail::collections::BackendOf<S>::Transaction;
    using State = detail::TransactionState<Backend>;

public:
    /// The store's options for put(), without the consistency level and the context of a ring.
    using PutOptions = std::conditional_t<detail::collections::Has<S, Capability::replicated>,
                                          detail::ExpiringWriteOptions, typename S::PutOptions>;
    /// The options of erase().
    using EraseOptions = WriteOptions;
    /// The result of put() and erase().
    using WriteResult = Result<void>;

    /// Creates a transaction that is not open. Assign it the result of begin_transaction().
    Transaction() = default;
    /// Takes over the transaction of `other`, which is then no longer open.
    Transaction(Transaction&& other) noexcept = default;
    /// Rolls back this transaction if it is open, and takes over the transaction of `other`.
    Transaction& operator=(Transaction&& other) noexcept = default;

    /// @cond
    using ReadsLazily = void;

    // `owned` keeps the state of an explicit transaction alive. It is null inside transact().
    explicit Transaction(State& state, std::shared_ptr<void> owned = nullptr) noexcept
        : backend_(state.owner.ref()), state_(&state), owned_(std::move(owned)) {}
    /// @endcond

    // ---- ending an explicit transaction

    /// Returns true until the transaction is committed, rolled back or moved from, or its store is closed.
    [[nodiscard]] bool is_open() const noexcept { return check_usable().has_value(); }

    /// Applies the buffered writes atomically, unless something that the transaction read has changed since.
    ///
    /// The transaction ends whether or not the commit succeeds, except in the cases listed as misuse below. A
    /// transaction without writes never conflicts. With `{.sync = true}`, the commit is durable against power loss when
    /// the call returns. If an earlier write of this transaction failed, commit() writes nothing and returns that
    /// error.
    ///
    /// @retval Errc::conflict Another write changed data that the transaction read, a value that it read has expired,
    ///     or the schema of a collection that it wrote has changed. Nothing is written. Begin a new transaction and
    ///     repeat the reads and writes.
    /// @retval Errc::history_unavailable A read has failed because a remote store has lost the transaction's snapshot,
    ///     which can also be reported as Errc::unavailable. Nothing is written.
    /// @retval Errc::invalid_argument The writes exceed 2 GiB in total. Also returned for misuse, which leaves the
    ///     transaction open: calling commit() inside transact() on the same store, or from the callback of this
    ///     transaction's view() or view_many().
    /// @retval Errc::closed The transaction is not open.
    /// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<void> commit(const WriteOptions& options = {}) {
        KVILT_TRY(check_may_end("commit"));
        KVILT_TRY(detail::RunningTransaction::check_none(backend_->store(), "commit", "commit it afterwards"));
        const detail::HookDeferral deferral;                    // event hooks run after the transaction has ended
        const std::shared_ptr<void> ending = std::move(owned_); // ends it even if the commit throws
        KVILT_TRY_ASSIGN(committed, state_->commit(options));
        if (committed) return {};
        return detail::commit_conflicts();
    }

    /// Discards the buffered writes and ends the transaction. The destructor does the same.
    ///
    /// It is safe to ignore the result: an error means that the transaction has already ended, or that it can no longer
    /// commit.
    ///
    /// @retval Errc::invalid_argument The transaction belongs to transact(), or rollback() was called from the callback
    ///     of this transaction's view() or view_many(). The transaction stays open, but its commit will fail.
    /// @retval Errc::closed The transaction is not open.
    Result<void> rollback() {
        KVILT_TRY(keep_error(check_may_end("roll back")));
        owned_.reset();
        return {};
    }

    // ---- collections of this store

    /// Returns a view of a map or table that reads and writes within this transaction: `t.in(links).put("k3x", link)`.
    ///
    /// If a write through the view fails, nothing is committed. commit() returns that error, and so does transact()
    /// unless your function returns an error of its own. The one exception is Errc::exists from Table::put_if_absent()
    /// or Table::update(), which you can handle and still commit.
    ///
    /// On a Database, the view is derived from the type of `collection`, so a function that takes an `Orders`, a
    /// `const Orders&` or, for a named view, an `Orders&` works both inside and outside transactions. Every copy stays
    /// part of the transaction. Calls that cannot be, such as migrate() or adding to a Batch or a BulkLoad, fail with
    /// Errc::invalid_argument and prevent the commit.
    ///
    /// In a migration, `collection` can also be a declaration that was passed to upgrade(); see migration().
    ///
    /// @throws Exception With Errc::invalid_argument if the collection belongs to a different store or transaction, or
    ///     with Errc::closed if the transaction has ended. If a Database was closed, the view's calls report that.
    template <class Collection>
    [[nodiscard]] auto in(const Collection& collection) {
        if (!backend_.has_backend()) detail::throw_handle_is_closed();
        return detail::CollectionAccess::in_transaction(collection, *this, state_->backend.store(), state_->error);
    }

    // ---- the store's own keys

    /// Buffers a write of `value` under `key`. See Writes::put().
    ///
    /// It is safe to ignore the result: if the call fails, the commit writes nothing and returns the error.
    ///
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables, or the value exceeds
    ///     1 GiB.
    /// @retval Errc::closed The transaction is not open.
    /// @retval other The first use of a TTL updates the manifest, which can fail with Errc::read_only, Errc::full or
    ///     Errc::io.
    template <class Value>
    Result<void> put(KeyView key, const Value& value, const PutOptions& options = {}) {
        return Writes<Transaction>::put(key, value, options);
    }
    /// Buffers the removal of `key`. As with put(), it is safe to ignore the result.
    ///
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables.
    /// @retval Errc::closed The transaction is not open.
    Result<void> erase(KeyView key, const EraseOptions& options = {}) {
        return Writes<Transaction>::erase(key, options);
    }

    /// @cond
    KVILT_MISUSE(in, "in() takes one map or table, and needs a transaction that is not const, as in [&](auto& t).")
    KVILT_MISUSE(put, "put() needs a transaction that is not const, and takes a key, a value of a named type and then "
                      "any options. To write to a map, call t.in(map).put(key, value).")
    KVILT_MISUSED_OPTIONS(detail::AnyArgument, detail::AnyArgument)
    KVILT_MISUSE(erase, "erase() needs a transaction that is not const, and takes one key. To erase from a map, call "
                        "t.in(map).erase(key).")
    /// @endcond

private:
    friend struct detail::BackendAccess;
    friend struct detail::CollectionAccess;
    friend class Writes<Transaction>;

    Result<void> check_usable() const { return backend_.check(); }

    Result<void> check_may_end(const char* operation) {
        KVILT_TRY(check_usable());
        if (owned_ == nullptr) return keep_error(Result<void>(detail::ended_inside_transact(operation)));
        if (detail::RunningCallback::exists_for(&state_->backend)) return detail::ended_by_callback(operation);
        return {};
    }

    template <class T>
    Result<T> keep_error(Result<T> result) {
        if (!result.ok() && backend_.is_open() && !state_->error) state_->error = result.error();
        return result;
    }

    // Writes calls this after each write, and passes the `batch` if it has applied one.
    template <class T>
    Result<T> after_write(Result<T> result, const Batch* batch = nullptr) {
        if (!result.ok() || !backend_.is_open()) return keep_error(std::move(result));
        if (state_->upgrade == nullptr) return result;
        bool has_rows = false;
        if (batch != nullptr)
            batch->for_each([&](const auto& record) { has_rows |= detail::is_row_key(record.key()); });
        state_->has_plain_writes |= batch == nullptr || (!has_rows && !batch->empty());
        if (!has_rows) return result;
        return keep_error(Result<T>(failure(Errc::invalid_argument, "apply",
                                            "a batch of rows bypasses the order of the migrations: pass the "
                                            "collection's declaration to t.in() and to the migration's uses()")));
    }

    detail::BackendRef<Backend> backend_{};
    State* state_ = nullptr; // valid only while backend_ is open
    std::shared_ptr<void> owned_{};
};

/// Begins an explicit transaction, for code that cannot be written as the function of transact().
///
///     auto t = kvilt::begin_transaction(bank).value();
///     t.in(accounts).put(1, ann);
///     t.commit().value(); // without this, the destructor rolls back
///
/// The transaction is as serializable and atomic as one run by transact(), but it is never retried: after a conflict,
/// Transaction::commit() fails with Errc::conflict. It holds no locks, so any number of transactions can be open, even
/// on one thread. Reads and writes that do not go through the transaction are not part of it, and take effect
/// immediately. From its first read until it ends, a transaction holds a snapshot, which delays space reclamation.
///
/// @retval Errc::invalid_argument The caller is inside transact() on the same store.
/// @retval Errc::closed The store is closed, or was opened before the process forked.
template <class S>
[[nodiscard]] Result<Transaction<S>> begin_transaction(S& store) {
    using Backend = detail::collections::BackendOf<Transaction<S>>;
    using State = detail::TransactionState<Backend>;
    KVILT_TRY(detail::BackendAccess::check(store));
    auto& backend = detail::BackendAccess::backend(store);
    KVILT_TRY(detail::RunningTransaction::check_none(detail::identity_of(backend), "begin transaction",
                                                     "use the transaction that is already running"));
    auto* const lease =
        new detail::Lease<State>(detail::BackendAccess::lifetime(store), [&] { return State(std::in_place, backend); });
    std::shared_ptr<void> owned(lease, detail::end_transaction<Backend>);
    return Transaction<S>(**lease, std::move(owned));
}

namespace detail {

// Whether this attempt (counted from 1) blocks other writers. A blocking attempt normally succeeds. A failure means
// that the function waits for another writer or conflicts with itself. Blocking again is then unlikely to help, so
// blocking attempts are spaced out exponentially.
constexpr bool holds_back_writers(std::size_t attempt, const TransactionOptions& options) noexcept {
    constexpr std::size_t optimistic_attempts = 3;
    if (attempt == options.attempts_max) return attempt > 1;
    return attempt > optimistic_attempts && std::has_single_bit(attempt);
}

// A single conflict is retried at once. A second one means that the keys are hot, and threads that keep running into
// each other then commit less in total than one of them does alone.
inline void pause_after_conflict(std::size_t attempt) noexcept {
    if (attempt != 2 && attempt != 3) return;
    os::pause_ns(attempt == 2 ? 250'000 : 1'000'000);
}

// Decides what transact() does after an attempt on a remote store has lost its snapshot.
template <class Backend>
class SnapshotLosses {
public:
    // Nothing is caught if the store is known to be local.
    using Caught = std::conditional_t<collections::MayBeRemote<Backend>, std::exception, SnapshotLosses>;

    explicit SnapshotLosses(const TransactionOptions& options) noexcept : attempts_max_(options.attempts_max) {}

    // Returns whether to repeat the attempt, or the error with which transact() gives up.
    [[KVILT_NOINLINE]] Result<bool> retries(const Backend& backend, std::size_t attempt) {
        constexpr std::size_t retries_max = 8;
        const Result<void> held = backend.check_snapshot();
        if (held) return false;
        if (held.error() != Errc::conflict) ++count_; // a conflict comes from run_outside()
        if (count_ <= retries_max && attempt < attempts_max_) return true;
        return std::unexpected(held.error());
    }

    // Rethrows the current exception, unless retries() is going to return true.
    [[KVILT_COLD]] std::unexpected<Error> absorb([[maybe_unused]] const Backend& backend,
                                                 [[maybe_unused]] std::size_t attempt) const {
        if constexpr (collections::MayBeRemote<Backend>)
            if (collections::is_remote(backend) && SnapshotLosses(*this).retries(backend, attempt).value_or(false))
                return commit_conflicts();
        detail::rethrow();
    }

private:
    std::size_t attempts_max_;
    std::size_t count_ = 0;
};

} // namespace detail

/// Runs `function` in a serializable transaction and commits its writes atomically.
///
///     const auto total = kvilt::transact(bank, [&](auto& t) { ... return sum; });
///
/// The function receives a Transaction. If a concurrent write changes something that the function has read, the
/// function is run again, so it should have no side effects outside the transaction. If it returns an error or throws,
/// nothing is written.
///
/// | The function returns                 | transact() returns                  | Commits                 |
/// | ------------------------------------ | ----------------------------------- | ----------------------- |
/// | `void`                               | `Result<void>`                      | always                  |
/// | a `T`                                | `Result<T>`                         | always, even on `false` |
/// | `Result<T>`                          | `Result<T>`                         | unless it is an error   |
/// | `std::expected<T, E>` for your own E | `Result<T, std::variant<E, Error>>` | unless it is an error   |
///
/// The result is therefore ok() if and only if the transaction committed. A function that needs to report both its
/// own errors and kvilt's can return `std::expected<T, std::variant<E, Error>>` directly. Ambiguous return types, such
/// as `std::error_code` and `std::optional<kvilt::Error>`, are rejected at compile time. So are coroutines, and
/// results that would refer to the transaction after its end, such as a `std::string_view`, a scan or a query.
///
/// **Progress.** The first three attempts are optimistic and do not block anyone. The fourth attempt blocks writes from
/// other threads, so it cannot fail because of those writes or an expiring TTL. If `attempts_max` is 2 or 3, the
/// last attempt blocks them instead. Reads and bulk loads are never blocked. Writers are blocked for at most 100 ms
/// plus four times the longest earlier run of the function, so a function that waits for another writer causes a delay
/// but not a deadlock. On a remote store, every attempt is optimistic.
///
/// **Lost snapshots.** A remote store can lose a transaction's snapshot through a broken connection, a failover, an
/// idle timeout or a compaction. Reads then fail with Errc::unavailable or Errc::history_unavailable. Such an attempt
/// never commits, and the function is run again, whatever it has returned, and also if it has thrown a
/// `std::exception`. After eight such retries, or `attempts_max` attempts, transact() returns the read's error or lets
/// the exception pass. A failure of the first read, which takes the snapshot, is not retried.
///
/// **Calls that bypass the transaction.** Inside the function, the following fail with Errc::invalid_argument: reading
/// or writing the store or one of its collections other than through `t`, opening a map or table, beginning or
/// committing another transaction on the same store, and calling `t.commit()` or `t.rollback()`. transact() then
/// commits nothing, even if the function ignores the error. Closing the store fails too. Snapshots and scans that were
/// created before transact() remain readable.
///
/// **Fibers.** The function may yield. The other fibers of its thread can use the store as other threads can, but their
/// writes cannot be blocked, so all attempts after such a write are optimistic.
///
/// **I/O errors.** As with `put()`, a sync can fail after the commit has become visible. The store then becomes
/// read-only, and other threads may already have seen the changes.
///
/// In addition to the codes below, transact() returns any error from the function or from one of its writes.
///
/// @retval Errc::conflict All `options.attempts_max` attempts conflicted with other writes. Nothing is written.
/// @retval Errc::history_unavailable A remote store has lost the snapshot too often. Nothing is written.
/// @retval Errc::invalid_argument A key or value is too large, the writes exceed 2 GiB in total, the caller is
///     already inside a transaction on `store`, or the function bypassed the transaction. Nothing is written.
/// @retval Errc::closed The store is closed.
/// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
///     Errc::invalid_option, Errc::unavailable, Errc::outcome_unknown.
template <class S, class Function>
[[nodiscard]] auto transact(S& store, Function&& function, const TransactionOptions& options = {}) ->
    typename detail::OutcomeOf<std::remove_cvref_t<std::invoke_result_t<Function&, Transaction<S>&>>>::type {
    using Returned = std::remove_cvref_t<std::invoke_result_t<Function&, Transaction<S>&>>;
    using Outcome = typename detail::OutcomeOf<Returned>::type;
    using Backend = detail::collections::BackendOf<Transaction<S>>;
    static_cast<void>(detail::HasClearOutcome<Returned>());
    detail::LeaseClock::duration longest{}; // the function's longest run in an optimistic attempt
    bool interleaved = false;               // another fiber of this thread has written, and cannot be held back
    detail::SnapshotLosses<Backend> losses(options);
    for (std::size_t attempt = 1;; ++attempt) {
        // Check the store on every attempt, because the function may have moved it during the previous one.
        KVILT_TRY(detail::BackendAccess::check(store));
        const void* const backend = detail::identity_of(detail::BackendAccess::backend(store));
        KVILT_TRY(
            detail::RunningTransaction::check_none(backend, "transact", "use the transaction that is already running"));
        const detail::WorkTimer timer;
        const detail::HookDeferral deferral; // event hooks may call the store, so they run after the attempt
        detail::TransactionState<Backend> state(std::in_place, detail::BackendAccess::backend(store));
        Transaction<S> transaction(state);
        const bool alone = !interleaved && detail::holds_back_writers(attempt, options);
        if (alone) state.backend.hold_back_writers(longest);
        const auto run = [&]() -> Outcome {
            const detail::TransactFunction own(&state.backend);
            KVILT_TRY_BLOCK {
                if constexpr (std::is_void_v<Returned>) {
                    function(transaction);
                    return {};
                } else if constexpr (std::same_as<Returned, Outcome>) {
                    return function(transaction);
                } else {
                    return detail::flatten<Outcome, Returned>(function(transaction));
                }
            }
            KVILT_CATCH(const typename detail::SnapshotLosses<Backend>::Caught&) {
                return losses.absorb(state.backend, attempt);
            }
        };
        std::optional<detail::RunningTransaction> running(std::in_place, backend, KVILT_FRAME_ADDRESS());
        Outcome outcome = run();
        if constexpr (detail::collections::MayBeRemote<Backend>)
            if (detail::collections::is_remote(state.backend)) {
                KVILT_TRY_ASSIGN(retries, losses.retries(state.backend, attempt));
                if (retries) continue;
            }
        if (!outcome.ok()) return outcome;
        if (running->has_refused()) return detail::RunningTransaction::ignored_refusal();
        interleaved = interleaved || running->was_interleaved();
        running.reset();
        // To the transactions of other fibers, the commit is a write like any other.
        KVILT_TRY(detail::RunningTransaction::check_none(backend, "commit", "commit it afterwards"));
        // A new turn makes the commit validate its reads against the other fiber's writes.
        if (alone && interleaved) state.backend.hold_back_writers(longest);
        if (!alone) longest = std::max(longest, timer.elapsed()); // excludes the commit, which may wait for others
        KVILT_TRY_ASSIGN(committed, state.commit({.sync = options.sync}));
        if (committed) return outcome;
        if (attempt >= options.attempts_max) return detail::too_many_conflicts(attempt);
        if (detail::collections::Has<S, Capability::threads_many> && !interleaved)
            detail::pause_after_conflict(attempt);
    }
}

/// A fallback overload that produces a readable compile-time error when `function` cannot take a Transaction.
template <class S, class Function>
    requires(!std::invocable<Function&, Transaction<S>&>)
auto transact(S&, Function&&, const TransactionOptions& = {}) {
    // This overload is also selected if the body of a generic lambda has an error, which the compiler reports first.
    constexpr bool by_value = requires(Function& function, Transaction<S> (&make)()) { function(make()); };
    static_assert(!by_value,
                  "kvilt: the function of transact() must take the transaction by reference, as in [&](auto& t).");
    static_assert(by_value, "kvilt: transact() cannot call this function with a transaction, so check its parameter "
                            "and any error above: with auto& t, write t.in(table).template by<...>(...).");
    return Result<void>();
}

/// @cond
KVILT_REFUSE(auto transact(detail::AnyArgument),
             "transact() takes a store and a function, as in kvilt::transact(store, [&](auto& t) { ... }).")
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
