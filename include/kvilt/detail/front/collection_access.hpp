// Binds a map or table to a transaction, snapshot, batch or bulk load, without including the collection's header.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>

#include <optional>

namespace kvilt::inline KVILT_ABI::detail {

template <class C>
concept IsCollection = requires { typename C::CollectionTag; };

// The result of t.in(): a Map or Table whose put() and erase() may go unchecked. It adds no data, so it can be sliced.
template <class Collection>
class InTransaction;

template <class T>
inline constexpr bool is_in_transaction = false;
template <class Collection>
inline constexpr bool is_in_transaction<InTransaction<Collection>> = true;

// A friend of Map and Table.
struct CollectionAccess {
    // `store` is the backend of the transaction's store. The first failed write is kept in `first_error`.
    template <class C, class Transaction>
    static auto in_transaction(const C& collection, Transaction& transaction, const void* store,
                               std::optional<Error>& first_error) {
        static_assert(IsCollection<C>, "kvilt: the argument of in() must be a kvilt::Map or a kvilt::Table.");
        using Bound = decltype(collection.rebind(collection.in_transaction(transaction, store, first_error)));
        return InTransaction<Bound>(collection.rebind(collection.in_transaction(transaction, store, first_error)));
    }

    template <class Transaction>
    static void* upgrade_of(const Transaction& transaction) noexcept {
        return transaction.state_->upgrade;
    }

    template <class C, class BackendRef, class Guard>
    static auto in_snapshot(const C& collection, const BackendRef& backend, const Guard& guard) {
        static_assert(IsCollection<C>, "kvilt: the argument of in() must be a kvilt::Map or a kvilt::Table.");
        return collection.rebind(collection.in_snapshot(backend, guard));
    }

    // Adds a row and its index entries to a bulk load. The table is empty, so there is no old row to read first.
    template <class Table, class Batch, class Row>
    static Result<void> load_row(const Table& table, Batch& batch, const Row& row) {
        return table.add_row(batch, row, {});
    }
    template <class Table>
    static Bytes row_prefix(const Table& table) {
        return table.row_prefix();
    }
    // Appends the key prefix and the constraint_name() of the table's primary key and of its unique indexes.
    template <class Table, class Pairs>
    static void list_constraints(const Table& table, Pairs& to) {
        if (table.collection_ == nullptr) return;
        const auto& entry = table.collection_->definition().entry;
        to.emplace_back(table.row_prefix(), constraint_name(entry, entry.key));
        for (const auto& index : entry.indexes)
            if (index.unique) to.emplace_back(entries_of_index(entry, index), constraint_name(entry, index.members));
    }
    template <class Table>
    static constexpr bool has_indexes = Table::indexed;
    template <class Table>
    static constexpr bool has_sequence = Table::has_sequence;
    template <class Table>
    static Result<void> raise_sequence(Table table, Bytes row_key) {
        return table.catch_up_sequence(row_key);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
