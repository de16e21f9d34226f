// The implementation of Index and UniqueIndex: encodes and compares the indexed fields of a row.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/index_entry.hpp>
#include <kvilt/detail/collections/schema/indexed_field.hpp>

#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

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

// Whether an argument of this type always stands for a value of the field, and never for an empty optional.
template <class Field, class Argument>
inline constexpr bool is_never_empty = true;
template <class T, class Argument>
inline constexpr bool is_never_empty<std::optional<T>, Argument> =
    std::is_same_v<Argument, T> || std::is_arithmetic_v<Argument> || std::is_convertible_v<const Argument&, Bytes>;

// If `is_unique` is true, no two rows may have the same values in the indexed fields.
template <bool is_unique, auto... members>
struct IndexOn {
    static_assert(sizeof...(members) > 0, "kvilt: an index needs at least one field, as in Index<&Order::status>.");
    static_assert((codec::PartOfKey<IndexedTypeOf<members>> && ...),
                  "kvilt: a field of this index has a type that cannot be used in a key. Use integers, floats, "
                  "strings, enums or times, or an optional, vector, array, pair, tuple or plain struct of them.");
    static_assert((0 + ... + int{is_multi_valued<members>}) <= 1,
                  "kvilt: an index can have only one vector or set. To index one as a whole, return it in a std::tuple "
                  "from a kvilt::computed key.");
    static constexpr bool unique = is_unique;
    static constexpr std::size_t size = sizeof...(members);
    static constexpr bool multi_valued = (is_multi_valued<members> || ...);
    static constexpr bool is_computed = (IsComputed<decltype(members)> || ...);

    // The position of the multi-valued field, or `size` if there is none.
    static consteval std::size_t list_position() {
        constexpr bool is_list[] = {is_multi_valued<members>..., true};
        std::size_t position = 0;
        while (!is_list[position]) ++position;
        return position;
    }

    // The field types that determine the order of the entries, for a table with this primary key.
    template <auto... primary>
    using Members = std::conditional_t<is_unique, std::tuple<IndexedTypeOf<members>...>,
                                       std::tuple<IndexedTypeOf<members>..., TypeOf<primary>...>>;

    using Fields = std::tuple<Constant<members>...>;

    // Whether the fields of the index `Wanted` are a prefix of this index's fields.
    template <class Wanted>
    static consteval bool begins_with() {
        if constexpr (Wanted::size > size)
            return false;
        else
            return []<std::size_t... n>(std::index_sequence<n...>) {
                return std::is_same_v<typename Wanted::Fields, std::tuple<std::tuple_element_t<n, Fields>...>>;
            }(std::make_index_sequence<Wanted::size>());
    }

    // Whether query arguments of these types identify one entry. An empty optional does not, even in a unique index.
    template <class... Named>
    static consteval bool names_one_entry() {
        if constexpr (is_unique && sizeof...(Named) == size)
            return (is_never_empty<IndexedTypeOf<members>, Named> && ...);
        else
            return false;
    }

    // Appends the names and types of the fields. Returns false if one of them is not stored with the row.
    template <class Row>
    static bool append_schema_text(std::string& to) {
        static_assert((IndexedField<members>::template belongs_to<Row> && ...),
                      "kvilt: the fields of an index must be members of the row type, as in Index<&Order::status>, or "
                      "be computed from a const reference to the row.");
        to += '{';
        const bool stored = (IndexedField<members>::template append_schema_text<Row>(to) && ...);
        to += '}';
        return stored;
    }

    // The enums of stored fields are recorded with the row type instead.
    static void add_computed_enums([[maybe_unused]] Declaration& program, [[maybe_unused]] const std::string& shape) {
        if constexpr ((IsComputedKey<decltype(members)> || ...))
            codec::add_key_enums<
                std::tuple<std::conditional_t<IsComputedKey<decltype(members)>, IndexedTypeOf<members>, int>...>>(
                program.add_key(shape));
    }

    // Returns a row's only entry. `prefix` is the index's key prefix, and `row_key` excludes the table prefix. Entry
    // keys are built like row keys, so entries with the same first field land in the same shard.
    template <class Row>
    static IndexEntry entry_of(const Row& row, const std::string& prefix, Bytes row_key) {
        return entry_from(prefix, row_key, IndexedField<members>::of(row)...);
    }

    // Like entry_of(), but also works for a multi-valued index. The entries are sorted and distinct.
    template <class Row>
    static std::vector<IndexEntry> entries_of(const Row& row, const std::string& prefix, Bytes row_key) {
        if constexpr (multi_valued)
            return entries_from(prefix, row_key, IndexedField<members>::of(row)...);
        else
            return only_entry(entry_of(row, prefix, row_key));
    }

    // Like entries_of(), but reuses the memory of the previous row's entries.
    template <class Row>
    static void assign_entries(std::vector<IndexEntry>& to, const Row& row, const std::string& prefix, Bytes row_key) {
        if constexpr (multi_valued)
            to = entries_of(row, prefix, row_key);
        else
            complete_entry(restart_only_entry(to, prefix), row_key, IndexedField<members>::of(row)...);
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

private:
    template <class... Parts>
    static IndexEntry entry_from(const std::string& prefix, Bytes row_key, const Parts&... parts) {
        IndexEntry entry;
        entry.key.reserve(79); // most keys then allocate once
        entry.key.append(prefix);
        complete_entry(entry, row_key, parts...);
        return entry;
    }

    template <class... Parts>
    [[KVILT_ALWAYS_INLINE]] static void complete_entry(IndexEntry& entry, Bytes row_key, const Parts&... parts) {
        std::size_t placed = 0;
        ((codec::append_key_part(entry.key, parts), placed = placed == 0 ? entry.key.size() : placed), ...);
        entry.finish(row_key, placed, is_unique, (collections::is_empty(parts) || ...));
    }

    template <class... Values>
    static std::vector<IndexEntry> entries_from(const std::string& prefix, Bytes row_key, const Values&... values) {
        std::vector<IndexEntry> entries;
        for (const auto& element : std::get<list_position()>(std::tie(values...)))
            entries.push_back(entry_from(prefix, row_key, value_or_element(values, element)...));
        sort_entries(entries);
        return entries;
    }

    template <class Value, class Element>
    static const auto& value_or_element(const Value& value, const Element& element) noexcept {
        if constexpr (MultiValued<Value>)
            return element;
        else
            return value;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
