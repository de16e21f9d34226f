// A table: a named collection of structs in a store, with a key that is made of members of the struct.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/conversion.hpp>
#include <kvilt/collections/query.hpp>
#include <kvilt/detail/collections/erase_query.hpp>
#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/rows.hpp>
#include <kvilt/detail/collections/schema/rename_and_drop.hpp>
#include <kvilt/detail/collections/table_arguments.hpp>
#include <kvilt/detail/collections/table_source.hpp>

#include <concepts>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt {

template <class Row, class Key, class... Rest>
class Table {
    static_assert(sizeof(Row) == 0, "kvilt: the second argument of a table is its key, as in "
                                    "kvilt::Table<Order, kvilt::PrimaryKey<&Order::id>>.");
};

/// A named collection of structs, its rows, in a store.
///
///     using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Index<&Order::status>>;
///     auto orders = Orders::open(store, "orders").value();
///
/// After the key come any number of Index and UniqueIndex, and then the type of the store, which open() deduces.
/// Without a store type, the table belongs to a Database. `t.in(orders)`, `snapshot.in(orders)` and `batch.in(orders)`
/// bind a table to a transaction, a snapshot and a batch. This is not the table slot of a Store, which keeps SSTables.
///
/// Keys: calls take the members of the key in their order. An argument stands for the member with the same value,
/// whatever its type. No row has an integer that is out of the range of its member.
///
/// The store's limits apply, but a key is at most 20 bytes shorter. Threads and errors are as in the store. Every
/// change is atomic, together with its index entries. Copies of a table are cheap and share all rows. The store may be
/// moved; once it is closed or destroyed, tables and their queries fail with Errc::closed.
template <class Row, auto partition, auto... sort, class... Rest>
class Table<Row, PrimaryKey<partition, sort...>, Rest...>
    : PrimaryKey<partition, sort...>::template Of<Row>,
      NeedsValueCodec<Row>,
      public collections::Rows<Row, typename collections::TableArguments<Rest...>::Store> {
    using Key = PrimaryKey<partition, sort...>;
    using S = typename collections::TableArguments<Rest...>::Store;
    using Indexes = typename collections::TableArguments<Rest...>::Indexes;
    using IndexSet = typename Indexes::template SetOf<Row>;
    using Rows = collections::Rows<Row, S>;
    using Backend = collections::BackendOf<S>;
    using Definition = collections::Definition;
    using Members = std::tuple<collections::TypeOf<partition>, collections::TypeOf<sort>...>;
    template <auto member>
    using Argument = collections::KeyArgument<collections::TypeOf<member>>;
    template <class Store>
    using TableOf = typename Indexes::template TableOf<Row, Key, Store>;
    static constexpr bool indexed = Indexes::size != 0;
    using Rows::at_, Rows::backend_, Rows::collection_;

public:
    using RowType = Row;
    /// As in the store: `sync`; `expires_in` and `expires_at` with TTLs; `level` and `context` on a ring.
    using PutOptions = typename collections::StoreTraits<S>::PutOptions;
    /// The options of a put, without a TTL.
    using EraseOptions = typename collections::StoreTraits<S>::EraseOptions;
    /// `Result<void>`, or `Result<WriteSummary>` on a ring.
    using WriteResult = typename collections::StoreTraits<S>::WriteResult;

    // ---- opening

    /// Opens the table `name` of the store, or creates it. Never removes anything, except through a migration.
    ///
    /// Map::open() describes how rows of other types are read, and `functions`. A new index is built before the call
    /// returns, without changing a row; other processes may write meanwhile. An index that this type lacks stays, and
    /// is maintained by every write until drop_index(). A migration rebuilds the declared indexes and drops all others.
    ///
    /// @retval Errc::incompatible The table has another key; some rows cannot be read as `Row`; or a newer program has
    ///         migrated the table.
    /// @retval Errc::exists Two rows have the same fields in a new unique index.
    /// @retval Errc::locked An index or migration is due, and this process has the table open in another version.
    /// @retval Errc::invalid_argument A function has changed the primary key of a row.
    /// @retval Errc::read_only An index is due, and the store is read-only or a replica.
    /// After any of these, and after the error of a migration, the table is as it was.
    template <class Store, class... Functions>
    [[nodiscard]] static Result<TableOf<Store>> open(Store& store, std::string_view name,
                                                     const Functions&... functions) {
        return open_or_create(store, name, true, functions...);
    }

    /// Like open(), but does not create the table.
    ///
    /// @retval Errc::not_found The store has no table with this name.
    template <class Store, class... Functions>
    [[nodiscard]] static Result<TableOf<Store>> open_existing(Store& store, std::string_view name,
                                                              const Functions&... functions) {
        return open_or_create(store, name, false, functions...);
    }

    /// Converts a table that leaves out its store type to one that names Database, and back. Does not compile for
    /// other indexes or another type of store.
    template <class... Other>
    Table(const Table<Row, Key, Other...>& other) // NOLINT: both types mean the same
        : Table(std::in_place, Rows::from_same_store(other)) {
        static_assert(std::same_as<Indexes, typename collections::TableArguments<Other...>::Indexes>,
                      "kvilt: these two tables have different indexes: call open() on the type that you keep.");
    }

    // ---- writing

    /// Writes a row, in place of any row with the same key.
    ///
    /// @retval Errc::exists Another row has the same members of a unique index.
    [[nodiscard]] WriteResult put(const Row& row, const PutOptions& options = {})
        requires(!collections::is_transaction<S>)
    {
        return put_row(row, options);
    }
    /// In a transaction the result may be ignored: after any failed write, transact() returns that error. To go on
    /// after a clash in a unique index, call put_if_absent() or update().
    WriteResult put(const Row& row, const PutOptions& options = {})
        requires collections::is_transaction<S>
    {
        return put_row(row, options);
    }

    /// Writes a row if there is none with its key. Returns whether it wrote.
    ///
    /// @retval Errc::exists Another row has the same members of a unique index. A transaction can still commit.
    [[nodiscard]] Answer<bool> put_if_absent(const Row& row, const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        collections::NeedsOneStore<S>();
        const std::string key = key_of(row);
        const auto insert = [&](std::optional<Row>& old) {
            if (old) return false;
            old = row;
            return true;
        };
        return this->write_conditionally([&](const Definition& current) {
            if constexpr (collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current))
                    return indexes().change_row(*backend_, current, key, options, false, insert);
            return collections::swap_value(*backend_, current, key, std::nullopt, Bytes(current.encode(row)), options);
        });
    }

    /// Changes a row in place: `orders.update("ann", 7, [](Order& order) { order.cents += 5; })`. See Map::update().
    ///
    /// @return Whether it wrote: not if there is no such row, nor if `change` returns false.
    /// @retval Errc::invalid_argument `change` has changed the key of the row.
    /// @retval Errc::exists Another row has the same members of a unique index. A transaction can still commit.
    template <class Change>
    [[nodiscard]] Answer<bool> update(Argument<partition> first, Argument<sort>... rest, Change&& change,
                                      const PutOptions& options = {}) {
        KVILT_TRY(this->check_write());
        return update_row(find_key(first, rest...), options, change);
    }

    /// Erases a row. Erasing an absent row succeeds.
    [[nodiscard]] WriteResult erase(Argument<partition> first, Argument<sort>... rest, const EraseOptions& options = {})
        requires(!collections::is_transaction<S>)
    {
        KVILT_TRY(this->check_write());
        return erase_row(find_key(first, rest...), options);
    }
    /// In a transaction the result may be ignored, as that of put().
    WriteResult erase(Argument<partition> first, Argument<sort>... rest, const EraseOptions& options = {})
        requires collections::is_transaction<S>
    {
        KVILT_TRY(this->check_write());
        return erase_row(find_key(first, rest...), options);
    }

    /// Erases the rows of a query of this table: `readings.erase(readings.query("attic").below(day))`.
    ///
    /// Without indexes and a limit, the cost does not depend on their number. Otherwise, and in a transaction, they are
    /// erased one by one, except those that another thread has changed so that the query no longer finds them.
    ///
    /// @retval Errc::invalid_argument The query belongs to another table or scope.
    template <class Source, class Entry, class Keys, std::size_t named>
    [[nodiscard]] Result<void> erase(const Query<Source, Entry, Keys, named>& rows, const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        collections::NeedsOneStore<S>();
        return this->abort_on_error(
            collections::QueryEraser<S>(*backend_, *collection_)
                .erase(rows, options, indexes(), [this](const Row& row) { return key_of(row); }));
    }

    /// Erases all rows, at a cost that does not depend on their number, except in a transaction.
    [[nodiscard]] Result<void> clear(const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        collections::NeedsOneStore<S>();
        return this->write(
            [&](const Definition& current) { return indexes().template clear<S>(*backend_, current, options); });
    }

    /// Erases a row and returns it, or an empty optional. Of several threads that take a row, one gets it.
    [[nodiscard]] Answer<std::optional<Row>> take(Argument<partition> first, Argument<sort>... rest,
                                                  const EraseOptions& options = {}) {
        KVILT_TRY(this->check_write());
        std::optional<Row> taken;
        const auto take_row = [&](std::optional<Row>& row) { taken = std::exchange(row, std::nullopt); };
        KVILT_TRY(update_row(find_key(first, rest...), options, take_row));
        return taken;
    }

    /// Rewrites the rows of older types: see Map::migrate().
    [[nodiscard]] Result<std::uint64_t> migrate() { return this->migrate_rows(); }

    /// Drops an index that this program no longer declares, and erases its entries: orders.drop_index({"status"}).
    ///
    /// `fields` are the names of the indexed fields, in order. Declared indexes are never dropped. Other processes that
    /// use the index get Errc::incompatible until they open the table again, which rebuilds it. Takes time in
    /// proportion to the number of rows; after a crash, the next open() with indexes erases the rest.
    ///
    /// @return Whether there was such an index.
    /// @retval Errc::locked This process also has the table open in another version, or an upgrade is in progress.
    [[nodiscard]] Answer<bool> drop_index(std::initializer_list<std::string_view> fields) {
        KVILT_TRY(this->check_write());
        static_assert(collections::CommitsRows<Backend> && !collections::is_transaction<S> &&
                          S::template has<Capability::ordered_keys>,
                      "kvilt: drop_index() needs a store that can have indexes, and cannot be part of a transaction.");
        auto&& erased = collections::erase_type(*backend_);
        return collections::drop_index(*collection_, fields,
                                       {.backend = &erased, .erase = collections::erase_number<>});
    }

    // ---- reading

    /// Returns the row, or an empty optional if it is absent.
    ///
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent rows: call fetch().
    [[nodiscard]] Answer<std::optional<Row>> get(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(this->check());
        return this->read_value(find_key(first, rest...));
    }

    /// Returns what get() returns for each element of the range `keys`, in order. A key of several members is a tuple:
    /// `orders.get_many({{"ann", 7}, {"bob", 2}})`. See Map::get_many().
    template <class Keys = std::initializer_list<typename collections::BracedBound<Members, 0>::type>>
    [[nodiscard]] OwningResult<std::vector<std::optional<Row>>> get_many(const Keys& keys) const {
        KVILT_TRY(this->check());
        return this->read_values(keys, [this](const auto& key) {
            if constexpr (sizeof...(sort) == 0)
                return this->find_key(key);
            else
                return std::apply([this](const auto&... members) { return this->find_key(members...); }, key);
        });
    }

    /// On a ring: returns all concurrent rows with this key, and the context that replaces them. See Map::fetch().
    [[nodiscard]] auto fetch(Argument<partition> first, Argument<sort>... rest) const {
        return this->fetch_values([&] { return find_key(first, rest...); });
    }

    /// Returns whether the row is present.
    [[nodiscard]] Answer<bool> contains(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(this->check());
        return this->has_row(find_key(first, rest...));
    }

    /// Returns the remaining TTL: `forever` if the row has none, an empty optional if it is absent.
    [[nodiscard]] Answer<RemainingTtl> ttl(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(this->check());
        return this->ttl_of(find_key(first, rest...));
    }

    /// Returns all rows in key order, as of now: `for (const Order& order : orders.scan()) ...`
    [[nodiscard]] auto scan() const {
        static_cast<void>(sizeof(this->check()));
        static_assert(collections::ordered<S>,
                      "kvilt: this store keeps its partitions in no order, so its tables have queries, but no scan. "
                      "Wrap a hashing partition policy, as in partition::ScatterGather<partition::Ring<>>, and use an "
                      "ordered memtable.");
        return detail::make_scan_range<void, Row>(backend_.lifetime(), [this] {
            return collections::PresentCursor(collections::scan_all(*backend_, prefix(indexes().rows()), at_.at()),
                                              collection_);
        });
    }

    /// Returns a Query of the rows whose keys have these first members. If the store keeps its partitions in no order,
    /// name at least the partition key.
    template <class... Named>
    [[nodiscard]] auto query(const Named&... named) const {
        static_cast<void>(sizeof(this->check()));
        static_assert(S::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so its tables have no queries. Use memtable::Art "
                      "or remote::Etcd.");
        constexpr bool all = collections::needs_order<S, sizeof...(Named) == 0>();
        return collections::make_query<Row, Members>(collections::TableSource<S, all>{backend_, at_, collection_},
                                                     this->row_prefix(), named...);
    }

    /// Returns a Query by an index: `orders.by<&Order::status>("open")`.
    ///
    /// `members` are the first members of the index, and `named` the values of some of them, as for query(). The
    /// conditions of the query concern the next member of the index, or of the key behind it. So `by<&Order::status>()`
    /// has all rows, sorted by status. The query asks one shard for entries, and then the shards with the rows.
    template <auto... members, class... Named>
        requires(sizeof...(members) != 0)
    [[nodiscard]] auto by(const Named&... named) const {
        static_cast<void>(sizeof(this->check()));
        constexpr std::size_t position = Indexes::template find<members...>();
        static_assert(position < Indexes::size,
                      "kvilt: no index of this table begins with these members: add one, such as "
                      "kvilt::Index<&Order::status>.");
        if constexpr (position < Indexes::size) {
            using Index = typename Indexes::template At<position>;
            constexpr bool all = collections::needs_order<S, sizeof...(Named) == 0>();
            static_assert(sizeof...(Named) <= Index::size, "kvilt: the index has fewer members than this query names.");
            return collections::make_query<Row, typename Index::template Members<partition, sort...>>(
                collections::TableSource<S, all, Index>{backend_, at_, collection_, position},
                collection_ ? Bytes(indexes().prefix(position)) : this->row_prefix(), named...);
        }
    }
    /// A query by an index in generic code, where C++ would want the word `template` before `by<...>`:
    /// `t.in(orders).by(kvilt::Index<&Order::status>(), "open")`.
    template <class Index, class... Named>
        requires collections::is_index<Index>
    [[nodiscard]] auto by(Index, const Named&... named) const {
        return Index::ask(*this, named...);
    }

    /// On a ring: returns this table, whose reads ask as many replicas as the level says. See Map::at().
    template <ConsistencyLevel L>
    [[nodiscard]] Table at(LevelTag<L>) const {
        return rebind(this->template at_level<L>());
    }

    /// Calls `visit(std::tuple of the key, std::optional<Row>)` for each change that a commit of a change feed has made
    /// to this table. See <kvilt/changes.hpp>.
    template <class Commit, class Visitor>
    [[nodiscard]] Result<void> visit_changes(const Commit& commit, Visitor visit) const {
        KVILT_TRY(this->check());
        return collections::visit_rows<Members, Row>(commit, {indexes().rows(), 2, collection_.get()}, visit);
    }

    /// Reads the whole table, and checks that each row lies under its own key and has its entries in all indexes, and
    /// that there are no other entries.
    ///
    /// @return The number of rows.
    /// @retval Errc::corruption Rows and entries disagree.
    [[nodiscard]] Result<std::uint64_t> verify() const {
        KVILT_TRY(this->check());
        collections::NeedsOneStore<S>();
        static_assert(S::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so verify() cannot find the rows of one table: "
                      "use memtable::Art or remote::Etcd.");
        for (std::size_t position = 0; position != Indexes::size; ++position)
            KVILT_TRY(collections::check_index_at<S>(*backend_, at_, *collection_, position));
        return indexes().verify(*backend_, at_.pin(*backend_), [this](const Row& row) { return key_of(row); });
    }

private:
    template <class, class, class...>
    friend class Table;
    friend class BatchWriter<Table>;
    friend struct detail::CollectionAccess;

    Table(std::in_place_t, Rows&& rows) : Rows(std::move(rows)) {}

    IndexSet indexes() const noexcept { return IndexSet(*collection_); }

    template <class Scope>
    static TableOf<Scope> rebind(collections::Rows<Row, Scope>&& rows) {
        return {std::in_place, std::move(rows)};
    }

    template <class Store, class... Functions>
    static Result<TableOf<Store>> open_or_create(Store& store, std::string_view name, bool creates,
                                                 const Functions&... functions) {
        static_assert(!indexed || Store::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so its tables have no indexes. Use memtable::Art "
                      "or remote::Etcd.");
        static_assert(!indexed || !Store::template has<Capability::replicated>,
                      "kvilt: the tables of a ring have no indexes, because a ring has no commit over several keys.");
        static_cast<void>(collections::CanHoldCollections<Store>());
        static_assert(!indexed || Store::template has<Capability::replicated> ||
                          collections::CommitsRows<collections::BackendOf<Store>>,
                      "kvilt: this store cannot commit a row together with its index entries. Open the table without "
                      "indexes, or in another store.");
        using Entries = std::conditional_t<indexed, IndexSet, collections::NoIndexes>;
        KVILT_TRY_ASSIGN(program, Indexes::template declare<Row, Key>(name));
        KVILT_TRY_ASSIGN(opened,
                         collections::open_collection<Row, Entries>(store, std::move(program), creates, functions...));
        return rebind<Store>({detail::BackendAccess::ref(store), std::move(opened)});
    }

    // The key of a row in the store, or nothing if no row can have these members.
    std::optional<std::string> find_key(const Argument<partition>& first, const Argument<sort>&... rest) const {
        std::optional<std::string> key(std::in_place);
        key->reserve(63); // most keys then allocate once
        key->append(collection_->rows());
        if (!collections::append_row_key(*key, first, rest...)) key.reset();
        return key;
    }
    std::string key_of(const Row& row) const { return *find_key(row.*partition, row.*sort...); }

    // In the functions below, a backend that is not CommitsRows has no index entries to maintain: open() has refused
    // indexes, or the definition refuses all writes.
    WriteResult put_row(const Row& row, const PutOptions& options) {
        KVILT_TRY(this->check_write());
        const std::string key = key_of(row);
        return this->write([&](const Definition& current) -> WriteResult {
            if constexpr (collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current)) {
                    const auto replace = [&](std::optional<Row>& old) {
                        old = row;
                        return true;
                    };
                    KVILT_TRY(indexes().change_row(*backend_, current, key, options, false, replace));
                    return {};
                }
            if constexpr (indexed)
                std::unreachable();
            else
                return collections::put_value<S>(*backend_, *collection_, current, key, row, options);
        });
    }

    WriteResult erase_row(const std::optional<std::string>& key, const EraseOptions& options) {
        if (!key) return {};
        return this->write([&](const Definition& current) -> WriteResult {
            if constexpr (collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current)) {
                    const auto remove = [](std::optional<Row>& row) {
                        return std::exchange(row, std::nullopt).has_value();
                    };
                    KVILT_TRY(indexes().change_row(*backend_, current, *key, options, true, remove));
                    return {};
                }
            return collections::erase_value(*backend_, current, *key, options);
        });
    }

    template <class Options, class Change>
    Result<bool> update_row(const std::optional<std::string>& key, const Options& options, Change& change) {
        collections::NeedsOneStore<S>();
        if (!key) return false;
        const auto checked = [&](std::optional<Row>& row) -> Result<bool> {
            const bool present = row.has_value();
            const bool writes = collections::run_change(change, row);
            KVILT_TRY(backend_.check()); // `change` may have closed the store
            if (!writes || (!present && !row)) return false;
            if (!row || key_of(*row) == *key) return true;
            return failure(Errc::invalid_argument, "update",
                           "the function has changed the key of the row: erase the row, and put one with the new key");
        };
        return this->write_conditionally([&](const Definition& current) -> Result<bool> {
            if constexpr (collections::CommitsRows<Backend>)
                if (IndexSet::has_entries(current))
                    return indexes().change_row(*backend_, current, *key, options, true, checked);
            if constexpr (indexed)
                std::unreachable();
            else
                return collections::change_value<Row>(*backend_, *collection_, current, *key, options, checked);
        });
    }

    // Adds a row with its index entries. With indexes, the table must not have a row with this key.
    Result<void> add_row(Batch& batch, const Row& row, const PutOptions& options) const {
        return this->add_to_batch(batch, Kind::put, [&](const Definition& current) -> Result<void> {
            const std::string key = key_of(row);
            KVILT_TRY(this->put_in_batch(batch, key, current.encode(row), options));
            for (const collections::IndexEntry& entry : indexes().entries_of_row(row, key))
                KVILT_TRY(this->put_in_batch(batch, entry.key, entry.value, options));
            return {};
        });
    }
};

/// The result of `batch.in(table)`: adds writes of a table without indexes to a batch, as for a map.
template <class Row, auto partition, auto... sort, class... Rest>
class BatchWriter<Table<Row, PrimaryKey<partition, sort...>, Rest...>> {
    using Target = Table<Row, PrimaryKey<partition, sort...>, Rest...>;
    template <auto member>
    using Argument = collections::KeyArgument<collections::TypeOf<member>>;
    static_assert(!Target::indexed,
                  "kvilt: a batch cannot change a table with indexes, because it does not know which entries a row "
                  "had. Use kvilt::transact().");

public:
    BatchWriter(Batch& batch, const Target& table) noexcept : batch_(batch), table_(table) {}

    /// Adds a put. A TTL in `options` counts from this call, not from apply().
    ///
    /// @retval Errc::incompatible The table has fields or indexes that this program lacks.
    Result<void> put(const Row& row, const typename Target::PutOptions& options = {}) {
        return table_.add_row(batch_, row, options);
    }

    /// Adds an erase.
    Result<void> erase(Argument<partition> first, Argument<sort>... rest) {
        return table_.erase_in_batch(batch_, [&] { return table_.find_key(first, rest...); });
    }

private:
    Batch& batch_;
    const Target& table_;
};

} // namespace kvilt
