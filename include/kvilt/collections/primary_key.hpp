// Declares the fields that make up a table's primary key.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/collections/schema/key_fields.hpp>

#include <string>
#include <tuple>

namespace kvilt::inline KVILT_ABI {

/// Declares the primary key of a Table: `PrimaryKey<&Order::user, &Order::id>`.
///
/// Rows with the same partition key are stored in the same shard, ordered by the sort key. To partition by several
/// values, combine them into one field of tuple or struct type.
///
/// @tparam partition A pointer to the field that serves as the partition key.
/// @tparam sort Pointers to the remaining key fields, in sort order.
template <auto partition, auto... sort>
struct PrimaryKey {
    /// @cond
    template <class Row>
    struct Of {
        static_assert(
            detail::collections::members_of<Row, partition, sort...>,
            "kvilt: a primary key must consist of fields of the row, as in PrimaryKey<&Order::user, &Order::id>.");
        static_assert((detail::codec::ReadableKeyPart<detail::collections::TypeOf<partition>> && ... &&
                       detail::codec::ReadableKeyPart<detail::collections::TypeOf<sort>>),
                      "kvilt: a field of this primary key has an unsupported type. Use integers, floats, strings, "
                      "enums or times, or optionals, vectors, arrays, pairs, tuples or plain structs of those.");
    };

    // Appends the names and types of the key fields. Returns false if one of them is not a stored field.
    template <class Row>
    static bool append_schema_text(std::string& to) {
        return detail::collections::append_members_schema<Row, partition, sort...>(to);
    }

    // Returns the row's key in the store. `rows` is the table's prefix.
    template <class Row>
    static std::string key_of(std::string rows, const Row& row) {
        detail::collections::append_row_key<detail::collections::TypeOf<partition>,
                                            detail::collections::TypeOf<sort>...>(rows, row.*partition, row.*sort...);
        return rows;
    }
    /// @endcond
};

/// Gives a Table a sequence of ids, which Table::insert() assigns to new rows.
///
///     using Issues = kvilt::Table<Issue, kvilt::PrimaryKey<&Issue::id>, kvilt::AutoIncrement>;
///
/// The primary key must be a single integer field, and the store must be one that supports indexes. You can add this
/// argument to a table that already has rows; the sequence then continues after the largest id. From then on,
/// programs that omit it maintain the sequence too, and their batches and bulk loads fail with `Errc::incompatible`.
struct AutoIncrement {};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
