// Opens collections: creates them, records compatible changes, or runs an upgrade.
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/detail/collections/collection.hpp>

#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

class Drafts;
class Opener;
class UpgradeTransaction;

// Whether open() can rewrite the rows of a collection in a store of type S.
template <class S>
inline constexpr bool rewrites_rows = CommitsRows<BackendOf<S>> && Has<S, Capability::ordered_keys>;
template <class S>
inline constexpr bool upgrades_atomically = rewrites_rows<S> && Provides<BackendOf<S>, Capability::transactions> &&
                                            !Provides<BackendOf<S>, ext::Trait::partition_commits>;

// The operation of the error with which an upgrade asks to be repeated, because it has missed a new tenant.
inline constexpr const char* listing_tenants = "list tenants";

// The leases of all collections in a running upgrade of a shared store: see UpgradeLease.
class Leases {
public:
    // Renews them if that is due, except for the key `own`, which the caller renews itself. Fails with Errc::conflict
    // if it finds that the upgrade has ended.
    virtual Result<void> keep_alive(Bytes own) = 0;

protected:
    ~Leases() = default;
};

// The upgrade steps that visit rows, implemented in upgrade.hpp and rewrite_rows.hpp. A step is null if the store does
// not support it, or if the program can never need it and so should not pay for its code.
struct RowWork {
    detail::AnyBackend* backend = nullptr;
    EntriesOf entries_of = nullptr;
    Leases* leases = nullptr; // set while an upgrade of a shared store runs
    Result<void> (*upgrade)(const Catalogue&, std::span<Opener>) = nullptr;
    Result<void> (*move_staged)(const RowWork&, const Definition&, bool is_alone) = nullptr;
    Result<void> (*erase)(const RowWork&, std::uint64_t number) = nullptr;
    Result<const CatalogueIndex*> (*find_stale_index)(const RowWork&, const Definition&, const Declaration&) = nullptr;
    // Set if a migration takes a transaction. `store` is the store's own backend. The caller owns the result.
    UpgradeTransaction* (*begin)(void* store, Drafts&) = nullptr;
    Result<void> (*check_order)(std::span<Opener>) = nullptr;
    Result<void> (*run_in_order)(std::span<Opener>, const RowWork&, UpgradeTransaction*& begun) = nullptr;
    void* store = nullptr;
    // Set if the collection has former names: see Renaming.
    Result<void> (*find_renamed)(Opener&) = nullptr;
    void (*rename)(Opener&, std::vector<Catalogue::Replacement>& changes) = nullptr;
};

// The arguments and the result of open_declared() for one collection.
struct Opening {
    Declaration program;
    bool creates = true;        // otherwise, a missing collection is Errc::not_found
    bool is_joint = false;      // it is an argument of upgrade()
    bool stays_dropped = false; // it is the probe of a pattern, or only used by one: see Tenants
    RowWork work{};
    std::shared_ptr<const Collection> opened{};
};

// Erases the keys of dropped collections and indexes, and of cancelled upgrades. Numbers are never reused, so this may
// run at any time and more than once.
KVILT_DECL Result<void> erase_garbage(const Catalogue& catalogue, StoredEntry stored, const RowWork& work);

// Fails if a retired pattern matches a new name, so that older stores may have a tenant of that name. `own` is the
// pattern that the new collection belongs to, if any.
KVILT_DECL Result<void> check_not_retired_tenant(const Catalogue& catalogue, const std::string& name,
                                                 const std::string& own);

// Fails if a release that was rolled back would create a tenant whose last migration is `migration`, although the
// others have passed a later one with a transaction. That tenant might never be able to catch up.
KVILT_DECL Result<void> check_not_older_tenant(const Catalogue& catalogue, const std::string& name,
                                               std::uint32_t migration);

// The error for a new collection that the next start would take for a tenant, although it has another outline.
KVILT_DECL std::unexpected<Error> unlike_tenants(const std::string& name, const std::string& pattern);

// Opens the collections, and changes either all of them or none. Several collections need RowWork::upgrade.
// It must not be marked cold: g++ would then optimize for size all of the caller's code that follows Map::open().
KVILT_DECL Result<void> open_declared(const Catalogue& catalogue, std::span<Opening> openings);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/open.ipp>
#endif
