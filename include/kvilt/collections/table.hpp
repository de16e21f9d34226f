// A table: a collection of structs in a store, with a name and a key that is made of members of the struct.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/conversion.hpp>
#include <kvilt/collections/query.hpp>
#include <kvilt/detail/collections/erase_query.hpp>
#include <kvilt/detail/collections/index_set.hpp>
#include <kvilt/detail/collections/present_cursor.hpp>
#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/schema/rename_and_drop.hpp>

#include <chrono>
#include <concepts>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace kvilt {

// A table in a store of type S. Table<...>::In<S> is this type.
template <class S, class Row, class Key, class... Indexes>
class TableIn;

// Describes a named collection of structs, its rows, and opens it in a store:
//
//     using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, kvilt::Index<&Order::status>>;
//     auto orders = Orders::open(store, "orders").value();
//
// This returns an Orders::In<S>, whose calls are below; S is the type of the store. `Indexes` are Index and
// UniqueIndex. Not the table slot of a Store (table/), whose policies keep sorted files.
template <class Row, class Key, class... Indexes>
class Table : Key::template Of<Row> {
public:
    template <class S>
    using In = TableIn<S, Row, Key, Indexes...>;

    /// Opens the table `name` of the store, or creates it. Never removes anything, except through a migration.
    ///
    /// Map::open() describes how rows of other types are read, and `functions`. A new index is built before the call
    /// returns, without changing a row; other processes may write meanwhile. An index that `Indexes` lacks stays, and
    /// is maintained by every write until drop_index(). A migration rebuilds the declared indexes and drops all others.
    ///
    /// @retval Errc::incompatible The table has another key; some rows cannot be read as `Row`; or a newer program has
    ///         migrated the table.
    /// @retval Errc::exists Two rows have the same fields in a new unique index.
    /// @retval Errc::locked An index or migration is due, and this process has the table open in another version.
    /// @retval Errc::invalid_argument A function has changed the primary key of a row.
    /// @retval Errc::read_only An index is due, and the store is read-only or a replica.
    /// After any of these, and after the error of a migration, the table is as it was.
    template <class S, class... Functions>
    [[nodiscard]] static Result<In<S>> open(S& store, std::string_view name, const Functions&... functions) {
        return open_or_create(store, name, true, functions...);
    }

    /// Like open(), but does not create the table.
    ///
    /// @retval Errc::not_found The store has no table with this name.
    template <class S, class... Functions>
    [[nodiscard]] static Result<In<S>> open_existing(S& store, std::string_view name, const Functions&... functions) {
        return open_or_create(store, name, false, functions...);
    }

private:
    template <class S, class... Functions>
    static Result<In<S>> open_or_create(S& store, std::string_view name, bool creates, const Functions&... functions) {
        static_assert(sizeof...(Indexes) == 0 || S::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so its tables have no indexes. Use memtable::Art "
                      "or remote::Etcd.");
        static_assert(sizeof...(Indexes) == 0 || !S::template has<Capability::replicated>,
                      "kvilt: the tables of a ring have no indexes, because a ring has no commit over several keys.");
        static_cast<void>(collections::CanHoldTables<S>());
        static_assert(sizeof...(Indexes) == 0 || S::template has<Capability::replicated> ||
                          collections::CommitsRows<collections::BackendOf<S>>,
                      "kvilt: this store cannot commit a row together with its index entries. Open the table without "
                      "indexes, or in another store.");
        using IndexSet = collections::IndexSet<Row, Indexes...>;
        using Entries = std::conditional_t<sizeof...(Indexes) == 0, collections::NoIndexes, IndexSet>;
        KVILT_TRY_ASSIGN(program, describe(name));
        KVILT_TRY_ASSIGN(opened,
                         collections::open_collection<Row, Entries>(store, std::move(program), creates, functions...));
        return In<S>(detail::BackendAccess::ref(store), IndexSet(std::move(opened)));
    }

    // What the catalogue lists, without the numbers.
    static Result<collections::Declaration> describe(std::string_view name) {
        collections::Declaration entry{.name = std::string(name), .kind = "table"};
        bool stored = Key::template append_shape<Row>(entry.key);
        [[maybe_unused]] const auto add = [&]<class Index>(std::type_identity<Index>) {
            collections::CatalogueIndex& index = entry.indexes.emplace_back();
            index.unique = Index::unique;
            stored = Index::template append_shape<Row>(index.members) && stored;
        };
        (add(std::type_identity<Indexes>()), ...);
        if (stored) return entry;
        return failure(Errc::invalid_argument, "open table",
                       "a member of the key or of an index is not stored with the row: name it in the description of "
                       "the struct");
    }
};

// Keys: calls take the members of the key in their order. An argument stands for the member with the same value,
// whatever its type. No row has an integer that is out of the range of its member.
// Limits are those of the store, but a key is at most 20 bytes shorter.
// Lifetime: the store may be moved. Once it is closed or destroyed, tables and their queries fail with Errc::closed.
// Threads and errors: as in the store. Every change is atomic. Copies of a table are cheap and share all rows.
template <class S, class Row, auto partition, auto... sort, class... Indexes>
class TableIn<S, Row, PrimaryKey<partition, sort...>, Indexes...> : collections::CanHoldTables<S>,
                                                                    NeedsValueCodec<Row> {
    static constexpr bool indexed = sizeof...(Indexes) != 0;
    using Backend = collections::BackendOf<S>;
    using Definition = collections::Definition;
    using Options = typename collections::WritesOf<S>::Options; // also those of a ring or of <kvilt/expiry.hpp>
    using EraseOptions = typename collections::WritesOf<S>::EraseOptions; // without a deadline
    using Written = typename collections::WritesOf<S>::Written; // Result<void>, or Result<WriteSummary> on a ring
    using IndexSet = collections::IndexSet<Row, Indexes...>;
    template <auto member>
    using Argument = collections::KeyArgument<collections::TypeOf<member>>;
    // Otherwise open() has refused indexes, or the definition refuses all writes.
    static constexpr bool maintains_entries = collections::CommitsRows<Backend>;
    using Members = std::tuple<collections::TypeOf<partition>, collections::TypeOf<sort>...>;

public:
    using RowType = Row;

    // ---- writing

    // Writes a row, in the place of the one with the same key. As in all calls that write, the entries of the indexes
    // change in the same commit. Errc::exists: another row has the same members of a unique index.
    [[nodiscard]] Written put(const Row& row, const Options& options = {}) {
        KVILT_TRY(guard_.check(backend_));
        const std::string key = key_of(row);
        return write([&](const Definition& current) -> Written {
            if constexpr (maintains_entries)
                if (IndexSet::has_entries(current)) {
                    const auto replace = [&](std::optional<Row>& old) {
                        old = row;
                        return true;
                    };
                    KVILT_TRY(indexes_.change_row(*backend_, current, key, options, false, replace));
                    return {};
                }
            if constexpr (indexed)
                std::unreachable();
            else
                return collections::put_value<S>(*backend_, collection(), current, key, row, options);
        });
    }

    // Writes a row if there is none with its key. Returns whether it wrote.
    [[nodiscard]] Answer<bool> put_if_absent(const Row& row, const Options& options = {}) {
        NeedsOneStore();
        KVILT_TRY(guard_.check(backend_));
        const std::string key = key_of(row);
        const auto insert = [&](std::optional<Row>& old) {
            if (old) return false;
            old = row;
            return true;
        };
        return write([&](const Definition& current) {
            if constexpr (maintains_entries)
                if (IndexSet::has_entries(current))
                    return indexes_.change_row(*backend_, current, key, options, false, insert);
            return collections::swap_value(*backend_, current, key, std::nullopt, Bytes(current.encode(row)), options);
        });
    }

    // Changes a row in place: orders.update("ann", 7, [](Order& order) { order.cents += 5; }). Returns whether it
    // wrote: not if there is no such row, nor if `change` returns false. If `change` takes a std::optional<Row>&, it is
    // called for an absent row too, and may make or erase the row. If another thread writes the row meanwhile, `change`
    // runs again on the new one. A deadline stays, unless `options` has another. Errc::invalid_argument: a new key.
    template <class Change>
    [[nodiscard]] Answer<bool> update(Argument<partition> first, Argument<sort>... rest, Change&& change,
                                      const Options& options = {}) {
        return update_row(find_key(first, rest...), options, change);
    }

    // Erasing an absent row succeeds.
    [[nodiscard]] Written erase(Argument<partition> first, Argument<sort>... rest, const EraseOptions& options = {}) {
        KVILT_TRY(guard_.check(backend_));
        const std::optional<std::string> key = find_key(first, rest...);
        if (!key) return Written();
        return write([&](const Definition& current) -> Written {
            if constexpr (maintains_entries)
                if (IndexSet::has_entries(current)) {
                    const auto remove = [](std::optional<Row>& row) {
                        return std::exchange(row, std::nullopt).has_value();
                    };
                    KVILT_TRY(indexes_.change_row(*backend_, current, *key, options, true, remove));
                    return {};
                }
            return collections::erase_value(*backend_, current, *key, options);
        });
    }

    // Erases the rows of a query: readings.erase(readings.query("attic").below(day)). Without indexes and a limit, the
    // cost does not depend on how many there are. Else, and within a transaction, it erases them one by one, except
    // those that another thread has changed so that the query no longer finds them.
    template <class Source, class Keys, std::size_t named>
    [[nodiscard]] Result<void> erase(const Query<Source, Row, Keys, named>& rows, const EraseOptions& options = {}) {
        NeedsOneStore();
        KVILT_TRY(guard_.check(backend_));
        return collections::QueryEraser<S, Row, Indexes...>(*backend_, indexes_)
            .erase(rows, options, [this](const Row& row) { return key_of(row); });
    }

    // Erases all rows, at a cost that does not depend on how many there are, except within a transaction.
    [[nodiscard]] Result<void> clear(const EraseOptions& options = {}) {
        NeedsOneStore();
        KVILT_TRY(guard_.check(backend_));
        return write(
            [&](const Definition& current) { return indexes_.template clear<S>(*backend_, current, options); });
    }

    // Erases a row and returns it, or an empty optional if it is absent. Of several threads, one gets the row.
    [[nodiscard]] Answer<std::optional<Row>> take(Argument<partition> first, Argument<sort>... rest,
                                                  const EraseOptions& options = {}) {
        std::optional<Row> taken;
        const auto take_row = [&](std::optional<Row>& row) { taken = std::exchange(row, std::nullopt); };
        KVILT_TRY(update_row(find_key(first, rest...), options, take_row));
        return taken;
    }

    // These two add a change to a batch, which the store of this table applies: store.apply(batch). So changes of
    // several tables and maps, and of the store's own keys, happen together or not at all. apply() returns
    // Errc::conflict if the table's definition has changed meanwhile, and Errc::incompatible if it has fields or
    // indexes that this program lacks.
    void put_in(Batch& batch, const Row& row) const {
        CanBeInBatch();
        load_in(batch, row);
    }
    void erase_in(Batch& batch, Argument<partition> first, Argument<sort>... rest) const {
        CanBeInBatch();
        if (const std::optional<std::string> key = find_key(first, rest...))
            collection().erase_in(batch, *key, backend_.get());
    }
    void load_in(Batch& batch, const Row& row) const { indexes_.load_in(batch, row, key_of(row), backend_.get()); }
    const std::string& row_prefix() const noexcept { return indexes_.rows(); } // both for <kvilt/bulk_load.hpp>

    // Calls visit(std::tuple of the key, std::optional<Row>) for each change of a commit: see <kvilt/changes.hpp>.
    template <class Commit, class Visitor>
    [[nodiscard]] Result<void> visit_changes(const Commit& commit, Visitor visit) const {
        KVILT_TRY(backend_.check());
        return collections::visit_rows<Members, Row>(commit, {indexes_.rows(), 2, &collection()}, visit);
    }

    /// Rewrites the rows of older types: see Map::migrate().
    [[nodiscard]] Result<std::uint64_t> migrate()
        requires(!collections::InTransaction<Backend>)
    {
        static_assert(
            !S::template has<Capability::replicated>,
            "kvilt: a ring cannot convert the rows of a table at once, because it has no compare-and-set. Each "
            "row is converted when it is written again.");
        static_assert(S::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so it cannot find the rows of one collection. Use "
                      "memtable::Art or remote::Etcd.");
        KVILT_TRY(guard_.check(backend_));
        return collections::RowConverter(*backend_, collection()).run();
    }

    /// Drops an index that this program no longer declares, and erases its entries: orders.drop_index({"status"}).
    ///
    /// `fields` are the names of the indexed fields, in order. Declared indexes are never dropped. Other processes that
    /// use the index get Errc::incompatible until they open the table again, which rebuilds it. Takes time in
    /// proportion to the number of rows; after a crash, the next open() with indexes erases the rest.
    ///
    /// @return Whether there was such an index.
    /// @retval Errc::locked This process also has the table open in another version, or an upgrade is in progress.
    [[nodiscard]] Answer<bool> drop_index(std::initializer_list<std::string_view> fields)
        requires(collections::CommitsRows<Backend> && !collections::InTransaction<Backend> &&
                 S::template has<Capability::ordered_keys>)
    {
        KVILT_TRY(guard_.check(backend_));
        return collections::drop_index(collection(), fields,
                                       {.backend = backend_.get(), .erase = collections::erase_number<Backend>});
    }

    // ---- reading

    // On a ring: this table, but each read asks as many replicas as the level says: orders.at(level::one).get("ann", 7)
    template <ConsistencyLevel L>
    [[nodiscard]] TableIn at(LevelTag<L>) const
        requires(Backend::Ring::Replication::template offers<L>)
    {
        TableIn table = *this;
        table.level_ = {L};
        return table;
    }

    // Returns the row, or an empty optional if it is absent.
    [[nodiscard]] Answer<std::optional<Row>> get(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(backend_.check());
        const std::optional<std::string> key = find_key(first, rest...);
        return key ? collections::read_row<Row>(*backend_, *key, collection(), level_.at()) : std::optional<Row>();
    }
    [[nodiscard]] Answer<bool> contains(Argument<partition> first, Argument<sort>... rest) const {
        KVILT_TRY(backend_.check());
        const std::optional<std::string> key = find_key(first, rest...);
        return key ? detail::view_value(*backend_, *key, level_.at(), [](Bytes) {}) : Result<bool>(false);
    }

    // How long the row will still be there, or `forever`: see <kvilt/expiry.hpp>. Empty if the row is absent.
    [[nodiscard]] Answer<std::optional<std::chrono::microseconds>> ttl(Argument<partition> first,
                                                                       Argument<sort>... rest) const
        requires(S::template has<Capability::expires>)
    {
        KVILT_TRY(backend_.check());
        const std::optional<std::string> key = find_key(first, rest...);
        return key ? backend_->ttl(*key, {}) : std::optional<std::chrono::microseconds>();
    }

    // Returns the rows whose first members are these. See Query for ranges of the next member, the order, and pages.
    // Name at least the partition key if the store keeps its partitions in no order.
    template <class... Named>
    [[nodiscard]] auto query(const Named&... named) const {
        static_assert(S::template has<Capability::ordered_keys>,
                      "kvilt: this store keeps its keys in no order, so its tables have no queries. Use memtable::Art "
                      "or remote::Etcd.");
        constexpr bool all = collections::needs_order<S, sizeof...(Named) == 0>();
        return query_in<Members>(collections::RowSource<Backend, all>{backend_, level_.at()}, std::nullopt,
                                 indexes_.rows(), named...);
    }

    // The same by an index: orders.by<&Order::status>("open"). `members` are the first ones of the index, and `named`
    // values of some of them, as for query(). The conditions of the query concern the next member of the index, or of
    // the key behind them. So by<&Order::status>() has all rows, sorted by status, and can have a range of it.
    // A query by an index asks one shard for entries, and then those with the rows.
    template <auto... members, class... Named>
        requires(sizeof...(members) != 0)
    [[nodiscard]] auto by(const Named&... named) const {
        constexpr std::size_t number = collections::IndexList<Indexes...>::template find<members...>();
        static_assert(number < sizeof...(Indexes),
                      "kvilt: no index of this table begins with these members: add one, such as "
                      "kvilt::Index<&Order::status>.");
        if constexpr (number < sizeof...(Indexes)) {
            using Index = std::tuple_element_t<number, std::tuple<Indexes...>>;
            constexpr bool all = collections::needs_order<S, sizeof...(Named) == 0>();
            static_assert(sizeof...(Named) <= Index::size, "kvilt: the index has fewer members than this query names.");
            return query_in<typename Index::template Members<partition, sort...>>(
                collections::IndexSource<Backend, Index, all>{backend_, indexes_.rows()}, number,
                indexes_.prefix(number), named...);
        }
    }
    // The same for functions with an `auto&` argument, where C++ wants the word `template` before by<...>:
    //     t.in(orders).by(kvilt::Index<&Order::status>(), "open")
    template <class Index, class... Named>
        requires requires { Index::unique; }
    [[nodiscard]] auto by(Index, const Named&... named) const {
        return Index::ask(*this, named...);
    }

    // Returns all rows in the order of their keys, as of now: for (const Order& order : orders.scan()) ...
    [[nodiscard]] auto scan() const {
        static_assert(collections::ordered<S>,
                      "kvilt: this store keeps its partitions in no order, so its tables have queries, but no scan. "
                      "Use memtable::Art, and for hashed shards partition::ScatterGather.");
        return detail::make_scan_range<void, Row>(backend_.lifetime(), [this] {
            return collections::PresentCursor(collections::scan_all(*backend_, prefix(indexes_.rows()), level_.at()),
                                              indexes_.collection());
        });
    }

    // Reads the whole table, and checks that each row lies under its own key and has its entries in all indexes, and
    // that there are no other entries. Returns the number of rows. Errc::corruption: it is not so.
    [[nodiscard]] Result<std::uint64_t> verify() const {
        KVILT_TRY(backend_.check());
        NeedsOneStore();
        return indexes_.verify(*backend_, [this](const Row& row) { return key_of(row); });
    }

    // The same table within a transaction: see <kvilt/transaction.hpp>.
    template <class Transaction>
    [[nodiscard]] TableIn<Transaction, Row, PrimaryKey<partition, sort...>, Indexes...>
    in(Transaction& transaction) const {
        transaction.check_store(backend_.get()).value();
        return {detail::BackendAccess::ref(transaction), indexes_};
    }

private:
    friend class Table<Row, PrimaryKey<partition, sort...>, Indexes...>;
    template <class, class, class, class...>
    friend class TableIn;

    using NeedsOneStore = collections::NeedsOneStore<S>;
    struct CanBeInBatch : NeedsOneStore {
        static_assert(!indexed, "kvilt: a batch cannot change a table with indexes, because it does not know which "
                                "entries a row had. Use kvilt::transact().");
    };

    TableIn(detail::BackendRef<Backend> backend, IndexSet indexes)
        : backend_(std::move(backend)), indexes_(std::move(indexes)) {}

    const collections::Collection& collection() const noexcept { return *indexes_.collection(); }

    template <class Attempt>
    auto write(Attempt attempt) {
        return collections::write_rows(*backend_, collection(), attempt);
    }

    // The key of a row in the store, or nothing if no row can have these members.
    std::optional<std::string> find_key(const Argument<partition>& first, const Argument<sort>&... rest) const {
        std::optional<std::string> key(std::in_place);
        key->reserve(63); // most keys then allocate once
        key->append(indexes_.rows());
        if (!collections::append_row_key(*key, first, rest...)) key.reset();
        return key;
    }
    std::string key_of(const Row& row) const { return *find_key(row.*partition, row.*sort...); }

    template <class AnyOptions, class Change>
    Result<bool> update_row(const std::optional<std::string>& key, const AnyOptions& options, Change& change) {
        KVILT_TRY(guard_.check(backend_));
        if (!key) return false;
        return change_row(*key, options, [&](std::optional<Row>& row) -> Result<bool> {
            const bool present = row.has_value();
            const bool writes = collections::run_change(change, row);
            KVILT_TRY(backend_.check()); // `change` may have closed the store
            if (!writes || (!present && !row)) return false;
            if (!row || key_of(*row) == *key) return true;
            return failure(Errc::invalid_argument, "update",
                           "the function has changed the key of the row: erase the row, and put one with the new key");
        });
    }

    template <class AnyOptions, class Change>
    Result<bool> change_row(const std::string& key, const AnyOptions& options, Change change) {
        NeedsOneStore();
        return write([&](const Definition& current) -> Result<bool> {
            if constexpr (maintains_entries)
                if (IndexSet::has_entries(current))
                    return indexes_.change_row(*backend_, current, key, options, true, change);
            if constexpr (indexed)
                std::unreachable();
            else
                return collections::change_value<Row>(*backend_, collection(), current, key, options, change);
        });
    }

    template <class All, class Source, class... Named>
    auto query_in(Source source, std::optional<std::size_t> index, const std::string& prefix,
                  const Named&... named) const {
        return collections::make_query<Row, All>(
            collections::PresentSource<Source>{std::move(source), indexes_.collection(), index}, prefix, named...);
    }

    detail::BackendRef<Backend> backend_;
    IndexSet indexes_;
    collections::WriteGuard<S> guard_{};
    [[no_unique_address]] collections::ReadLevel<S> level_{};
};

} // namespace kvilt
