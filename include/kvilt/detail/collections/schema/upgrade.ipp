// Begins, builds and publishes an upgrade.
#pragma once

#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/open.ipp>
#include <kvilt/detail/collections/schema/rewrite_rows.ipp>
#include <kvilt/detail/collections/schema/shared_build.hpp>
#include <kvilt/detail/collections/schema/upgrade.hpp>
#include <kvilt/detail/core/exceptions.hpp>

#include <set>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The order of migrations
//
// A migration without a transaction sees only its own row, so it can be postponed until another one uses the
// collection. This class runs the migrations that take a transaction, called steps, by ascending number.
//
// Invariants:
//   1. Before a step, each collection that it uses is brought to a draft: the state in which a release with the used
//      type and the earlier migrations would have left it. Each migration still runs once per row.
//   2. The rows of a draft are those that the transaction sees. As after publishing, a row from an earlier stage stands
//      for its staged form. Every pass replaces the staged forms, which are read without the transaction's snapshot.
//   3. A new collection has no entry that could list garbage, so all of its keys are in the transaction. So are the
//      indexes that only a draft has, because the snapshot would hide them.
//   4. check() needs no rows, and also covers the applied steps. It treats each used type as a migration that changes
//      nothing, so that check_history() proves that the type fits its place.
//   5. Every applied step is noted in its collections, so that it cannot be forgotten. check() adds the notes if kvilt
//      0.22 applied the step, or if the store was created after it.
//   6. Steps have the same number only if they belong to the tenants of one declare_each(). No other steps with one
//      number use the same collection, so a step is never pending for one user after that collection has moved on.
template <class Backend>
class MigrationOrder final : Drafts {
public:
    explicit MigrationOrder(std::span<Opener> collections) {
        for (Opener& one : collections) members_.push_back({&one, *one.program_});
        for (Member& member : members_) {
            named_.emplace(member.chain.name, &member);
            for (const std::string& former : member.chain.former_names) named_.emplace(former, &member);
            for (const Conversion& migration : member.opener->program_->conversions)
                if (migration.takes_transaction) steps_.push_back({&member, &migration});
        }
        std::sort(steps_.begin(), steps_.end(), [](const Step& a, const Step& b) { return a.precedes(b); });
        for (const Step& step : steps_)
            if (step.is_applied()) last_applied_ = step.migration->order;
    }

    Result<void> check() {
        bool has_pending = false;
        for (const Step& step : steps_) has_pending |= step.is_pending();
        for (const Step& step : steps_) {
            Opener& owner = *step.owner->opener;
            if (step.is_applied()) owner.target_.add_note({step.migration->order, used_note});
            if (!has_pending && step.pattern().empty() && known().is_upgraded_tenant(owner.program_->name)) continue;
            KVILT_TRY(check_other_steps(step));
            for (const UsedCollection& used : step.migration->uses) KVILT_TRY(add_use(step, used));
            if (step.migration->uses_plain_keys) KVILT_TRY(add_plain_keys(step));
            KVILT_TRY(check_other_calls(step));
            KVILT_TRY(check_has_rows(step));
        }
        for (Member& member : members_) {
            const Opener& one = *member.opener;
            if (member.chain.conversions.size() == one.program_->conversions.size()) continue;
            const Result<void> fits = steps_[0].owner->chain.check_inputs(member.entry, member.chain, true);
            if (!fits) return one.named(fits.error());
        }
        record_plain_keys();
        if (members_[0].chain.is_shared) choose_held();
        return {};
    }

    Result<void> run(const RowWork& work, UpgradeTransaction*& begun) {
        KVILT_TRY(check());
        // A step cannot run again for a row that a later one reads, so it must see the same rows, even if they expire.
        for (const Step& step : steps_)
            for (const UsedCollection& used : step.migration->uses)
                if (Member* const member = member_named(used.name); member != nullptr && !step.is_applied())
                    member->opener->is_used_ = member->opener->needs_transaction();
        for (const Step& step : steps_) {
            Member& owner = *step.owner;
            if (step.is_applied() || (!owner.opener->exists() && !owner.has_draft)) continue;
            if (begun == nullptr) transaction_ = begun = work.begin(work.store, *this);
            for (const UsedCollection& used : step.migration->uses) KVILT_TRY(open_draft(step, used));
            Declaration result = *owner.opener->program_;
            result.type = step.migration->to;
            KVILT_TRY(advance(owner, as_of(std::move(result), owner, step.migration->order)));
            if (transaction_->take_plain_writes() && !step.migration->uses_plain_keys)
                return failure(Errc::invalid_argument, "upgrade",
                               step.name() + " writes plain keys: add kvilt::plain_keys to its uses()");
            owner.entry.add_note({step.migration->order, used_note});
            for (const UsedCollection& used : step.migration->uses) member_named(used.name)->draft = nullptr;
        }
        for (Member& member : members_)
            if (member.has_draft) KVILT_TRY(finish(member));
        return {};
    }

private:
    struct Member {
        Opener* opener;
        Declaration chain;                            // the program's migrations and the used types, in order
        CatalogueEntry entry = opener->stored_.entry; // of the newest draft, with the indexes that are valid for it
        bool has_draft = false;
        std::shared_ptr<const Collection> draft{}; // set while a step uses the collection
        Describe described_by = nullptr;
    };
    struct Step {
        Member* owner;
        const Conversion* migration;

        bool is_applied() const noexcept { return migration->number <= owner->opener->stored_.entry.stage().first; }
        bool is_pending() const noexcept { return owner->opener->exists() && !is_applied(); }
        // Whether the release that last opened the owner lacked the step.
        bool is_new() const noexcept {
            return is_pending() || (owner->opener->is_probe() && owner->opener->was_dropped() && !is_applied());
        }
        // Whether the step will never run for this owner, but still has to in older stores.
        bool is_past() const noexcept { return is_applied() || owner->opener->is_absent(); }
        const std::string& pattern() const noexcept { return owner->chain.pattern; }
        const std::string& user() const noexcept { return pattern().empty() ? owner->chain.name : pattern(); }
        // Tenants go by their oldest names, which are the same on every path.
        bool precedes(const Step& other) const noexcept {
            if (migration->order != other.migration->order) return migration->order < other.migration->order;
            return oldest_name() < other.oldest_name();
        }
        const std::string& oldest_name() const noexcept {
            return owner->chain.former_names.empty() ? owner->chain.name : owner->chain.former_names[0];
        }
        bool uses(const Member& member) const noexcept {
            for (const UsedCollection& used : migration->uses)
                if (member.chain.has_name(used.name)) return true;
            return false;
        }
        bool is_noted() const noexcept {
            for (const CatalogueDefault& note : owner->opener->stored_.entry.defaults)
                if (note.field == used_note && note.migration == migration->order) return true;
            return false;
        }
        std::string name() const {
            return "migration " + std::to_string(migration->order) + " of " + owner->chain.name;
        }
    };
    using Program = std::shared_ptr<const Declaration>;

    const Catalogue& catalogue() const noexcept { return members_[0].opener->catalogue_; }
    CollectionsInUse& known() const noexcept { return *catalogue().in_use(); }

    std::unexpected<Error> refuse(const Step& step, const std::string& why) {
        return failure(Errc::incompatible, "upgrade", step.name() + why);
    }

    Member* member_named(std::string_view name) {
        const auto found = named_.find(name);
        return found == named_.end() ? nullptr : found->second;
    }

    // ---- checking

    // A loop over tenants may have left them at different stages. The others catch up, as the loop would have made
    // them, unless a step of another pattern has changed what they use.
    bool may_catch_up(const Step& a, const Step& b) {
        if (a.pattern().empty() || b.pattern().empty() || a.uses(*b.owner) || b.uses(*a.owner)) return false;
        bool shares = a.migration->uses_plain_keys || b.migration->uses_plain_keys;
        for (const UsedCollection& used : b.migration->uses)
            if (const Member* const member = member_named(used.name)) shares |= a.uses(*member);
        return a.pattern() == b.pattern() || !shares;
    }

    Result<void> check_pair(const Step& a, const Step& b) {
        if (a.migration->order > b.migration->order) return check_pair(b, a);
        const char* const cure = ": number the migrations of all collections in the order of their release, and append "
                                 ".formerly(old number) to any that stores have applied under another number";
        if (a.migration->order == b.migration->order && !a.pattern().empty() && a.pattern() == b.pattern()) return {};
        if (a.migration->order == b.migration->order) return refuse(a, " has the same number as " + b.name() + cure);
        if (a.is_new() && b.is_applied() && !may_catch_up(a, b))
            return refuse(a, " is new, but " + b.name() + " has been applied" + cure);
        return {};
    }

    // Any two steps may share plain keys. Steps with the same number are neighbours.
    Result<void> check_other_steps(const Step& step) {
        const auto at = static_cast<std::size_t>(&step - steps_.data());
        const bool is_late = step.is_new() && step.migration->order < last_applied_;
        for (std::size_t n = at == 0 ? 0 : at - 1; n < steps_.size() && (is_late || n <= at + 1); ++n)
            if (steps_[n].owner != step.owner) KVILT_TRY(check_pair(step, steps_[n]));
        return {};
    }

    // The steps of two calls would run in the order of the calls. Equal numbers are taken for the same step, which a
    // program applies to one set of collections after another.
    Result<void> check_other_calls(const Step& step) {
        const std::uint32_t order = step.migration->order;
        if (step.is_noted() && !known().is_ordered(order)) known().note_ordered(order);
        if (known().is_ordered(order) || (step.is_applied() && step.owner->opener->is_guest()) ||
            std::exchange(has_compared_calls_, true))
            return {};
        for (const char* kind : {"map", "table", ""}) KVILT_TRY(check_other_calls(step, kind)); // "" means dropped
        return {};
    }
    Result<void> check_other_calls(const Step& step, std::string_view kind) {
        KVILT_TRY_ASSIGN(names, catalogue().names(kind));
        for (const std::string& name : names) {
            if (member_named(name) != nullptr) continue;
            KVILT_TRY_ASSIGN(other, catalogue().find(name));
            for (const CatalogueDefault& note : other.entry.defaults) {
                if (note.field != used_note || !note.value.empty()) continue;
                bool is_foreign = true;
                for (const Step& own : steps_) is_foreign &= own.migration->order != note.migration;
                for (const Member& member : members_) is_foreign &= member.chain.placeholder_order < note.migration;
                if (is_foreign)
                    return refuse(step, " takes a transaction, as one of " + name +
                                            " does: pass both collections to the same kvilt::upgrade()");
            }
        }
        return {};
    }

    // A new step of a dropped source would find rows only in older stores. A tenant that was dropped at run time is no
    // such source: it comes from declare_each(), or its other collections were dropped too.
    Result<void> check_has_rows(const Step& step) {
        const Opener& owner = *step.owner->opener;
        if (step.is_applied()) return {};
        if (owner.is_reserved())
            return refuse(step, " is new, but its collection was retired: migrate the rows where they are now");
        if (!owner.was_dropped() || !step.pattern().empty()) return {};
        for (const Member& member : members_)
            if (member.opener->exists() && member.entry.find_note(used_note) != nullptr)
                return refuse(step, " is new, but its collection was dropped after a move: migrate the rows where they "
                                    "are now");
        return {};
    }

    bool is_same_user(const Step& step, const CatalogueDefault& note) {
        if (step.owner->chain.is_user_in(note)) return true;
        for (const Member& member : members_)
            if (!step.pattern().empty() && member.chain.pattern == step.pattern() && member.chain.is_user_in(note))
                return true;
        return false;
    }

    // See invariant 6.
    Result<void> check_only_user(const Step& step, const CatalogueEntry& used, const std::string& name) {
        for (const CatalogueDefault& note : used.defaults)
            if (note.field == used_note && note.migration == step.migration->order && !note.value.empty() &&
                !is_same_user(step, note) && !(step.is_applied() && step.owner->opener->is_guest()))
                return refuse(step, " uses " + name + ", as that of " + note.shape +
                                        " does: pass all tenants to one kvilt::upgrade(), with a kvilt::declare_each() "
                                        "that matches their names");
        return {};
    }

    Result<void> add_plain_keys(const Step& step) {
        if (stored_plain_keys_.key.empty()) {
            KVILT_TRY_ASSIGN(stored, catalogue().find(store_notes_name));
            stored.entry.number = derive_number({.name = store_notes_name}, "notes");
            plain_keys_ = stored.entry;
            stored_plain_keys_ = std::move(stored);
            if (plain_keys_.find_note(used_note) == nullptr) KVILT_TRY(check_comes_first(step));
        }
        if (step.is_past())
            add_used_note(plain_keys_, {step.migration->order, used_note, step.user(), std::string(1, '\0')});
        return check_only_user(step, plain_keys_, "plain keys");
    }

    // Whether this process has also run an earlier release, as a test does. The order of its calls then says nothing
    // about the next start.
    bool follows_earlier_release() {
        for (const Step& step : steps_)
            if (step.is_pending() && known().was_audited(step.owner->entry.number)) return true;
        return false;
    }

    // Reports before the upgrade what Opener::check_plain_keys() would report at the next start.
    Result<void> check_comes_first(const Step& step) {
        std::atomic<bool>& came_first = known().was_audited(plain_keys_.number);
        if (known().plain_keys_were_audited() && !came_first && !follows_earlier_release() &&
            !step.owner->opener->is_guest())
            return refuse(step, " writes plain keys: run it before the program opens any other collection");
        came_first = true;
        return {};
    }

    // Likewise for Opener::check_users().
    Result<void> check_comes_before(const Step& step, const CatalogueEntry& used) {
        if (!step.is_pending() || used.find_note(used_note) != nullptr || !known().was_audited(used.number) ||
            follows_earlier_release())
            return {};
        return refuse(step, " uses " + used.name + ": run it before the program opens that collection");
    }

    // The notes lock the previous release out, so they follow the upgrade. They only serve to check later releases, so
    // after an error it is enough that the next start adds them.
    void record_plain_keys() {
        if (plain_keys_ == stored_plain_keys_.entry) return;
        for (const Member& member : members_)
            if (member.opener->must_change()) return;
        if (!members_[0].opener->is_guest()) static_cast<void>(catalogue().replace(stored_plain_keys_, plain_keys_));
    }

    Result<void> add_use(const Step& step, const UsedCollection& used) {
        Member* const member = member_named(used.name);
        const std::uint32_t order = step.migration->order;
        if (member == step.owner) return refuse(step, " cannot use its own collection");
        if (member == nullptr && step.is_applied() && step.owner->opener->is_guest()) return {};
        if (member == nullptr)
            return refuse(step, " uses " + used.name +
                                    ": pass both to the same kvilt::upgrade(), or call open_existing() after it");
        for (const CatalogueDefault& note : member->entry.defaults)
            if (note.field == used_note && note.value.empty() && member->opener->was_dropped() && step.is_pending())
                return refuse(step, " uses " + used.name +
                                        ", which was dropped after a move but still has rows in older stores: use "
                                        "another collection");
        if (member->opener->is_reserved() ? !step.is_applied() : member->opener->is_absent() && !step.is_past())
            return refuse(step, " uses " + used.name + ", which was retired: use another collection");
        KVILT_TRY(check_only_user(step, member->entry, used.name));
        KVILT_TRY(check_comes_before(step, member->entry));
        Declaration& chain = member->chain;
        KVILT_TRY_ASSIGN(wanted, used.describe(used.name));
        if (wanted.kind != chain.kind || wanted.key != chain.key ||
            (wanted.type.text != chain.type.text && !(is_tagged(wanted.type.text) && is_tagged(chain.type.text))))
            return refuse(step, " uses " + used.name + " with a type that it cannot have had");
        if (chain.placeholder_order >= order)
            return refuse(step, " uses " + used.name + " before its placeholder: make it a placeholder too");
        for (const Conversion& other : member->opener->program_->conversions)
            KVILT_TRY(check_pair(step, {member, &other}));
        for (const UsedCollection& other : step.migration->uses)
            if (&other != &used && chain.has_name(other.name)) return refuse(step, " lists " + used.name + " twice");
        KVILT_TRY(add_to_chain(chain, step, wanted));
        if (step.is_pending()) note_use(member->entry, step, wanted, member->opener->stored_.entry.schemas.size());
        if (step.is_past()) note_use(member->opener->target_, step, wanted, 0);
        return check_constraints(*member, step, wanted);
    }

    Result<void> add_to_chain(Declaration& chain, const Step& step, const Declaration& wanted) {
        const std::uint32_t order = step.migration->order;
        detail::LeanVector<Conversion>& all = chain.conversions;
        for (const Conversion& other : all) {
            if (other.order != order) continue;
            if (other.user == step.user() && other.from.text == wanted.type.text) return {}; // another tenant
            return refuse(step, " uses " + wanted.name +
                                    ", which is one of its tenants or has another type for them: "
                                    "pass its own declaration to kvilt::upgrade(), and use it with one type");
        }
        std::size_t n = all.size();
        all.push_back({.from = wanted.type, .to = wanted.type, .order = order, .user = step.user()});
        for (; n > 0 && all[n - 1].order > order; --n) std::swap(all[n - 1], all[n]);
        all[n].number = n == 0 ? chain.placeholder : all[n - 1].number;
        for (; n > 0 && !all[n - 1].edits.empty(); --n) derive_edited_type(all[n - 1], all[n].from);
        return {};
    }

    // The rows may satisfy a unique index that came after the step only thanks to a later migration. Any edit is
    // refused at once, so that all stores record the same indexes.
    Result<void> check_constraints(const Member& member, const Step& step, const Declaration& wanted) {
        for (const CatalogueDefault& note : member.entry.defaults) {
            if (note.field != used_note || note.migration != step.migration->order || note.value.empty()) continue;
            coding::Reader from(note.value);
            from.varint();
            if (const std::string then(from.rest()); then != unique_indexes(wanted))
                return refuse(step, " ran when " + wanted.name + " had the unique indexes [" + then +
                                        "]: give its uses() and t.in() the table type of that time");
        }
        return {};
    }

    std::string unique_indexes(const Declaration& table) {
        std::set<std::string> sorted;
        for (const CatalogueIndex& index : table.indexes)
            if (index.unique) sorted.insert(index.members);
        std::string members;
        for (const std::string& one : sorted) members += one;
        return members;
    }

    // Only the collection's first `schemas` schemas can reach the step.
    void note_use(CatalogueEntry& used, const Step& step, const Declaration& wanted, std::size_t schemas) {
        CatalogueDefault note{step.migration->order, used_note, step.user()};
        coding::append_varint(note.value, schemas);
        note.value += unique_indexes(wanted);
        for (const CatalogueDefault& other : used.defaults)
            if (other.field == used_note && other.migration == note.migration) note.value = other.value;
        add_used_note(used, note);
    }

    void add_used_note(CatalogueEntry& used, const CatalogueDefault& note) {
        used.add_note(note);
        if (members_[0].chain.is_shared) used.add_note({0, shared_note});
    }

    // ---- running

    // Marks the collections that run() will bring to a draft.
    void choose_held() {
        for (const Step& step : steps_) {
            Opener& owner = *step.owner->opener;
            if (step.is_applied() || (!owner.exists() && !owner.is_held_)) continue;
            owner.is_held_ = true;
            for (const UsedCollection& used : step.migration->uses) member_named(used.name)->opener->is_held_ = true;
        }
    }

    // Gives `program` the collection's migrations up to `order`.
    Program as_of(Declaration program, const Member& member, std::uint32_t order) {
        program.is_draft = program.maintains_indexes = true;
        program.store = member.chain.store;
        program.migration = program.placeholder = member.chain.placeholder;
        program.conversions.clear();
        for (const Conversion& migration : member.chain.conversions)
            if (migration.user.empty() && migration.order <= order)
                program.add_migration(migration, migration.number, migration.order);
        return std::make_shared<const Declaration>(std::move(program));
    }

    void begin_draft(Member& member) {
        const Opener& one = *member.opener;
        CatalogueEntry& entry = member.entry;
        entry.upgrader.clear();
        erase_where(entry.indexes, [](const CatalogueIndex& index) { return index.state != IndexState::readable; });
        entry.kind = one.target_.kind;
        entry.number = one.target_.number;
        entry.key = one.target_.key;
        entry.staging = one.target_.staging;
        for (const CatalogueDefault& note : one.target_.defaults)
            if (note.pending || note.field == unique_note) entry.add_note(note);
    }

    // Records the type of `program` in the draft's entry, and converts the rows.
    Result<std::shared_ptr<Definition>> advance(Member& member, const Program& program) {
        Opener& one = *member.opener;
        if (!std::exchange(member.has_draft, true)) begin_draft(member);
        CatalogueEntry& entry = member.entry;
        const std::string& shape = program->type.text;
        if (program->migration != entry.stage().first) entry.indexes.clear();
        if (entry.find_schema(shape, program->migration) == entry.schemas.size() &&
            one.target_.find_schema(shape, program->migration) == one.target_.schemas.size())
            entry.add_note({program->migration, draft_note, shape});
        KVILT_TRY_ASSIGN(declared, declare(entry, *program));
        entry = std::move(declared);
        KVILT_TRY(add_notes(entry, *program));
        auto history = SchemaHistory::open(entry, program);
        if (!history) return one.named(history.error());
        auto table = Definition::of(one.catalogue_, stored_draft(member), *history, nullptr);
        if (!(*history)->has_earlier_stages() || one.staged_ == entry.stage()) return table;
        KVILT_ASSERT(one.exists() == (entry.staging != 0));
        detail::AnyBackend* const inside = &transaction_->backend();
        MigrationCall call{transaction_->handle(), one.work_.store, no_deadline};
        KVILT_TRY(
            BatchedUpgrade<Backend>(one.work_, *table, one.is_used_ ? inside : nullptr, one.exists() ? nullptr : inside)
                .stage(std::exchange(one.staged_, entry.stage()), &call));
        for (CatalogueSchema& schema : entry.schemas)
            if (!one.exists() && schema.stage() < entry.stage()) schema.state = SchemaState::retired;
        return table;
    }

    StoredEntry stored_draft(const Member& member) {
        StoredEntry stored = member.opener->stored_;
        stored.entry = member.entry;
        return stored;
    }

    Result<void> open_draft(const Step& step, const UsedCollection& used) {
        Member& member = *member_named(used.name);
        Opener& one = *member.opener;
        KVILT_TRY_ASSIGN(wanted, used.describe(used.name));
        const Program program = as_of(std::move(wanted), member, step.migration->order);
        note_use(member.entry, step, *program, one.stored_.entry.schemas.size());
        KVILT_TRY_ASSIGN(table, advance(member, program));
        one.is_used_ = true;
        choose_indexes(member, *program, step.name());
        const RowWork work{.backend = one.work_.backend, .entries_of = used.entries_of, .leases = one.work_.leases};
        detail::AnyBackend* const inside = &transaction_->backend();
        KVILT_TRY(BatchedUpgrade<Backend>(work, *table, inside, inside).index(*program, member.entry));
        for (CatalogueIndex& index : member.entry.indexes) index.state = IndexState::readable;
        member.draft =
            std::make_shared<const Collection>(one.catalogue_, program, stored_draft(member), table->history, nullptr);
        member.described_by = used.describe;
        return {};
    }

    // A draft has the indexes of its type, and maintains the stored ones that will outlast the upgrade.
    void choose_indexes(Member& member, const Declaration& program, const std::string& purpose) {
        Opener& one = *member.opener;
        for (CatalogueIndex& index : one.target_.indexes) // see Collection::may_disable()
            if (!index.unique && program.lacks_code_for(index) && !one.program_->declares(index))
                index.state = IndexState::disabled;
        CatalogueEntry published = one.target_;
        if (one.must_build()) publish_upgrade(published, *one.program_);
        erase_where(member.entry.indexes, [&](const CatalogueIndex& index) {
            const CatalogueIndex* const kept = published.find_index(index);
            return index.state != IndexState::readable ||
                   (!program.declares(index) && (kept == nullptr || kept->number != index.number));
        });
        for (CatalogueIndex index : program.indexes) {
            if (member.entry.find_index(index) != nullptr) continue;
            index.number =
                derive_number(member.entry, purpose + (index.unique ? " unique " : " index ") + index.members);
            member.entry.indexes.push_back(index);
            one.target_.garbage.push_back(index.number);
        }
    }

    // Hands the collection back to Upgrade, which builds the remaining indexes unless the collection is new.
    Result<void> finish(Member& member) {
        Opener& one = *member.opener;
        KVILT_TRY_ASSIGN(table, advance(member, one.program_));
        CatalogueEntry& target = one.target_;
        target.schemas = member.entry.schemas;
        target.defaults = member.entry.defaults;
        one.history_ = table->history;
        for (CatalogueIndex& index : target.indexes) {
            const CatalogueIndex* const built = member.entry.find_index(index);
            if (index.state != IndexState::building || built == nullptr) continue;
            index = *built;
            std::erase(target.garbage, index.number);
        }
        if (one.exists()) return {};
        detail::AnyBackend* const inside = &transaction_->backend();
        return BatchedUpgrade<Backend>(one.work_, *table, inside, inside).index(*one.program_, target);
    }

    Result<std::shared_ptr<const Collection>> find(std::string_view name, Describe describe) override {
        if (Member* const member = member_named(name); member != nullptr && member->draft != nullptr)
            if (member->described_by == describe) return member->draft;
        return failure(Errc::invalid_argument, "use collection",
                       std::string(name) + ": pass the same declaration to t.in() and to the migration's uses()");
    }

    detail::LeanVector<Member> members_{};
    std::map<std::string_view, Member*> named_{}; // also by former names
    detail::LeanVector<Step> steps_{};
    std::uint32_t last_applied_ = 0;  // the highest number of an applied step
    StoredEntry stored_plain_keys_{}; // read when the first step needs it
    CatalogueEntry plain_keys_{};
    bool has_compared_calls_ = false;
    UpgradeTransaction* transaction_ = nullptr;
};

// Declared renames
//
// An Opener works on the entry that holds the collection, whichever of the declared names that entry has. The commit
// that publishes the upgrade also moves it, so the previous release finds its collection after any failure.
//
// Invariants:
//   1. That commit reserves every former name, even in a store that never used it. A name therefore means the same
//      collection in all stores, and a rename needs no place in the order of the migrations.
//   2. It notes the former names in the collection, so that a later release cannot forget them.
//   3. Only the entry that held the collection shares its number and generation, which is how the change feed
//      recognizes a rename.
//   4. A guest renames nothing, and uses the collection under the name that it has.
template <class Backend>
class Renaming {
public:
    explicit Renaming(Opener& collection) : one_(collection) {}

    // Replaces `stored_`, the entry of the current name, with the entry that holds the collection.
    Result<void> find() {
        const Declaration& program = *one_.program_;
        one_.other_names_.clear();
        for (const std::string& name : program.former_names) {
            KVILT_TRY_ASSIGN(former, one_.catalogue_.find(name));
            one_.other_names_.push_back(std::move(former));
        }
        KVILT_TRY_ASSIGN(current, one_.catalogue_.find(program.name));
        if (std::exchange(one_.stored_, current).bytes != current.bytes) return find(); // a concurrent rename
        one_.renames_ = false;
        if (one_.is_reserved()) return {};
        for (StoredEntry& other : one_.other_names_) {
            if (const CatalogueDefault* const note = other.entry.find_note(reserved_note)) {
                if (!note->value.empty() || !program.has_name(note->shape))
                    return other.entry.check_not_reserved(one_.operation());
                continue;
            }
            one_.renames_ = true;
            if (other.entry.schemas.empty()) continue;
            if (!one_.stored_.entry.schemas.empty())
                return one_.named({Errc::incompatible, 0, "",
                                   "the store has both " + other.entry.name + " and " + one_.stored_.entry.name +
                                       ": rename the collection to a name that no release has used"});
            std::swap(other, one_.stored_);
        }
        if (one_.renames_ && program.upgrades_jointly && program.pattern.empty())
            KVILT_TRY(check_not_retired_tenant(one_.catalogue_, program.name, ""));
        one_.renames_ |= with_former_names(one_.stored_.entry) != one_.stored_.entry;
        if (one_.renames_ && (one_.is_absent() || one_.is_guest())) one_.renames_ = false;
        return {};
    }

    // Adds the entries of all names to the commit that publishes `target_`.
    void publish(std::vector<Catalogue::Replacement>& changes) {
        const std::string& name = one_.program_->name;
        CatalogueEntry moved = with_former_names(one_.target_);
        StoredEntry* place = &one_.stored_;
        for (StoredEntry& other : one_.other_names_) {
            if (other.entry.name == name) {
                place = &other;
            } else if (other.entry.find_note(reserved_note) == nullptr) {
                changes.push_back({&other, reserved(other.entry, "", name)});
                changes.back().next.number = derive_number(other.entry, "reserved");
            }
        }
        if (place != &one_.stored_) {
            place->entry.generation = one_.stored_.entry.generation =
                std::max(place->entry.generation, one_.stored_.entry.generation);
            changes.push_back({&one_.stored_, reserved({.name = moved.name, .number = moved.number}, "", name)});
            moved.name = name;
            for (const std::uint64_t number : place->entry.garbage) moved.garbage.push_back(number);
        }
        changes.push_back({place, std::move(moved)});
    }

private:
    CatalogueEntry with_former_names(CatalogueEntry entry) const {
        for (const std::string& name : one_.program_->former_names) entry.add_note({0, renamed_note, name});
        return entry;
    }

    Opener& one_;
};

// Migrations and index builds
//
// An upgrade creates collections, records new types, adds indexes and applies migrations. It has four steps.
//
//   1. Begin. In the entry of each collection whose rows must be read, record an `upgrader`, add the new indexes as
//      `building`, and assign a `staging` number if there are migrations.
//   2. Build. Run the migrations that take a transaction (see MigrationOrder). Then write each fully migrated row to
//      the staging area, and fill the new indexes.
//   3. Publish. Replace the entries of all collections in one commit, which includes the migrations' transaction.
//   4. Move. Replace each original row with its staged form. Opener does this for each collection separately.
//
// Invariants:
//   1. Until step 3, no row changes, no schema is recorded and no collection is created. An error, or the next open(),
//      cancels the upgrade and leaves no trace. Each collection can be cancelled without knowing about the others.
//      A shared store instead keeps an interrupted upgrade for the next open() to continue: see UpgradeLease.
//   2. Every put in steps 2 and 4 is checked. If an entry has changed, the opener rereads it and starts over.
//   3. In a local store, nobody else writes to the collection in step 2, and other threads that open it wait. In a
//      shared store, other processes with the same signature join the upgrade, writers maintain the `building`
//      indexes, and their writes fail while there is an unpublished staging area.
//   4. Index entries are computed from the staged row, so they agree with it even if the migration function is not
//      deterministic.
//   5. A replica receives both rows and index entries from its source, so it never starts, resumes or cancels an
//      upgrade itself.
//   6. After step 3, a row whose tag predates the migration stands for its staged form. Every write changes that tag,
//      so step 4 skips the row. The collection is therefore fully usable however long step 4 is delayed.
//   7. In a shared store, a collection is *held* if a pending migration with a transaction belongs to it or uses it.
//      The transaction lives in one process, so nobody joins or resumes that part of the upgrade: processes of the same
//      version wait, and start over if the lease lapses. A held collection has a `staging` number even without
//      migrations. That keeps writers out, so it is built as in a local store, and cannot make the transaction fail.
//   8. In a shared store, step 1 is one commit, and every attempt ends by releasing what it holds. A process that waits
//      therefore holds nothing.
//   9. In a shared store, no tenant is created behind the back of its pattern's upgrade. After step 1, the upgrader
//   notes
//      the pattern, and then lists the names again. A creator lists its name, and then reads the note.
template <class Backend>
class Upgrade final : Leases {
public:
    Upgrade(const Catalogue& catalogue, std::span<Opener> collections)
        : catalogue_(catalogue), all_(collections), backend_(*collections.front().work_.backend) {
        for (Opener& one : collections) {
            if (!one.is_absent()) members_.push_back({one});
            if (is_shared()) one.work_.leases = this;
        }
    }
    Upgrade(const Upgrade&) = delete;
    Upgrade& operator=(const Upgrade&) = delete;
    ~Upgrade() {
        delete transaction_;
        for (Opener& one : all_) one.work_.leases = nullptr;
    }

    // Succeeds if the upgrade was published, or if the caller must reread the entries and try again.
    Result<void> run() {
        for (Member& member : members_) {
            KVILT_TRY_ASSIGN(is_ready, prepare(member.opener));
            if (!is_ready) return {};
        }
        Result<void> done;
        KVILT_TRY_BLOCK { done = build_and_publish(); }
        KVILT_CATCH(...) {
            cancel();
            detail::rethrow();
        }
        if (!done && is_shared()) return end_shared_attempt(done.error());
        // If an entry has changed, ignore the error and start over.
        return done || !cancel() ? Result<void>() : done;
    }

private:
    struct Member {
        Opener& opener;
        bool has_begun = false;
    };

    bool is_shared() const noexcept { return all_.front().program_->is_shared; }
    std::uint64_t& lease_us() const noexcept { return all_.front().lease_us_; }

    Result<bool> prepare(Opener& one) {
        if (one.exists()) {
            if (one.must_build()) KVILT_TRY(one.use(true));
            return true;
        }
        // A salvaged store may have kept the rows while losing their catalogue entry. Those rows need index entries.
        const PrefixScan<Backend> rows(backend_, rows_of(one.target_), {});
        KVILT_TRY(rows.status());
        if (!rows.valid()) return true;
        KVILT_TRY(one.record());
        return false;
    }

    Result<void> build_and_publish() {
        KVILT_TRY_ASSIGN(is_current, begin());
        if (!is_current) return {};
        for (const Opener& one : all_)
            if (is_shared() && one.is_probe() && one.must_change()) KVILT_TRY(fence_tenants(*one.program_));
        for (Member& member : members_) // before the transaction, which should be short
            if (member.has_begun && is_resumable(member.opener)) KVILT_TRY(build(member.opener));
        if (const RowWork* const work = ordered_work(all_)) KVILT_TRY(work->run_in_order(all_, *work, transaction_));
        for (Member& member : members_) {
            Opener& one = member.opener;
            if (one.exists() && !one.must_build()) continue;
            if (one.exists() && !is_resumable(one)) KVILT_TRY(build(one));
            publish_upgrade(one.target_, *one.program_);
        }
        return publish();
    }

    // See invariant 9. The note has the last migration with a transaction, because a tenant can catch up with others.
    // It names a collection whose lease shows whether the upgrade is still running.
    Result<void> fence_tenants(const Declaration& probe) {
        CatalogueDefault note{0, upgraded_pattern_note, probe.pattern};
        for (const Conversion& migration : probe.conversions)
            if (migration.takes_transaction) note.migration = migration.number;
        for (const Member& member : members_)
            if (member.has_begun) note.value = member.opener.stored_.entry.name;
        for (bool is_noted = false; !is_noted;) {
            KVILT_TRY_ASSIGN(store, catalogue_.find(store_notes_name));
            CatalogueEntry next = store.entry;
            next.number = derive_number({.name = store_notes_name}, "notes");
            erase_where(next.defaults, [&](const CatalogueDefault& old) {
                const bool is_replaced = old.field == note.field && old.shape == note.shape;
                if (is_replaced) note.migration = std::max(note.migration, old.migration);
                return is_replaced;
            });
            next.add_note(note);
            KVILT_TRY_ASSIGN(replaced, catalogue_.replace(store, std::move(next)));
            is_noted = replaced;
        }
        return note.migration == 0 ? Result<void>() : check_no_new_tenant(probe.pattern);
    }

    // Rewrites the vacant entries, so that a creation which has not seen the note fails its compare-and-set.
    Result<void> check_no_new_tenant(const std::string& pattern) {
        std::set<std::string> seen{store_notes_name};
        for (const Opener& one : all_) {
            seen.insert(one.program_->name);
            for (const std::string& former : one.program_->former_names) seen.insert(former);
        }
        KVILT_TRY_ASSIGN(names, catalogue_.listed_names());
        for (const std::string& name : names) {
            if (!matches_pattern(pattern, name) || !seen.insert(name).second) continue;
            KVILT_TRY_ASSIGN(stored, catalogue_.find(name));
            CatalogueEntry vacant = stored.entry;
            if (!stored.bytes) vacant.number = derive_number(vacant, "reserved");
            KVILT_TRY_ASSIGN(is_vacant, vacant.kind.empty() ? catalogue_.replace(stored, vacant) : Result<bool>(false));
            if (!is_vacant)
                return failure(Errc::locked, listing_tenants, "other programs keep creating tenants: try again later");
        }
        return {};
    }

    bool is_resumable(const Opener& one) const noexcept { return is_shared() && !one.is_held_; }
    bool must_begin(const Opener& one) const noexcept { return one.exists() && (one.must_build() || one.is_held_); }

    // Returns false if an entry has changed.
    Result<bool> begin() {
        KVILT_TRY_ASSIGN(is_current, is_shared() ? begin_with_leases() : Result<bool>(true));
        if (!is_current) return false;
        for (Member& member : members_) {
            Opener& one = member.opener;
            one.staged_ = {};
            one.is_used_ = false;
            if (!one.exists()) one.add_missing_indexes(one.target_, one.target_);
            if (!must_begin(one)) continue;
            if (one.stored_.entry.upgrader.empty()) {
                KVILT_TRY_ASSIGN(replaced, catalogue_.replace(one.stored_, begun_entry(one)));
                if (!replaced) return false;
            }
            member.has_begun = one.has_begun_ = true;
            KVILT_TRY_ASSIGN(target, one.plan(one.stored_.entry));
            one.target_ = std::move(target);
            if (!one.migrates_) one.target_.staging = 0;
            if (!one.must_build()) one.target_.upgrader.clear();
        }
        return true;
    }

    CatalogueEntry begun_entry(const Opener& one) const {
        CatalogueEntry entry = one.stored_.entry;
        KVILT_ASSERT(entry.staging == 0 || !one.migrates_);
        if (entry.staging != 0) entry.garbage.push_back(entry.staging); // migrate() has rewritten its rows
        entry.upgrader = one.is_held_ ? one.holder() : one.signature_;
        entry.staging = one.migrates_ || one.is_held_ ? derive_number(entry, "staging") : 0;
        one.add_missing_indexes(entry, one.target_);
        return entry;
    }

    Result<bool> begin_with_leases() {
        std::vector<Catalogue::Replacement> changes;
        for (Opener& one : all_)
            if (must_begin(one) && one.stored_.entry.upgrader.empty())
                changes.push_back({&one.stored_, begun_entry(one)});
        if (changes.empty()) return true;
        const auto commit = [&](Batch batch, const AllEqual& unchanged) -> Result<bool> {
            KVILT_TRY_ASSIGN(lease, UpgradeLease().renewed(catalogue_, lease_us()));
            for (const Catalogue::Replacement& change : changes)
                batch.add({.key = UpgradeLease::key_of(change.next), .cell = {.value = lease.encode()}});
            return backend_.commit(batch, unchanged, {});
        };
        KVILT_TRY_ASSIGN(replaced, catalogue_.replace_all(changes, commit));
        if (!replaced) return false;
        std::size_t n = 0;
        for (Opener& one : all_) {
            if (n == changes.size() || changes[n].stored != &one.stored_) continue;
            one.stored_.entry = std::move(changes[n++].next);
            one.stored_.bytes = encode_entry(one.stored_.entry);
        }
        return true;
    }

    // The wall clock may stand still or jump, so either clock makes a renewal due.
    Result<void> keep_alive(Bytes own) override {
        const std::uint64_t interval_us = catalogue_.in_use()->pace().lease_us / 10;
        KVILT_TRY_ASSIGN(now, catalogue_.now());
        if (now - renewed_at_ < interval_us && monotonic_us() - renewed_us_ < interval_us) return {};
        std::vector<std::string> keys; // of each lease, and of its entry
        std::vector<Bytes> entries;
        for (const Member& member : members_) {
            const StoredEntry& stored = member.opener.stored_;
            if (!member.has_begun || UpgradeLease::key_of(stored.entry) == own) continue;
            keys.push_back(UpgradeLease::key_of(stored.entry));
            keys.push_back(stored.key);
            entries.push_back(*stored.bytes);
        }
        if (keys.empty()) return {};
        std::vector<std::optional<detail::StoredValue>> found(keys.size());
        KVILT_TRY(detail::read_many_stored(backend_, std::vector<Bytes>(keys.begin(), keys.end()), {}, found.data()));
        Batch batch;
        std::vector<ExpectedValue> expected;
        for (std::size_t n = 0; n < keys.size(); n += 2) {
            if (!found[n + 1] || found[n + 1]->value != entries[n / 2]) return detail::SchemaCheck::stale();
            if (!found[n]) continue; // kvilt 0.17 or earlier began the upgrade
            KVILT_TRY_ASSIGN(lease, UpgradeLease::decode(found[n]->value).renewed(catalogue_, lease_us()));
            batch.add({.key = keys[n], .cell = {.value = lease.encode()}});
            expected.push_back({keys[n], found[n]->value});
        }
        KVILT_TRY(backend_.commit(batch, AllEqual{expected}, {})); // a process that wins this race renews them itself
        renewed_at_ = now;
        renewed_us_ = monotonic_us();
        return {};
    }

    Result<void> build(Opener& one) {
        if (!is_shared()) catalogue_.in_use()->may_have_new_indexes() = true;
        const auto working = Definition::of(catalogue_, one.stored_, one.history_, nullptr);
        working->entry = one.target_;
        if (!is_resumable(one))
            return BatchedUpgrade<Backend>(one.work_, *working, one.is_used_ ? &transaction_->backend() : nullptr)
                .build(*one.program_, one.stored_.entry, one.target_, one.staged_);
        const std::string lease_key = UpgradeLease::key_of(one.stored_.entry);
        return SharedBuild<Backend>(catalogue_, one.work_, *working, *one.program_, lease_key, lease_us()).run();
    }

    Result<void> publish() {
        std::vector<Catalogue::Replacement> changes;
        for (Member& member : members_) {
            KVILT_ASSERT(member.opener.target_.upgrader.empty() || member.opener.stands_by_);
            if (member.opener.renames_)
                member.opener.work_.rename(member.opener, changes);
            else if (member.opener.target_ != member.opener.stored_.entry)
                changes.push_back({&member.opener.stored_, member.opener.target_});
        }
        for (Opener& one : all_)
            if (one.is_absent() && one.must_change()) changes.push_back({&one.stored_, one.target_});
        const auto commit = [&](Batch entries, const AllEqual& unchanged) -> Result<bool> {
            bool has_patterns = false;
            for (const Opener& one : all_) has_patterns |= one.is_probe();
            for (const Member& member : members_)
                if (is_shared() && !has_patterns && !member.opener.exists())
                    KVILT_TRY(member.opener.check_not_late_tenant());
            for (const Member& member : members_)
                if (is_shared() && member.has_begun)
                    entries.add({.key = UpgradeLease::key_of(member.opener.stored_.entry),
                                 .cell = {.kind = RecordKind::tombstone}});
            return transaction_ != nullptr ? transaction_->commit(entries, unchanged)
                                           : backend_.commit(entries, unchanged, {});
        };
        KVILT_TRY_ASSIGN(is_published, catalogue_.replace_all(changes, commit));
        if (!is_published && is_shared()) start_over();
        return {};
    }

    // Succeeds if the caller should try again. Work that can be resumed is cancelled only if the upgrade itself is at
    // fault, because other processes may have joined it.
    Result<void> end_shared_attempt(const Error& error) {
        if (error == Errc::unavailable || error == Errc::outcome_unknown) {
            release_held();
        } else if (any_has_changed(all_)) { // the error may come from another process's cleanup
            start_over();
            return {};
        } else if (error == Errc::conflict && transaction_ != nullptr && retries_conflict()) {
            release_held();
            back_off(all_.front().conflicts_);
            return {};
        } else {
            cancel();
        }
        return std::unexpected(error);
    }

    // An upgrade that has been cancelled may simply be slow, so its next leases are twice as long.
    void start_over() {
        lease_us() = std::min(2 * lease_us(), UpgradeLease::duration_us_max);
        release_held();
    }

    // Nothing keeps writers away from plain keys. Each attempt blocks the held collections, so the attempts must end.
    bool retries_conflict() {
        constexpr std::size_t attempts_min = 5;
        Opener& first = all_.front();
        if (first.conflicts_++ == 0) first.first_conflict_us_ = monotonic_us();
        return first.conflicts_ < attempts_min || monotonic_us() - first.first_conflict_us_ < lease_us();
    }

    // After an error, the remaining leases lapse instead.
    void release_held() {
        delete std::exchange(transaction_, nullptr);
        for (Member& member : members_)
            if (member.has_begun && member.opener.is_held_ && !member.opener.abandon().ok()) return;
    }

    // Returns false if an entry has changed concurrently.
    bool cancel() {
        delete std::exchange(transaction_, nullptr); // its snapshot would keep the erased keys
        bool is_current = true;
        for (Member& member : members_)
            if (member.has_begun && !member.opener.abandon().value_or(true)) is_current = false;
        return is_current;
    }

    const Catalogue& catalogue_;
    std::span<Opener> all_;
    Backend backend_;
    std::vector<Member> members_{};
    UpgradeTransaction* transaction_ = nullptr;
    Deadline renewed_at_ = 0;      // the last renewal of the leases, by the store's clock
    std::uint64_t renewed_us_ = 0; // and by the monotonic clock
};

template <class Backend>
Result<void> run_upgrade(const Catalogue& catalogue, std::span<Opener> collections) {
    return Upgrade<Backend>(catalogue, collections).run();
}

template <class Backend>
Result<void> check_migration_order(std::span<Opener> collections) {
    return MigrationOrder<Backend>(collections).check();
}

template <class Backend>
Result<void> run_migrations_in_order(std::span<Opener> collections, const RowWork& work, UpgradeTransaction*& begun) {
    return MigrationOrder<Backend>(collections).run(work, begun);
}

template <class Backend>
Result<void> find_renamed(Opener& collection) {
    return Renaming<Backend>(collection).find();
}

template <class Backend>
void add_rename(Opener& collection, std::vector<Catalogue::Replacement>& changes) {
    Renaming<Backend>(collection).publish(changes);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
