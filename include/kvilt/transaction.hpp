// Serializable transactions with optimistic concurrency control.
// docs/decisions/0029-the-log-tells-of-conflicts.md
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/detail/backend/work_timer.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/detail/txn/transaction_outcome.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>

#include <algorithm>
#include <bit>
#include <concepts>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt {

/// Options for transact().
struct TransactionOptions {
    /// The maximum number of times to run the function before transact() gives up with Errc::conflict.
    ///
    /// The function always runs at least once. A higher limit makes failure under contention less likely, but allows a
    /// longer wait. With a limit of 1, the transaction never blocks other writers while its function runs.
    std::size_t attempts_max = 10'000;
    /// If true, the commit is durable against power loss when transact() returns. Costs one write-ahead log sync.
    bool sync = false;
};

/// @cond
// Instantiated first, so that these messages are the first compiler errors.
template <class S>
struct CanHoldTransactions {
    static_assert(!S::template has<Capability::replicated>,
                  "kvilt: a replicated store has no transactions, because it cannot write several keys atomically. Use "
                  "a store without replication, or pass the context from fetch() to put().");
    static_assert(!S::template has<Capability::evicting>,
                  "kvilt: a cache has no transactions, because it could evict entries that a transaction has read. Use "
                  "a different memtable.");
    static_assert(S::template has<Capability::evicting> || S::template has<Capability::snapshots>,
                  "kvilt: this engine has no transactions, because it keeps no old versions. Keep related data in a "
                  "single value and update it with compare_and_set(), or use remote::Etcd.");
};
/// @endcond

/// One attempt of a transaction. transact() creates it and passes it to your function.
///
/// The operations are inherited from Reads and Writes. Reads see a snapshot taken at the first read, plus the
/// transaction's own writes. Writes are buffered until the commit. Scans, snapshots, maps and tables obtained from the
/// transaction fail with Errc::closed once the attempt ends. A transaction must be used by only one thread.
///
/// To call a member template such as `t.get<long>("count")`, declare the parameter as `kvilt::Transaction<Bank>& t`.
/// With `auto& t`, C++ requires you to write `t.template get<long>("count")`.
template <class S>
class Transaction : CanHoldTransactions<S>, public Reads<Transaction<S>>, public Writes<Transaction<S>> {
    using Backend = typename collections::BackendOf<S>::Transaction;

public:
    /// True if the underlying store has the given capability.
    template <Capability one>
    static constexpr bool has = S::template has<one>;
    /// The store's options for put().
    using PutOptions = typename S::PutOptions;
    /// The store's options for erase().
    using EraseOptions = typename S::EraseOptions;
    /// The result of put() and erase().
    using PutResult = Result<void>;

    /// Begins an attempt on `store`. Applications call transact() instead.
    explicit Transaction(S& store) : kept_(detail::BackendAccess::backend(store)) {}
    /// Transactions cannot be copied or moved.
    Transaction(const Transaction&) = delete;
    /// Transactions cannot be assigned.
    Transaction& operator=(const Transaction&) = delete;

    // ---- collections of this store

    /// Returns a view of a map or table that reads and writes within this transaction: `t.in(links).put("k3x", link)`.
    ///
    /// If a write through the view fails, nothing is committed, and transact() returns that error unless your function
    /// returns an error of its own. The one exception is Errc::exists from Table::put_if_absent() or Table::update(),
    /// which the function can handle and still commit.
    ///
    /// @throws Exception With Errc::invalid_argument if the collection belongs to a different store.
    template <class Collection>
    [[nodiscard]] auto in(const Collection& collection) {
        return detail::CollectionAccess::in_transaction(collection, *this, kept_.store(), error_);
    }

    // ---- the store's own keys

    /// Buffers a write of `value` under `key`. See Writes::put().
    ///
    /// It is safe to ignore the result: if the call fails, transact() commits nothing and returns the error.
    ///
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables, or the value exceeds
    ///     1 GiB.
    /// @retval other The first use of a TTL updates the manifest, which can fail with Errc::read_only, Errc::full or
    ///     Errc::io.
    template <class Value>
    Result<void> put(KeyView key, const Value& value, const PutOptions& options = {}) {
        return Writes<Transaction>::put(key, value, options);
    }
    /// Buffers the removal of `key`. As with put(), it is safe to ignore the result.
    ///
    /// @retval Errc::invalid_argument The key exceeds 64 KiB or is reserved for maps and tables.
    Result<void> erase(KeyView key, const EraseOptions& options = {}) {
        return Writes<Transaction>::erase(key, options);
    }

    /// @cond
    // Called by transact(). Returns false if another commit has changed something that this attempt read.
    Result<bool> commit(const TransactionOptions& options) {
        if (error_) return detail::take_error(*error_);
        return kept_.try_commit({.sync = options.sync});
    }
    /// @endcond

private:
    friend struct detail::BackendAccess;
    friend class Writes<Transaction>;

    // There is nothing to check here: the store cannot be closed during a transaction, and transact() has already
    // checked for a fork.
    static Result<void> check_usable() { return {}; }
    static Result<void> check_not_forked() { return {}; }

    template <class T>
    Result<T> keep_error(Result<T> result) {
        if (!result && !error_) error_ = result.error();
        return result;
    }

    Backend kept_;
    detail::BackendOwner<Backend> backend_{kept_}; // BackendAccess finds the backend through this member
    std::optional<Error> error_{};
};

namespace detail {

// Whether this attempt (counted from 1) blocks other writers. A blocking attempt normally succeeds. A failure means
// that the function waits for another writer or conflicts with itself. Blocking again is then unlikely to help, so
// blocking attempts are spaced out exponentially.
constexpr bool holds_back_writers(std::size_t attempt, const TransactionOptions& options) noexcept {
    constexpr std::size_t optimistic_attempts = 3;
    if (attempt == options.attempts_max) return attempt > 1;
    return attempt > optimistic_attempts && std::has_single_bit(attempt);
}

} // namespace detail

/// Runs `function` in a serializable transaction and commits its writes atomically.
///
///     const auto total = kvilt::transact(bank, [&](auto& t) { ... return sum; });
///
/// The function receives a Transaction. If a concurrent write changes something that the function has read, the
/// function is run again, so it should have no side effects outside the transaction. If it returns an error or throws,
/// nothing is written.
///
/// | The function returns                 | transact() returns                         | Commits                 |
/// | ------------------------------------ | ------------------------------------------ | ----------------------- |
/// | `void`                               | `Result<void>`                             | always                  |
/// | a `T`                                | `Result<T>`                                | always                  |
/// | a `bool` or `std::optional`          | `Answer<T>`                                | always, even on `false` |
/// | `Result<T>` or `Answer<T>`           | `Result<T>` or `Answer<T>`, as above       | unless it is an error   |
/// | `std::expected<T, E>` for your own E | `std::expected<T, std::variant<E, Error>>` | unless it is an error   |
///
/// The result therefore has a value if and only if the transaction committed. A function that needs to report both its
/// own errors and kvilt's can return `std::expected<T, std::variant<E, Error>>` directly. Ambiguous return types, such
/// as `std::error_code` and `std::optional<kvilt::Error>`, are rejected at compile time.
///
/// **Progress.** The first three attempts are optimistic and do not block anyone. The fourth attempt blocks writes from
/// other threads, so it cannot fail because of those writes or an expiring TTL. If `attempts_max` is 2 or 3, the
/// last attempt blocks them instead. Reads and bulk loads are never blocked. Writers are blocked for at most 100 ms
/// plus four times the longest earlier run of the function, so a function that waits for another writer causes a delay
/// but not a deadlock. On etcd, every attempt is optimistic.
///
/// **Calls that bypass the transaction.** Key-value writes made directly on the store, such as `store.put()`, take
/// effect immediately and are not rolled back. Inside the function, the following fail with Errc::invalid_argument:
/// writing to a map or table without `t.in()`, opening a map or table, closing the store, and calling transact() on the
/// same store.
///
/// **I/O errors.** As with `put()`, a sync can fail after the commit has become visible. The store then becomes
/// read-only, and other threads may already have seen the changes.
///
/// In addition to the codes below, transact() returns any error from the function or from one of its writes.
///
/// @retval Errc::conflict All `options.attempts_max` attempts conflicted with other writes. Nothing is written.
/// @retval Errc::invalid_argument A key or value is too large, the writes exceed 2 GiB in total, or this thread is
///     already running a transaction on `store`. Nothing is written.
/// @retval Errc::closed The store is closed.
/// @retval other The common write errors (see Writes): Errc::read_only, Errc::full, Errc::io, Errc::corruption,
///     Errc::invalid_option, Errc::unavailable, Errc::unknown.
template <class S, class Function>
[[nodiscard]] auto transact(S& store, Function&& function, const TransactionOptions& options = {})
    -> detail::TransactResult<std::remove_cvref_t<std::invoke_result_t<Function&, Transaction<S>&>>> {
    using Returned = std::remove_cvref_t<std::invoke_result_t<Function&, Transaction<S>&>>;
    using Outcome = typename detail::OutcomeOf<Returned>::type;
    static_cast<void>(detail::HasClearOutcome<Returned>());
    detail::LeaseClock::duration longest{}; // the function's longest run in an optimistic attempt
    for (std::size_t attempt = 1;; ++attempt) {
        // Check the store on every attempt, because the function may have moved it during the previous one.
        KVILT_TRY(detail::BackendAccess::check(store));
        const void* const backend = detail::identity_of(detail::BackendAccess::backend(store));
        KVILT_TRY(
            detail::RunningTransaction::check_none(backend, "transact", "use the transaction that is already running"));
        const detail::WorkTimer timer;
        Transaction<S> transaction(store);
        const bool alone = detail::holds_back_writers(attempt, options);
        if (alone) detail::BackendAccess::backend(transaction).hold_back_writers(longest);
        const auto run = [&]() -> Outcome {
            const detail::RunningTransaction running(backend);
            if constexpr (std::is_void_v<Returned>) {
                function(transaction);
                return {};
            } else if constexpr (std::derived_from<Returned, Outcome>) {
                return function(transaction);
            } else {
                return detail::flatten<Outcome, Returned>(function(transaction));
            }
        };
        Outcome outcome = run();
        if (!outcome) return outcome;
        if (!alone) longest = std::max(longest, timer.elapsed()); // excludes the commit, which may wait for others
        KVILT_TRY_ASSIGN(committed, transaction.commit(options));
        if (committed) return outcome;
        if (attempt >= options.attempts_max) return detail::too_many_conflicts(attempt);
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

} // namespace kvilt
