// Refuses edits to a program's types that would silently change the meaning of stored data.
// docs/decisions/0079-record-what-schemas-omit.md
#pragma once

#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/declaration.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Derives the types of the migrations that consist of SchemaEdits. Call it once, when `program` has all its migrations.
KVILT_DECL void complete_migrations(Declaration& program);

// Derives the types of one such migration from the type that receives its results.
KVILT_DECL void derive_edited_type(Conversion& migration, const codec::SchemaWithDefaults& next);

// Fails with Errc::incompatible if a field or unique index would vanish without being declared as dropped, or if a
// migration would misread its input. `declared` is `stored` with the program's schema.
//
// The checks compare the program with each recorded schema separately, including those of applied migrations. A store
// that has skipped releases has only some of these schemas, so it passes if the developer's store does. A guest is
// checked only for the migrations that it runs, and may have any subset of the fields.
[[KVILT_COLD]] KVILT_DECL Result<void> check_history(const CatalogueEntry& stored, const CatalogueEntry& declared,
                                                     const Declaration& program, bool is_guest);

// Fails with Errc::incompatible if an enumerator has changed, or the migrations are not those that were applied.
[[KVILT_COLD]] KVILT_DECL Result<void> check_edits(const CatalogueEntry& stored, const CatalogueEntry& declared,
                                                   const Declaration& program);

// Whether the declared index `own` takes the place of `stored`. That is the case if `stored` has another version of the
// same computed key, or if it indexes as a whole (as kvilt 0.13 did) the vector whose elements `own` indexes.
KVILT_DECL bool replaces(const CatalogueIndex& own, const CatalogueIndex& stored);

// Removes the indexes that the program names with dropped_index() from `declared`. Returns whether there were any.
KVILT_DECL bool discard_dropped_indexes(const CatalogueEntry& stored, CatalogueEntry& declared,
                                        const Declaration& program);

// Fails with Errc::incompatible if a unique index that the program does not declare would block its writes, or would
// no longer be enforced.
[[KVILT_COLD]] KVILT_DECL Result<void> check_unique_indexes(const CatalogueEntry& stored,
                                                            const CatalogueEntry& declared, const Declaration& program);

// Adds the missing notes to an entry that needs no other change, unless an upgrade or a primary store is in charge of
// it. Returns false if the entry has changed since it was read.
[[KVILT_COLD]] KVILT_DECL Result<bool> record_notes(const Catalogue& catalogue, StoredEntry& stored,
                                                    const Declaration& program);

// Returns the end of the message for a changed key type. It is empty unless a name or a time in it has changed.
[[KVILT_COLD]] KVILT_DECL std::string key_advice(const std::string& stored, const std::string& declared);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/edit_checks.ipp>
#endif
