// The implementation of Index and UniqueIndex: encodes and compares the indexed fields of a row.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/schema/key_fields.hpp>

#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

namespace kvilt::collections {

template <auto member>
struct Constant {};

template <class T>
constexpr bool is_empty(const T&) noexcept {
    return false;
}
template <class T>
constexpr bool is_empty(const std::optional<T>& member) noexcept {
    return !member;
}

// If `is_unique` is true, no two rows may have the same values in the indexed fields.
template <bool is_unique, auto... members>
struct IndexOn {
    static_assert(sizeof...(members) > 0, "kvilt: an index needs at least one field, as in Index<&Order::status>.");
    static_assert((typed::PartOfKey<TypeOf<members>> && ...),
                  "kvilt: a field of this index has a type that cannot be used in a key. Use integers, floats, "
                  "strings, enums or times, or an optional, vector, array, pair, tuple or plain struct of them.");
    static constexpr bool unique = is_unique;
    static constexpr std::size_t size = sizeof...(members);

    // The field types that determine the order of the entries, for a table with this primary key.
    template <auto... primary>
    using Members = std::conditional_t<is_unique, std::tuple<TypeOf<members>...>,
                                       std::tuple<TypeOf<members>..., TypeOf<primary>...>>;

    // Whether `wanted` is a prefix of the index's fields.
    template <auto... wanted>
    static consteval bool begins_with() {
        if constexpr (sizeof...(wanted) > sizeof...(members))
            return false;
        else
            return []<std::size_t... n>(std::index_sequence<n...>) {
                using Wanted = std::tuple<Constant<wanted>...>;
                using Own = std::tuple<Constant<members>...>;
                return (std::is_same_v<std::tuple_element_t<n, Wanted>, std::tuple_element_t<n, Own>> && ...);
            }(std::make_index_sequence<sizeof...(wanted)>());
    }

    // Implements table.by(index, ...).
    template <class Table, class... Named>
    static auto ask(const Table& table, const Named&... named) {
        return table.template by<members...>(named...);
    }

    // Appends the names and types of the fields. Returns false if one of them is not stored with the row.
    template <class Row>
    static bool append_shape(std::string& to) {
        return append_members_shape<Row, members...>(to);
    }

    // Returns a row's index entry. `prefix` is the index's key prefix, and `row_key` excludes the table prefix. Entry
    // keys are built like row keys, so entries with the same first field land in the same shard.
    template <class Row>
    static IndexEntry entry_of(const Row& row, const std::string& prefix, Bytes row_key) {
        static_assert(members_of<Row, members...>,
                      "kvilt: the fields of an index must be members of the row type, as in Index<&Order::status>.");
        IndexEntry entry{prefix};
        std::size_t placed = 0;
        ((typed::append_key_part(entry.key, row.*members), placed = placed == 0 ? entry.key.size() : placed), ...);
        entry.finish(row_key, placed, is_unique, (is_empty(row.*members) || ...));
        return entry;
    }

    // Appends the key of the row that an entry points to, without the table prefix. Returns false for a corrupt entry.
    static bool append_row_key(std::string& to, Bytes key, Bytes value) {
        if constexpr (is_unique) {
            to.append(value);
        } else {
            if (value.size() != 4 || load_placed_bytes(value.substr(0, 2)) + 2 > key.size()) return false;
            const std::size_t from = load_placed_bytes(value.substr(0, 2));
            to.append(key.substr(from, key.size() - 2 - from)).append(value.substr(2));
        }
        return true;
    }
};

} // namespace kvilt::collections
