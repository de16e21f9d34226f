// Opens several maps and tables, and applies all of their schema changes in one atomic step.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/conversion.hpp>
#include <kvilt/detail/collections/schema/tenants.hpp>
#include <kvilt/detail/front/collection_access.hpp>

#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// The type, name and migrations of a map or table that is not open yet. Create one with Map::declare() or
/// Table::declare(), and pass it to upgrade().
///
/// A declaration belongs to no store. It can be copied, reused and shared between threads. A migration that
/// lists it with Migration::uses() reaches the collection with `t.in(declaration)`.
template <class Collection, class... Functions>
class Declared {
public:
    /// @cond
    using CollectionTag = void;

    explicit Declared(std::string_view name, const Functions&... functions) : name_(name), functions_(functions...) {}

    template <class S>
    Result<detail::collections::Opening> opening(S& store, detail::AnyBackend& erased) const {
        Collection::template check_store_type<S>();
        KVILT_TRY_ASSIGN(program, Collection::describe(name_));
        detail::collections::Opening opening{.program = std::move(program), .is_joint = true};
        const auto add = [&](const auto&... functions) {
            detail::collections::complete_opening<typename Collection::Stored, typename Collection::Entries, true>(
                opening, store, &erased, functions...);
        };
        std::apply(add, functions_);
        return opening;
    }

    template <class S>
    Result<void> add_to(detail::collections::UpgradeList& list, S& store, detail::AnyBackend& erased) const {
        KVILT_TRY_ASSIGN(own, opening(store, erased));
        list.openings.push_back(std::move(own));
        return {};
    }

    template <class S>
    auto result(S& store, detail::collections::UpgradeList& list) const {
        return Collection::template rebind<S>(
            {detail::BackendAccess::ref(store), std::move(list.openings[list.returned++].opened)});
    }

    detail::collections::UsedCollection as_used() const {
        if constexpr (std::is_same_v<typename Collection::Entries, detail::collections::NoIndexes>)
            return {name_, Collection::describe};
        else
            return {name_, Collection::describe, Collection::Entries::entries_of_encoded};
    }
    /// @endcond

private:
    friend struct detail::CollectionAccess;

    template <class Transaction>
    auto in_transaction(Transaction& transaction, const void*, std::optional<Error>& first_error) const {
        auto* const drafts =
            static_cast<detail::collections::Drafts*>(detail::CollectionAccess::upgrade_of(transaction));
        Result<std::shared_ptr<const detail::collections::Collection>> draft =
            drafts != nullptr ? drafts->find(name_, Collection::describe)
                              : failure(Errc::invalid_argument, "use collection",
                                        "only a migration can use the declaration of " + name_ +
                                            ": pass the handle that kvilt::upgrade() returned");
        return Collection::template rebind<typename detail::collections::ScopeOf<Transaction>::type>(
            {detail::BackendAccess::ref(transaction), std::move(draft).value(), {}, &first_error});
    }
    template <class Bound>
    static Bound rebind(Bound bound) {
        return bound;
    }

    std::string name_;
    std::tuple<std::decay_t<Functions>...> functions_;
};

/// Declares every collection whose name matches `pattern`, such as one for each tenant, as an argument of upgrade().
///
///     kvilt::declare_each("orders/*", [](const std::string& name) { return Orders::declare(name, add_total); })
///
/// `pattern` has one `*`, which matches any text. upgrade() calls `declare` for each matching name that the store has
/// or that a migration uses, unless another argument declares it. It also passes the pattern itself, to check the
/// migrations in a store without tenants. Both arguments are copied.
///
/// Use this if the tenants have a migration that uses a shared collection or kvilt::plain_keys. Each migration runs for
/// all tenants, in the order of their names, before the next one does. Afterwards, `open()` with the same migrations
/// opens or creates a tenant.
///
/// In the result of upgrade(), its element is a `std::vector<std::string>` with the names of the tenants that exist.
/// upgrade() fails with Errc::invalid_argument if the pattern is malformed, or if `declare` returns another name.
template <class Function>
[[nodiscard]] auto declare_each(std::string_view pattern, Function declare) {
    static_assert(
        requires(const Function& function, const std::string& name) { function(name).as_used(); },
        "kvilt: declare_each() takes a function from a name to its declaration, as in "
        "[](const std::string& name) { return Orders::declare(name); }");
    return detail::collections::DeclaredEach<Function>{std::string(pattern), std::move(declare)};
}

/// Opens several maps and tables, and applies all of their schema changes atomically.
///
///     auto [users, orders] =
///         kvilt::upgrade(db, Users::declare("users", split_name), Orders::declare("orders")).value();
///
/// Each collection is treated as by Map::open() or Table::open(): it is created if necessary, new fields are recorded,
/// migrations run in the order of their numbers, and indexes are built.
///
/// All of this takes effect in one commit, together with everything that the migrations wrote through their Transaction
/// (see migration()). If the call fails, throws or is interrupted by a crash before that commit, the previous version
/// of the program finds the store unchanged. After it, the new version finds the upgrade complete.
///
/// Call it at every start. If nothing has changed, it costs as much as opening each collection and writes nothing.
/// Otherwise it writes each migrated row twice and each new index entry once, in batches of up to 1 MiB. Other threads
/// can use other collections in the meantime, and wait if they open the same ones.
///
/// A collection of a migration with a Transaction stays declared after it was retired. The calls on its handle then
/// fail with Errc::not_found. The same holds if it was dropped, and the store is too full or read-only to create it
/// again.
///
/// The store must be PostgreSQL, etcd or another remote::DriverStore, presets::Mirrored, or a local store with
/// transactions and ordered keys, which may be sharded.
///
/// In a remote store, any number of processes may make the same call at once. A function may then be called more than
/// once for a row, but takes effect once. Older programs keep reading, and get Errc::locked if they write to a
/// collection that is being migrated or that a pending migration uses.
///
/// @return A `std::tuple` with one Map or Table for each declaration, in the same order. See also declare_each().
/// @retval Errc::incompatible A collection cannot be read with its declared type, a newer program has migrated it, or a
///     store that skips releases would get another result.
/// @retval Errc::exists Rows violate a unique index.
/// @retval Errc::locked A collection must be migrated or indexed, but this process has it open with another type. In a
///     remote store, also if another version of the program is upgrading it.
/// @retval Errc::conflict Data that a migration read through its transaction was changed by another thread.
///     A remote store first tries again, at least four times and for ten seconds.
/// @retval Errc::invalid_argument A name is declared twice, a migration changed a primary key, the call was made
///     inside a transaction on `store`, or the migrations' transaction exceeds a server's limit for one commit.
/// @retval Errc::closed The store is closed.
/// @retval other An error that a migration returned, or one of the underlying store (see Writes): Errc::read_only,
///     Errc::full, Errc::io, Errc::corruption, and on a ring or server Errc::unavailable and Errc::outcome_unknown.
template <class S, class... Declarations>
[[nodiscard]] auto upgrade(S& store, const Declarations&... declarations)
    -> Result<std::tuple<decltype(declarations.result(store, std::declval<detail::collections::UpgradeList&>()))...>> {
    static_assert(detail::collections::upgrades_atomically<S>,
                  "kvilt: upgrade() needs a local store with transactions and ordered keys, presets::Mirrored, "
                  "PostgreSQL or etcd. In this store, open each map or table with its own open().");
    if constexpr (detail::collections::upgrades_atomically<S>) {
        KVILT_TRY_ASSIGN(catalogue, detail::collections::catalogue_of(store));
        auto&& erased = detail::collections::erase_type(detail::BackendAccess::backend(store));
        for ([[maybe_unused]] int attempt = 1;; ++attempt) {
            detail::collections::UpgradeList list;
            Result<void> added;
            static_cast<void>(((added = declarations.add_to(list, store, erased)).ok() && ...));
            KVILT_TRY(std::move(added));
            if constexpr ((detail::collections::declares_tenants<Declarations> || ...)) {
                Result<void> opened = detail::collections::open_with_tenants(catalogue, list);
                if (!opened && attempt < 10 && Bytes(opened.error().operation) == detail::collections::listing_tenants)
                    continue;
                KVILT_TRY(std::move(opened));
            } else {
                KVILT_TRY(detail::collections::open_declared(catalogue, list.openings));
            }
            return std::tuple<decltype(declarations.result(store, list))...>{declarations.result(store, list)...};
        }
    } else {
        std::unreachable();
    }
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
