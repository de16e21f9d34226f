// Compares a program's types and migrations with those that the catalogue has recorded.
#pragma once

#include <kvilt/detail/collections/schema/edit_checks.hpp>
#include <kvilt/detail/collections/schema/notes.hpp>
#include <kvilt/detail/collections/schema/row_fields.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <algorithm>
#include <set>

namespace kvilt::inline KVILT_ABI::detail::collections {

// ---- migrations without a function

inline std::string last_component(const std::string& path) { return path.substr(path.rfind('.') + 1); }

// Returns false if the schema has no field with this path, or if the name is taken.
inline bool rename_in(std::string& shape, const std::string& path, const std::string& name) {
    auto outline = Outline::of(shape);
    if (!outline) return false;
    for (const Place& place : outline->places) {
        if (place.owner == nullptr || place.path != path || outline->field(place.owner, name) != nullptr) continue;
        const auto at = static_cast<std::size_t>(place.part.name.data() - outline->tree.root().text.data());
        shape.replace(at, place.part.name.size(), name);
        return true;
    }
    return false;
}

inline bool has_field(std::string shape, const std::string& path) { return rename_in(shape, path, "?"); }

// Whether a rename keeps no field, because its new name is misspelled or has been removed since.
inline bool has_idle_rename(const Conversion& migration) {
    for (const SchemaEdit& edit : migration.edits)
        if (!edit.to.empty() && !has_field(migration.from.text, edit.from)) return true;
    return false;
}

// Whether `shape` has the field that gave up the name `path` in one of the `earlier` renames, not its next bearer.
inline bool has_first_bearer(const std::string& shape, const std::string& path, std::span<const SchemaEdit> earlier) {
    for (const SchemaEdit& edit : earlier)
        if (edit.from == path && !has_field(shape, edit.to)) return true;
    return false;
}

// Such a migration returns whatever the next one takes, and takes that type with the edits undone. The two have the
// same encoding, so translating a row to the parameter type does all the work.
inline void derive_edited_types(Declaration& program) {
    std::vector<SchemaEdit> renames; // of later migrations, newest first
    const codec::SchemaWithDefaults* next = &program.type;
    for (std::size_t n = program.conversions.size(); n-- > 0; next = &program.conversions[n].from) {
        Conversion& migration = program.conversions[n];
        if (migration.edits.empty()) {
            // A function that uses the program's current struct sees the new names before they are due.
            const bool is_current = migration.to.text == program.type.text;
            for (auto edit = renames.begin(); edit != renames.end(); ++edit)
                if ((!is_current && has_first_bearer(migration.to.text, edit->to, {edit + 1, renames.end()})) ||
                    !rename_in(migration.to.text, edit->to, last_component(edit->from)) ||
                    !rename_in(migration.from.text, edit->to, last_component(edit->from)))
                    *edit = {};
            continue;
        }
        migration.from = migration.to = *next;
        migration.convert = [](Bytes row, std::string& result, void*) {
            result.append(row);
            return Result<void>();
        };
        for (std::size_t position = migration.edits.size(); position-- > 0;) {
            const SchemaEdit& edit = migration.edits[position];
            rename_in(migration.from.text, edit.from, last_component(edit.from) + Conversion::reused_name_mark);
            if (rename_in(migration.from.text, edit.to, last_component(edit.from))) renames.push_back(edit);
        }
    }
}

inline std::string next_migration(const Declaration& program, const std::string& edits) {
    return "pass kvilt::migration<" + std::to_string(program.migration + 1) + ">(" + edits + ") to open()" +
           (program.assign_stages != nullptr ? ", once migrate() has made the unnumbered function unnecessary" : "");
}

inline std::unexpected<Error> refuse_edit(std::string why) {
    return failure(Errc::incompatible, "open", std::move(why));
}

// `cure` says how to renumber the stored values, and is empty if that is impossible.
inline Result<void> check_enum(const std::string& where, const Enumerators& recorded, const codec::EnumType& type,
                               const std::string& cure) {
    const auto [then, now] = find_conflict(recorded, type);
    if (then == nullptr) return {};
    const std::string number = std::to_string(static_cast<std::int64_t>(then->number));
    const std::string declare = "add template <> inline constexpr std::string_view kvilt::";
    std::string why = "in " + where + ", the enumerator `" + then->name + "` is stored as " + number;
    if (then->number == now->number)
        why += ", which now means `" + now->name + "`: if it was only renamed, " + declare + "renamed_enumerators<" +
               type.name + "> = \"" + then->name + '=' + now->name + "\"; otherwise give `" + now->name +
               "` an unused number";
    else
        why += ", but is now " + std::to_string(static_cast<std::int64_t>(now->number)) + ": declare it as `" +
               now->name + " = " + number + "` and give new enumerators unused numbers" +
               (cure.empty() ? cure : ", or " + cure);
    return refuse_edit(why + "; if `" + then->name + "` was never stored, " + declare + "unstored_enumerators<" +
                       type.name + "> = \"" + then->name + "\";");
}

// Returns how much a new field looks like `gone`, which was a field of `owner`. 0 means not at all.
inline int likeness(const codec::SchemaPart& gone, const codec::SchemaNode* owner, const Place& added) {
    const std::string old(gone.text);
    const std::string_view now = added.part.text;
    const bool has_moved =
        added.part.name == gone.name || field_paths(old).contains('.' + std::string(added.part.name));
    if (added.owner != owner) return has_moved;
    if (old == now) return 3;
    if (fit_of(old, now) != Fit::unreadable) return 2;
    const auto is_quantity = [](const codec::SchemaPart& part) {
        using Kind = codec::SchemaNode::Kind;
        const Kind kind = (part.type->kind == Kind::optional ? part.type->parts[0] : part).type->kind;
        return kind >= Kind::integer && kind <= Kind::time;
    };
    return has_moved || fit_of(now, old) != Fit::unreadable || (is_quantity(gone) && is_quantity(added.part));
}

// Turns both `zip_code` and `zipCode` into "_zip_code_".
inline std::string words_of(std::string_view name) {
    std::string words = "_";
    bool follows_lower = false;
    for (const char c : name) {
        const bool is_upper = c >= 'A' && c <= 'Z';
        if (is_upper && follows_lower) words += '_';
        words += is_upper ? static_cast<char>(c - 'A' + 'a') : c;
        follows_lower = c >= 'a' && c <= 'z';
    }
    return words + '_';
}

inline bool are_related_names(std::string_view a, std::string_view b) {
    return words_of(a).contains(words_of(b)) || words_of(b).contains(words_of(a));
}

// Ignores short words, such as "is" and "at".
inline bool share_word(std::string_view a, std::string_view b) {
    const std::string words = words_of(a);
    for (std::size_t at = 0, end = 0; (end = words.find('_', at + 1)) != std::string::npos; at = end)
        if (end - at > 3 && words_of(b).contains(words.substr(at, end - at + 1))) return true;
    return false;
}

// Whether `added` is declared where `gone`, an element of from.parts, used to be.
inline bool takes_place(const codec::SchemaNode& from, const codec::SchemaPart& gone, const Place& added) {
    const auto position = static_cast<std::size_t>(&gone - from.parts.data());
    KVILT_ASSERT(position < from.parts.size());
    if (position == 0 || added.position == 0) return position == added.position;
    return from.parts[position - 1].name == added.owner->parts[added.position - 1].name;
}

// Weighs the types, names and positions of two fields. 0 means that nothing suggests a rename.
inline int evidence(const codec::SchemaNode& from, const codec::SchemaPart& gone, const codec::SchemaNode* owner,
                    const Place& added, bool was_removed) {
    const int like = likeness(gone, owner, added);
    if (added.owner != owner) return was_removed ? 0 : 2 * like;
    if (are_related_names(gone.name, added.part.name)) return 8 + like;
    const bool is_in_place = takes_place(from, gone, added);
    if (is_in_place && share_word(gone.name, added.part.name)) return 8 + like;
    return like == 0 || was_removed ? 0 : 2 * like + is_in_place;
}

// Compares one type that the program reads with the values that reach it. The type is the row type, or the parameter
// type of a conversion.
class EditChecker {
public:
    EditChecker(const CatalogueEntry& entry, const Declaration& program, Stage stage, Outline type)
        : entry_(entry), program_(program), stage_(stage), type_(std::move(type)) {}

    // Looks at the recorded schemas, newest first. Once it has passed one that the type merely extends, the missing
    // fields were removed on their own, and it takes stronger evidence to suspect a rename. That does not apply with
    // `doubts`, or if the schema lacks older fields that the type has: it then belongs to a tool or another branch.
    Result<void> check_fields(const CatalogueEntry& stored, bool doubts) {
        const std::string_view text = type_.tree.root().text;
        if (stored.find_schema(text, stage_.first) != stored.schemas.size()) return {};
        for (std::size_t n = 0; n < stored.schemas.size(); ++n)
            if (entry_.schemas[n].stage() == stage_) known_.merge(fields_in(stored.schemas[n].shape));
        bool was_removed = false;
        for (std::size_t n = stored.schemas.size(); n-- > 0;) {
            const CatalogueSchema& schema = entry_.schemas[n];
            if (schema.stage() != stage_ || schema.state == SchemaState::retired) continue;
            if (fit_of(schema.shape, text) != Fit::lossless)
                KVILT_TRY(check_fields(schema.shape, was_removed));
            else
                was_removed |= !doubts && fields_in(schema.shape).size() == known_.size();
        }
        return {};
    }

    Result<void> check_fields(const std::string& shape, bool was_removed = false) {
        KVILT_TRY_ASSIGN(older, Outline::of(shape));
        known_.merge(fields_in(shape));
        std::string renames;
        std::string drops;
        std::string changes;
        bool needs_function = false;
        for (const auto& [from, to] : codec::SchemaResolver::match(older.tree, type_.tree)) {
            const std::string& outer = type_.find(to)->path;
            for (const codec::SchemaPart& gone : from->parts) {
                const std::string path = (outer.empty() ? outer : outer + '.') + std::string(gone.name);
                if (type_.field(to, gone.name) != nullptr || program_.drops(path, stage_.first)) continue;
                const Place* const successor = successor_of(*from, gone, to, was_removed);
                if (successor == nullptr) continue;
                known_.insert(successor->path);
                std::string added = successor->path;
                std::erase(added, Conversion::reused_name_mark);
                if (added == path)
                    return refuse_edit("the renames would erase the field `" + path +
                                       "`: check their spelling and order, and swap two names by way of a third");
                KVILT_TRY(check_later_renames(path, successor->path));
                needs_function |= successor->owner != to || fit_of(gone.text, successor->part.text) == Fit::unreadable;
                const std::string comma = drops.empty() ? "" : ", ";
                changes += comma + "field `" + path + "` is gone and `" + added + "` is new";
                renames += comma + "kvilt::renamed(\"" + path + "\", \"" + added + "\")";
                drops += comma + "kvilt::dropped(\"" + path + "\")";
            }
        }
        if (changes.empty()) return {};
        if (needs_function) renames = "a function from the old type, which is " + shape;
        return refuse_edit(changes + ": to keep the stored values, " + next_migration(program_, renames) +
                           "; to erase them, " + next_migration(program_, drops));
    }

    // Checks the results of `producer`, or the stored rows if it is null.
    Result<void> check_enumerators(const Conversion* producer) {
        producer != nullptr ? type_.recall_enumerators(*producer) : type_.recall_enumerators(entry_, stage_);
        for (const Place& place : type_.places) {
            if (place.declared == nullptr) continue;
            const std::string top = place.path.substr(0, place.path.find('.'));
            const bool is_key = program_.kind == "table" && field_paths(program_.key).contains('.' + top);
            if (!is_key && is_renumbered_later()) continue;
            KVILT_TRY(check_enum(place.path.empty() ? "the value" : "field `" + place.path + "`", place.recorded,
                                 *place.declared, is_key ? "" : next_migration(program_, "kvilt::renumbered()")));
        }
        return {};
    }

private:
    // Whether a migration that these values have yet to pass renumbers them.
    bool is_renumbered_later() const {
        for (const Conversion& migration : program_.conversions)
            for (const SchemaEdit& edit : migration.edits)
                if (migration.number > stage_.first && edit.from.empty() && edit.to.empty()) return true;
        return false;
    }

    // If a pending migration renames one of the two fields, it has a wrong name, and another migration would not help.
    Result<void> check_later_renames(const std::string& gone, const std::string& added) const {
        for (const Conversion& migration : program_.conversions)
            for (const SchemaEdit& edit : migration.edits)
                if (migration.number > stage_.first && !edit.to.empty() &&
                    (edit.from == gone || edit.from == added || edit.to == gone))
                    return refuse_edit("field `" + gone + "` is gone, but migration " +
                                       std::to_string(migration.number) + " renames `" + edit.from + "` to `" +
                                       edit.to +
                                       "`: check the spelling and order of these names; if the type changes too, write "
                                       "a migration function");
        return {};
    }

    // Returns the paths of the type's fields that `shape` has too.
    std::set<std::string> fields_in(const std::string& shape) {
        std::set<std::string> paths;
        const auto older = codec::SchemaTree::parse(shape);
        if (!older) return paths;
        for (const auto& [from, to] : codec::SchemaResolver::match(*older, type_.tree))
            for (const codec::SchemaPart& part : from->parts)
                if (const Place* const field = type_.field(to, part.name)) paths.insert(field->path);
        return paths;
    }

    const Place* successor_of(const codec::SchemaNode& from, const codec::SchemaPart& gone,
                              const codec::SchemaNode* owner, bool was_removed) const {
        const Place* best = nullptr;
        int best_likeness = 0;
        for (const Place& place : type_.places) {
            if (place.owner == nullptr || known_.contains(place.path)) continue;
            const int like = evidence(from, gone, owner, place, was_removed);
            if (like > best_likeness) best = &place;
            best_likeness = std::max(best_likeness, like);
        }
        return best;
    }

    const CatalogueEntry& entry_;
    const Declaration& program_;
    Stage stage_;
    Outline type_;
    std::set<std::string> known_{}; // the paths of the type's fields that are not new
};

// Returns the newest stage that `conversion` takes rows from.
inline Stage stage_before(const CatalogueEntry& entry, const Conversion& conversion) {
    Stage stage{conversion.number == 0 ? 0 : conversion.number - 1, 0};
    for (const CatalogueSchema& schema : entry.schemas)
        if (schema.migration == stage.first && (conversion.number != 0 || schema.shape == conversion.from.text))
            stage = std::max(stage, schema.stage());
    return stage;
}

// Checks the parameter type of the conversion at `position`, or the row type if that is past the last one.
inline Result<void> check_type(const CatalogueEntry& stored, const CatalogueEntry& declared, const Declaration& program,
                               std::size_t position) {
    const bool is_row_type = position == program.conversions.size();
    const codec::SchemaWithDefaults& type = is_row_type ? program.type : program.conversions[position].from;
    const Stage stage = is_row_type ? declared.stage() : stage_before(declared, program.conversions[position]);
    bool has_rows = false;
    bool has_earlier_rows = false;
    for (const CatalogueSchema& schema : declared.schemas) {
        has_rows |= schema.state != SchemaState::retired && schema.stage() == stage;
        has_earlier_rows |= schema.state != SchemaState::retired && schema.migration < stage.first;
    }
    if (!has_rows && !has_earlier_rows) return {};
    KVILT_TRY_ASSIGN(outline, Outline::of(type.text, &type.enums));
    EditChecker checker(declared, program, stage, std::move(outline));
    const std::uint32_t applied = stored.stage().first;
    if (is_row_type || program.conversions[position].number > applied)
        KVILT_TRY(checker.check_fields(stored, !is_row_type && has_idle_rename(program.conversions[position])));
    if (has_rows) KVILT_TRY(checker.check_enumerators(nullptr));
    if (!has_earlier_rows || position == 0) return {};
    const Conversion& producer = program.conversions[position - 1];
    if (producer.number > applied) KVILT_TRY(checker.check_fields(producer.to.text));
    return checker.check_enumerators(&producer);
}

// ---- the identity of a migration

// Returns the fields that a migration function removes ("-"), adds ("+") and gives another type ("~").
inline std::set<std::string> effect_of(const CatalogueDefault& note) {
    std::set<std::string> effect;
    const auto from = Outline::of(note.shape);
    const auto to = Outline::of(note.value);
    if (!from || !to) return effect;
    for (const Place& now : to->places)
        if (now.owner != nullptr) effect.insert('+' + now.path);
    for (const Place& then : from->places) {
        if (then.owner == nullptr) continue;
        if (effect.erase('+' + then.path) == 0) effect.insert('-' + then.path);
        for (const Place& now : to->places)
            if (now.owner != nullptr && now.path == then.path && !then.part.text.contains('{') &&
                fit_of(then.part.text, now.part.text) == Fit::unreadable)
                effect.insert('~' + then.path);
    }
    return effect;
}

inline bool are_nested(const std::set<std::string>& a, const std::set<std::string>& b) {
    std::size_t common = 0;
    for (const std::string& one : a) common += b.count(one);
    return common == a.size() || common == b.size();
}

// The schemas need not be equal, because a function that uses the program's current struct changes with that struct.
inline bool is_same_migration(const CatalogueEntry& stored, const CatalogueDefault& applied,
                              const CatalogueDefault& own) {
    if (applied == own) return true;
    if (applied.shape.empty() || own.shape.empty()) return false;
    const std::set<std::string> then = effect_of(applied);
    const std::set<std::string> now = effect_of(own);
    if (applied.value.empty() || own.value.empty()) return then == now;
    const std::set<std::string> fields = field_paths(own.value);
    for (const std::string& change : then)
        if (change[0] == '~' && !now.contains(change) && fields.contains('.' + change.substr(1))) return false;
    if (are_nested(then, now)) return true;
    for (const std::string& change : then)
        if (change[0] == '-' && !now.contains(change)) return false;
    for (const CatalogueSchema& schema : stored.schemas)
        if (schema.migration >= own.migration && are_nested(field_paths(schema.shape), fields)) return true;
    return false;
}

inline Result<void> check_migration(const CatalogueEntry& stored, const Conversion& migration) {
    const CatalogueDefault own = note_for(migration);
    const auto describe = [](const CatalogueDefault& note) {
        if (note.shape.empty()) return "the edits {" + note.value + '}';
        return "a function from " + note.shape + " to " + (note.value.empty() ? "the same type" : note.value);
    };
    for (const CatalogueDefault& note : stored.defaults) {
        if (note.field != migration_note || note.migration != own.migration || is_same_migration(stored, note, own))
            continue;
        const std::string number = std::to_string(own.migration);
        return refuse_edit("migration " + number + " was applied as " + describe(note) + ", but is now " +
                           describe(own) + ": restore it or replace it with kvilt::migration<" + number +
                           ">(), and pass any new migration as kvilt::migration<" +
                           std::to_string(stored.stage().first + 1) + ">");
    }
    return {};
}

inline Result<void> check_migrations(const CatalogueEntry& stored, const Declaration& program) {
    for (const Conversion& migration : program.conversions) {
        for (const SchemaEdit& edit : migration.edits)
            if (!edit.to.empty() &&
                (edit.from == edit.to || last_component(edit.from).empty() ||
                 edit.from.substr(0, edit.from.rfind('.') + 1) != edit.to.substr(0, edit.to.rfind('.') + 1)))
                return failure(Errc::invalid_argument, "open",
                               "cannot rename `" + edit.from + "` to `" + edit.to +
                                   "`: the paths must differ in their last component, and only there; to move a field, "
                                   "write a migration function");
        KVILT_TRY(check_migration(stored, migration));
    }
    return {};
}

KVILT_DECL void complete_migrations(Declaration& program) {
    derive_edited_types(program);
    program.check_migrations = check_migrations;
}

KVILT_DECL Result<void> check_edits(const CatalogueEntry& stored, const CatalogueEntry& declared,
                                    const Declaration& program) {
    KVILT_ASSERT(declared.schemas.size() >= stored.schemas.size() && declared.stage().first == program.migration);
    if (program.check_migrations != nullptr) KVILT_TRY(program.check_migrations(stored, program));
    for (std::size_t n = 0; n <= program.conversions.size(); ++n) KVILT_TRY(check_type(stored, declared, program, n));
    for (const KeyEnums& key : program.key_enums)
        for (std::size_t n = 0; n < key.enums.size(); ++n)
            KVILT_TRY(check_enum(key.index.empty() ? "the key" : "the index " + key.index,
                                 noted_enumerators(stored, note_for(key), n), key.enums[n],
                                 key.index.empty() ? "" : "raise the version of its computed key"));
    return {};
}

// ---- indexes that the program does not declare

KVILT_DECL bool replaces(const CatalogueIndex& own, const CatalogueIndex& stored) {
    const auto newer = codec::SchemaTree::parse(own.members);
    const auto older = codec::SchemaTree::parse(stored.members);
    if (!newer || !older || newer->root().type->parts.size() != older->root().type->parts.size()) return false;
    bool found = false;
    for (std::size_t n = 0; n < newer->root().type->parts.size(); ++n) {
        const IndexedName now(newer->root().type->parts[n].name);
        const IndexedName then(older->root().type->parts[n].name);
        if (now.field != then.field || now.is_computed != then.is_computed) return false;
        found |= now.is_computed || (now.is_multi_valued && !then.is_multi_valued && own.unique == stored.unique);
    }
    return found;
}

// The fields and computed keys of an index, as they are called after the edits that follow migration `applied`.
struct IndexNames {
    IndexNames(const CatalogueIndex& index, const Declaration& program, std::uint32_t applied) {
        const auto members = codec::SchemaTree::parse(index.members);
        if (!members) return;
        const std::set<std::string> fields = field_paths(program.type.text);
        for (const codec::SchemaPart& member : members->root().type->parts) {
            const IndexedName stored(member.name);
            std::string name(stored.field);
            if (!stored.is_computed) name = program.edited_path(name, applied);
            has_lost_field |= !stored.is_computed && !fields.contains('.' + name);
            list.append(list.empty() ? "" : ", ") += quoted.emplace_back(dropped_index({name}).fields);
        }
    }

    std::vector<std::string> quoted;
    std::string list; // like DroppedIndex::fields
    bool has_lost_field = false;
};

// A store may have skipped the version that renamed a field, so both the stored and the current names count.
inline bool is_dropped(const CatalogueIndex& index, const Declaration& program, std::uint32_t applied) {
    for (const std::string& list : program.dropped_indexes)
        for (const std::uint32_t since : {applied, program.migration})
            if (IndexNames(index, program, since).list == list) return !program.declares(index);
    return false;
}

KVILT_DECL bool discard_dropped_indexes(const CatalogueEntry& stored, CatalogueEntry& declared,
                                        const Declaration& program) {
    const std::size_t before = declared.indexes.size();
    for (std::size_t n = before; n-- > 0;) {
        if (!is_dropped(declared.indexes[n], program, stored.stage().first)) continue;
        declared.garbage.push_back(declared.indexes[n].number);
        declared.indexes.erase(declared.indexes.begin() + static_cast<std::ptrdiff_t>(n));
    }
    return declared.indexes.size() != before;
}

// Whether a program with this type used the collection before any program had the field.
inline bool predates(const CatalogueEntry& entry, const Declaration& program, const std::string& path) {
    for (const CatalogueSchema& schema : entry.schemas) {
        if (schema.migration != program.migration) continue;
        if (schema.shape == program.type.text) return true;
        if (field_paths(schema.shape).contains(path)) break;
    }
    return false;
}

// Returns a field of the index that the program lacks, if its default would make the program's rows collide. During a
// rollback, the defaults are valid values for the newer program, so it is enough that some other field can vary.
inline std::string colliding_field(const CatalogueEntry& entry, const CatalogueIndex& index,
                                   const Declaration& program) {
    const auto members = codec::SchemaTree::parse(index.members);
    if (!members || index.members.contains('@') || !program.type.text.starts_with('{')) return {};
    const std::set<std::string> own = field_paths(program.type.text);
    std::set<std::string> key = field_paths(program.key);
    for (const std::string& path : field_paths(index.members)) key.erase(path);
    if (key.empty()) return {};
    std::string missing;
    bool varies = false;
    bool is_rollback = true;
    for (const codec::SchemaPart& member : members->root().type->parts) {
        const IndexedName name(member.name);
        const std::string path = '.' + std::string(name.field);
        varies |= own.contains(path);
        if (own.contains(path)) continue;
        if (name.is_multi_valued || member.type->kind == codec::SchemaNode::Kind::optional)
            for (const CatalogueDefault& one : entry.defaults)
                if (one.migration == program.migration && one.field == name.field && one.value == Bytes("\0", 1))
                    return {}; // empty fields never collide
        missing = name.field;
        is_rollback &= predates(entry, program, path);
    }
    return varies && is_rollback ? std::string() : missing;
}

// Returns why the program cannot ignore a unique index that it does not declare, or null if it can.
inline const char* obstacle_of(const CatalogueIndex& index, const IndexNames& names, bool is_kept,
                               const Declaration& program) {
    bool is_implied = false; // by a unique index on some or all of the same fields
    for (const CatalogueIndex& own : program.indexes) {
        is_kept &= !replaces(own, index);
        const IndexNames own_names(own, program, program.migration);
        bool implies = own.unique;
        for (const std::string& name : own_names.quoted) implies &= names.list.contains(name);
        is_implied |= implies;
    }
    if (!is_kept) return is_implied || names.has_lost_field ? nullptr : "this upgrade would remove";
    // A remote store has no read-only mode, so refusing the table there would lock out programs that only read.
    const bool blocks_writes = program.maintains_indexes && !program.is_shared && program.lacks_code_for(index);
    return blocks_writes ? "this program lacks the function or codec to maintain" : nullptr;
}

KVILT_DECL Result<void> check_unique_indexes(const CatalogueEntry& stored, const CatalogueEntry& declared,
                                             const Declaration& program) {
    for (const CatalogueIndex& index : stored.indexes) {
        if (!index.unique || index.state != IndexState::readable || program.declares(index) ||
            is_dropped(index, program, stored.stage().first))
            continue;
        const bool is_kept = declared.find_index(index) != nullptr;
        const IndexNames names(index, program, stored.stage().first);
        const std::string drop = "pass kvilt::dropped_index({" + names.list + "}) to open()";
        if (const std::string field = is_kept ? colliding_field(declared, index, program) : ""; !field.empty())
            return refuse_edit(
                "this program lacks the field `" + field + "`, so its new rows would collide in the unique index " +
                index.members + ": to keep the field's values, as in a rollback, " + drop +
                "; to erase them for good, " + next_migration(program, "kvilt::dropped(\"" + field + "\")"));
        if (const char* const obstacle = obstacle_of(index, names, is_kept, program))
            return refuse_edit(obstacle + (" the unique index " + index.members) +
                               ": to keep the constraint, declare its kvilt::UniqueIndex; to give it up, " + drop);
    }
    return {};
}

KVILT_DECL bool record_notes(const Catalogue& catalogue, StoredEntry& stored, const Declaration& program) {
    CatalogueEntry entry = stored.entry;
    if (entry.find_schema(program.type.text, program.migration) == entry.schemas.size() || !entry.upgrader.empty() ||
        entry.staging != 0 || !add_notes(entry, program) || entry == stored.entry || catalogue.is_replica() != false)
        return true;
    return catalogue.replace(stored, std::move(entry)) != false; // after an error, the next open() tries again
}

KVILT_DECL std::string key_advice(const std::string& stored, const std::string& declared) {
    const auto then = Outline::of(stored_schema_text_of(stored));
    auto now = Outline::of(stored_schema_text_of(declared));
    if (!then || !now || then->places.size() != now->places.size()) return {};
    for (std::size_t n = 0; n < then->places.size(); ++n) {
        const codec::SchemaPart& part = then->places[n].part;
        if (then->places[n].owner != nullptr && now->field(now->places[n].owner, part.name) == nullptr)
            return "; keep the name of the key field `" + then->places[n].path +
                   "`, or copy the rows to a new collection";
        const bool is_point = part.type->kind == codec::SchemaNode::Kind::time;
        if ((!is_point && part.type->kind != codec::SchemaNode::Kind::duration) ||
            part.text == now->places[n].part.text)
            continue;
        const codec::SchemaPart& ticks = part.type->parts[0];
        if (!ticks.text.starts_with('i')) continue;
        std::string ratio(ticks.name);
        std::replace(ratio.begin(), ratio.end(), '/', ',');
        const std::string type =
            "std::chrono::duration<std::int" + std::string(ticks.text.substr(1)) + "_t, std::ratio<" + ratio + ">>";
        return "; declare the time in the key as " + (is_point ? "std::chrono::sys_time<" + type + '>' : type) +
               ", which is the same with every standard library";
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
