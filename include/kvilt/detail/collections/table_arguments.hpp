// Splits the template arguments that follow a Table's key into its indexes, its sequence and its store type.
#pragma once

#include <kvilt/collections/secondary_index.hpp>
#include <kvilt/detail/collections/index_set.hpp>
#include <kvilt/detail/collections/store_traits.hpp>

#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>

namespace kvilt::inline KVILT_ABI {

template <class Row, class Key, class... Rest>
class Table;

namespace detail::collections {

template <class T>
inline constexpr bool is_index = false;
template <auto... members>
inline constexpr bool is_index<Index<members...>> = true;
template <auto... members>
inline constexpr bool is_index<UniqueIndex<members...>> = true;

// Chooses the index for a query.
//
// 1. An index on exactly the requested fields comes first. Otherwise, the first suitable index is chosen.
// 2. A multi-valued index lacks the rows whose vector is empty, so it is suitable only if the query is about that
//    vector: the vector comes first, the query gives an element, or the query names the vector and puts a condition on
//    it.
// 3. The meaning of a value or a condition never depends on which of several indexes is chosen. Otherwise, adding an
//    index would change the rows that existing queries return or erase.
struct IndexChoice {
    std::size_t fields = 0; // the number of fields that the query names
    std::size_t values = 0; // the number of values that it gives

    std::size_t seen = 0;
    std::size_t matching = 0;   // the indexes that start with the fields
    std::size_t candidates = 0; // the matching indexes that have a field for each value
    bool found = false;
    bool exact = false;
    std::size_t position = 0;

    // Must be called for each index, in order.
    constexpr void consider(bool matches, std::size_t size, std::size_t list_position) {
        const std::size_t own = seen++;
        if (!matches) return;
        ++matching;
        if (values > size) return;
        ++candidates;
        const bool suitable =
            list_position == size || list_position < values || (list_position == values && values < fields);
        if (!suitable || exact || (found && size != fields)) return;
        found = true;
        exact = size == fields;
        position = own;
    }
};

template <bool auto_increment, class... Indexes>
struct IndexList {
    static constexpr bool has_sequence = auto_increment;
    static constexpr std::size_t size = sizeof...(Indexes);
    template <class Index>
    static constexpr bool contains = (std::is_same_v<Index, Indexes> || ...);
    template <std::size_t position>
    using At = std::tuple_element_t<position, std::tuple<Indexes...>>;
    template <class Row>
    using SetOf = IndexSet<Row, auto_increment, Indexes...>;
    template <class Row, class Key, class... Store>
    using TableWith = std::conditional_t<auto_increment, Table<Row, Key, AutoIncrement, Indexes..., Store...>,
                                         Table<Row, Key, Indexes..., Store...>>;
    template <class Row, class Key, class S>
    using TableOf = std::conditional_t<std::is_same_v<S, Database>, TableWith<Row, Key>, TableWith<Row, Key, S>>;

    // `Wanted` is an index on the fields that the query names.
    // Whether each index starts with the field `partition`.
    template <auto partition>
    static constexpr bool are_local = (Indexes::template begins_with<Index<partition>>() && ...);

    template <class Wanted>
    static consteval IndexChoice choose(std::size_t values) {
        IndexChoice choice{.fields = Wanted::size, .values = values};
        (choice.consider(Indexes::template begins_with<Wanted>(), Indexes::size, Indexes::list_position()), ...);
        return choice;
    }

    // Returns the table's name, key and indexes in the form that the catalogue stores.
    template <class Row, class Key>
    static Result<Declaration> declare(std::string_view name) {
        Declaration entry(name, "table");
        bool stored = Key::template append_schema_text<Row>(entry.key);
        [[maybe_unused]] const auto add = [&]<class One>(std::type_identity<One>) {
            CatalogueIndex& index = entry.add_index(One::unique);
            stored = One::template append_schema_text<Row>(index.members) && stored;
            One::add_computed_enums(entry, index.members);
        };
        (add(std::type_identity<Indexes>()), ...);
        if (stored) return entry;
        return failure(
            Errc::invalid_argument, "open table",
            "a key or index field is not stored with the row: add it to the struct's Boost.Hana description");
    }
};

// `Found` is the IndexList of the arguments that precede `Rest`.
template <class Found, class... Rest>
struct SplitArguments {
    using Indexes = Found;
    using Store = Database;
};
template <class Found, class Last, class... Rest>
struct SplitArguments<Found, Last, Rest...> {
    static_assert(sizeof...(Rest) == 0, "kvilt: after its key, a table takes its indexes and then the type of its "
                                        "store: kvilt::Table<Order, Key, kvilt::Index<&Order::status>, MyStore>.");
    using Indexes = Found;
    using Store = Last;
};
template <bool auto_increment, class... Found, class Next, class... Rest>
    requires is_index<Next>
struct SplitArguments<IndexList<auto_increment, Found...>, Next, Rest...>
    : SplitArguments<IndexList<auto_increment, Found..., Next>, Rest...> {};
template <bool auto_increment, class... Found, class... Rest>
struct SplitArguments<IndexList<auto_increment, Found...>, AutoIncrement, Rest...>
    : SplitArguments<IndexList<true, Found...>, Rest...> {};

template <class... Rest>
using TableArguments = SplitArguments<IndexList<false>, Rest...>;

} // namespace detail::collections

} // namespace kvilt::inline KVILT_ABI
