// Declares the secondary indexes of a table.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/primary_key.hpp>
#include <kvilt/detail/collections/schema/index_on.hpp>

namespace kvilt {

// Sorts the rows of a table by other members than its key: Index<&Order::status, &Order::day>.
template <auto... members>
struct Index : collections::IndexOn<false, members...> {};

// The same, and no two rows may have the same members. As in SQL, this does not concern rows of which such a member is
// an empty optional.
template <auto... members>
struct UniqueIndex : collections::IndexOn<true, members...> {};

} // namespace kvilt
