// Transactions: several reads and writes that take effect at one moment, or not at all.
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

/// Options of transact().
struct TransactionOptions {
    /// How often the function may run before transact() returns Errc::conflict; at least once. With 1, the transaction
    /// never makes other writers wait while its function runs.
    std::size_t attempts_max = 10'000;
    /// Whether the writes survive power loss when transact() returns. Costs a sync of the write-ahead log.
    bool sync = false;
};

// Checked before all else, so that the compiler begins with the sentence.
template <class S>
struct CanHoldTransactions {
    static_assert(!S::template has<Capability::replicated>,
                  "kvilt: a store with replicas has no transactions, because its nodes have no commit over several "
                  "keys. Use a store without replicas, or put with the context of fetch().");
    static_assert(!S::template has<Capability::evicting>,
                  "kvilt: a cache has no transactions, because it could evict what they have read. "
                  "Use another memtable.");
    static_assert(S::template has<Capability::evicting> || S::template has<Capability::snapshots>,
                  "kvilt: this engine has no transactions, because it keeps no older versions of its values. Put what "
                  "belongs together into one value, and change it with compare_and_set(), or use remote::Etcd.");
};

/// The argument of the function of transact(). For one thread.
///
/// It inherits its operations from Reads and Writes. Reads show the store as of the first of them, changed by the
/// function's own writes. Its scans, snapshots and collections fail with Errc::closed once the attempt has ended.
///
/// To call `t.get<long>("count")`, let the function take a `kvilt::Transaction<Bank>& t`: with `auto& t`, C++ wants
/// the word `template` before `get`.
template <class S>
class Transaction : CanHoldTransactions<S>, public Reads<Transaction<S>>, public Writes<Transaction<S>> {
    using Backend = typename collections::BackendOf<S>::Transaction;

public:
    // As the store has, so that a transaction can stand for it in a collection.
    template <Capability one>
    static constexpr bool has = S::template has<one>;
    using PutOptions = typename S::PutOptions;
    using EraseOptions = typename S::EraseOptions;
    using PutResult = Result<void>;

    explicit Transaction(S& store) : kept_(detail::BackendAccess::backend(store)) {}
    Transaction(const Transaction&) = delete;
    Transaction& operator=(const Transaction&) = delete;

    // ---- collections of this store

    /// Returns the map or table within this transaction, with all its operations: `t.in(links).put("k3x", link)`.
    ///
    /// After a failed write through it, nothing is committed and transact() returns that error, unless the function
    /// returns an error of its own. The exception is Errc::exists from put_if_absent() or update() of a table, which
    /// the function may handle. Throws kvilt::Exception if the collection belongs to another store.
    template <class Collection>
    [[nodiscard]] auto in(const Collection& collection) {
        return detail::CollectionAccess::in_transaction(collection, *this, kept_.store(), error_);
    }

    // ---- the store's own keys

    /// As Writes::put(), but the result may be ignored: after an error, transact() commits nothing and returns it.
    template <class Value>
    Result<void> put(KeyView key, const Value& value, const PutOptions& options = {}) {
        return Writes<Transaction>::put(key, value, options);
    }
    /// As Writes::erase(), but the result may be ignored, as that of put().
    Result<void> erase(KeyView key, const EraseOptions& options = {}) {
        return Writes<Transaction>::erase(key, options);
    }

    // For transact(): whether everything was written. If not, another commit has changed what was read here.
    Result<bool> commit(const TransactionOptions& options) {
        if (error_) return detail::take_error(*error_);
        return kept_.try_commit({.sync = options.sync});
    }

private:
    friend struct detail::BackendAccess;
    friend class Writes<Transaction>;

    // The store cannot be closed while its transaction runs, and transact() has checked the process.
    static Result<void> check_usable() { return {}; }
    static Result<void> check_not_forked() { return {}; }

    template <class T>
    Result<T> keep_error(Result<T> result) {
        if (!result && !error_) error_ = result.error();
        return result;
    }

    Backend kept_;
    detail::BackendOwner<Backend> backend_{kept_}; // where BackendAccess looks for it
    std::optional<Error> error_{};
};

namespace detail {

// Whether this attempt, counted from 1, runs while other writers wait. One such attempt normally succeeds. If it does
// not, the function waits for another writer or conflicts with itself, so further ones become exponentially rarer.
constexpr bool holds_back_writers(std::size_t attempt, const TransactionOptions& options) noexcept {
    constexpr std::size_t optimistic_attempts = 3;
    if (attempt == options.attempts_max) return attempt > 1;
    return attempt > optimistic_attempts && std::has_single_bit(attempt);
}

} // namespace detail

/// Runs `function(t)` with a Transaction `t`, then commits its writes atomically. Transactions are serializable.
///
///     const auto left = kvilt::transact(bank, [&](auto& t) { ... return sum; });
///
/// If another write has changed something that the function has read, the function runs again, so it should have no
/// other effects. If it returns an error or throws, nothing is written.
///
/// | the function returns                  | transact() returns                         | it commits              |
/// | ------------------------------------- | ------------------------------------------ | ----------------------- |
/// | nothing                               | `Result<void>`                             | always                  |
/// | a `T`                                 | `Result<T>`                                | always                  |
/// | a `bool` or `std::optional`           | `Answer<T>`                                | always, even on `false` |
/// | `Result<T>` or `Answer<T>`            | `Result<T>` or `Answer<T>`, as above       | unless it is an error   |
/// | `std::expected<T, E>` with your own E | `std::expected<T, std::variant<E, Error>>` | unless it is an error   |
///
/// So the result has a value exactly if the transaction has committed. A function that reports both kinds of error
/// returns the type in the last row itself. Types that may or may not be meant as an error, such as `std::error_code`
/// or `std::optional<kvilt::Error>`, do not compile.
///
/// Progress: the first three attempts are optimistic and block nobody. The fourth, or the last if there are fewer, runs
/// while the writes of other threads wait, so neither they nor an expiring TTL can make it fail. Reads never wait. Each
/// such attempt holds the writers back for at most 100 ms plus four times the function's longest earlier run. So a
/// function that waits for another writer, or for a mutex that a writer holds, causes that delay but no deadlock. Bulk
/// loads do not wait. On etcd every attempt is optimistic.
///
/// Calls that bypass `t` are not part of the transaction. The store's own put() and its like take effect at
/// once. These fail with Errc::invalid_argument while it runs: writes by a map or table of the store itself, opening
/// one, closing the store, and another transact() on it.
///
/// As with put(), an error of the device can come after the write: then the store is read-only, and others may have
/// seen the changes.
///
/// @retval Errc::conflict The function has run `options.attempts_max` times in vain. Nothing is written.
/// @retval Errc::invalid_argument A key or value exceeds the size limits, or all writes together exceed 2 GiB. Nothing
///         is written.
template <class S, class Function>
[[nodiscard]] auto transact(S& store, Function&& function, const TransactionOptions& options = {})
    -> detail::TransactResult<std::remove_cvref_t<std::invoke_result_t<Function&, Transaction<S>&>>> {
    using Returned = std::remove_cvref_t<std::invoke_result_t<Function&, Transaction<S>&>>;
    using Outcome = typename detail::OutcomeOf<Returned>::type;
    static_cast<void>(detail::HasClearOutcome<Returned>());
    detail::LeaseClock::duration longest{}; // of the function, in the optimistic attempts
    for (std::size_t attempt = 1;; ++attempt) {
        KVILT_TRY(detail::BackendAccess::check(store)); // each time: the function may have moved it
        const void* const backend = detail::identity_of(detail::BackendAccess::backend(store));
        KVILT_TRY(
            detail::RunningTransaction::check_none(backend, "transact", "use the argument of the function that runs"));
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
        if (!alone) longest = std::max(longest, timer.elapsed()); // without the commit, which may wait for others
        KVILT_TRY_ASSIGN(committed, transaction.commit(options));
        if (committed) return outcome;
        if (attempt >= options.attempts_max) return detail::too_many_conflicts(attempt);
    }
}

/// Does not compile. It explains why a function matches no other overload.
template <class S, class Function>
    requires(!std::invocable<Function&, Transaction<S>&>)
auto transact(S&, Function&&, const TransactionOptions& = {}) {
    // An error in the body of a generic lambda also leads here, after the compiler has reported it.
    constexpr bool by_value = requires(Function& function, Transaction<S> (&make)()) { function(make()); };
    static_assert(!by_value,
                  "kvilt: the function of transact() must take the transaction by reference, as in [&](auto& t).");
    static_assert(by_value, "kvilt: transact() cannot call this function with a transaction, so check its parameter "
                            "and any error above: with auto& t, write t.in(table).template by<...>(...).");
    return Result<void>();
}

} // namespace kvilt
