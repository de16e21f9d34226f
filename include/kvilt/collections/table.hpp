// Table, a named collection of structs with a primary key and optional secondary indexes.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/conversion.hpp>
#include <kvilt/collections/query.hpp>
#include <kvilt/collections/upgrade.hpp>
#include <kvilt/detail/collections/erase_query.hpp>
#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/rows.hpp>
#include <kvilt/detail/collections/schema/rename_and_drop.hpp>
#include <kvilt/detail/collections/table_arguments.hpp>
#include <kvilt/detail/collections/table_source.hpp>
#include <kvilt/detail/core/misuse.hpp>

#include <concepts>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// The primary template, which reports a compile-time error if the second template argument is not a PrimaryKey.
template <class Row, class Key, class... Rest>
class Table {
    static_assert(sizeof(Row) == 0, "kvilt: the second argument of a table is its key, as in "
                                    "kvilt::Table<Order, kvilt::PrimaryKey<&Order::id>>.");
};

/// A named collection of structs (rows) with a primary key and optional secondary indexes.
///
///     using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Index<&Order::status>>;
///     auto orders = Orders::open(store, "orders").value();
///
/// The PrimaryKey can be followed by AutoIncrement, by any number of Index and UniqueIndex arguments, and finally by
/// the store type, which open() deduces and which defaults to Database. Each write updates the row and its index
/// entries atomically. To use a table in a transaction, a snapshot or a batch, call `t.in(orders)`,
/// `snapshot.in(orders)` or `batch.in(orders)`. This class is unrelated to the `Table` policy of Store, which manages
/// SSTables.
///
/// **Keys.** Operations take the fields of the primary key as separate arguments, in order. Arguments are matched by
/// value, not by type, and an integer outside the range of its field matches no row. The store's size limits apply, but
/// up to 20 bytes of each key are reserved for the table's own use.
///
/// **Lifetime and thread safety.** A Table is a handle: copies are cheap and refer to the same data. It has the same
/// thread safety as its store and remains valid if the store is moved. Once the store is closed or destroyed,
/// operations on the table and its queries fail with Errc::closed.
///
/// **Errors.** Tables share the common read and write errors that are described in Map.
template <class Row, auto partition, auto... sort, class... Rest>
class Table<Row, PrimaryKey<partition, sort...>, Rest...>
    : PrimaryKey<partition, sort...>::template Of<Row>,
      detail::NeedsValueCodec<Row>,
      public detail::collections::Rows<Row, typename detail::collections::TableArguments<Rest...>::Store> {
    using Key = PrimaryKey<partition, sort...>;
    using S = typename detail::collections::TableArguments<Rest...>::Store;
    using Indexes = typename detail::collections::TableArguments<Rest...>::Indexes;
    using IndexSet = typename Indexes::template SetOf<Row>;
    using Rows = detail::collections::Rows<Row, S>;
    using Backend = detail::collections::BackendOf<S>;
    using Definition = detail::collections::Definition;
    using Members = std::tuple<detail::collections::TypeOf<partition>, detail::collections::TypeOf<sort>...>;
    template <auto member>
    using Argument = detail::collections::KeyArgument<detail::collections::TypeOf<member>>;
    template <class Store>
    using TableOf = typename Indexes::template TableOf<Row, Key, Store>;
    static constexpr bool indexed = Indexes::size != 0;
    static constexpr bool has_sequence = Indexes::has_sequence;
    using Id = detail::collections::TypeOf<partition>;
    static_assert(!has_sequence || (sizeof...(sort) == 0 && std::integral<Id> && !std::same_as<Id, bool>),
                  "kvilt: AutoIncrement needs a primary key that is a single integer field, as in "
                  "PrimaryKey<&Issue::id>.");
    using Rows::at_, Rows::backend_, Rows::collection_;

public:
    /// The row type.
    using RowType = Row;
    /// The store's options for puts: `sync`, plus `expires_in` and `expires_at` with TTLs, and `level` and `context` on
    /// a ring.
    using PutOptions = typename detail::collections::StoreTraits<S>::PutOptions;
    /// The store's options for erases. Unlike PutOptions, they never include a TTL.
    using EraseOptions = typename detail::collections::StoreTraits<S>::EraseOptions;
    /// The result of put() and erase(): `Result<WriteSummary>` on a ring, otherwise `Result<void>`.
    using WriteResult = typename detail::collections::StoreTraits<S>::WriteResult;

    // ---- opening

    /// Opens the table called `name` in `store`, creating it if necessary.
    ///
    /// Schema changes and the migrations in `functions` work as in Map::open(). A newly declared index is built before
    /// the call returns, and other processes can keep writing while it is built. An existing index that this type does
    /// not declare is still maintained by every write until you call drop_index(), or pass dropped_index() among the
    /// `functions`. A migration rebuilds the declared indexes whose entries it changes, and drops undeclared ones that
    /// are not unique. An index whose computed key has a different version is rebuilt, and so is an index that kvilt
    /// 0.13 or earlier built on a vector as a whole.
    ///
    /// If a migration fails, or the call returns one of the first five codes below, the table is left unchanged. In a
    /// remote store, an upgrade that is interrupted by a crash, Errc::unavailable or Errc::outcome_unknown keeps its
    /// progress, and the next call continues it.
    ///
    /// @retval Errc::incompatible The name belongs to a map or to a table with a different primary key, some rows
    ///     cannot be read as `Row`, a newer program has migrated the table, or an undeclared unique index would block
    ///     writes or be lost.
    /// @retval Errc::exists Existing rows violate a new unique index.
    /// @retval Errc::locked An index must be built or dropped or a migration run, but this process has the table open
    ///     with a different type or different indexes. In a remote store, also if the table's definition must change
    ///     while another version of the program is upgrading it.
    /// @retval Errc::invalid_argument A migration changed a row's primary key, a key or index field is not one of the
    ///     row's stored fields, two indexes have the same computed key name and version, or the call was made
    ///     inside a transaction on `store`.
    /// @retval Errc::read_only An index must be built, but the store is read-only or is a replica.
    /// @retval Errc::closed The store is closed.
    /// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
    ///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
    template <detail::collections::IsStore Store, class... Functions>
    [[nodiscard]] static Result<TableOf<Store>> open(Store& store, std::string_view name,
                                                     const Functions&... functions) {
        return open_or_create(store, name, true, functions...);
    }

    /// Opens the table called `name` like open(), but does not create it.
    ///
    /// `Row` may have any subset of the stored fields, which suits tools that work beside the main program.
    ///
    /// @retval Errc::not_found The store has no table with this name.
    /// @retval other The errors of open(): Errc::incompatible, Errc::exists, Errc::locked, Errc::invalid_argument,
    ///     Errc::read_only, Errc::closed, Errc::full, Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::outcome_unknown.
    template <class Store, class... Functions>
    [[nodiscard]] static Result<TableOf<Store>> open_existing(Store& store, std::string_view name,
                                                              const Functions&... functions) {
        return open_or_create(store, name, false, functions...);
    }

    /// Returns a declaration of the table called `name`, for upgrade() to open together with other collections.
    ///
    /// The arguments are the same as for open(), and are copied. The call does not access any store.
    template <class... Functions>
    [[nodiscard]] static Declared<Table, Functions...> declare(std::string_view name, const Functions&... functions) {
        return Declared<Table, Functions...>(name, functions...);
    }

    /// Converts between a table type that omits its store type and one that names Database explicitly.
    ///
    /// Converting from a table with different indexes or a different store type is a compile-time error.
    template <class... Other>
    Table(const Table<Row, Key, Other...>& other) // NOLINT: the two types are equivalent
        : Table(std::in_place, Rows::from_same_store(other)) {
        static_assert(
            std::same_as<Indexes, typename detail::collections::TableArguments<Other...>::Indexes>,
            "kvilt: these two table types have different indexes. Call open() on the type that you want to use.");
    }

    // ---- writing

    /// Inserts a new row. Unlike put(), it never replaces one. A ring needs leaders for this.
    ///
    /// Without AutoIncrement, the row keeps its primary key, and the result has no value. The rest of this description
    /// applies to a table with AutoIncrement, which stores the row under a new id and returns that id:
    ///
    ///     const auto id = issues.insert({.title = "Crash on startup"}).value();
    ///
    /// Ids start at 1, and each is greater than every id that the table held before the call, including ids that were
    /// passed to put() and ids of rows that were erased or have expired. An id can be assigned again only if its row
    /// was not synced and is lost in a crash. Dropping the table resets the sequence.
    ///
    /// In a transaction, the id is reserved at once, as in PostgreSQL, so concurrent inserts do not conflict. Ids may
    /// then have gaps, because a transaction that is rolled back or retried does not return its ids, and a process does
    /// not return those that it has reserved in advance. Rows may also commit in a different order than their ids.
    /// Only a transaction that first puts a row with an id beyond the sequence conflicts with other inserts.
    ///
    /// In a remote store, a client also reserves ids in advance outside transactions, after 64 inserts in a row or when
    /// inserts run concurrently, and a call that fails may leave a gap. A client that has lost a race for the sequence
    /// uses its reserved ids for up to a minute, even if the table has held greater ones. It skips the ids that any
    /// client has passed to put() before the call. In a remote transaction, "before the call" means before the
    /// transaction's first read.
    ///
    /// Compared with put(), the call costs two more point lookups, a seek in each shard and one more record in the log.
    /// In a remote store, it takes two round trips with a reserved id, and otherwise three, or four in a transaction.
    ///
    /// @retval Errc::invalid_argument The row's id is not 0. To choose the id yourself, call put_if_absent().
    /// @retval Errc::exists The row would violate the primary key or a unique index; violates() tells which. An
    ///     enclosing transaction can still commit.
    /// @retval Errc::conflict Behind a connection pooler, the enclosing transaction has read data that has since
    ///     changed. transact() retries.
    /// @retval Errc::full The table has held the largest value of the id's type, or the disk is full.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<std::conditional_t<has_sequence, Id, void>> insert(Row row, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        if constexpr (has_sequence) {
            KVILT_TRY(this->write_conditionally(
                RecordKind::put, [&](const Definition& current) { return insert_row(current, row, options); }));
            return row.*partition;
        } else {
            KVILT_TRY_ASSIGN(is_new, put_if_absent(row, options));
            if (is_new) return {};
            return detail::collections::duplicate_key(collection_->definition().entry,
                                                      Bytes(key_of(row)).substr(collection_->rows().size()));
        }
    }

    /// Inserts `row`, replacing any row with the same primary key, and updates the indexes.
    ///
    /// If the table has indexes, the old row is read first so that its index entries can be removed.
    ///
    /// In a transaction, it is safe to ignore the result: if the call fails, transact() commits nothing and returns the
    /// error. To recover from a unique index violation and still commit, use put_if_absent() or update() instead.
    ///
    /// @retval Errc::exists The row would violate a unique index.
    /// @retval Errc::invalid_argument The table has AutoIncrement and the row's id is 0. Call insert().
    /// @retval Errc::conflict On a ring, `options.context` is missing or out of date (conflict::Version), or refers to
    ///     a write that never happened (vector clocks). Fetch the key again.
    /// @retval Errc::siblings On a ring with vector clocks, the key already has the maximum number of siblings.
    /// @retval Errc::clock_ahead On a ring, the write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] WriteResult put(const Row& row, const PutOptions& options = {}) { return put_row(row, options); }

    /// Atomically inserts `row` unless a row with the same primary key exists. A ring needs leaders for this.
    ///
    /// @return true if the row was inserted; false if the key already exists.
    /// @retval Errc::exists The row would violate a unique index. An enclosing transaction can still commit.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<bool> put_if_absent(const Row& row, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        detail::collections::NeedsOneStore<S>();
        if constexpr (has_sequence) KVILT_TRY(check_has_id(row));
        const std::string key = key_of(row);
        const auto create = [&](std::optional<Row>& old) {
            if (old) return false;
            old = row;
            return true;
        };
        const auto attempt = [&](const Definition& current) -> Result<bool> {
            if constexpr (detail::collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current)) {
                    KVILT_TRY(indexes().prefetch(*backend_, row, key));
                    return indexes().change_row(*backend_, current, key, options, false, create);
                }
            return detail::collections::swap_value(*backend_, current, key, std::nullopt, Bytes(current.encode(row)),
                                                   options);
        };
        return this->honor_sync(options, this->write_conditionally(RecordKind::put, attempt));
    }

    /// Atomically reads, modifies and writes back a row, and updates the indexes. A ring needs leaders for this.
    ///
    ///     orders.update("ann", 7, [](Order& order) { order.cents += 5; });
    ///
    /// `change` follows the same rules as in Map::update(), and may be called more than once.
    ///
    /// @return true if the row was written or erased; false if it stayed absent or `change` returned false.
    /// @retval Errc::invalid_argument `change` modified the primary key. Erase the row and insert a new one instead.
    /// @retval Errc::exists The modified row would violate a unique index. An enclosing transaction can still commit.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class Change>
    [[nodiscard]] Result<bool> update(Argument<partition> first, Argument<sort>... rest, Change&& change,
                                      const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return update_row(RecordKind::put, find_key(first, rest...), options, change);
    }

    /// Reads, modifies and writes back a row on a ring with `conflict::VectorClock`.
    ///
    /// `merge` turns the row's siblings into one row first. The arguments and the cost are as in Writes::update().
    ///
    /// @return true if the row was written or erased; false if it stayed absent or `change` returned false.
    /// @retval Errc::invalid_argument `merge` or `change` modified the primary key.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class Merge, class Change>
        requires(!std::convertible_to<Change, PutOptions>)
    [[nodiscard]] Result<bool> update(Argument<partition> first, Argument<sort>... rest, Merge&& merge, Change&& change,
                                      const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        const std::optional<std::string> key = find_key(first, rest...);
        if (!key) return this->honor_sync(options, false);
        return this->update_merged(*key, merge, change, options, [&](const Row& row) { return check_key(row, *key); });
    }

    /// Updates a row like update(), and returns a copy of the new row.
    ///
    /// @return The row that this call wrote, or an empty optional if it wrote nothing or erased the row.
    /// @retval Errc::invalid_argument `change` modified the primary key. Erase the row and insert a new one instead.
    /// @retval Errc::exists The modified row would violate a unique index. An enclosing transaction can still commit.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class Change>
    [[nodiscard]] Result<std::optional<Row>> update_and_get(Argument<partition> first, Argument<sort>... rest,
                                                            Change&& change, const PutOptions& options = {}) {
        std::optional<Row> written;
        KVILT_TRY(update(first, rest..., detail::copying_result(change, written), options));
        return written;
    }

    /// Removes a row and its index entries. Erasing a row that does not exist is not an error.
    ///
    /// In a transaction, it is safe to ignore the result, as with put().
    ///
    /// @retval Errc::conflict On a ring with conflict::Version or vector clocks, `options.context` is missing or does
    ///     not match the stored version. Fetch the key again.
    /// @retval Errc::clock_ahead On a ring, the write's timestamp is more than `drift_max` ahead of a node's clock.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] WriteResult erase(Argument<partition> first, Argument<sort>... rest,
                                    const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return erase_row(find_key(first, rest...), options);
    }

    /// Removes the rows that a query selects: `readings.erase(readings.query("attic").less_than(day))`.
    ///
    /// If the table has no indexes and the query has no limit, this writes a range tombstone, and the cost does not
    /// depend on the number of rows. Otherwise the rows are erased in batches, or one at a time inside a transaction; a
    /// row that another thread changes so that it no longer matches the query is kept. A ring needs leaders for this.
    ///
    /// @retval Errc::invalid_argument The query belongs to a different table, to a snapshot or to a different
    ///     transaction, or it has an invalid page token.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    template <class Source, class Entry, class Keys, std::size_t named>
    [[nodiscard]] Result<void> erase(const Query<Source, Entry, Keys, named>& rows, const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        detail::collections::NeedsOneStore<S>();
        KVILT_TRY_ASSIGN(plain, detail::collections::without_level(options));
        KVILT_TRY(catch_up_sequence());
        KVILT_TRY(
            this->abort_on_error(detail::collections::QueryEraser<S>(*backend_, *collection_)
                                     .erase(rows, plain, indexes(), [this](const Row& row) { return key_of(row); })));
        return this->honor_sync(options);
    }

    /// Atomically removes all rows and index entries.
    ///
    /// Outside a transaction, the cost does not depend on the number of rows. A ring erases the rows one at a time,
    /// which is atomic only on presets::Mirrored: see Map::clear().
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<void> clear(const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        if constexpr (detail::collections::Has<S, Capability::replicated> &&
                      !detail::collections::CommitsRows<Backend>) {
            return this->clear_ring(options);
        } else {
            if constexpr (detail::collections::Has<S, Capability::replicated> &&
                          !detail::collections::Has<S, Capability::range_erase>) {
                KVILT_TRY_ASSIGN(current, collection_->writable(RecordKind::tombstone));
                if (!IndexSet::has_entries(*current)) return this->clear_ring(options);
            }
            KVILT_TRY_ASSIGN(plain, detail::collections::without_level(options));
            KVILT_TRY(catch_up_sequence());
            KVILT_TRY(this->write(RecordKind::tombstone, [&](const Definition& current) {
                return indexes().template clear<S>(*backend_, current, plain);
            }));
            return this->honor_sync(options);
        }
    }

    /// Atomically removes a row and returns it. A ring needs leaders for this.
    ///
    /// If several threads take the same row at once, only one of them receives it.
    ///
    /// @return The removed row, or an empty optional if it was absent.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<std::optional<Row>> take(Argument<partition> first, Argument<sort>... rest,
                                                  const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        std::optional<Row> taken;
        const auto take_row = [&](std::optional<Row>& row) { taken = std::exchange(row, std::nullopt); };
        KVILT_TRY(update_row(RecordKind::tombstone, find_key(first, rest...), options, take_row));
        return taken;
    }

    /// Rewrites rows that were stored with an older schema. See Map::migrate().
    ///
    /// @return The number of rows rewritten.
    /// @retval Errc::locked This process also has the table open with a different type.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<std::uint64_t> migrate() { return this->migrate_rows(); }

    /// Drops an index that this program no longer declares, and erases its entries: `orders.drop_index({"status"})`.
    ///
    /// An index that this table type declares is never dropped. Other processes that use the index get
    /// Errc::incompatible until they reopen the table, which rebuilds the index. The cost does not depend on
    /// the number of rows. If it is interrupted by a crash, the next open() of a table type with indexes erases the
    /// remaining entries. In a remote store, the call also drops an unfinished index whose builder has died.
    ///
    /// @param fields The names of the indexed fields or computed keys, in order.
    /// @return true if the index was dropped; false if there was no such index.
    /// @retval Errc::locked This process also has the table open with a different type or different indexes, or a
    ///     migration or index build is in progress.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map): Errc::invalid_argument, Errc::incompatible, Errc::locked,
    ///     Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::invalid_option,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<bool> drop_index(std::initializer_list<std::string_view> fields) {
        KVILT_TRY(this->check_write());
        static_assert(
            detail::collections::CommitsRows<Backend> && !detail::collections::is_transaction<S> &&
                detail::collections::Has<S, Capability::ordered_keys>,
            "kvilt: drop_index() needs a store that supports indexes, and cannot be called in a transaction.");
        KVILT_TRY(this->check_no_transaction("drop index"));
        auto&& erased = detail::collections::erase_type(*backend_);
        return detail::collections::drop_index(*collection_, fields,
                                               {.backend = &erased, .erase = detail::collections::erase_number<>});
    }

    /// Returns whether `error` reports a duplicate in this table's unique index or primary key on exactly `members`.
    ///
    ///     if (!added.ok() && users.violates<&User::email>(added.error())) ...
    ///
    /// Any other fields are a compile-time error. The call does not access the store. See also Error::constraint.
    template <auto... members>
    [[nodiscard]] bool violates(const Error& error) const {
        using Unique = UniqueIndex<members...>;
        static_assert(
            Indexes::template contains<Unique> || std::same_as<Unique, UniqueIndex<partition, sort...>>,
            "kvilt: violates() takes the fields of one of this table's unique indexes, or of its primary key.");
        std::string fields;
        Unique::template append_schema_text<Row>(fields);
        return collection_ != nullptr &&
               error.constraint == detail::collections::constraint_name(collection_->definition().entry, fields);
    }

    // ---- reading

    /// Returns the row with the given primary key, or an empty optional if there is none. Costs one point lookup.
    ///
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent rows. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<std::optional<Row>> get(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(this->check());
        return this->read_value(find_key(first, rest...));
    }

    /// Looks up every primary key in the range `keys`, like Map::get_many().
    ///
    /// Pass composite keys as tuples: `orders.get_many({{"ann", 7}, {"bob", 2}})`.
    ///
    /// @return One element per key, in the same order. The element is empty if the row is absent.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent rows. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class Keys = std::initializer_list<typename detail::collections::BracedBound<Members, 0>::type>>
    [[nodiscard]] Result<std::vector<std::optional<Row>>> get_many(const Keys& keys) const {
        KVILT_TRY(this->check());
        return this->read_values(keys, [this](const auto& key) {
            if constexpr (sizeof...(sort) == 0)
                return this->find_key(key);
            else
                return std::apply([this](const auto&... members) { return this->find_key(members...); }, key);
        });
    }

    /// Returns all concurrent rows with the given key on a ring, together with their causal context. See Map::fetch().
    ///
    /// @return A Result that holds a `Fetched<Row>`.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] auto fetch(Argument<partition> first, Argument<sort>... rest) const {
        return this->fetch_values([&] { return find_key(first, rest...); });
    }

    /// Returns true if a row with the given primary key exists. Costs one point lookup and does not decode the row.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    [[nodiscard]] Result<bool> contains(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(this->check());
        return this->has_row(find_key(first, rest...));
    }

    /// Returns the remaining time to live (TTL) of a row.
    ///
    /// @return The time until the row expires, `forever` if it has no TTL, or an empty optional if it is absent.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::unavailable,
    ///     Errc::history_unavailable.
    [[nodiscard]] Result<ext::RemainingTtl> ttl(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(this->check());
        return this->ttl_of(find_key(first, rest...));
    }

    /// Returns a ScanRange over all rows in primary key order: `for (const Order& order : orders.scan()) ...`
    ///
    /// The scan sees the table as it was at the time of this call, except on a ring, where each page is read
    /// separately. Errors are reported when the range is read; see ScanRange::for_each().
    [[nodiscard]] auto scan() const {
        static_cast<void>(sizeof(this->check()));
        static_assert(detail::collections::ordered<S>,
                      "kvilt: this store's partitions are unordered, so its tables support queries but not full scans. "
                      "Use an ordered memtable, and wrap a hashing partition policy, as in "
                      "partition::ScatterGather<partition::Ring<>>.");
        return detail::make_scan_range<void, Row>(backend_.lifetime(), [this] {
            auto& backend = backend_.checked(detail::collections::read_access<S>);
            return detail::collections::UpgradingCursor(
                detail::collections::scan_all(backend, prefix(indexes().rows()), at_.at()), collection_, backend,
                at_.at());
        });
    }

    /// Returns a Query over the rows whose primary keys start with the fields in `named`: `orders.query("ann")`.
    ///
    /// If the store's partitions are unordered, you must give at least the partition key. Nothing is read until the
    /// query is run.
    template <class... Named>
    [[nodiscard]] auto query(const Named&... named) const {
        static_cast<void>(sizeof(this->check()));
        static_assert(
            detail::collections::Has<S, Capability::ordered_keys>,
            "kvilt: table queries need ordered keys, and this store is unordered. Use memtable::Art or remote::Etcd.");
        constexpr bool all = detail::collections::needs_order<S, sizeof...(Named) == 0>();
        return detail::collections::make_query<Row, Members>(
            detail::collections::TableSource<S, all>{backend_, at_, collection_}, this->row_prefix(), named...);
    }

    /// Returns the number of rows, like `query().count()`. At worst, this reads every row.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<std::uint64_t> count() const { return query().count(); }

    /// Returns a Query that uses a secondary index: `orders.by<&Order::status>("open")`.
    ///
    /// The template arguments select the index by its leading fields, and `named` gives values for some or all of them,
    /// as in query(). Conditions added to the query apply to the next field of the index or, after the last one, to the
    /// primary key. With no values, `by<&Order::status>()` returns all rows sorted by status.
    ///
    /// If several indexes start with these fields, an index on exactly these fields is preferred, and otherwise the
    /// first one. A value or condition for a further field is then a compile-time error, unless you name that field
    /// too.
    ///
    /// For a multi-valued field (see Index), values and conditions apply to its elements, so rows in which that field
    /// is empty never match. If that field is not the first, the query must have a value or a condition for it.
    /// Otherwise it does not compile, or fails with Errc::invalid_argument when it is run.
    ///
    /// The query reads the index entries from one shard, and then fetches the rows in batches. With a value for each
    /// field of a UniqueIndex, it costs two point lookups. The value for an optional field must then not be a
    /// `std::optional` itself.
    template <auto... members, class... Named>
        requires(sizeof...(members) != 0)
    [[nodiscard]] auto by(const Named&... named) const {
        return query_index<Index<members...>, false>(named...);
    }
    /// Returns a Query that uses a secondary index, without needing the `template` keyword in generic code.
    ///
    ///     t.in(orders).by(kvilt::Index<&Order::status>(), "open")
    ///
    /// If the table has an index on exactly these fields, the query accepts conditions even if other indexes start with
    /// the same fields.
    template <class Index, class... Named>
        requires detail::collections::is_index<Index>
    [[nodiscard]] auto by(Index, const Named&... named) const {
        return query_index<Index, true>(named...);
    }

    /// Estimates how many bytes the rows and their declared indexes take, without scanning. See
    /// Maintenance::approximate_size().
    ///
    /// The result describes the store's current files and memtables, even if this handle reads from a snapshot.
    ///
    /// @retval Errc::invalid_argument The store is a Database that wraps a remote store.
    /// @retval Errc::io An SSTable could not be read.
    /// @retval Errc::corruption An SSTable is damaged.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::uint64_t> approximate_size() const {
        KVILT_TRY(this->check());
        KVILT_TRY(this->check_exists());
        KVILT_TRY_ASSIGN(bytes, detail::approximate_size(*backend_, prefix(collection_->rows())));
        for (const std::string& index : collection_->index_prefixes()) {
            KVILT_TRY_ASSIGN(in_index, detail::approximate_size(*backend_, prefix(index)));
            bytes += in_index;
        }
        return bytes;
    }

    /// Returns a handle to this table that reads at the given consistency level on a ring. See Map::at().
    template <ConsistencyLevel L>
    [[nodiscard]] Table at(level::Tag<L>) const {
        return rebind(this->template at_level<L>());
    }

    /// Decodes the changes that one commit from a change feed made to this table. See `<kvilt/change_feed.hpp>`.
    ///
    /// Calls `visit(key, std::optional<Row>)` for each change, where `key` is a `std::tuple` of the primary key fields
    /// and an empty optional means that the row was erased. Expiry times, erased ranges, drops and renames are
    /// reported as in Map::visit_changes(), and `visit` can likewise return a `Result<void>`.
    ///
    /// @retval Errc::invalid_argument The commit erased a range, but `visit` does not accept an ErasedRows.
    /// @retval Errc::history_unavailable The table was dropped or renamed (see Map::visit_changes()), or a row has an
    ///     old schema that this program can no longer convert. Reopen the table and copy the store again.
    /// @retval Errc::not_found The table's name now refers to another collection, or to none. Reopen the table.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class Commit, class Visitor>
    [[nodiscard]] Result<void> visit_changes(const Commit& commit, Visitor visit) const {
        KVILT_TRY(this->check());
        return detail::collections::visit_rows<Members, Row>(commit, {indexes().rows(), 2, collection_.get()}, visit);
    }

    /// Reads the whole table and checks that the rows and indexes are consistent. A ring needs leaders for this.
    ///
    /// Every row must be stored under its own primary key and have its entries in each index, and no index may have
    /// extra entries.
    ///
    /// @return The number of rows.
    /// @retval Errc::corruption The rows and the indexes disagree.
    /// @retval Errc::incompatible An index has been dropped, or is newer than the snapshot being read.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<std::uint64_t> verify() const {
        KVILT_TRY(this->check());
        detail::collections::NeedsOneStore<S>();
        static_assert(detail::collections::Has<S, Capability::ordered_keys>,
                      "kvilt: verify() needs ordered keys to find a table's rows, and this store is unordered. Use "
                      "memtable::Art or remote::Etcd.");
        for (std::size_t position = 0; position != Indexes::size; ++position)
            KVILT_TRY(detail::collections::check_index_at<S>(*backend_, at_, *collection_, position));
        Result<std::uint64_t> rows =
            indexes().verify(*backend_, at_.pin(*backend_), [this](const Row& row) { return key_of(row); });
        KVILT_TRY(this->check());
        KVILT_TRY(this->check_exists());
        if constexpr (!detail::collections::is_snapshot<S>) // another process may have dropped or replaced an index
            for (std::size_t position = 0; position != Indexes::size; ++position)
                KVILT_TRY(detail::collections::check_index(*backend_, *collection_, position, {}));
        return rows;
    }

    /// @cond
    explicit Table(...) = delete; // kvilt: call open(store, name).value(), or use a std::optional until then
    template <class T>
    Table(const Result<T>&) = delete; // kvilt: open() returns a Result, so add .value()
    KVILT_REFUSE(static auto open(KVILT_ANY_ARGUMENTS),
                 "open() takes a store and the name of the table, as in open(store, \"name\"). If the store is in a "
                 "Result or behind a pointer, pass *store. A transaction or a snapshot uses a collection that is "
                 "already open, through in().")
    KVILT_MISUSE(put, "put() needs a table that is not const, and takes one row, which contains its key, and then any "
                      "options, as in put(row, {.sync = true}). In a transaction, call t.in(table).put(row).")
    KVILT_MISUSED_OPTIONS(detail::AnyArgument)
    KVILT_MISUSE(erase, "erase() needs a table that is not const, and takes either a value for each field of the "
                        "primary key, or a query.")
    KVILT_MISUSE(by, "by() takes the indexed fields as template arguments, as in by<&Order::status>(status).")
    KVILT_MISUSE(scan,
                 "scan() reads everything and takes no arguments. To select keys, call query().between(low, high) "
                 "or query().prefix(text).")
    KVILT_MISUSE(count, "count() counts everything and takes no arguments. Call contains(key), or count() of a query.")
    KVILT_MISUSE(at, "at() takes a consistency level, such as kvilt::level::one. To look up a key, call get(key).")
    /// @endcond

private:
    template <class, class, class...>
    friend class Table;
    friend class BatchWriter<Table>;
    friend struct detail::CollectionAccess;
    template <class, class...>
    friend class Declared;

    using Stored = Row;
    using Entries = std::conditional_t<indexed, IndexSet, detail::collections::NoIndexes>;

    Table(std::in_place_t, Rows&& rows) : Rows(std::move(rows)) {}

    IndexSet indexes() const noexcept { return IndexSet(*collection_); }

    template <class Scope>
    static TableOf<Scope> rebind(detail::collections::Rows<Row, Scope>&& rows) {
        return {std::in_place, std::move(rows)};
    }

    // The return type is deduced, so that these assertions are the first errors that the compiler reports.
    template <class Store>
    static auto check_store_type() {
        static_assert(!indexed || detail::collections::Has<Store, Capability::ordered_keys>,
                      "kvilt: secondary indexes need ordered keys, and this store is unordered. Use memtable::Art or "
                      "remote::Etcd.");
        static_assert(!indexed || !detail::collections::is_per_key_ring<Store>,
                      "kvilt: tables on this ring cannot have indexes, because it cannot write several keys "
                      "atomically. Use presets::Mirrored, or presets::DynamoDb for indexes within a partition key.");
        if constexpr (detail::collections::Has<Store, ext::Trait::partition_commits>) {
            static_assert(Indexes::template are_local<partition>,
                          "kvilt: a partitioned ring has only local indexes, so each index must start with the "
                          "partition key, as in Index<&Order::customer, &Order::total>. For table-wide indexes, use "
                          "presets::Mirrored.");
            static_assert(!has_sequence, "kvilt: a partitioned ring has no AutoIncrement, because its sequence would "
                                         "span all partition keys. Use random ids, or presets::Mirrored.");
            static_assert(!indexed || detail::collections::Has<Store, Capability::linearizable>,
                          "kvilt: a partitioned ring with Ack::async cannot have indexes, because a failover could "
                          "lose the entries of an index build. Use Ack::majority, as presets::DynamoDb does.");
            if constexpr (detail::collections::Has<Store, ext::Trait::embedded>)
                static_assert(!indexed || !detail::collections::BackendOf<Store>::Ring::Partition::Map::ordered,
                              "kvilt: a ring with partition::Range cannot keep index entries with their rows. Use "
                              "partition::Slots or partition::Ring, as presets::DynamoDb does.");
        }
        static_cast<void>(detail::collections::CanHoldCollections<Store>());
        static_assert(!indexed || detail::collections::Has<Store, Capability::replicated> ||
                          detail::collections::CommitsRows<detail::collections::BackendOf<Store>>,
                      "kvilt: this store cannot write a row and its index entries atomically. Open the table without "
                      "indexes, or use a different store.");
        static_assert(
            !has_sequence || (detail::collections::CommitsRows<detail::collections::BackendOf<Store>> &&
                              detail::collections::Has<Store, Capability::ordered_keys>),
            "kvilt: AutoIncrement needs ordered keys and multi-key commits, and this store lacks one of them. "
            "Use random ids instead, or a store that supports indexes.");
    }

    static Result<detail::collections::Declaration> describe(std::string_view name) {
        KVILT_TRY_ASSIGN(program, Indexes::template declare<Row, Key>(name));
        detail::codec::Part<Row>::write_schema(program.type);
        program.has_sequence = has_sequence;
        return program;
    }

    template <class Store, class... Functions>
    static Result<TableOf<Store>> open_or_create(Store& store, std::string_view name, bool creates,
                                                 const Functions&... functions) {
        check_store_type<Store>();
        KVILT_TRY_ASSIGN(program, describe(name));
        KVILT_TRY_ASSIGN(opened, detail::collections::open_collection<Row, Entries>(store, std::move(program), creates,
                                                                                    functions...));
        return rebind<Store>({detail::BackendAccess::ref(store), std::move(opened)});
    }

    // Implements by(). `names_index` is true if the caller has passed an index rather than some leading fields.
    template <class Wanted, bool names_index, class... Named>
    auto query_index(const Named&... named) const {
        static_cast<void>(sizeof(this->check()));
        constexpr std::size_t values = sizeof...(Named);
        constexpr detail::collections::IndexChoice choice = Indexes::template choose<Wanted>(values);
        constexpr bool ambiguous = choice.candidates > 1 && !(names_index && choice.exact);
        static_assert(choice.matching != 0, "kvilt: this table has no index that starts with these fields. Declare "
                                            "one, such as kvilt::Index<&Order::status>.");
        static_assert(choice.matching == 0 || choice.candidates != 0,
                      "kvilt: this query specifies more fields than the index has.");
        static_assert(choice.candidates == 0 || choice.found,
                      "kvilt: this query would miss the rows in which the index's vector or set is empty. Declare an "
                      "index without that field, or name the field in by<...>() and give it a value or a condition.");
        static_assert(!ambiguous || values <= Wanted::size,
                      "kvilt: several indexes start with these fields. Name a field for each value in by<...>().");
        if constexpr (choice.found) {
            using Chosen = typename Indexes::template At<choice.position>;
            constexpr bool all = detail::collections::needs_order<S, values == 0>();
            constexpr bool repeats_rows = Chosen::multi_valued && values == Chosen::list_position();
            constexpr bool one_entry = Chosen::template names_one_entry<Named...>();
            using Plain =
                std::conditional_t<repeats_rows, detail::collections::TableSource<S, all, Chosen, false, Row, Key>,
                                   detail::collections::TableSource<S, all, Chosen, one_entry>>;
            using Source = std::conditional_t<
                ambiguous && values == Wanted::size, detail::collections::WithoutConditions<Plain>,
                std::conditional_t<repeats_rows && values != 0, detail::collections::WithCondition<Plain>, Plain>>;
            return detail::collections::make_query<Row, typename Chosen::template Members<partition, sort...>>(
                Source{Plain{backend_, at_, collection_, choice.position}},
                collection_ ? Bytes(indexes().prefix(choice.position)) : this->row_prefix(), named...);
        }
    }

    // Returns the row's key in the store, or nothing if an argument is outside the range of its field.
    std::optional<std::string> find_key(const Argument<partition>& first, const Argument<sort>&... rest) const {
        std::optional<std::string> key(std::in_place);
        key->reserve(63); // most keys then allocate once
        key->append(collection_->rows());
        if (!detail::collections::append_row_key(*key, first, rest...)) key.reset();
        return key;
    }
    std::string key_of(const Row& row) const { return *find_key(row.*partition, row.*sort...); }

    // The functions below maintain indexes only if the backend supports conditional batches (CommitsRows). Other
    // backends never write to an indexed table: either open() has rejected the indexes, or the table's definition
    // rejects all writes.
    WriteResult put_row(const Row& row, const PutOptions& options) {
        KVILT_TRY(this->check_write());
        if constexpr (has_sequence) KVILT_TRY(check_has_id(row));
        const std::string key = key_of(row);
        return this->write(RecordKind::put, [&](const Definition& current) -> WriteResult {
            if constexpr (detail::collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current)) {
                    const auto replace = [&](std::optional<Row>& old) {
                        old = row;
                        return true;
                    };
                    KVILT_TRY(indexes().prefetch(*backend_, row, key));
                    KVILT_TRY(indexes().change_row(*backend_, current, key, options, false, replace));
                    return detail::collections::committed(*backend_, options);
                }
            if constexpr (indexed)
                std::unreachable();
            else
                return detail::collections::put_value<S>(*backend_, *collection_, current, key, row, options);
        });
    }

    // Without this check, each put() of a row whose id was never set would silently replace the previous one.
    Result<void> check_has_id(const Row& row) {
        if (row.*partition != 0) return {};
        return this->abort_on_error(Result<void>(
            failure(Errc::invalid_argument, "put", "the row's id is 0: call insert() to assign it a new id")));
    }

    // On success, `row` has its new id. Otherwise it is unchanged, so that the call can be retried.
    Result<bool> insert_row(const Definition& current, Row& row, const PutOptions& options) {
        if (row.*partition != 0)
            return failure(Errc::invalid_argument, "insert",
                           "the row already has an id: set it to 0 to get a new one, or call put_if_absent()");
        for (std::size_t losses = 0;; ++losses) {
            auto sequence = indexes().sequence_in(*backend_, current);
            KVILT_TRY_ASSIGN(id, sequence.template choose<Id>(losses));
            const std::string key = *find_key(id);
            const auto create = [&](std::optional<Row>& old) {
                if (old) return false;
                old.emplace(row).*partition = id;
                return true;
            };
            KVILT_TRY(indexes().prefetch(*backend_, row, key));
            KVILT_TRY_ASSIGN(written, indexes().change_row(*backend_, current, key, options, false, create, &sequence));
            if (!written) {
                sequence.note_taken();
                continue;
            }
            row.*partition = id;
            return true;
        }
    }

    // Must precede a range erase or a bulk load: see IdSequence.
    Result<void> catch_up_sequence(Bytes row_key = {}) {
        if constexpr (has_sequence ||
                      (sizeof...(sort) == 0 && std::integral<Id> && detail::collections::CommitsRows<Backend> &&
                       ext::Provides<Backend, Capability::ordered_keys>))
            return this->write(RecordKind::tombstone, [&](const Definition& current) -> Result<void> {
                if (!has_sequence && !current.has_unknown_sequence) return {};
                return detail::collections::IdSequence<Backend>(*backend_, *collection_, current).catch_up(row_key);
            });
        else
            return {};
    }

    WriteResult erase_row(const std::optional<std::string>& key, const EraseOptions& options) {
        if (!key) {
            KVILT_TRY(this->honor_sync(options));
            return {};
        }
        return this->write(RecordKind::tombstone, [&](const Definition& current) -> WriteResult {
            if constexpr (detail::collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current)) {
                    const auto remove = [](std::optional<Row>& row) {
                        return std::exchange(row, std::nullopt).has_value();
                    };
                    KVILT_TRY(this->honor_sync(options,
                                               indexes().change_row(*backend_, current, *key, options, true, remove)));
                    return detail::collections::committed(*backend_, options);
                }
            return detail::collections::erase_value(*backend_, current, *key, options);
        });
    }

    Result<void> check_key(const Row& updated, const std::string& key) const {
        if (key_of(updated) == key) return {};
        return failure(Errc::invalid_argument, "update",
                       "the function changed the row's primary key: erase the row and put a new one instead");
    }

    template <class Options, class Change>
    Result<bool> update_row(RecordKind kind, const std::optional<std::string>& key, const Options& options,
                            Change& change) {
        detail::collections::NeedsOneStore<S>();
        if (!key) return this->honor_sync(options, false);
        const auto checked = [&](std::optional<Row>& row) -> Result<bool> {
            const bool present = row.has_value();
            const bool writes = detail::run_change(change, row);
            KVILT_TRY(backend_.check()); // `change` may have closed the store
            if (!writes || (!present && !row)) return false;
            if (row) KVILT_TRY(check_key(*row, *key));
            return true;
        };
        const auto attempt = [&](const Definition& current) -> Result<bool> {
            if constexpr (detail::collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current))
                    return indexes().change_row(*backend_, current, *key, options, true, checked);
            if constexpr (indexed)
                std::unreachable();
            else
                return detail::collections::change_value<Row>(*backend_, *collection_, current, *key, options, checked);
        };
        return this->honor_sync(options, this->write_conditionally(kind, attempt));
    }

    // Adds a row and its index entries to `batch`. If the table has indexes, no row with the same key may exist yet.
    Result<void> add_row(Batch& batch, const Row& row, const PutOptions& options) const {
        return this->add_to_batch(batch, RecordKind::put, [&](const Definition& current) -> Result<void> {
            if constexpr (has_sequence) // see check_has_id()
                if (row.*partition == 0)
                    return failure(Errc::invalid_argument, "bulk load",
                                   "the row's id is 0, and a load assigns no ids: number the rows, or call insert()");
            const std::string key = key_of(row);
            KVILT_TRY(this->put_in_batch(batch, key, current.encode(row), options));
            for (const detail::collections::IndexEntry& entry : indexes().entries_of_row(row, key))
                KVILT_TRY(this->put_in_batch(batch, entry.key, entry.value, options));
            return {};
        });
    }
};

/// @cond
template <class Row, auto partition, auto... sort, class... Rest>
class detail::InTransaction<Table<Row, PrimaryKey<partition, sort...>, Rest...>>
    : public Table<Row, PrimaryKey<partition, sort...>, Rest...> {
    using Base = kvilt::Table<Row, PrimaryKey<partition, sort...>, Rest...>;
    template <auto member>
    using Field = collections::KeyArgument<collections::TypeOf<member>>;

public:
    using ReadsLazily = void;

    explicit InTransaction(Base&& table) : Base(std::move(table)) {}

    using Base::erase, Base::put;
    Result<void> put(const Row& row, const typename Base::PutOptions& options = {}) { return Base::put(row, options); }
    Result<void> erase(Field<partition> first, Field<sort>... rest, const typename Base::EraseOptions& options = {}) {
        return Base::erase(first, rest..., options);
    }
};
/// @endcond

/// Adds the puts and erases of a Table to a Batch. Obtain one from `batch.in(table)`.
///
/// The table must not have indexes or AutoIncrement; use transact() for tables that do. Errors and lifetimes work as
/// they do for a map's BatchWriter.
template <class Row, auto partition, auto... sort, class... Rest>
class BatchWriter<Table<Row, PrimaryKey<partition, sort...>, Rest...>> {
    using Target = Table<Row, PrimaryKey<partition, sort...>, Rest...>;
    template <auto member>
    using Argument = detail::collections::KeyArgument<detail::collections::TypeOf<member>>;
    static_assert(!Target::indexed, "kvilt: a batch cannot change a table with indexes, because it cannot read a row's "
                                    "old index entries. Use kvilt::transact().");
    static_assert(!Target::has_sequence, "kvilt: a batch cannot change a table with AutoIncrement, because it cannot "
                                         "read the sequence. Use kvilt::transact().");

public:
    /// Creates a writer that adds to `batch` on behalf of `table`.
    BatchWriter(Batch& batch, const Target& table) noexcept : batch_(batch), table_(table) {}

    /// Adds a put to the batch. A TTL in `options` starts at this call, not when the batch is applied.
    ///
    /// @retval Errc::invalid_argument `options.sync` is set. Pass `sync` to `apply()` instead.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map) that can occur before the batch is applied: Errc::incompatible,
    ///     Errc::locked, Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption, Errc::unavailable.
    Result<void> put(const Row& row, const typename Target::PutOptions& options = {}) {
        return table_.add_row(batch_, row, options);
    }

    /// Adds an erase to the batch.
    ///
    /// @retval Errc::closed The store is closed.
    /// @retval other The common write errors (see Map) that can occur before the batch is applied: Errc::incompatible,
    ///     Errc::locked, Errc::not_found, Errc::read_only, Errc::io, Errc::corruption, Errc::unavailable.
    Result<void> erase(Argument<partition> first, Argument<sort>... rest) {
        return table_.erase_in_batch(batch_, [&] { return table_.find_key(first, rest...); });
    }

    /// @cond
    KVILT_MISUSE(put, "put() takes one row, which contains its key, and then any options.")
    /// @endcond

private:
    Batch& batch_;
    const Target& table_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
