// Builds the error for a unique index violation, naming the conflicting row.
#pragma once

#include <kvilt/detail/collections/schema/catalogue_entry.hpp>

namespace kvilt::collections {

// `row` is the key of the conflicting row, without the table prefix.
[[gnu::cold]] KVILT_DECL std::unexpected<Error> unique_violation(const CatalogueEntry& table,
                                                                 const CatalogueIndex& index, Bytes row);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/unique_violation.ipp>
#endif
