// Declares the secondary indexes of a table.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/primary_key.hpp>
#include <kvilt/detail/collections/schema/index_on.hpp>

namespace kvilt::inline KVILT_ABI {

/// Declares a secondary index on one or more fields of a Table: `Index<&Order::status, &Order::day>`.
///
/// Query it with Table::by(). The index is updated atomically with each row. A kvilt::computed key can take the
/// place of any field.
///
/// **Multi-valued indexes.** If a field is a vector or a set, the index has one entry for each distinct element, and
/// none if the field is empty. Queries then take an element, as in `issues.by<&Issue::labels>("bug")`. A row that
/// matches a query through several elements is returned and counted once, at its first match in the query's order. An
/// index can have only one such field. Strings, `std::array` and vectors of `char`, `unsigned char` or `std::byte`
/// count as single values.
template <auto... members>
struct Index : detail::collections::IndexOn<false, members...> {};

/// Declares a secondary index in which no two rows may have the same values for the indexed fields.
///
/// A write that would violate the index fails with Errc::exists. As with NULL in SQL, the constraint does not apply to
/// rows in which an indexed field is an empty optional. If the index is multi-valued (see Index), no two rows may share
/// an element, but one row may repeat it.
template <auto... members>
struct UniqueIndex : detail::collections::IndexOn<true, members...> {};

/// An index key that a function computes from the row. Use it in place of a field in Index, UniqueIndex or Table::by().
///
///     constexpr auto folded_name = kvilt::computed<"folded_name", 1, fold_name>;
///     using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::UniqueIndex<folded_name>>;
///     users.by<folded_name>("ann")
///
/// The result is stored only in the index. If it is a vector or a set, the index is multi-valued. Programs that do not
/// declare the index cannot compute its entries. In a local store, their first write disables it until it is declared
/// again. If it is unique, their Table::open() fails with Errc::incompatible instead; see dropped_index().
///
/// @tparam name Identifies the key in the store and in Table::drop_index(). Letters, digits and underscores only.
/// @tparam version Change this number whenever the function's result changes for any row. Table::open() rebuilds an
///     index that was built with a different version.
/// @tparam function A function or captureless lambda that takes a `const Row&`, or a const member function of the row.
///     It must be thread-safe, must depend only on the row's stored fields, and must not use the store. If it throws,
///     the exception propagates and nothing is written.
template <detail::collections::KeyName name, std::uint32_t version, auto function>
inline constexpr detail::collections::ComputedKey<name, version, function> computed{};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
