// Opens a collection: creates it, records a compatible change, or runs an upgrade.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <memory>
#include <string>
#include <utility>

namespace kvilt::collections {

// The steps of an upgrade that visit rows, from rewrite_rows.hpp. A program compiles only those that it can need.
struct RowWork {
    void* backend = nullptr;
    Result<void> (*build)(void* backend, const Definition&, const Declaration&) = nullptr;
    Result<void> (*move_staged)(void* backend, const Definition&) = nullptr;
    Result<void> (*erase)(void* backend, std::uint64_t number) = nullptr;
};

// Erases the keys of dropped collections and indexes, and of cancelled upgrades. Numbers are never reused, so this may
// run at any time and more than once.
KVILT_DECL Result<void> erase_garbage(const Catalogue& catalogue, StoredEntry stored, const RowWork& work);

// If the program has an unnumbered function that the newest stage has not passed, splits that stage in two.
KVILT_DECL Result<void> assign_stages(CatalogueEntry& entry, const Declaration& program);

// Opens the collection that `program` declares. Errc::not_found: there is none, and `creates` is false.
[[gnu::cold]] KVILT_DECL Result<std::shared_ptr<const Collection>>
open_declared(const Catalogue& catalogue, Declaration&& program, const RowWork& work, bool creates);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/open.ipp>
#endif
