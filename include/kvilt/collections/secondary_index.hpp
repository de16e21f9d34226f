// Declares the secondary indexes of a table.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/primary_key.hpp>
#include <kvilt/detail/collections/schema/index_on.hpp>

namespace kvilt {

/// Declares a secondary index on one or more fields of a Table: `Index<&Order::status, &Order::day>`.
///
/// Query it with Table::by(). The index is updated atomically with each row.
template <auto... members>
struct Index : collections::IndexOn<false, members...> {};

/// Declares a secondary index in which no two rows may have the same values for the indexed fields.
///
/// A write that would violate the index fails with Errc::exists. As with NULL in SQL, the constraint does not apply to
/// rows in which an indexed field is an empty optional.
template <auto... members>
struct UniqueIndex : collections::IndexOn<true, members...> {};

} // namespace kvilt
