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

// Whether `shape` has the field that gave up the name `path` in one of the `earlier` renames, not its next bearer.
inline bool has_first_bearer(const std::string& shape, const std::string& path, std::span<const SchemaEdit> earlier) {
    for (const SchemaEdit& edit : earlier)
        if (edit.from == path && !has_field(shape, edit.to)) return true;
    return false;
}

// Such a migration returns whatever the next one takes, and takes that type with the edits undone. The two have the
// same encoding, so translating a row to the parameter type does all the work.
KVILT_DECL void derive_edited_type(Conversion& migration, const codec::SchemaWithDefaults& next) {
    migration.from = migration.to = next;
    migration.convert = [](Bytes row, std::string& result, const MigrationCall*) {
        result.append(row);
        return Result<void>();
    };
    for (std::size_t position = migration.edits.size(); position-- > 0;) {
        const SchemaEdit& edit = migration.edits[position];
        // A name can be reused several times.
        std::string marked = last_component(edit.from) + Conversion::reused_name_mark;
        while (migration.from.text.contains(marked)) marked += Conversion::reused_name_mark;
        rename_in(migration.from.text, edit.from, marked);
        rename_in(migration.from.text, edit.to, last_component(edit.from));
    }
}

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
        derive_edited_type(migration, *next);
        for (std::size_t position = migration.edits.size(); position-- > 0;)
            if (!migration.edits[position].to.empty()) renames.push_back(migration.edits[position]);
    }
}

inline std::string next_migration(const std::string& edits) {
    return "add kvilt::migration<N>(" + edits + ") with a new number N";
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

// Checks the enums of a type whose Place::recorded is set. With `is_renumbered`, only those in the primary key.
inline Result<void> check_enums(const Outline& type, const Declaration& program, bool is_renumbered) {
    for (const Place& place : type.places) {
        if (place.declared == nullptr) continue;
        const std::string top = place.path.substr(0, place.path.find('.'));
        const bool is_key = program.kind == "table" && field_paths(program.key).contains('.' + top);
        if (!is_key && is_renumbered) continue;
        KVILT_TRY(check_enum(place.path.empty() ? "the value" : "field `" + place.path + "`", place.recorded,
                             *place.declared, is_key ? "" : next_migration("kvilt::renumbered()")));
    }
    return {};
}

// ---- removed fields

// The paths of the fields that only one of two schemas has.
struct FieldChanges {
    FieldChanges(const std::string& older, const std::string& newer) {
        auto then = Outline::of(older);
        auto now = Outline::of(newer);
        if (!then || !now) return;
        for (const auto& [from, to] : codec::SchemaResolver::match(then->tree, now->tree)) {
            const std::string& outer = now->find(to)->path;
            for (const codec::SchemaPart& part : from->parts)
                if (now->field(to, part.name) == nullptr)
                    removed.push_back((outer.empty() ? outer : outer + '.') + std::string(part.name));
            for (const codec::SchemaPart& part : to->parts)
                if (then->field(from, part.name) == nullptr) added.push_back(now->field(to, part.name)->path);
        }
    }

    std::string advice(const std::string& path) const {
        const std::string name = removed.size() == 1 && added.size() == 1 ? added[0] : "its new name";
        return "to keep its values, " + next_migration("kvilt::renamed(\"" + path + "\", \"" + name + "\")") +
               ", or a migration function if it has moved or changed its type; to erase them, use kvilt::dropped(\"" +
               path + "\") instead";
    }

    std::vector<std::string> removed;
    std::vector<std::string> added;
};

// A type that only lacks fields may belong to a rollback, and preserves them. One that also has new fields cannot be
// told from a rename.
inline Result<void> check_row_type(const CatalogueEntry& stored, const Declaration& program, bool is_guest) {
    if (stored.find_schema(program.type.text, program.migration) != stored.schemas.size()) return {};
    Result<void> checked;
    for (const CatalogueSchema& schema : stored.schemas) {
        if (schema.migration != program.migration || schema.stage() != stored.stage()) continue;
        const FieldChanges changes(schema.shape, program.type.text);
        if (is_guest && changes.added.empty()) return {};
        if (!changes.removed.empty() && !changes.added.empty())
            checked = refuse_edit("field `" + changes.removed[0] + "` is gone and `" + changes.added[0] +
                                  "` is new: " + changes.advice(changes.removed[0]) +
                                  (is_guest ? "" : "; a program that needs only some fields can call open_existing()"));
    }
    return checked;
}

// Compares one type that the program reads with the values that reach it. The type is the parameter type of the
// migration at `position`, or the row type if that is past the last one.
class InputChecker {
public:
    InputChecker(const CatalogueEntry& entry, const Declaration& program, std::size_t position)
        : entry_(entry), program_(program), rest_(program.conversions.begin() + position, program.conversions.end()),
          type_(rest_.empty() ? program.type : rest_[0].from) {}

    Result<void> check_fields(const std::string& shape) const {
        if (shape == type_.text || !is_tagged(shape)) return {};
        const FieldChanges changes(shape, type_.text);
        for (const std::string& path : changes.removed)
            if (std::string newest = path; !is_dropped(newest))
                return refuse("field `" + path + "` is gone", shape, changes.advice(newest));
        KVILT_TRY_ASSIGN(from, Outline::of(shape));
        KVILT_TRY_ASSIGN(to, Outline::of(type_.text));
        const auto translation = codec::SchemaResolver().resolve(from.tree, to.tree);
        if (translation) return {};
        return refuse(translation.error().subject, shape, next_migration("a function from the old type"));
    }

    // Checks the results of `producer`, or the stored rows of `stage` if it is null.
    Result<void> check_enumerators(Stage stage, const Conversion* producer) const {
        if (type_.enums.empty()) return {};
        KVILT_TRY_ASSIGN(type, Outline::of(type_.text, &type_.enums));
        producer != nullptr ? type.recall_enumerators(*producer) : type.recall_enumerators(entry_, stage);
        bool is_renumbered = false;
        for (const Conversion& migration : rest_)
            for (const SchemaEdit& edit : migration.edits) is_renumbered |= edit.from.empty() && rest_[0].user.empty();
        if (const auto same = check_enums(type, program_, is_renumbered); !same)
            return refuse_edit(same.error().subject + old_type_advice());
        for (const Place& place : type.places)
            if (place.declared != nullptr && find_conflict(place.recorded, *place.declared).recorded != nullptr)
                KVILT_TRY(check_none_removed(place, stage));
        return {};
    }

private:
    // Whether an edit drops the field before any function could use it. Applies the renames to `path`.
    bool is_dropped(std::string& path) const {
        for (const Conversion& migration : rest_) {
            if (migration.edits.empty() && (has_field(migration.from.text, path) || has_field(migration.to.text, path)))
                return false;
            for (const SchemaEdit& edit : migration.edits) {
                if (!(path + '.').starts_with(edit.from + '.')) continue;
                if (edit.to.empty()) return true;
                path = edit.to + path.substr(edit.from.size());
            }
        }
        return false;
    }

    // Renumbering fails for a row with a removed enumerator. If the newest rows may still have it, so may older stores.
    Result<void> check_none_removed(const Place& place, Stage stage) const {
        if (entry_.stage().first != program_.migration) return {};
        KVILT_TRY_ASSIGN(newest, Outline::of(program_.type.text));
        newest.recall_enumerators(entry_, entry_.stage());
        for (const codec::Enumerator& then : place.recorded) {
            const std::string_view name = place.declared->current_name(then.name);
            bool is_lost = false;
            for (const Place& now : newest.places)
                for (const codec::Enumerator& one : now.recorded)
                    is_lost |= one.name == name && now.path == program_.edited_path(place.path, stage.first);
            for (const codec::Enumerator& one : place.declared->enumerators) is_lost &= one.name != name;
            if (is_lost)
                return refuse_edit("older stores need the enumerator `" + then.name +
                                   "` to be renumbered: keep it, or " + next_migration("a function that replaces it"));
        }
        return {};
    }

    std::string old_type_advice() const {
        if (rest_.empty()) return {};
        const Conversion& next = rest_[0];
        const std::string number = std::to_string(next.order);
        if (!next.edits.empty()) return "; also check the spelling and order of the edits in migration " + number;
        return "; migration " + number + (next.user.empty() ? " must take" : " of " + next.user + " must use") +
               " the type that the rows had at that point, so give it a copy of that type";
    }

    std::unexpected<Error> refuse(const std::string& what, const std::string& shape, const std::string& cure) const {
        return refuse_edit(what + " when " + shape + " is read as " + type_.text + old_type_advice() + "; " + cure);
    }

    const CatalogueEntry& entry_;
    const Declaration& program_;
    std::span<const Conversion> rest_; // the migrations that the values have yet to pass
    const codec::SchemaWithDefaults& type_;
};

// Returns the position of the first conversion that rows of entry.schemas[schema] must pass.
inline std::size_t first_conversion(const CatalogueEntry& entry, std::size_t schema, const Declaration& program) {
    const std::uint32_t applied = program.applied_to(entry, entry.schemas[schema]);
    for (std::size_t n = 0; n < program.conversions.size(); ++n) {
        const Conversion& next = program.conversions[n];
        if (next.number > applied) return n;
        if (next.user.empty() || next.number < applied) continue;
        for (const CatalogueDefault& note : entry.defaults)
            if (note.field == used_note && note.migration == next.order && schema < coding::Reader(note.value).varint())
                return n;
    }
    return program.conversions.size();
}

// Whether older stores may have rows of this retired schema, and the program has the migrations for them.
inline bool may_recur(const CatalogueEntry& entry, const CatalogueSchema& schema) {
    for (const CatalogueDefault& note : entry.defaults)
        if (note.field == draft_note && note.migration == schema.migration && note.shape == schema.shape) return false;
    for (const CatalogueSchema& other : entry.schemas)
        if (schema.migration == 0 && schema.conversion < other.conversion) return false;
    return true;
}

// Checks the inputs of the pending migrations. With `audits`, also checks the applied migrations.
inline Result<void> check_inputs(const CatalogueEntry& stored, const Declaration& program, bool audits) {
    const std::uint32_t applied = stored.stage().first;
    std::size_t first_needed = program.conversions.size();
    for (std::size_t n = 0; n < stored.schemas.size(); ++n) {
        const CatalogueSchema& schema = stored.schemas[n];
        const std::size_t position = first_conversion(stored, n, program);
        const bool is_current = position == program.conversions.size() && schema.migration == program.migration;
        if (is_current || schema.migration < program.placeholder) continue;
        const bool has_rows = schema.state != SchemaState::retired;
        const bool is_checked = (has_rows && schema.stage() == stored.stage()) || (audits && may_recur(stored, schema));
        const InputChecker checker(stored, program, position);
        if (is_checked) KVILT_TRY(checker.check_fields(schema.shape));
        if (is_checked || has_rows) KVILT_TRY(checker.check_enumerators(schema.stage(), nullptr));
        if (has_rows) first_needed = std::min(first_needed, position);
    }
    for (std::size_t n = audits ? 0 : first_needed; n < program.conversions.size(); ++n) {
        const Conversion& producer = program.conversions[n];
        const InputChecker checker(stored, program, n + 1);
        Result<void> fits;
        if (audits || producer.number > applied) fits = checker.check_fields(producer.to.text);
        if (fits) fits = checker.check_enumerators({producer.number, 0}, &producer);
        if (!fits)
            return refuse_edit("after migration " + std::to_string(producer.order) +
                               (producer.user.empty() ? "" : " of " + producer.user) + ", " + fits.error().subject +
                               "; or, if that migration's struct has since been edited, give it a copy as it was");
    }
    return {};
}

// ---- the identity of a migration

// Returns the fields that a migration function removes ("-"), adds ("+") and gives another type ("~"). Omits those
// that later migrations rename or drop, because each store has recorded the function as another release had it.
inline std::set<std::string> effect_of(const CatalogueDefault& note, const Declaration& program) {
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
    std::erase_if(effect, [&](const std::string& change) {
        return program.edited_path(change.substr(1), note.migration) != change.substr(1);
    });
    return effect;
}

inline bool are_nested(const std::set<std::string>& a, const std::set<std::string>& b) {
    std::size_t common = 0;
    for (const std::string& one : a) common += b.count(one);
    return common == a.size() || common == b.size();
}

// The schemas need not be equal, because a function that uses the program's current struct changes with that struct.
inline bool is_same_migration(const CatalogueEntry& stored, const CatalogueDefault& applied,
                              const CatalogueDefault& own, const Declaration& program) {
    if (applied == own) return true;
    if (applied.shape.empty() || own.shape.empty()) return false;
    const std::set<std::string> then = effect_of(applied, program);
    const std::set<std::string> now = effect_of(own, program);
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

inline Result<void> check_migration(const CatalogueEntry& stored, const Conversion& migration,
                                    const Declaration& program) {
    const CatalogueDefault own = note_for(migration);
    const auto describe = [](const CatalogueDefault& note) {
        if (note.shape.empty()) return "the edits {" + note.value + '}';
        return "a function from " + note.shape + " to " + (note.value.empty() ? "the same type" : note.value);
    };
    for (const CatalogueDefault& note : stored.defaults) {
        if (note.field != migration_note || note.migration != own.migration ||
            is_same_migration(stored, note, own, program))
            continue;
        const std::string number = std::to_string(migration.order);
        return refuse_edit("migration " + number + " was applied as " + describe(note) + ", but is now " +
                           describe(own) + ": restore it or replace it with kvilt::migration<" + number +
                           ">(), and give any new migration a new number");
    }
    return {};
}

// The store must have applied every migration of the program up to its stage, and no other.
inline Result<void> check_numbers(const CatalogueEntry& stored, const Declaration& program) {
    const CatalogueDefault* const first_note = stored.find_note(consecutive_note);
    const std::uint32_t consecutive = first_note != nullptr ? first_note->migration : stored.stage().first;
    const auto check_kept = [&](std::uint64_t number) -> Result<void> {
        for (const Conversion& migration : program.conversions)
            if (migration.number == number) return {};
        if (number <= program.placeholder) return {};
        const std::string text = std::to_string(number);
        return refuse_edit("migration " + text +
                           " has been applied, but this program lacks it: restore it, pass kvilt::migration<" + text +
                           ">() in its place, or append .formerly(" + text + ") if it has a new number");
    };
    for (std::uint64_t number = program.placeholder; number <= consecutive; ++number) KVILT_TRY(check_kept(number));
    for (const CatalogueDefault& note : stored.defaults)
        if (note.field == migration_note || note.field == placeholder_note) KVILT_TRY(check_kept(note.migration));
    for (const Conversion& migration : program.conversions) {
        bool is_late = migration.number > consecutive && migration.number < stored.stage().first;
        for (const CatalogueDefault& note : stored.defaults)
            is_late &= !(note.field == migration_note && note.migration == migration.number) &&
                       !(note.field == placeholder_note && note.migration >= migration.number);
        if (is_late)
            return refuse_edit("migration " + std::to_string(migration.order) +
                               " is new, but a later one has been applied: give it the highest number");
    }
    return {};
}

inline Result<void> check_migrations(const CatalogueEntry& stored, const Declaration& program) {
    if (program.is_misnumbered)
        return failure(Errc::invalid_argument, "open",
                       "the numbers in formerly() must ascend from 1, and must not exceed the new numbers");
    KVILT_TRY(check_numbers(stored, program));
    for (const Conversion& migration : program.conversions) {
        for (const SchemaEdit& edit : migration.edits)
            if (!edit.to.empty() &&
                (edit.from == edit.to || last_component(edit.from).empty() ||
                 edit.from.substr(0, edit.from.rfind('.') + 1) != edit.to.substr(0, edit.to.rfind('.') + 1)))
                return failure(Errc::invalid_argument, "open",
                               "cannot rename `" + edit.from + "` to `" + edit.to +
                                   "`: the paths must differ in their last component, and only there; to move a field, "
                                   "write a migration function");
        KVILT_TRY(check_migration(stored, migration, program));
    }
    return {};
}

KVILT_DECL Result<void> check_edits(const CatalogueEntry& stored, const CatalogueEntry& declared,
                                    const Declaration& program) {
    KVILT_ASSERT(declared.schemas.size() >= stored.schemas.size() && declared.stage().first == program.migration);
    if (program.check_migrations != nullptr) KVILT_TRY(program.check_migrations(stored, program));
    KVILT_TRY_ASSIGN(type, Outline::of(program.type.text, &program.type.enums));
    type.recall_enumerators(declared, declared.stage());
    KVILT_TRY(check_enums(type, program, false));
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
    for (const CatalogueIndex& index : declared.indexes)
        if (index.unique && is_dropped(index, program, stored.stage().first))
            declared.add_note({program.migration, unique_note, index.members, "dropped"});
    return declared.discard_indexes(
        [&](const CatalogueIndex& index) { return is_dropped(index, program, stored.stage().first); });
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
            return refuse_edit("this program lacks the field `" + field +
                               "`, so its new rows would collide in the unique index " + index.members +
                               ": to keep the field's values, as in a rollback, " + drop +
                               "; to erase them for good, " + next_migration("kvilt::dropped(\"" + field + "\")"));
        if (const char* const obstacle = obstacle_of(index, names, is_kept, program))
            return refuse_edit(obstacle + (" the unique index " + index.members) +
                               ": to keep the constraint, declare its kvilt::UniqueIndex; to give it up, " + drop);
    }
    return {};
}

// Older stores still have the unique indexes that a migration or dropped_index() has removed from this one.
inline Result<void> check_former_indexes(const CatalogueEntry& stored, const Declaration& program) {
    for (const CatalogueDefault& note : stored.defaults) {
        if (note.field != unique_note || note.migration < program.placeholder) continue;
        const CatalogueIndex index{note.shape, true};
        if (note.migration == program.migration && (note.value.empty() || stored.find_index(index) != nullptr))
            continue;
        const IndexNames names(index, program, note.migration);
        if (!is_dropped(index, program, note.migration) && obstacle_of(index, names, false, program) != nullptr)
            return refuse_edit("older stores still have the unique index " + note.shape +
                               ": declare it, or pass kvilt::dropped_index({" + names.list + "}) to open()");
    }
    return {};
}

KVILT_DECL void complete_migrations(Declaration& program) {
    derive_edited_types(program);
    program.check_migrations = check_migrations;
    program.check_inputs = check_inputs;
}

KVILT_DECL Result<void> check_history(const CatalogueEntry& stored, const CatalogueEntry& declared,
                                      const Declaration& program, bool is_guest) {
    KVILT_TRY(check_row_type(stored, program, is_guest));
    if (!is_guest) KVILT_TRY(check_former_indexes(stored, program));
    if (program.check_inputs == nullptr) return {};
    // A schema that kvilt 0.22 or earlier accepted stays valid until the type changes.
    const bool audits =
        declared.schemas.size() != stored.schemas.size() || stored.find_note(consecutive_note) != nullptr;
    return program.check_inputs(stored, program, audits && !is_guest);
}

KVILT_DECL Result<bool> record_notes(const Catalogue& catalogue, StoredEntry& stored, const Declaration& program) {
    CatalogueEntry entry = stored.entry;
    if (entry.find_schema(program.type.text, program.migration) == entry.schemas.size() || !entry.upgrader.empty() ||
        !add_notes(entry, program) || entry == stored.entry)
        return true;
    KVILT_TRY_ASSIGN(is_replica, catalogue.is_replica());
    if (is_replica) return true;
    return catalogue.replace(stored, std::move(entry));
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
