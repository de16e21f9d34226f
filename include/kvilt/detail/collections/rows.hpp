// The base class of Map and Table: a collection bound to a store, transaction or snapshot, operating on encoded keys.
// docs/decisions/0062-give-maps-and-tables-one-api.md
#pragma once

#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/schema/complete_batch.hpp>
#include <kvilt/detail/collections/schema/rewrite_rows.hpp>
#include <kvilt/detail/collections/siblings.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/detail/front/merging_update.hpp>
#include <kvilt/front/batch_writer.hpp>

#include <memory>
#include <optional>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Reloads an outdated definition without a second connection. After a schema change, all writers need that at once.
// Fails if a put cannot record its notes, because it would try again on a second connection. Other errors are left to
// the write that follows.
template <class Backend>
[[KVILT_NOINLINE]] Result<void> reload_outside(Backend& transaction, const Collection& collection, RecordKind kind) {
    if (collection.definition().schema_check.holds() && !collection.definition().needs_notes_for(kind)) return {};
    Result<void> recorded;
    static_cast<void>(transaction.run_outside([&]() -> Result<void> {
        KVILT_TRY_ASSIGN(fresh, collection.reload());
        if (!fresh->needs_notes_for(kind)) return {};
        if (const auto writable = collection.writable(kind); !writable) recorded = std::unexpected(writable.error());
        return recorded;
    }));
    return recorded;
}

// Every operation must call check() or check_write() before encoding a key, because a moved-from object has no
// collection. Keys are passed as a std::optional of a type that converts to Bytes. An empty optional means that the
// caller's key is out of range for the key type (300 for a std::uint8_t, say), so no row can have it.
template <class Value, class S>
class Rows {
    using Traits = StoreTraits<S>;
    static constexpr bool may_be_in_transaction = MayBeInTransaction<BackendOf<S>> && !is_snapshot<S>;
    using FirstError = std::conditional_t<may_be_in_transaction, std::optional<Error>*, std::monostate>;

public:
    using CollectionTag = void;

    Rows(detail::BackendRef<BackendOf<S>> backend, std::shared_ptr<const Collection> collection,
         typename Traits::At at = {}, FirstError first_error = {})
        : backend_(std::move(backend)), collection_(std::move(collection)), at_(std::move(at)),
          first_error_(first_error) {}
    Rows(const Rows&) = default;
    Rows(Rows&&) = default;
    Rows& operator=(const Rows&) = default;
    Rows& operator=(Rows&&) = default;
    // Not inlined, because it releases four shared_ptrs, and that code would be repeated for every t.in(map).
    [[KVILT_NOINLINE]] ~Rows() = default;

    void begin() const = delete; // kvilt: loop over scan() or a query
    void end() const = delete;

protected:
    // The return types are deduced, so that these assertions are the first errors that the compiler reports.
    auto check() const {
        static_assert(
            requires { sizeof(S); },
            "kvilt: a map or table without a store type belongs to a kvilt::Database: include <kvilt/database.hpp>, or "
            "add the type of your store as the last template argument.");
        return backend_.check(read_access<S>);
    }
    auto check_write() const {
        static_cast<void>(sizeof(check()));
        static_assert(!is_snapshot<S>, "kvilt: a snapshot is read-only: write through the map or table itself.");
        if constexpr (Has<S, Capability::replicated>)
            if (at_.level != ConsistencyLevel::standard)
                return Result<void>(failure(Errc::invalid_argument, "write",
                                            "at() sets the consistency level for reads only: write through the map or "
                                            "table itself, with {.level = ConsistencyLevel::all}"));
        return backend_.check(detail::Access::write);
    }

    // Safe on a moved-from object, so that building a query succeeds and the error is reported when it is read.
    Bytes row_prefix() const { return collection_ ? Bytes(collection_->rows()) : row_marker; }

    // ---- reading

    Result<void> check_exists() const { return collections::check_exists(*backend_, *collection_, at_.at()); }

    template <class Key>
    Result<std::optional<Value>> read_value(const std::optional<Key>& key) const {
        KVILT_TRY(check());
        if (!key) return std::optional<Value>();
        return collections::read_row<Value>(backend_.unchecked(), *key, *collection_, at_.at());
    }

    template <class Key>
    Result<bool> has_row(const std::optional<Key>& key) const {
        if (!key) return false;
        if constexpr (is_per_key_ring<S>) {
            Result<bool> found = backend_->read(*key, at_.at(), [](const Record&) {});
            if (!found.ok() && found.error() == Errc::siblings) found = true;
            return found;
        } else {
            KVILT_TRY_ASSIGN(found, detail::view_value(*backend_, *key, at_.at(), [](Bytes) {}));
            if (!found) KVILT_TRY(check_exists());
            return found;
        }
    }

    // encode(key) returns the row key for an element of `keys`, or std::nullopt if the key is out of range.
    template <class Keys, class Encode>
    Result<std::vector<std::optional<Value>>> read_values(const Keys& keys, Encode encode) const {
        std::vector<std::string> encoded;
        std::vector<std::size_t> positions; // indexes into `keys`
        std::size_t count = 0;
        for (const auto& key : keys) {
            if (const auto row = encode(key)) {
                encoded.emplace_back(Bytes(*row));
                positions.push_back(count);
            }
            ++count;
        }
        // A shared store returns the catalogue entry in the same round trip. If that is unchanged, the collection
        // exists.
        const detail::SchemaCheck& entry = collection_->definition().schema_check;
        if (MayBeRemote<BackendOf<S>> && collection_->program().is_shared && !encoded.empty())
            encoded.push_back(entry.key);
        const std::vector<Bytes> wanted(encoded.begin(), encoded.end());
        bool exists = false;
        std::vector<std::pair<std::size_t, std::string>>
            found; // decoded later: a migration function may call the store
        KVILT_TRY(detail::read_many(*backend_, wanted, at_.at(), [&](std::size_t n, const Record& record) {
            if (n < positions.size())
                found.emplace_back(n, record.cell.value);
            else
                exists = entry.value == record.cell.value;
        }));
        if (found.size() < positions.size() && !exists) KVILT_TRY(check_exists());
        std::vector<std::optional<Value>> values(count);
        for (const auto& [n, stored] : found) {
            KVILT_TRY_ASSIGN(value, decode_row<Value>(*collection_, wanted[n], stored));
            values[positions[n]].emplace(std::move(value));
        }
        return values;
    }

    // encode_key() returns the row key, or std::nullopt if the key is out of range. The return type is deduced because
    // only the ring headers define Fetched.
    template <class EncodeKey>
    auto fetch_values(EncodeKey encode_key) const {
        static_cast<void>(HasSiblings<S>());
        if constexpr (Has<S, Capability::replicated>) return fetch_from_ring(encode_key);
    }
    template <class EncodeKey>
    auto fetch_from_ring(EncodeKey encode_key) const {
        using Returned = Result<Fetched<Value>>;
        if (!backend_.is_open()) return Returned(detail::handle_is_closed());
        const auto key = encode_key();
        if (!key) return Returned();
        std::pair<std::size_t, std::size_t> counts;
        Returned fetched = fetch_row<Value>(*collection_, [&](auto use) {
            return backend_->read_siblings(*key, at_.at(), use,
                                           [&](const auto& summary) { counts = {summary.replies, summary.repaired}; });
        });
        if (fetched.ok()) std::tie(fetched->replies, fetched->repaired) = counts;
        return fetched;
    }

    template <class Key>
    Result<RemainingTtl> ttl_of(const std::optional<Key>& key) const {
        static_assert(Has<S, Capability::expires>,
                      "kvilt: this store does not support TTLs: add the policy conflict::Expiring. A ring needs "
                      "conflict::LastWriteWins, conflict::VectorClock or replication::LeaderFollower.");
        if (!key) return RemainingTtl();
        KVILT_TRY_ASSIGN(left, backend_->ttl(*key, at_.at()));
        if (!left) KVILT_TRY(check_exists());
        return left;
    }

    // ---- writing

    // Calls attempt(const Definition&): see Collection::write().
    template <class Attempt>
    std::invoke_result_t<Attempt&, const Definition&> write(RecordKind kind, Attempt attempt) {
        KVILT_TRY(prepare_write(kind));
        auto written = collection_->write(kind, attempt);
        if constexpr (may_be_in_transaction)
            if (!written.ok()) abort_with(written.error());
        return written;
    }

    // Like write(), for calls whose result is [[nodiscard]] even in a transaction. A unique index violation writes
    // nothing, so it does not abort the transaction: the caller may handle it and continue.
    template <class Attempt>
    Result<bool> write_conditionally(RecordKind kind, Attempt attempt) {
        KVILT_TRY(prepare_write(kind));
        Result<bool> written = collection_->write(kind, attempt);
        if constexpr (may_be_in_transaction)
            if (!written.ok() && written.error() != Errc::exists) abort_with(written.error());
        return written;
    }

    // Ends every call that may not have passed its options to the backend, because it found nothing to write.
    template <class Options>
    Result<void> honor_sync(const Options& options) {
        if (!options.sync) return {};
        KVILT_TRY(backend_.check()); // a callback may have closed the store
        return abort_on_error(detail::sync_unwritten(*backend_, collection_->rows()));
    }
    template <class Options>
    Result<bool> honor_sync(const Options& options, Result<bool> written) {
        if (options.sync && written.ok() && !*written) KVILT_TRY(honor_sync(options));
        return written;
    }

    // A failed write prevents its transaction from committing, even if the caller ignores the result.
    template <class Written>
    Written abort_on_error(Written written) const {
        if constexpr (may_be_in_transaction)
            if (!written.ok()) abort_with(written.error());
        return written;
    }

    // Precedes the calls that would write outside the transaction.
    Result<void> check_no_transaction([[maybe_unused]] const char* operation) const {
        if constexpr (may_be_in_transaction)
            if (first_error_ != nullptr) return abort_on_error(Result<void>(not_in_transaction(operation)));
        return {};
    }

    // Implements update() with a merge function. check_row(const Value&) returns an error to refuse the changed row.
    template <class Merge, class Change, class CheckRow>
    Result<bool> update_merged(Bytes key, Merge& merge, Change& change, const typename Traits::PutOptions& options,
                               CheckRow check_row) {
        if constexpr (detail::can_update_merged<BackendOf<S>, Value, Merge>()) {
            const auto decode = [&](Bytes bytes) -> Result<Value> {
                KVILT_TRY(backend_.check());
                return decode_row<Value>(*collection_, key, bytes);
            };
            const auto store = [&](const std::optional<Value>& row, const auto& replacing) ->
                typename Traits::WriteResult {
                    KVILT_TRY(backend_.check());
                    if (row) KVILT_TRY(check_row(*row));
                    return this->write(row ? RecordKind::put : RecordKind::tombstone, [&](const Definition& current) {
                        return row ? collections::put_value<S>(*backend_, *collection_, current, key, *row, replacing)
                                   : collections::erase_value(*backend_, current, key, replacing);
                    });
                };
            return honor_sync(options,
                              detail::update_merged<Value>(*backend_, key, merge, change, options, decode, store));
        } else {
            return false;
        }
    }

    // Implements clear() on a ring that cannot erase a range.
    Result<void> clear_ring(const typename Traits::EraseOptions& options) {
        static_assert(Provides<BackendOf<S>, Trait::embedded>,
                      "kvilt: a DualStore cannot clear a map or table, so clear it in both of its stores.");
        if (!options.context.empty())
            return failure(Errc::invalid_argument, "clear", "a context belongs to a single key: omit it");
        if (options.sync && !Provides<BackendOf<S>, Capability::syncs>) return detail::no_log_to_sync();
        KVILT_TRY(write(RecordKind::tombstone, [&](const Definition&) {
            return backend_->bulk().clear(prefix(row_prefix()), options.level);
        }));
        return honor_sync(options);
    }

    Result<std::uint64_t> migrate_rows() {
        KVILT_TRY(check_write());
        static_assert(!is_transaction<S>, "kvilt: migrate() makes many commits, so call it outside a transaction.");
        static_assert(
            !is_per_key_ring<S>,
            "kvilt: this ring cannot migrate all rows at once, because it has no compare-and-set. Each row is "
            "converted the next time it is written.");
        static_assert(Has<S, Capability::ordered_keys>,
                      "kvilt: the keys of this store are unordered, so it cannot find the rows of a single collection. "
                      "Use memtable::Art or remote::Etcd.");
        KVILT_TRY(check_no_transaction("migrate"));
        auto&& erased = collections::erase_type(*backend_);
        return convert_rows(erased, *collection_);
    }

    // Calls add(const Definition&) to add records of this kind to the batch. Any error poisons the batch, so that it
    // can no longer be applied.
    template <class Add>
    Result<void> add_to_batch(Batch& batch, RecordKind kind, Add add) const {
        static_assert(!is_snapshot<S> && !is_transaction<S>,
                      "kvilt: this collection is already bound to a snapshot or transaction: pass the map or table "
                      "itself to batch.in().");
        static_assert(Provides<BackendOf<S>, Capability::batches>,
                      "kvilt: this store does not support multi-key batches: write the keys one by one.");
        return detail::refuse_on_error(batch, [&]() -> Result<void> {
            KVILT_TRY(backend_.check());
            KVILT_TRY(check_no_transaction("add to batch"));
            KVILT_TRY_ASSIGN(current, collection_->for_batch(batch, kind, complete_batch<>));
            return add(*current);
        }());
    }

    // Call this from the callback of add_to_batch().
    Result<void> put_in_batch(Batch& batch, Bytes key, Bytes row, const typename Traits::PutOptions& options) const {
        KVILT_TRY(detail::check_options_in_batch(options));
        if constexpr (Provides<BackendOf<S>, Trait::deadlines>)
            if (options.has_deadline()) return detail::add_put(*backend_, batch, key, row, options);
        batch.add_row({.key = key, .cell = {.kind = RecordKind::put, .value = row}}, detail::identity_of(*backend_));
        return {};
    }

    // encode_key() returns the row key, or std::nullopt if the key is out of range.
    template <class EncodeKey>
    Result<void> erase_in_batch(Batch& batch, EncodeKey encode_key) const {
        return add_to_batch(batch, RecordKind::tombstone, [&](const Definition&) -> Result<void> {
            if (const auto key = encode_key())
                batch.add_row({.key = *key, .cell = {.kind = RecordKind::tombstone}}, detail::identity_of(*backend_));
            return {};
        });
    }

    // ---- rebinding to a transaction, snapshot or consistency level

    template <class Transaction>
    Rows<Value, typename ScopeOf<Transaction>::type> in_transaction(Transaction& transaction, const void* store,
                                                                    std::optional<Error>& first_error) const {
        static_assert(!is_snapshot<S>, "kvilt: a transaction reads from its own snapshot: pass the map or table itself "
                                       "to t.in(), not one that is bound to another snapshot.");
        auto backend = detail::BackendAccess::ref(transaction);
        if (backend.lifetime() != backend_.lifetime()) check_store(backend, store, "transaction");
        if (detail::CollectionAccess::upgrade_of(transaction) != nullptr) check_usable_in_migration(*collection_);
        return {std::move(backend), collection_, {}, &first_error};
    }

    template <class Backend, class Guard,
              class Scope = std::conditional_t<
                  std::same_as<Backend, BackendOf<S>> || !std::derived_from<Backend, BackendOf<S>>, S, Transaction<S>>>
    Rows<Value, SnapshotOf<Scope>> in_snapshot(const detail::BackendRef<Backend>& backend, const Guard& guard) const {
        static_assert(std::same_as<Backend, BackendOf<Scope>>,
                      "kvilt: this map or table belongs to a different type of store than the snapshot. For a snapshot "
                      "of a transaction, pass t.in(map).");
        if (backend.is_open()) check_store(backend, detail::identity_of(*backend), "snapshot");
        if constexpr (std::same_as<Backend, BackendOf<Scope>>)
            return {backend, collection_, {guard}};
        else
            std::unreachable();
    }

    template <ConsistencyLevel L>
    Rows at_level() const {
        static_assert(Has<S, Capability::replicated>,
                      "kvilt: only a ring has consistency levels, and this store has no replicas.");
        if constexpr (Has<S, Capability::replicated>) {
            static_assert(BackendOf<S>::offers(L),
                          "kvilt: the replication policy of this ring does not offer this consistency level.");
            return {backend_, collection_, {L}};
        } else {
            return *this;
        }
    }

    // Implements the converting constructors of Map and Table.
    template <class Other>
    static Rows from_same_store(const Rows<Value, Other>& other) {
        static_assert(std::same_as<S, Other> || !(is_snapshot<Other> || is_transaction<Other>),
                      "kvilt: only the result of t.in() on a Database converts to the map or table itself. For a "
                      "snapshot, or a transaction on another type of store, declare the parameter as auto.");
        static_assert(std::same_as<S, Other> || is_snapshot<Other> || is_transaction<Other>,
                      "kvilt: this map or table was opened in a different type of store: add that type as the last "
                      "template argument, as in kvilt::Map<Key, Value, MyStore>, or open it in a kvilt::Database.");
        if constexpr (std::same_as<S, Other>)
            return other;
        else
            std::unreachable();
    }

    detail::BackendRef<BackendOf<S>> backend_;
    std::shared_ptr<const Collection> collection_;
    [[KVILT_NO_UNIQUE_ADDRESS]] typename Traits::At at_;

private:
    [[KVILT_ALWAYS_INLINE]] Result<void> prepare_write([[maybe_unused]] RecordKind kind) {
        if constexpr (may_be_in_transaction && MayBeRemote<BackendOf<S>>)
            if (first_error_ != nullptr && collection_->program().is_shared) [[unlikely]]
                return abort_on_error(collections::reload_outside(*backend_, *collection_, kind));
        return {};
    }

    [[KVILT_COLD, KVILT_NOINLINE]] void abort_with(const Error& error) const {
        if (first_error_ != nullptr && backend_.is_open()) keep_first_error(*first_error_, error);
    }

    // Does not throw merely because another thread has closed the store of both.
    template <class Backend>
    void check_store(const detail::BackendRef<Backend>& other, const void* store, const char* scope) const {
        if (!backend_.is_open() && other.is_open()) detail::throw_handle_is_closed();
        if (store != detail::identity_of(*backend_)) throw_other_store(scope);
    }

    // Points into the Transaction, if there is one. Valid only while backend_ is open.
    [[KVILT_NO_UNIQUE_ADDRESS]] FirstError first_error_;
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
