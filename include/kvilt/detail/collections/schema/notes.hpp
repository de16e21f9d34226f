// The catalogue's record of defaults, enumerators and migrations, none of which is part of a schema's text.
// docs/decisions/0079-record-what-schemas-omit.md
//
// Invariants:
//   1. Notes are only ever appended, and the first default that was noted for a field stays in force.
//   2. A note about a row type names a schema of the same entry, and applies to that schema's stage. It reaches other
//      types through SchemaResolver, so it follows a field wherever the field's values go.
//   3. Notes are written together with a new schema. A missing note never prevents a read or a write.
#pragma once

#include <kvilt/detail/codec/schema_tree.hpp>
#include <kvilt/detail/collections/schema/declaration.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

using Enumerators = detail::LeanVector<codec::Enumerator>;

// One part of a schema, at any depth.
struct Place {
    codec::SchemaPart part;
    std::string path;               // "address.zip"; includes the name or position of an alternative or tuple element
    const codec::SchemaNode* owner; // the struct that has this field, or nullptr if the part is not a field
    std::size_t position;           // within the owner
    const codec::EnumType* declared = nullptr; // set for an enum of the program
    Enumerators recorded{};                    // the names under which its values were written
    bool has_noted_default = false;
};

// A parsed schema with its parts in the order of the text.
struct Outline {
    codec::SchemaTree tree;
    detail::LeanVector<Place> places{};

    // Fails with Errc::corruption if `shape` is invalid. `enums` must outlive the result.
    [[KVILT_COLD]] KVILT_DECL static Result<Outline> of(const std::string& shape,
                                                        const detail::LeanVector<codec::EnumType>* enums = nullptr);

    // Returns the first place with this type, or nullptr.
    [[KVILT_COLD]] KVILT_DECL Place* find(const codec::SchemaNode* type) noexcept;
    // Returns nullptr if the struct has no such field.
    [[KVILT_COLD]] KVILT_DECL Place* field(const codec::SchemaNode* owner, std::string_view name) noexcept;

    // Sets Place::recorded for the rows of a stage, or for the results of a conversion.
    [[KVILT_COLD]] KVILT_DECL void recall_enumerators(const CatalogueEntry& entry, Stage stage);
    [[KVILT_COLD]] KVILT_DECL void recall_enumerators(const Conversion& producer);
};

// Returns the enumerators that the notes with this kind, shape and migration have for the enum at `position`.
[[KVILT_COLD]] KVILT_DECL Enumerators noted_enumerators(const CatalogueEntry& entry, const CatalogueDefault& like,
                                                        std::size_t position);

// Returns an empty note for the enums of a key.
[[KVILT_COLD]] KVILT_DECL CatalogueDefault note_for(const KeyEnums& key);
[[KVILT_COLD]] KVILT_DECL CatalogueDefault note_for(const Conversion& migration);

// A recorded enumerator, and a declared one that has taken its name or its number but not both.
struct EnumConflict {
    const codec::Enumerator* recorded = nullptr; // nullptr if there is no conflict
    const codec::Enumerator* declared = nullptr;
};

// Prefers a conflict in which the number has changed.
[[KVILT_COLD]] KVILT_DECL EnumConflict find_conflict(const Enumerators& recorded, const codec::EnumType& declared);

// Whether the program's keys or rows have an enumerator that `entry` has not recorded.
KVILT_DECL bool adds_enumerators(const CatalogueEntry& entry, const Declaration& program);

// Adds a mixed_note to `entry` if it and a concurrent version of it have given an enumerator different meanings.
[[KVILT_COLD]] KVILT_DECL void note_clashing_enumerators(CatalogueEntry& entry, const CatalogueEntry& other);

// Prepares `type` as the target of a translation: its defaults are those that rows of this stage have always had, and
// enumerators whose numbers have changed are matched by name. The values come from `producer`, if it is not null.
[[KVILT_COLD]] KVILT_DECL Result<Outline> translation_target(const CatalogueEntry& entry, Stage stage,
                                                             const codec::SchemaWithDefaults& type,
                                                             const Conversion* producer = nullptr);

// Returns program.type.defaults, with the recorded defaults in place of the program's own.
[[KVILT_COLD]] KVILT_DECL detail::LeanVector<std::vector<std::string>> effective_defaults(const CatalogueEntry& entry,
                                                                                          const Declaration& program);

// Whether any program has opened the table with AutoIncrement.
[[KVILT_COLD]] KVILT_DECL bool has_sequence_note(const CatalogueEntry& entry) noexcept;

// Appends the notes that `entry` lacks. It must contain the program's schema.
[[KVILT_COLD]] KVILT_DECL Result<void> add_notes(CatalogueEntry& entry, const Declaration& program);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/notes.ipp>
#endif
