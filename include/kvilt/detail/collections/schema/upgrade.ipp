// Begins, builds and publishes an upgrade.
#pragma once

#include <kvilt/detail/collections/schema/open.ipp>
#include <kvilt/detail/collections/schema/rewrite_rows.ipp>
#include <kvilt/detail/collections/schema/shared_build.hpp>
#include <kvilt/detail/collections/schema/upgrade.hpp>
#include <kvilt/detail/core/exceptions.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline std::unexpected<Error> unusable_draft(std::string_view name, const char* why) {
    return failure(Errc::invalid_argument, "use collection", std::string(name) + why);
}

// Migrations and index builds
//
// An upgrade creates collections, records new types, adds indexes and applies migrations. It has four steps.
//
//   1. Begin. In the entry of each collection whose rows must be read, record an `upgrader`, add the new indexes as
//      `building`, and assign a `staging` number if there are migrations.
//   2. Build. Write each migrated row to the staging area, and fill the new indexes.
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
//   7. The transaction takes its snapshot when a migration first reads, and must see the new index entries. Collections
//      whose migrations do not take it are therefore built first. Indexes that are filled later cannot be used in it.
template <class Backend>
class Upgrade final : Drafts {
public:
    Upgrade(const Catalogue& catalogue, std::span<Opener> collections)
        : catalogue_(catalogue), backend_(*collections.front().work_.backend) {
        for (Opener& one : collections) members_.push_back({one});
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
        if (!done && is_shared() && (done.error() == Errc::unavailable || done.error() == Errc::outcome_unknown))
            return done;
        // If an entry has changed, ignore the error and start over. It may have been caused by another process's
        // cleanup rather than by the rows.
        return done || !cancel() ? Result<void>() : done;
    }

private:
    struct Member {
        Opener& opener;
        bool has_begun = false;
        bool is_built = false;
        bool has_late_indexes = false; // see invariant 7
        std::shared_ptr<const Collection> draft{};
        Describe described_by = nullptr;
    };

    // If so, there is only one member.
    bool is_shared() const noexcept { return members_.front().opener.program_->is_shared; }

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
        for (Member& member : members_) {
            KVILT_TRY_ASSIGN(is_current, begin(member));
            if (!is_current) return {};
        }
        for (Member& member : members_)
            if (!member.opener.needs_transaction()) KVILT_TRY(build(member));
        for (Member& member : members_) {
            if (member.is_built) continue;
            const RowWork& work = member.opener.work_;
            if (transaction_ == nullptr) transaction_.reset(work.begin(work.store, *this));
            KVILT_TRY(build(member));
        }
        return publish();
    }

    // Returns false if the entry has changed.
    Result<bool> begin(Member& member) {
        Opener& one = member.opener;
        if (!one.exists()) {
            one.add_missing_indexes(one.target_, one.target_);
            return true;
        }
        if (!one.must_build()) return true;
        if (one.stored_.entry.upgrader.empty()) {
            CatalogueEntry entry = one.stored_.entry;
            KVILT_ASSERT(entry.staging == 0 || !one.migrates_);
            if (entry.staging != 0) entry.garbage.push_back(entry.staging); // migrate() has rewritten its rows
            entry.upgrader = one.signature_;
            entry.staging = one.migrates_ ? derive_number(entry, "staging") : 0;
            one.add_missing_indexes(entry, one.target_);
            KVILT_TRY_ASSIGN(replaced, is_shared() ? begin_with_lease(one, std::move(entry))
                                                   : catalogue_.replace(one.stored_, std::move(entry)));
            if (!replaced) return false;
        }
        member.has_begun = one.has_begun_ = true;
        KVILT_TRY_ASSIGN(target, one.plan(one.stored_.entry));
        one.target_ = std::move(target);
        return true;
    }

    // An upgrade that has been cancelled may simply be slow, so its next lease is twice as long.
    Result<bool> begin_with_lease(Opener& one, CatalogueEntry entry) {
        if (one.has_begun_) one.lease_us_ = std::min(2 * one.lease_us_, UpgradeLease::duration_us_max);
        KVILT_TRY_ASSIGN(lease, UpgradeLease().renewed(catalogue_, one.lease_us_));
        Catalogue::Replacement change{&one.stored_, std::move(entry)};
        const auto commit = [&](Batch batch, const AllEqual& unchanged) {
            batch.add({.key = UpgradeLease::key_of(change.next), .cell = {.value = lease.encode()}});
            return backend_.commit(batch, unchanged, {});
        };
        KVILT_TRY_ASSIGN(replaced, catalogue_.replace_all({&change, 1}, commit));
        if (!replaced) return false;
        one.stored_.bytes = std::string(ValueBytes<CatalogueEntry>{change.next});
        one.stored_.entry = std::move(change.next);
        return true;
    }

    Result<void> build(Member& member) {
        Opener& one = member.opener;
        const Declaration& program = *one.program_;
        if (member.has_begun) {
            const auto working = Definition::of(catalogue_, one.stored_, one.history_, nullptr);
            working->entry = one.target_;
            if (program.is_shared) {
                const std::string lease_key = UpgradeLease::key_of(one.stored_.entry);
                KVILT_TRY(
                    SharedBuild<Backend>(catalogue_, one.work_, *working, program, lease_key, one.lease_us_).run());
            } else {
                void* const transaction = transaction_ != nullptr ? transaction_->handle() : nullptr;
                KVILT_TRY_ASSIGN(has_filled, BatchedUpgrade<Backend>(one.work_, *working)
                                                 .build(program, one.stored_.entry, one.target_, transaction));
                member.has_late_indexes = has_filled && transaction != nullptr;
            }
        }
        if (member.has_begun || !one.exists()) publish_upgrade(one.target_, program);
        member.is_built = true;
        return {};
    }

    Result<void> publish() {
        std::vector<Catalogue::Replacement> changes;
        for (Member& member : members_) {
            KVILT_ASSERT(member.is_built && member.opener.target_.upgrader.empty());
            if (member.opener.target_ != member.opener.stored_.entry)
                changes.push_back({&member.opener.stored_, member.opener.target_});
        }
        KVILT_TRY(catalogue_.replace_all(changes, [&](Batch entries, const AllEqual& unchanged) {
            if (const Member& first = members_.front(); is_shared() && first.has_begun)
                entries.add(
                    {.key = UpgradeLease::key_of(first.opener.stored_.entry), .cell = {.kind = RecordKind::tombstone}});
            return transaction_ != nullptr ? transaction_->commit(entries, unchanged)
                                           : backend_.commit(entries, unchanged, {});
        }));
        return {};
    }

    // Returns false if an entry has changed concurrently.
    bool cancel() {
        transaction_.reset(); // its snapshot would keep the erased keys
        bool is_current = true;
        for (Member& member : members_)
            if (member.has_begun && member.opener.abandon() == false) is_current = false;
        return is_current;
    }

    Result<std::shared_ptr<const Collection>> find(std::string_view name, Describe describe) override {
        for (Member& member : members_) {
            if (member.opener.program_->name != name) continue;
            if (member.described_by != describe) KVILT_TRY(make_draft(member, describe));
            return member.draft;
        }
        return unusable_draft(name, " is not part of this upgrade: pass its declaration to kvilt::upgrade() too");
    }

    Result<void> make_draft(Member& member, Describe describe) {
        const Opener& one = member.opener;
        const Declaration& program = *one.program_;
        KVILT_TRY_ASSIGN(wanted, describe(program.name));
        if (wanted.kind != program.kind || wanted.key != program.key || wanted.type.text != program.type.text ||
            wanted.indexes != program.indexes)
            return unusable_draft(program.name,
                                  " was passed to kvilt::upgrade() with another type: use that declaration");
        if (!member.is_built)
            return unusable_draft(program.name,
                                  " has not been migrated yet: a migration cannot use its own collection, and "
                                  "must come after the collections that it uses in kvilt::upgrade()");
        std::optional<Error> restriction;
        if (member.has_late_indexes)
            restriction =
                unusable_draft(program.name, " gets new indexes and has a migration that takes a transaction, so "
                                             "other migrations can only read it by primary key: open it without "
                                             "those indexes in kvilt::upgrade(), and add them afterwards")
                    .error();
        StoredEntry future = one.stored_;
        future.entry = one.target_;
        auto draft = std::make_shared<Collection>(catalogue_, one.program_, future, one.history_, nullptr);
        draft->make_draft(std::move(restriction));
        member.draft = std::move(draft);
        member.described_by = describe;
        return {};
    }

    const Catalogue& catalogue_;
    Backend backend_;
    std::vector<Member> members_{};
    std::unique_ptr<UpgradeTransaction> transaction_{};
};

template <class Backend>
Result<void> run_upgrade(const Catalogue& catalogue, std::span<Opener> collections) {
    return Upgrade<Backend>(catalogue, collections).run();
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
