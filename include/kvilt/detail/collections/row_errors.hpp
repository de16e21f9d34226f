// Builds errors that name the row which caused them.
#pragma once

#include <kvilt/detail/collections/schema/catalogue_entry.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The value of Error::constraint for a key or an index with the schema text `fields`.
KVILT_DECL std::string constraint_name(const CatalogueEntry& table, const std::string& fields);

// In both functions, `row` is the key of the conflicting row, without the table prefix.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> duplicate_key(const CatalogueEntry& table, Bytes row);
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> unique_violation(const CatalogueEntry& table,
                                                                  const CatalogueIndex& index, Bytes row);

// Adds the collection's name and the key `row`, which excludes the collection's prefix, to the error of a conversion.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> failed_conversion(const CatalogueEntry& collection, Bytes row,
                                                                   Error error);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/row_errors.ipp>
#endif
