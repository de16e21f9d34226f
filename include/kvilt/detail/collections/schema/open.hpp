// Opens a collection: creates it, records a compatible change, or runs an upgrade.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

struct IndexEntry;

// The upgrade steps that visit rows, implemented in rewrite_rows.hpp. A step is null if the store does not support it,
// or if the program can never need it and so should not pay for its code.
struct RowWork {
    // Sets entries[n] to the row's entries in the program's index n, whose key prefix is prefixes[n]. `row` is encoded
    // by ValueCodec, and `row_key` excludes the table prefix.
    using EntriesOf = Result<void> (*)(Bytes row, Bytes row_key, const std::string* prefixes,
                                       std::vector<IndexEntry>* entries);

    detail::AnyBackend* backend = nullptr;
    EntriesOf entries_of = nullptr;
    Result<void> (*build)(const RowWork&, const Definition&, const Declaration&) = nullptr;
    Result<void> (*move_staged)(const RowWork&, const Definition&) = nullptr;
    Result<void> (*erase)(const RowWork&, std::uint64_t number) = nullptr;
};

// Erases the keys of dropped collections and indexes, and of cancelled upgrades. Numbers are never reused, so this may
// run at any time and more than once.
KVILT_DECL Result<void> erase_garbage(const Catalogue& catalogue, StoredEntry stored, const RowWork& work);

// If the program has an unnumbered conversion that has not been applied yet, splits the newest stage into the schemas
// that need the conversion and those that do not.
KVILT_DECL Result<void> assign_stages(CatalogueEntry& entry, const Declaration& program);

// Opens the collection that `program` declares. Fails with Errc::not_found if it is missing and `creates` is false.
// It must not be marked cold: g++ would then optimize for size all of the caller's code that follows Map::open().
KVILT_DECL Result<std::shared_ptr<const Collection>> open_declared(const Catalogue& catalogue, Declaration&& program,
                                                                   const RowWork& work, bool creates);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/open.ipp>
#endif
