// Reads and writes the notes of a catalogue entry. Safe on arbitrary input.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/notes.hpp>
#include <kvilt/detail/collections/schema/row_fields.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

// ---- outlines

inline void add_places(detail::LeanVector<Place>& to, const Place& outer) {
    to.push_back(outer);
    if (outer.part.text.starts_with('^')) return;
    const codec::SchemaNode& type = *outer.part.type;
    const bool is_struct = type.kind == codec::SchemaNode::Kind::structure;
    for (std::size_t n = 0; n < type.parts.size(); ++n) {
        Place inner{type.parts[n], outer.path, is_struct ? &type : nullptr, n};
        if (is_struct || type.parts.size() > 1) {
            if (!inner.path.empty()) inner.path += '.';
            inner.path += inner.part.name.empty() ? std::to_string(n) : std::string(inner.part.name);
        }
        add_places(to, inner);
    }
}

KVILT_DECL Result<Outline> Outline::of(const std::string& shape, const detail::LeanVector<codec::EnumType>* enums) {
    KVILT_TRY_ASSIGN(parsed, codec::SchemaTree::parse(shape));
    Outline outline{std::move(parsed)};
    outline.tree.set_empty_defaults();
    add_places(outline.places, {outline.tree.root(), "", nullptr, 0});
    std::size_t next = 0;
    for (Place& place : outline.places) {
        if (enums == nullptr || !place.part.text.starts_with("enum ")) continue;
        KVILT_ASSERT(next < enums->size());
        place.declared = &(*enums)[next++];
    }
    KVILT_ASSERT(enums == nullptr || next == enums->size());
    return outline;
}

KVILT_DECL Place* Outline::find(const codec::SchemaNode* type) noexcept {
    for (Place& place : places)
        if (place.part.type == type) return &place;
    return nullptr;
}

KVILT_DECL Place* Outline::field(const codec::SchemaNode* owner, std::string_view name) noexcept {
    for (Place& place : places)
        if (place.owner == owner && place.part.name == name) return &place;
    return nullptr;
}

// ---- the items of a note

inline void append_item(CatalogueDefault& note, std::size_t position, Bytes item) {
    coding::append_varint(note.value, position);
    coding::append_length_prefixed(note.value, item);
}

inline detail::LeanVector<Bytes> items_at(const CatalogueDefault& note, std::size_t position) {
    detail::LeanVector<Bytes> items;
    for (coding::Reader from(note.value); from.ok() && !from.done();) {
        const std::uint64_t at = from.varint();
        const Bytes item = from.length_prefixed();
        if (from.ok() && at == position) items.push_back(item);
    }
    return items;
}

inline bool is_note_of(const CatalogueEntry& entry, const CatalogueDefault& note, std::string_view kind, Stage stage) {
    if (note.field != kind) return false;
    const std::size_t schema = entry.find_schema(note.shape, note.migration);
    return schema != entry.schemas.size() && entry.schemas[schema].stage() == stage;
}

// ---- enumerators

inline bool has_enumerator(const Enumerators& all, const codec::Enumerator& wanted) noexcept {
    for (const codec::Enumerator& one : all)
        if (one == wanted) return true;
    return false;
}

inline void read_enumerators(Enumerators& to, const CatalogueDefault& note, std::size_t position) {
    for (const Bytes item : items_at(note, position)) {
        coding::Reader from(item);
        codec::Enumerator one{from.varint(), std::string(from.rest())};
        if (from.ok() && !has_enumerator(to, one)) to.push_back(std::move(one));
    }
}

KVILT_DECL Enumerators noted_enumerators(const CatalogueEntry& entry, const CatalogueDefault& like,
                                         std::size_t position) {
    Enumerators noted;
    for (const CatalogueDefault& note : entry.defaults)
        if (note.field == like.field && note.migration == like.migration && note.shape == like.shape)
            read_enumerators(noted, note, position);
    return noted;
}

KVILT_DECL void Outline::recall_enumerators(const CatalogueEntry& entry, Stage stage) {
    for (const CatalogueDefault& note : entry.defaults) {
        if (!is_note_of(entry, note, enumerators_note, stage)) continue;
        auto older = of(note.shape);
        if (!older) continue;
        for (const auto& [from, to] : codec::SchemaResolver::match(older->tree, tree))
            read_enumerators(find(to)->recorded, note,
                             static_cast<std::size_t>(older->find(from) - older->places.data()));
    }
}

KVILT_DECL void Outline::recall_enumerators(const Conversion& producer) {
    for (Place& place : places) place.recorded.clear();
    auto older = of(producer.to.text, &producer.to.enums);
    if (!older) return;
    for (const auto& [from, to] : codec::SchemaResolver::match(older->tree, tree))
        if (const codec::EnumType* const type = older->find(from)->declared) find(to)->recorded = type->enumerators;
}

KVILT_DECL EnumConflict find_conflict(const Enumerators& recorded, const codec::EnumType& declared) {
    EnumConflict conflict;
    for (const codec::Enumerator& now : declared.enumerators) {
        for (const codec::Enumerator& then : recorded) {
            if (then == now) break; // the rest was recorded by newer programs, which have been checked against this one
            const std::string_view name = declared.current_name(then.name);
            if (name == now.name && then.number != now.number) return {&then, &now};
            if (!name.empty() && name != now.name && then.number == now.number) conflict = {&then, &now};
        }
    }
    return conflict;
}

KVILT_DECL bool adds_enumerators(const CatalogueEntry& entry, const Declaration& program) {
    bool adds = false;
    const auto compare = [&](const Enumerators& recorded, const codec::EnumType& declared) {
        for (const codec::Enumerator& one : declared.enumerators) adds |= !has_enumerator(recorded, one);
    };
    for (const KeyEnums& key : program.key_enums)
        for (std::size_t n = 0; n < key.enums.size(); ++n)
            compare(noted_enumerators(entry, note_for(key), n), key.enums[n]);
    if (program.type.enums.empty()) return adds;
    auto own = Outline::of(program.type.text, &program.type.enums);
    if (!own) return true;
    own->recall_enumerators(entry, entry.stage());
    for (const Place& place : own->places)
        if (place.declared != nullptr) compare(place.recorded, *place.declared);
    return adds;
}

// A number that both versions have recorded under one name comes from their common history, and may have been renamed.
inline void note_clash(CatalogueEntry& entry, const Enumerators& ours, const Enumerators& theirs) {
    const auto text = [](const codec::Enumerator& one) {
        return one.name + " = " + std::to_string(static_cast<std::int64_t>(one.number));
    };
    for (const codec::Enumerator& our : ours) {
        bool is_common = false;
        for (const codec::Enumerator& same : ours)
            is_common |= same.number == our.number && has_enumerator(theirs, same);
        for (const codec::Enumerator& their : theirs)
            if (!is_common && (our.name == their.name || our.number == their.number) && !has_enumerator(ours, their))
                return entry.add_note({0, mixed_note, text(our), text(their)});
    }
}

KVILT_DECL void note_clashing_enumerators(CatalogueEntry& entry, const CatalogueEntry& other) {
    const CatalogueDefault key{0, key_enumerators_note};
    for (std::size_t position = 0; position < entry.key.size(); ++position) // a key has fewer enums than characters
        note_clash(entry, noted_enumerators(entry, key, position), noted_enumerators(other, key, position));
    for (const CatalogueSchema& schema : other.schemas) {
        auto ours = Outline::of(schema.shape);
        auto theirs = Outline::of(schema.shape);
        if (!ours || !theirs) continue;
        ours->recall_enumerators(entry, schema.stage());
        theirs->recall_enumerators(other, schema.stage());
        for (std::size_t n = 0; n < ours->places.size(); ++n)
            note_clash(entry, ours->places[n].recorded, theirs->places[n].recorded);
    }
}

// A number without a name, such as a combination of flags, cannot be translated. The exception is 0, which an enum has
// when it is value-initialized.
inline std::string renumbering_of(const Place& place) {
    std::string table;
    const auto add = [&](std::uint64_t number) {
        table.append(reinterpret_cast<const char*>(&number), place.part.type->bytes_min);
    };
    bool names_zero = false;
    for (const codec::Enumerator& then : place.recorded) {
        for (const codec::Enumerator& now : place.declared->enumerators) {
            names_zero |= then.number == 0 || now.number == 0;
            if (place.declared->current_name(then.name) != now.name) continue;
            add(then.number);
            add(now.number);
        }
    }
    if (!names_zero) table.append(2 * place.part.type->bytes_min, '\0');
    return table;
}

inline void set_renumberings(Outline& target) {
    for (const Place& place : target.places) {
        if (place.declared == nullptr) continue;
        std::optional<std::string>& table = target.tree.edit(*place.part.type).renumbering;
        table.reset();
        if (find_conflict(place.recorded, *place.declared).recorded != nullptr) table = renumbering_of(place);
    }
}

// ---- defaults

inline void set_default(Outline& target, Place& field, const codec::SchemaPart& from, Bytes value) {
    const auto translation = codec::SchemaResolver().resolve(from, field.part);
    std::string translated;
    if (!translation) return;
    codec::SchemaNode& owner = target.tree.edit(*field.owner);
    // An empty default marks a recorded value that the field can no longer hold: see SchemaNode::defaults.
    owner.defaults[field.position] = translation->run(value, translated) ? std::move(translated) : std::string();
    field.has_noted_default = true;
}

inline void apply_defaults(Outline& target, const CatalogueEntry& entry, Stage stage) {
    struct Noted {
        const codec::SchemaPart* part = nullptr;
        std::string value{};
    };
    detail::LeanVector<Noted> noted(target.places.size());
    detail::LeanVector<Outline> sources; // keeps Noted::part alive
    for (const CatalogueDefault& note : entry.defaults) {
        if (!is_note_of(entry, note, defaults_note, stage)) continue;
        auto older = Outline::of(note.shape);
        if (!older) continue;
        for (const auto& [from, to] : codec::SchemaResolver::match(older->tree, target.tree)) {
            for (std::size_t n = 0; n < older->places.size(); ++n) {
                const Place& then = older->places[n];
                const Place* const now = then.owner == from ? target.field(to, then.part.name) : nullptr;
                if (now == nullptr) continue;
                Noted& first = noted[static_cast<std::size_t>(now - target.places.data())];
                for (const Bytes value : items_at(note, n))
                    if (first.part == nullptr) first = {&from->parts[then.position], std::string(value)};
            }
        }
        sources.push_back(std::move(*older));
    }
    // Go backwards, because the default of a struct may lack inner fields that were added later.
    detail::LeanVector<NestedField> fields = nested_fields(target.tree);
    for (std::size_t n = target.places.size(); n-- > 0;) {
        Place& place = target.places[n];
        if (place.owner == nullptr) continue;
        KVILT_ASSERT(!fields.empty() && fields.back().position == place.position);
        if (const auto pinned = pinned_default(entry, stage.first, fields.back().path, place.part.text))
            set_default(target, place, place.part, *pinned);
        else if (noted[n].part != nullptr)
            set_default(target, place, *noted[n].part, noted[n].value);
        fields.pop_back();
    }
}

KVILT_DECL Result<Outline> translation_target(const CatalogueEntry& entry, Stage stage,
                                              const codec::SchemaWithDefaults& type, const Conversion* producer) {
    KVILT_TRY_ASSIGN(target, Outline::of(type.text, &type.enums));
    target.tree.set_defaults(type.defaults);
    target.recall_enumerators(entry, stage);
    set_renumberings(target); // recorded defaults have the recorded numbers too
    if (!entry.defaults.empty()) apply_defaults(target, entry, stage);
    if (producer != nullptr) {
        target.recall_enumerators(*producer);
        set_renumberings(target);
    }
    return Result<Outline>(std::move(target));
}

KVILT_DECL detail::LeanVector<std::vector<std::string>> effective_defaults(const CatalogueEntry& entry,
                                                                           const Declaration& program) {
    const auto target = translation_target(entry, std::max(entry.stage(), Stage{program.migration, 0}), program.type);
    if (!target) return program.type.defaults;
    detail::LeanVector<std::vector<std::string>> defaults;
    for (const Place& place : target->places)
        if (place.part.text.starts_with('{')) defaults.push_back(place.part.type->defaults);
    KVILT_ASSERT(defaults.size() == program.type.defaults.size());
    return defaults;
}

// ---- recording

// Notes the defaults of the program's fields that values of type `shape` lack.
inline void note_defaults(CatalogueDefault& note, Outline& own, const std::string& shape) {
    auto older = Outline::of(shape);
    if (!older) return;
    for (const auto& [from, to] : codec::SchemaResolver::match(older->tree, own.tree)) {
        for (std::size_t n = 0; n < own.places.size(); ++n) {
            Place& place = own.places[n];
            if (place.owner == to && older->field(from, place.part.name) == nullptr &&
                !std::exchange(place.has_noted_default, true))
                append_item(note, n, to->defaults[place.position]);
        }
    }
}

inline void note_enumerators(CatalogueDefault& note, const CatalogueEntry& entry, std::size_t position,
                             const codec::EnumType& type) {
    const Enumerators noted = noted_enumerators(entry, note, position);
    for (const codec::Enumerator& one : type.enumerators) {
        if (has_enumerator(noted, one)) continue;
        std::string item;
        coding::append_varint(item, one.number);
        append_item(note, position, item.append(one.name));
    }
}

// A migration may pass the numbers of removed enumerators through, so they stay reserved in the stage that it begins.
inline void note_removed_enumerators(CatalogueDefault& note, const CatalogueEntry& entry, const Declaration& program,
                                     Outline& own) {
    const Stage stage = entry.stage();
    Stage previous{};
    for (const CatalogueSchema& schema : entry.schemas)
        if (schema.stage() < stage) previous = std::max(previous, schema.stage());
    for (const CatalogueDefault& other : entry.defaults)
        if (is_note_of(entry, other, enumerators_note, stage)) return;
    own.recall_enumerators(entry, previous);
    for (std::size_t n = 0; n < own.places.size(); ++n) {
        const Place& place = own.places[n];
        if (place.declared == nullptr || find_conflict(place.recorded, *place.declared).recorded != nullptr) continue;
        if (program.edited_path(place.path, previous.first) != place.path) continue; // its name has been reused
        codec::EnumType removed;
        for (const codec::Enumerator& then : place.recorded) {
            bool is_removed = !place.declared->current_name(then.name).empty();
            for (const codec::Enumerator& now : place.declared->enumerators) is_removed &= now.number != then.number;
            if (is_removed) removed.enumerators.push_back(then);
        }
        note_enumerators(note, entry, n, removed);
    }
}

KVILT_DECL CatalogueDefault note_for(const KeyEnums& key) { return {0, std::string(key_enumerators_note), key.index}; }

KVILT_DECL CatalogueDefault note_for(const Conversion& migration) {
    CatalogueDefault note{migration.number, std::string(migration_note)};
    if (migration.edits.empty()) {
        note.shape = migration.from.text;
        if (!migration.keeps_type) note.value = migration.to.text;
    }
    for (const SchemaEdit& edit : migration.edits) note.value.append(edit.from).append("=").append(edit.to).append(",");
    return note;
}

KVILT_DECL bool has_sequence_note(const CatalogueEntry& entry) noexcept {
    return entry.find_note(sequence_note) != nullptr;
}

KVILT_DECL Result<void> add_notes(CatalogueEntry& entry, const Declaration& program) {
    KVILT_ASSERT(entry.find_schema(program.type.text, program.migration) != entry.schemas.size());
    const Stage stage = entry.stage();
    KVILT_TRY_ASSIGN(own, translation_target(entry, stage, program.type));
    const auto add = [&](const CatalogueDefault& note) {
        if (!note.value.empty()) entry.defaults.push_back(note);
    };

    CatalogueDefault defaults{program.migration, std::string(defaults_note), program.type.text};
    for (const CatalogueSchema& schema : entry.schemas)
        if (schema.stage() == stage && schema.shape != program.type.text) note_defaults(defaults, own, schema.shape);
    if (!program.conversions.empty()) note_defaults(defaults, own, program.conversions.back().to.text);
    add(defaults);

    CatalogueDefault names{program.migration, std::string(enumerators_note), program.type.text};
    for (std::size_t n = 0; n < own.places.size(); ++n)
        if (own.places[n].declared != nullptr) note_enumerators(names, entry, n, *own.places[n].declared);
    note_removed_enumerators(names, entry, program, own);
    add(names);

    for (const KeyEnums& key : program.key_enums) {
        CatalogueDefault note = note_for(key);
        for (std::size_t n = 0; n < key.enums.size(); ++n) note_enumerators(note, entry, n, key.enums[n]);
        add(note);
    }
    for (const Conversion& migration : program.conversions) {
        bool is_new = true;
        for (const CatalogueDefault& note : entry.defaults)
            is_new &= note.field != migration_note || note.migration != migration.number;
        if (is_new) entry.defaults.push_back(note_for(migration));
    }
    if (program.has_sequence && !has_sequence_note(entry)) entry.defaults.push_back({0, std::string(sequence_note)});
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
