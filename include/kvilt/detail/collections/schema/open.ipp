// Compares collections with their declarations, cleans up after earlier upgrades, and starts a new one if needed.
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/edit_checks.hpp>
#include <kvilt/detail/collections/schema/open.hpp>
#include <kvilt/detail/collections/schema/pause.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Disables the indexes whose entries or rows another table has written too. The next open() rebuilds them.
inline Result<void> disable_shared_index(const Catalogue& catalogue, const std::string& table, std::uint64_t number) {
    for (;;) {
        KVILT_TRY_ASSIGN(stored, catalogue.find(table));
        CatalogueEntry next = stored.entry;
        for (const CatalogueIndex& index : stored.entry.indexes)
            if (index.number == number) next.cancel_upgrade();
        for (CatalogueIndex& index : next.indexes)
            if (index.number == number || next.number == number) index.state = IndexState::disabled;
        if (next == stored.entry) return {};
        KVILT_TRY(catalogue.replace(stored, std::move(next)));
    }
}

// Erases the keys of a number that `name` has given up, unless they are also the rows of another collection.
inline Result<void> erase_unshared(const Catalogue& catalogue, const std::string& name, std::uint64_t number,
                                   const RowWork& work) {
    KVILT_TRY_ASSIGN(sharers, catalogue.sharers_of(number, name));
    for (const StoredEntry& other : sharers) {
        KVILT_TRY(disable_shared_index(catalogue, other.entry.name, number));
        if (!other.entry.kind.empty() && (other.entry.number == number || other.entry.staging == number)) return {};
    }
    return work.erase(work, number);
}

KVILT_DECL Result<void> erase_garbage(const Catalogue& catalogue, StoredEntry stored, const RowWork& work) {
    if (stored.entry.garbage.empty() || stored.required.to_write != 0) return {};
    for (const std::uint64_t number : stored.entry.garbage)
        KVILT_TRY(erase_unshared(catalogue, stored.entry.name, number, work));
    CatalogueEntry clean = stored.entry;
    clean.garbage.clear();
    KVILT_TRY(catalogue.replace(stored, std::move(clean)));
    return {};
}

KVILT_DECL Result<void> check_not_retired_tenant(const Catalogue& catalogue, const std::string& name,
                                                 const std::string& own) {
    KVILT_TRY_ASSIGN(store, catalogue.find(store_notes_name));
    for (const CatalogueDefault& note : store.entry.defaults)
        if (note.field == retired_pattern_note && matches_pattern(note.shape, name) &&
            (own.empty() || matches_pattern(own, note.shape)))
            return failure(Errc::incompatible, "create collection",
                           "the pattern " + note.shape + " was retired, and older stores may still have " + name +
                               ": choose another name");
    return {};
}

KVILT_DECL std::unexpected<Error> unlike_tenants(const std::string& name, const std::string& pattern) {
    return failure(Errc::incompatible, "create tenant",
                   name + " does not fit kvilt::declare_each(\"" + pattern +
                       "\"): give it the same type and migrations, or another name");
}

KVILT_DECL Result<void> check_not_older_tenant(const Catalogue& catalogue, const std::string& name,
                                               std::uint32_t migration) {
    KVILT_TRY_ASSIGN(probe, catalogue.probe_for(name));
    for (const CatalogueDefault& note : probe.entry.defaults)
        if (note.field == used_note && note.value.empty() &&
            migration < std::min(note.migration, probe.entry.stage().first))
            return unlike_tenants(name, probe.entry.name);
    return {};
}

// Step 3 of an upgrade: see Upgrade.
inline void publish_upgrade(CatalogueEntry& entry, const Declaration& program) {
    entry.upgrader.clear();
    const CatalogueEntry before = entry;
    entry.discard_indexes([&](const CatalogueIndex& index) {
        bool is_declared = false;
        bool is_replaced = false;
        for (const CatalogueIndex& own : program.indexes) {
            is_declared |= own.is_like(index);
            is_replaced |= replaces(own, index);
        }
        return (is_replaced && !is_declared) ||
               (index.state == IndexState::disabled && before.find_index(index) != nullptr);
    });
    for (CatalogueIndex& index : entry.indexes)
        if (index.state == IndexState::building) index.state = IndexState::readable;
    for (CatalogueDefault& one : entry.defaults) one.pending = false;
}

// Returns advice for a message that mentions a codec without a name, which kvilt 0.13 and earlier allowed.
inline const char* codec_advice(std::string_view message) noexcept {
    return message.contains("user()") ? "; if you have only named an existing codec, set its `schema` to \"\"" : "";
}

// One collection in a call of open_declared(). Upgrade, in upgrade.ipp, explains the steps and their invariants.
class Opener {
public:
    Opener(Catalogue catalogue, Opening& opening)
        : catalogue_(std::move(catalogue)), program_(std::make_shared<const Declaration>(std::move(opening.program))),
          signature_(program_->signature()), work_(opening.work), creates_(opening.creates),
          is_joint_(opening.is_joint), stays_dropped_(opening.stays_dropped) {}

    // Each round validates all collections, and then cleans up or makes one change.
    [[KVILT_COLD]] friend Result<void> open_all(std::span<Opener> all) {
        std::set<std::string> names;
        for (const Opener& one : all) KVILT_TRY(one.check_declaration(names));
        KVILT_TRY(all.front().check_plain_keys(all));
        // Each round makes progress, unless programs keep cancelling each other.
        for (std::size_t rounds = 0; rounds < 10'000 * all.size(); ++rounds) {
            const Result<bool> is_valid = validate_all(all, rounds == 0);
            // The entries are read one by one, so another process may have published its upgrade in between.
            if (!is_valid.ok() && (is_valid.error() != Errc::incompatible || !any_has_changed(all)))
                return std::unexpected(is_valid.error());
            if (!is_valid.value_or(false)) continue;
            const Result<bool> done = advance_all(all);
            if (!done.value_or(true)) continue;
            if (done.ok()) return {};
            for (Opener& one : all) {
                if (!one.load(all)) return std::unexpected(done.error());
                if (!one.opens_despite(done.error())) return one.explained(done.error());
            }
            return {};
        }
        return all.front().named({Errc::locked, 0, "", "other programs keep changing its definition: try again later"});
    }

    void hand_over(Opening& opening) const {
        if (creates_ && stored_.bytes) catalogue_.in_use()->was_audited(stored_.entry.number) = true;
        if (creates_) catalogue_.in_use()->plain_keys_were_audited() = true;
        if (stays_dropped_ && !exists()) return;
        KVILT_ASSERT(exists() ? has_indexes_ && use_ != nullptr : is_joint_);
        opening.opened = exists() ? std::make_shared<const Collection>(catalogue_, program_, stored_, history_, use_)
                                  : dropped_collection();
    }

private:
    template <class Backend>
    friend class Upgrade;
    template <class Backend>
    friend class MigrationOrder;
    template <class Backend>
    friend class Renaming;

    // Returns the steps of a collection with a migration that takes a transaction, if there is one.
    friend const RowWork* ordered_work(std::span<Opener> all) noexcept {
        for (const Opener& one : all)
            if (one.work_.begin != nullptr) return &one.work_;
        return nullptr;
    }

    // Reads and checks the entries. Returns false if they must be reread.
    friend Result<bool> validate_all(std::span<Opener> all, bool is_first_round) {
        for (Opener& one : all) one.stored_.key.clear(); // any_has_changed() stops where an error stops the next loop
        for (Opener& one : all) KVILT_TRY(one.load(all));
        for (const Opener& one : all)
            if (is_first_round) KVILT_TRY(one.check_computed_entries());
        for (const Opener& one : all)
            if (Result<bool> is_apart = one.separate(); !is_apart.value_or(false)) return is_apart;
        if (lock_all(all)) return false;
        for (const Opener& one : all) KVILT_TRY(one.check_users(all));
        if (const RowWork* const work = ordered_work(all)) KVILT_TRY(work->check_order(all));
        return true;
    }

    // Whether another client of a shared store is known to have replaced one of the entries since it was read.
    friend bool any_has_changed(std::span<Opener> all) {
        for (const Opener& one : all) {
            if (!one.program_->is_shared || one.stored_.key.empty()) break;
            const Result<Catalogue::Value> bytes = one.catalogue_.read(one.stored_.key);
            if (!bytes.ok() || *bytes != one.stored_.bytes) return bytes.ok();
        }
        return false;
    }

    // The `upgrader` of a held collection. No program has this signature, so none joins the upgrade.
    std::string holder() const { return signature_ + " held"; }

    // Whether the program only attaches to the collection, and so need not be able to upgrade older stores.
    bool is_guest() const { return !creates_ || catalogue_.is_replica().value_or(false) || catalogue_.is_read_only(); }

    bool exists() const noexcept { return !stored_.entry.kind.empty(); }
    // Whether the collection was dropped, but its entry has kept its history: see vacated().
    bool was_dropped() const noexcept { return !exists() && !stored_.entry.schemas.empty(); }
    bool is_reserved() const noexcept { return stored_.entry.find_note(reserved_note) != nullptr; }
    // Whether the declaration is only checked for the sake of older stores. No collection is created for it.
    bool is_absent() const noexcept { return !exists() && (stays_dropped_ || is_reserved()); }
    bool must_build() const noexcept { return migrates_ || !has_indexes_; }
    // Whether it stands for all tenants of a pattern, and records their history in a vacant entry: see Tenants.
    bool is_probe() const noexcept { return is_absent() && stays_dropped_ && program_->name == program_->pattern; }
    bool must_change() const {
        if (is_absent()) return is_probe() && !is_reserved() && target_ != stored_.entry;
        return must_build() || renames_ || target_ != stored_.entry;
    }

    // Stands in for a dropped collection that is not created again. Its definition predates the drop, so all calls
    // report that.
    std::shared_ptr<const Collection> dropped_collection() const {
        StoredEntry stale{target_, stored_.key};
        stale.entry.number = stored_.entry.number;
        stale.entry.generation = 0;
        stale.entry.indexes = program_->indexes;
        for (CatalogueIndex& index : stale.entry.indexes) {
            index.number = derive_number(target_, "dropped");
            index.state = IndexState::readable;
        }
        catalogue_.in_use()->observe(stale.entry.number, stored_.entry.generation);
        return std::make_shared<const Collection>(catalogue_, program_, stale, history_, nullptr);
    }

    // Whether a migration that has yet to run takes a transaction.
    bool needs_transaction() const noexcept {
        for (const Conversion& function : program_->conversions)
            for (const CatalogueSchema& schema : target_.schemas)
                if (migrates_ && function.takes_transaction && schema.state != SchemaState::retired &&
                    schema.migration < function.number)
                    return true;
        return false;
    }

    // Whether the collection can be used although the store refuses the remaining work. If the entry has to change
    // before the program may write, Collection::writable() tries again.
    bool opens_despite(const Error& error) const {
        // Absent nodes may have given the same numbers another meaning, which rows do not show.
        if (Bytes(error.operation) == confirming_catalogue && adds_enumerators(stored_.entry, *program_)) return false;
        if (is_absent())
            return error == Errc::read_only ||
                   (error == Errc::full && (!must_change() || target_.stage() == stored_.entry.stage()));
        if (stored_.required.to_write != 0) return exists() && !must_build();
        if (error != Errc::full && error != Errc::read_only) return false;
        if (!exists() || !has_indexes_) return was_dropped() && is_joint_;
        if ((drops_indexes_ || stored_.entry.name != program_->name) && error == Errc::full) return false;
        if (!migrates_ && target_.stage() == stored_.entry.stage()) return true;
        return error == Errc::read_only && !has_begun_ && !needs_transaction(); // rows are migrated as they are read
    }

    const char* operation() const noexcept { return program_->kind == "map" ? "open map" : "open table"; }
    std::unexpected<Error> named(const Error& error) const {
        const char* const history =
            was_dropped() && !is_absent()
                ? "; it was dropped, but older stores still have it: declare it as before, or choose another name"
                : "";
        return failure(error.code, operation(),
                       program_->name + ": " + error.subject + codec_advice(error.subject) + history);
    }

    // A program that only reads does not expect open() to write.
    std::unexpected<Error> explained(Error error) const {
        if (error == Errc::read_only && exists() && !has_indexes_)
            error.subject += "; " + program_->name + " has an index to build, so a writer must open it first";
        return std::unexpected(std::move(error));
    }

    Result<void> check_declaration(std::set<std::string>& names) const {
        bool is_repeated = !names.insert(program_->name).second;
        for (const std::string& former : program_->former_names) is_repeated |= !names.insert(former).second;
        if (is_repeated)
            return named({Errc::invalid_argument, 0, "", "it is declared twice: pass each collection once"});
        return check_computed_keys();
    }

    // Whether the program has the migration of another entry's used_note, or a placeholder for it. An existing
    // collection's own history shows whether a higher number is that migration's new one.
    bool accounts_for(const CatalogueDefault& note) const {
        if (!program_->is_user_in(note)) return false;
        for (const Conversion& migration : program_->conversions)
            if (stays_dropped_ ? migration.order == note.migration || migration.number == note.migration
                               : migration.order >= note.migration)
                return true;
        return program_->placeholder_order >= note.migration;
    }

    // A store that has skipped releases must run the migrations that use `used` before its later ones, and before the
    // program reads what they move there.
    Result<void> check_users_of(const CatalogueEntry& used, std::span<const Opener> all, const char* verb) const {
        // Up to kvilt 0.30, a program could only call open() for the collections that were copied to a server.
        if (program_->is_shared && !is_joint_ && used.find_note(shared_note) == nullptr) return {};
        for (const CatalogueDefault& note : used.defaults) {
            if (note.field != used_note || note.value.empty()) continue;
            bool is_kept = false;
            for (const CatalogueDefault& same : used.defaults) // the user may have become a tenant
                is_kept |= same.field == used_note && same.migration == note.migration && same.shape.contains('*') &&
                           catalogue_.in_use()->is_upgraded_tenant(same.shape);
            is_kept |= catalogue_.in_use()->is_upgraded_tenant(note.shape);
            for (std::size_t n = all.size(); n-- > 0 && !is_kept;) // the probes come last
                is_kept = all[n].accounts_for(note);
            if (is_kept || (!migrates_ && is_guest())) continue;
            const std::string number = std::to_string(note.migration);
            return named({Errc::incompatible, 0, "",
                          "migration " + number + " of " + note.shape + verb +
                              ", and this call lacks it: use the release that has it, or pass both to the same "
                              "kvilt::upgrade(), with that migration or with kvilt::migration<" +
                              number +
                              ">() in its place, before any open(); pass tenants with kvilt::declare_each(); a tool "
                              "can call open_existing()"});
        }
        return {};
    }

    Result<void> check_users(std::span<const Opener> all) const {
        if (!program_->upgrades_jointly) return {}; // the notes were copied from another kind of store
        if (!is_joint_ && !migrates_ && catalogue_.in_use()->was_audited(stored_.entry.number)) return {};
        return check_users_of(stored_.entry, all, " uses it");
    }

    // Plain keys are never opened, so the program's first collections answer for them.
    Result<void> check_plain_keys(std::span<const Opener> all) const {
        if (!program_->upgrades_jointly || catalogue_.in_use()->plain_keys_were_audited()) return {};
        KVILT_TRY_ASSIGN(keys, catalogue_.find(store_notes_name));
        return check_users_of(keys.entry, all, " writes plain keys");
    }

    // The oldest name comes first, because it determines the order of tenants.
    Result<void> check_former_names() const {
        std::size_t n = 0;
        for (const CatalogueDefault& note : stored_.entry.defaults) {
            if (note.field != renamed_note) continue;
            const std::vector<std::string>& names = program_->former_names;
            if (n++ == 0 ? !names.empty() && names[0] == note.shape : program_->has_name(note.shape)) continue;
            if (!program_->can_rename || is_guest() ||
                (!is_joint_ && catalogue_.in_use()->is_upgraded_tenant(program_->name)))
                break;
            return named({Errc::incompatible, 0, "",
                          "older stores have it under another name: pass kvilt::renamed_from(\"" + note.shape +
                              "\"), and put newer names after older ones; a tool can call open_existing()"});
        }
        return {};
    }

    // A retired collection stays declared if older stores may need it for a migration that takes a transaction, or
    // would take it for a tenant. A placeholder does not show which collections its migration used.
    Result<void> check_vacant_name(std::span<const Opener> all) const {
        bool is_covered = matches_pattern(program_->pattern, program_->name);
        bool is_linked = work_.begin != nullptr;
        for (const Opener& one : all) {
            is_covered |= matches_pattern(one.program_->pattern, program_->name);
            if (is_covered) break;
            is_linked |= one.program_->placeholder != 0;
            for (const Conversion& migration : one.program_->conversions)
                for (const UsedCollection& used : migration.uses) is_linked |= program_->has_name(used.name);
        }
        const CatalogueDefault* const note = stored_.entry.find_note(reserved_note);
        if (note != nullptr && !note->value.empty() && is_joint_ && (is_covered || is_linked)) return {};
        KVILT_TRY(stored_.entry.check_not_reserved(operation()));
        if (!program_->upgrades_jointly || (stays_dropped_ && (!is_probe() || was_dropped()))) return {};
        const CollectionsInUse::Pattern pattern = catalogue_.in_use()->pattern_of(program_->name);
        const std::string own = is_probe() ? std::string() : is_covered ? program_->pattern : pattern.text;
        KVILT_TRY(check_not_retired_tenant(catalogue_, program_->name, own));
        for (const std::string& former : program_->former_names)
            KVILT_TRY(check_not_retired_tenant(catalogue_, former, own));
        if (!is_covered && own.empty() && !program_->is_shared) // see check_not_late_tenant() for a shared store
            return check_not_older_tenant(catalogue_, program_->name, program_->migration);
        if (is_covered || own.empty() || (pattern.outline == program_->outline() && own != program_->name)) return {};
        return unlike_tenants(program_->name, own);
    }

    // Makes the target a vacant entry, as if a tenant had been created and dropped.
    void plan_probe() {
        target_.kind.clear();
        if (stored_.bytes) target_.number = stored_.entry.number;
        for (const CatalogueIndex& index : program_->indexes)
            if (index.unique) target_.add_note({program_->migration, unique_note, index.members});
    }

    // The catalogue knows a function only by its name and version, so two such indexes would mix their entries.
    Result<void> check_computed_keys() const {
        const detail::LeanVector<CatalogueIndex>& indexes = program_->indexes;
        for (std::size_t n = 0; n < indexes.size(); ++n)
            for (std::size_t earlier = 0; earlier < n; ++earlier)
                if (indexes[n].is_like(indexes[earlier]) && indexes[n].members.contains('@'))
                    return named({Errc::invalid_argument, 0, "",
                                  "the index " + indexes[n].members +
                                      " is declared twice: give each computed key a name of its own"});
        return {};
    }

    // A function's code cannot be recorded, so this compares its results with the index on a sample of rows. A missing
    // entry proves nothing while others write, and an unreadable row is left for the read that needs it.
    Result<void> check_computed_entries() const {
        if (work_.find_stale_index == nullptr || !exists() || program_->is_shared || history_->has_earlier_stages() ||
            catalogue_.in_use()->count(stored_.entry.number) != 1 || catalogue_.is_replica().value_or(true))
            return {};
        const auto table = Definition::of(catalogue_, stored_, history_, nullptr);
        const CatalogueIndex* const stale = work_.find_stale_index(work_, *table, *program_).value_or(nullptr);
        if (stale == nullptr || catalogue_.in_use()->count(stored_.entry.number) != 1) return {};
        return named({Errc::incompatible, 0, "",
                      "the index " + stale->members +
                          " was built by a function with other results: raise the version in its kvilt::computed<>, so "
                          "that open() rebuilds it"});
    }

    // Deals with keys that kvilt 0.23 or earlier also gave to another collection. Returns false if the entry must be
    // reread.
    Result<bool> separate() const {
        const CatalogueEntry& entry = stored_.entry;
        if (!exists()) return true;
        KVILT_TRY_ASSIGN(sharers, catalogue_.sharers_of(entry.number, entry.name));
        if (!sharers.empty()) { // it may just have been renamed
            KVILT_TRY_ASSIGN(bytes, catalogue_.read(stored_.key));
            if (bytes != stored_.bytes) return false;
        }
        for (const StoredEntry& other : sharers)
            if (creates_ && other.entry.kind == entry.kind && other.entry.number == entry.number)
                return named({Errc::corruption, 0, "",
                              "kvilt 0.23 or earlier has mixed its rows with those of " + other.entry.name +
                                  ": call open_existing(), move the rows of one of them to a new collection, and "
                                  "drop that one; the other keeps the remaining rows"});
        for (const CatalogueIndex& index : entry.indexes) {
            if (index.state != IndexState::readable || !program_->declares(index)) continue;
            KVILT_TRY_ASSIGN(tables, catalogue_.sharers_of(index.number, entry.name));
            if (tables.empty()) continue;
            if (const auto disabled = disable_shared_index(catalogue_, entry.name, index.number); !disabled)
                return named({disabled.error().code, 0, "",
                              "kvilt 0.23 or earlier has mixed an index with that of " + tables[0].entry.name +
                                  ", and it cannot be rebuilt: " + disabled.error().message()});
            return false;
        }
        return true;
    }

    // Returns the entry as it should be once the program has opened it, and sets history_.
    Result<CatalogueEntry> plan(const CatalogueEntry& entry) {
        auto target = declare(entry, *program_);
        if (!target) return named(target.error());
        Result<void> is_sound = check_history(entry, *target, *program_, false);
        if (!is_sound && is_guest()) is_sound = check_history(entry, *target, *program_, true);
        if (!is_sound) return named(is_sound.error());
        auto history = SchemaHistory::open(*target, program_);
        if (!history) return named(history.error());
        drops_indexes_ = discard_dropped_indexes(entry, *target, *program_);
        if (const auto unique = check_unique_indexes(entry, *target, *program_);
            !unique && !catalogue_.is_replica().value_or(false) && !catalogue_.is_read_only())
            return named(unique.error());
        history_ = std::move(*history);
        return target;
    }

    // An exclusive use lasts until open() returns, so that no other version can open the collection between steps.
    Result<void> use(bool exclusive) {
        auto added = catalogue_.in_use()->add(stored_.entry.number, signature_, exclusive);
        if (!added) return named(added.error());
        (exclusive ? exclusive_ : use_) = std::move(*added);
        return {};
    }

    // Reads the entry, and works out what has to be done. Writes nothing.
    Result<void> load(std::span<const Opener> all) {
        const Declaration& program = *program_;
        const std::uint64_t number = stored_.entry.number;
        const std::uint64_t newest = catalogue_.in_use()->observe(number, 0).load();
        KVILT_TRY_ASSIGN(stored, catalogue_.find(program.name));
        stored_ = std::move(stored);
        is_held_ = false;
        if (work_.find_renamed != nullptr) KVILT_TRY(work_.find_renamed(*this));
        if (stored_.entry.number == number) stored_.newest = newest;
        if (!exists() && creates_) KVILT_TRY(check_vacant_name(all));
        KVILT_TRY(check_former_names());
        for (CatalogueSchema& schema : stored_.entry.schemas)
            if (!exists() && schema.stage() < std::max(stored_.entry.stage(), Stage{program.migration, 0}))
                schema.state = SchemaState::retired;
        CatalogueEntry base = stored_.entry;
        if (exists()) {
            KVILT_TRY(check_not_mixed());
            KVILT_TRY(check_kind_and_key());
            KVILT_TRY(use(false));
        } else if (creates_) {
            if (was_dropped() && base.key != program.key)
                return named({Errc::incompatible, 0, "", "its keys had the type " + base.key});
            base.kind = program.kind;
            KVILT_TRY_ASSIGN(rows, catalogue_.number_for(base));
            base.number = rows;
            base.key = program.key;
        } else {
            return failure(Errc::not_found, operation(), "the store has no " + program.kind + " " + program.name);
        }
        if (base.upgrader != signature_ || !program.is_shared || work_.upgrade == nullptr) base.cancel_upgrade();
        KVILT_TRY_ASSIGN(target, plan(base));
        target_ = std::move(target);
        if (is_probe()) plan_probe();
        bool lists_indexes = has_indexes_ = true;
        for (const CatalogueIndex& own : program.indexes) {
            const CatalogueIndex* const found = target_.find_index(own);
            lists_indexes &= found != nullptr;
            has_indexes_ &= found != nullptr && found->state == IndexState::readable;
        }
        const bool is_published = base.upgrader.empty() && base.staging != 0 && base.stage() == target_.stage();
        migrates_ = work_.move_staged != nullptr && history_->has_earlier_stages() && !is_published;
        // An upgrade with the same signature may have had different migration functions, or its entry may be corrupt.
        joins_ = !base.upgrader.empty() && must_build() && lists_indexes && migrates_ == (base.staging != 0);
        stands_by_ = program.is_shared && !stored_.entry.upgrader.empty() && !must_build() && target_ == base;
        if (!stands_by_) return {};
        renames_ = false; // the next open() does it
        target_ = stored_.entry;
        KVILT_TRY_ASSIGN(history, SchemaHistory::open(target_, program_)); // with the defaults that the upgrade pinned
        history_ = std::move(history);
        return {};
    }

    // Waits until no other thread is upgrading these collections, if one of them needs work. Locks are taken in the
    // order of the collections' numbers. Returns true if the entries must be reread.
    friend bool lock_all(std::span<Opener> all) {
        bool is_needed = false;
        for (const Opener& one : all) {
            const CatalogueEntry& entry = one.stored_.entry;
            is_needed |= one.exists() && !one.program_->is_shared && one.locked_number_ != entry.number &&
                         (one.must_build() || !entry.upgrader.empty() || entry.staging != 0);
        }
        if (!is_needed) return false;
        std::multimap<std::uint64_t, Opener*> by_number;
        for (Opener& one : all) {
            one.use_ = one.exclusive_ = nullptr;
            one.lock_ = {};
            one.locked_number_ = one.target_.number;
            by_number.emplace(one.locked_number_, &one);
        }
        for (const auto& [number, one] : by_number)
            one->lock_ = std::unique_lock(one->catalogue_.in_use()->upgrade_mutex(number));
        return true;
    }

    // Keeps an older release from creating a tenant that would miss its place in the order of the migrations. The name
    // must be listed already: see invariant 9 of Upgrade.
    Result<void> check_not_late_tenant() const {
        KVILT_TRY_ASSIGN(store, catalogue_.find(store_notes_name));
        const CatalogueDefault* closest = nullptr;
        for (const CatalogueDefault& note : store.entry.defaults)
            if (note.field == upgraded_pattern_note && matches_pattern(note.shape, program_->name) &&
                (closest == nullptr || note.shape.size() > closest->shape.size()))
                closest = &note;
        if (closest == nullptr || closest->migration <= program_->migration) return {};
        for (bool has_ended = closest->value.empty(); !has_ended;) {
            KVILT_TRY_ASSIGN(member, catalogue_.find(closest->value));
            if (member.entry.upgrader.empty()) break;
            KVILT_TRY_ASSIGN(lapsed, has_lapsed(catalogue_, member.entry));
            if (!lapsed) return named({Errc::locked, 0, "", closest->shape + " is being migrated: try again later"});
            CatalogueEntry cancelled = member.entry;
            cancelled.cancel_upgrade();
            KVILT_TRY_ASSIGN(replaced, catalogue_.replace(member, std::move(cancelled)));
            has_ended = replaced;
        }
        KVILT_TRY_ASSIGN(probe, catalogue_.find(closest->shape));
        if (probe.entry.stage().first <= program_->migration) return {};
        return unlike_tenants(program_->name, closest->shape);
    }

    // Writes the entry without new indexes, which are built afterwards.
    Result<void> record() {
        if (program_->is_shared && program_->upgrades_jointly && !exists() && !is_absent()) {
            KVILT_TRY(catalogue_.prepare(stored_));
            KVILT_TRY(check_not_late_tenant());
        }
        KVILT_TRY(catalogue_.replace(stored_, target_));
        return {};
    }

    // The rows must remain recoverable, but only by a program that has been told that it may misread them.
    Result<void> check_not_mixed() const {
        constexpr auto warned = CollectionsInUse::Mention::mixed;
        const CatalogueDefault* const mixed = stored_.entry.find_note(mixed_note);
        if (mixed == nullptr || (!creates_ && catalogue_.in_use()->has_mention(warned, program_->name))) return {};
        if (creates_) catalogue_.in_use()->note_mention(warned, program_->name);
        return named({Errc::corruption, 0, "",
                      "nodes that could not reach each other have defined it with both `" + mixed->shape + "` and `" +
                          mixed->value +
                          "`, so its rows may be of either kind: after open() has returned this error, call "
                          "open_existing() with the first, copy the rows that you recognize to a new collection, and "
                          "drop this one"});
    }

    Result<void> check_kind_and_key() const {
        const CatalogueEntry& entry = stored_.entry;
        if (entry.kind != program_->kind)
            return failure(Errc::incompatible, "open",
                           entry.name + " is a " + entry.kind + ", not a " + program_->kind + ": choose another name");
        if (entry.key == program_->key) return {};
        return failure(Errc::incompatible, operation(),
                       entry.name + " has keys of type " + entry.key + ", not " + program_->key +
                           ": the key type cannot change, because the encoded keys determine the order of the rows" +
                           codec_advice(entry.key) + key_advice(entry.key, program_->key));
    }

    // Returns true if nothing is left to do.
    friend Result<bool> advance_all(std::span<Opener> all) {
        bool changes = false;
        for (const Opener& one : all) changes |= one.must_change();
        for (const Opener& one : all)
            if (changes) KVILT_TRY(one.stored_.required.check_write(one.program_->name));
        bool were_clean = true;
        bool has_displaced = false;
        for (Opener& one : all) {
            KVILT_TRY_ASSIGN(was_clean, one.clean_up(has_displaced));
            were_clean &= was_clean;
        }
        if (!were_clean) return false;
        for (Opener& one : all) {
            if (one.drops_indexes_) KVILT_TRY(one.use(true));
            if (changes || !one.exists() || one.stored_.entry.staging != 0) continue;
            const Result<bool> is_current = record_notes(one.catalogue_, one.stored_, *one.program_);
            if (!is_current.ok() && Bytes(is_current.error().operation) == confirming_catalogue) return is_current;
            if (!is_current.value_or(true)) return false; // after another error, the first put tries again
        }
        Opener& first = all.front();
        if (!changes) // sync anyway, because another thread may have just written an entry
            KVILT_TRY(first.catalogue_.make_durable());
        else if (all.size() == 1 && !first.renames_ && (!first.exists() || !first.must_build()))
            KVILT_TRY(first.record());
        else
            KVILT_TRY(first.work_.upgrade(first.catalogue_, all));
        return !changes;
    }

    // Deals with one leftover of earlier upgrades. Returns true if there was none.
    Result<bool> clean_up(bool& has_displaced) {
        if (!exists() || (stands_by_ && !is_held_ && !must_change()) || stored_.required.to_write != 0) return true;
        const CatalogueEntry& entry = stored_.entry;
        if (must_build() || !target_.garbage.empty() || !entry.upgrader.empty() || entry.staging != 0)
            if (const auto allowed = catalogue_.check_not_replica(); !allowed) return named(allowed.error());
        if (joins_ && !is_held_) return true;
        if (!entry.upgrader.empty())
            KVILT_TRY(displace_upgrade(has_displaced));
        else if (!entry.garbage.empty() && work_.erase != nullptr &&
                 std::exchange(erased_, entry.garbage.back()) != entry.garbage.back())
            static_cast<void>(erase_garbage(catalogue_, stored_, work_)); // on error, the next open() resumes
        else if (entry.staging != 0 && work_.move_staged != nullptr)
            KVILT_TRY(move_staged());
        else
            return true;
        return false;
    }

    // Adds the program's indexes that `target` lacks to `entry`, and pins the defaults of their fields.
    void add_missing_indexes(CatalogueEntry& entry, CatalogueEntry target) const {
        for (CatalogueIndex index : program_->indexes) {
            if (target.find_index(index) != nullptr) continue;
            index.number = derive_number(entry, (index.unique ? "unique " : "index ") + index.members);
            if (program_->has_local_indexes) index.number = local_index_number(index.number);
            entry.indexes.push_back(index);
            target.indexes.push_back(index);
            pin_defaults(entry, index);
        }
    }

    // Also pins fields nested in an indexed field, because an old row may have the struct but lack a field added later.
    // A computed key may depend on any field, so it pins them all.
    void pin_defaults(CatalogueEntry& entry, const CatalogueIndex& index) const {
        const auto row = codec::SchemaTree::parse(program_->type.text);
        const auto members = codec::SchemaTree::parse(stored_schema_text_of(index.members));
        if (!row || !members || !program_->type.text.starts_with('{')) return; // a user codec has no fields
        detail::LeanVector<NestedField> indexed = nested_fields(*members);
        bool is_computed = false;
        for (NestedField& one : indexed) {
            is_computed |= IndexedName(one.path).is_computed;
            if (const std::size_t at = one.path.find("[]"); at != std::string::npos) one.path.erase(at, 2);
        }
        const auto defaults = effective_defaults(entry, *program_);
        for (const NestedField& field : nested_fields(*row)) {
            const auto is_it = [&](const NestedField& one) { return one.path == field.path; };
            if ((is_computed || std::any_of(indexed.begin(), indexed.end(), is_it)) &&
                !pinned_default(entry, program_->migration, field.path, field.shape))
                entry.defaults.push_back({program_->migration, field.path, std::string(field.shape),
                                          defaults[field.owner][field.position], true});
        }
    }

    // Cancels an upgrade that this program cannot continue, unless another process is still running it. If that process
    // has the same version, waits for it. A dead upgrader may leave many leases, so only the first one is watched.
    Result<void> displace_upgrade(bool& has_displaced) {
        for (std::size_t waits = 0; program_->is_shared; back_off(waits++)) {
            KVILT_TRY_ASSIGN(lapsed, has_lapsed(catalogue_, stored_.entry, has_displaced));
            if (any_has_changed(std::span(this, 1))) return {};
            if (lapsed) break;
            if (!joins_ && stored_.entry.upgrader != holder())
                return named({Errc::locked, 0, "",
                              "another version of the program is upgrading it, and this version has to change it too: "
                              "try again later"});
        }
        has_displaced = true;
        KVILT_TRY(abandon());
        return {};
    }

    // Cancels the upgrade. Returns false if the entry has changed concurrently.
    Result<bool> abandon() {
        CatalogueEntry entry = stored_.entry;
        entry.cancel_upgrade();
        Result<bool> replaced = catalogue_.replace(stored_, entry);
        if (!replaced.ok() && replaced.error() == Errc::full && make_room(entry.garbage))
            replaced = catalogue_.replace(stored_, entry);
        if (replaced.value_or(false) && work_.erase != nullptr)
            static_cast<void>(erase_garbage(catalogue_, stored_, work_));
        return replaced;
    }

    // Erases the keys of an upgrade that has left no room even to record its cancellation. That is safe in a local
    // store, where nobody else can still publish the upgrade.
    bool make_room(const std::vector<std::uint64_t>& garbage) {
        if (program_->is_shared || work_.erase == nullptr) return false;
        KVILT_ASSERT(lock_.owns_lock());
        const auto current = catalogue_.find(stored_.entry.name);
        if (!current || current->bytes != stored_.bytes) return false;
        for (const std::uint64_t number : garbage)
            if (!erase_unshared(catalogue_, stored_.entry.name, number, work_) || !catalogue_.make_durable())
                return false;
        return true;
    }

    Result<void> move_staged() {
        KVILT_ASSERT(stored_.entry.upgrader.empty() && (program_->is_shared || lock_.owns_lock()));
        const auto working = Definition::of(catalogue_, stored_, history_, nullptr);
        const std::size_t own_uses = exclusive_ != nullptr ? 2 : 1;
        const bool is_alone = !program_->is_shared && catalogue_.in_use()->count(stored_.entry.number) == own_uses;
        const Result<void> moved = work_.move_staged(work_, *working, is_alone);
        if (!moved) return working->schema_check.holds() ? moved : Result<void>();
        CatalogueEntry entry = stored_.entry;
        entry.staging = 0;
        for (CatalogueSchema& schema : entry.schemas)
            if (schema.stage() < entry.stage()) schema.state = SchemaState::retired;
        KVILT_TRY(catalogue_.replace(stored_, std::move(entry)));
        return {};
    }

    Catalogue catalogue_;
    std::shared_ptr<const Declaration> program_;
    std::string signature_;
    RowWork work_;
    bool creates_;
    bool is_joint_;
    bool stays_dropped_;

    // The results of load().
    StoredEntry stored_{};
    CatalogueEntry target_{};
    std::shared_ptr<const SchemaHistory> history_{};
    bool has_indexes_ = false;
    bool migrates_ = false;
    bool drops_indexes_ = false;
    bool renames_ = false;                          // its names have yet to be recorded
    detail::LeanVector<StoredEntry> other_names_{}; // see Renaming
    bool joins_ = false;                            // the same upgrade has already begun
    bool stands_by_ = false;                        // another upgrade has begun, and this program needs no change
    bool is_held_ = false;                          // see Upgrade; set by MigrationOrder::check()

    std::unique_lock<detail::ReentrantMutex> lock_{};
    std::uint64_t locked_number_ = 0;
    CollectionUse use_{};
    CollectionUse exclusive_{};
    bool has_begun_ = false;
    Stage staged_{};           // the stage to which MigrationOrder has brought the rows
    bool is_used_ = false;     // the transaction of the upgrade may have changed them
    std::uint64_t erased_ = 0; // the last garbage number that this call has tried to erase

    // The first collection keeps these for all attempts at an upgrade of a shared store.
    std::uint64_t lease_us_ = catalogue_.in_use()->pace().lease_us;
    std::size_t conflicts_ = 0;
    std::uint64_t first_conflict_us_ = 0;
};

KVILT_DECL Result<void> open_declared(const Catalogue& catalogue, std::span<Opening> openings) {
    if (openings.empty()) return {};
    detail::LeanVector<Opener> openers;
    for (Opening& one : openings) openers.emplace_back(catalogue, one);
    KVILT_TRY(open_all(std::span(openers)));
    for (std::size_t n = 0; n < openers.size(); ++n) openers[n].hand_over(openings[n]);
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
