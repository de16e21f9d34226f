// The passes over all rows of a collection: building indexes, migrating, converting older rows, and erasing. They run
// on a type-erased backend, so a program compiles them once, however many store types and tables it has.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/detail/collections/schema/open.hpp>
#include <kvilt/detail/collections/schema/row_backend.hpp>

#include <cstdint>

namespace kvilt::collections {

// These templates have one instance each, which kvilt::compiled contains. As inline functions, they would be compiled
// by every header-only file that includes a map, although few programs call them.

// The functions of RowWork.
template <class Backend = RowBackend>
Result<void> build_rows(const RowWork& work, const Definition& table, const Declaration& program);
template <class Backend = RowBackend>
Result<void> move_staged_rows(const RowWork& work, const Definition& table);
template <class Backend = RowBackend>
Result<void> erase_number(const RowWork& work, std::uint64_t number);

// Rewrites the rows whose schemas the program's type supersedes, concurrently with writers, and retires these schemas.
// Returns how many rows it has written. No index entry changes, because no field does.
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

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/rewrite_rows.ipp>
#endif
