// Splits the template arguments that follow a Table's key into its indexes, its sequence and its store type.
#pragma once

#include <kvilt/collections/secondary_index.hpp>
#include <kvilt/detail/collections/index_set.hpp>
#include <kvilt/detail/collections/store_traits.hpp>

#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>

namespace kvilt {

template <class Row, class Key, class... Rest>
class Table;

namespace collections {

template <class T>
inline constexpr bool is_index = false;
template <auto... members>
inline constexpr bool is_index<Index<members...>> = true;
template <auto... members>
inline constexpr bool is_index<UniqueIndex<members...>> = true;

template <bool auto_increment, class... Indexes>
struct IndexList {
    static constexpr bool has_sequence = auto_increment;
    static constexpr std::size_t size = sizeof...(Indexes);
    template <std::size_t position>
    using At = std::tuple_element_t<position, std::tuple<Indexes...>>;
    template <class Row>
    using SetOf = IndexSet<Row, auto_increment, Indexes...>;
    template <class Row, class Key, class... Store>
    using TableWith = std::conditional_t<auto_increment, Table<Row, Key, AutoIncrement, Indexes..., Store...>,
                                         Table<Row, Key, Indexes..., Store...>>;
    template <class Row, class Key, class S>
    using TableOf = std::conditional_t<std::is_same_v<S, Database>, TableWith<Row, Key>, TableWith<Row, Key, S>>;

    // Returns the position of the first index that starts with these fields, or `size` if there is none.
    template <auto... members>
    static consteval std::size_t find() {
        constexpr bool fits[] = {Indexes::template begins_with<members...>()..., true};
        std::size_t position = 0;
        while (!fits[position]) ++position;
        return position;
    }

    // Returns the table's name, key and indexes in the form that the catalogue stores.
    template <class Row, class Key>
    static Result<Declaration> declare(std::string_view name) {
        Declaration entry(name, "table");
        bool stored = Key::template append_shape<Row>(entry.key);
        [[maybe_unused]] const auto add = [&]<class One>(std::type_identity<One>) {
            CatalogueIndex& index = entry.add_index(One::unique);
            stored = One::template append_shape<Row>(index.members) && stored;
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

} // namespace collections

} // namespace kvilt
