// Passes over all rows of a collection: index builds, migrations, conversions and erasure. They run on a type-erased
// backend, so a program compiles them once, however many store types and tables it has.
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/detail/collections/schema/open.hpp>
#include <kvilt/detail/collections/schema/row_backend.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The functions below are templates only to save compile time. Few programs call them, but as inline functions they
// would be compiled by every header-only translation unit that includes a map. Each has a single instantiation, which
// kvilt::compiled provides.

// Implementations of the RowWork steps.
template <class Backend = RowBackend>
Result<void> move_staged_rows(const RowWork& work, const Definition& table, bool is_alone);
template <class Backend = RowBackend>
Result<void> erase_number(const RowWork& work, std::uint64_t number);

// Returns an index on a computed key that lacks an entry of one of the first or last rows, or null. The function of
// such an index has changed since it was built, unless someone is writing to the table.
template <class Backend = RowBackend>
Result<const CatalogueIndex*> find_stale_index(const RowWork& work, const Definition& table,
                                               const Declaration& program);

// Rewrites rows from superseded schemas in the program's current schema, and then retires the old schemas. Runs
// concurrently with writers. Field values do not change, so neither do index entries. Returns the number of rows
// rewritten.
template <class Backend = RowBackend>
Result<std::uint64_t> convert_rows(detail::AnyBackend& backend, const Collection& collection);

// Calls attempt() until it returns true or an error.
template <class Attempt>
Result<void> until_committed(Attempt attempt) {
    for (;;) {
        KVILT_TRY_ASSIGN(committed, attempt());
        if (committed) return {};
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/rewrite_rows.ipp>
#endif
