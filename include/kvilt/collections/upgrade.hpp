// Opens several maps and tables, and applies all of their schema changes in one atomic step.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/conversion.hpp>
#include <kvilt/detail/front/collection_access.hpp>

#include <array>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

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
    static auto handle(S& store, detail::collections::Opening& opening) {
        return Collection::template rebind<S>({detail::BackendAccess::ref(store), std::move(opening.opened)});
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
/// If a collection of a migration with a Transaction was dropped, and the store is full or read-only, the call still
/// succeeds, and the calls on that collection's handle fail with Errc::not_found.
///
/// The store must be presets::Mirrored, or a local store with transactions and ordered keys, which may be sharded.
///
/// @return A `std::tuple` with one Map or Table for each declaration, in the same order.
/// @retval Errc::incompatible A collection cannot be read with its declared type, a newer program has migrated it, a
///     store that skips releases would get another result, or `store` is a Database that wraps a remote store.
/// @retval Errc::exists Rows violate a unique index.
/// @retval Errc::locked A collection must be migrated or indexed, but this process has it open with another type.
/// @retval Errc::conflict Data that a migration read through its transaction was changed by another thread, or expired.
/// @retval Errc::invalid_argument A name is declared twice, a migration changed a primary key, or the call was made
///     inside a transaction on `store`.
/// @retval Errc::closed The store is closed.
/// @retval other An error that a migration returned, or one of the underlying store (see Writes): Errc::read_only,
///     Errc::full, Errc::io, Errc::corruption, and on a ring Errc::unavailable and Errc::outcome_unknown.
template <class S, class... Declarations>
[[nodiscard]] auto upgrade(S& store, const Declarations&... declarations)
    -> Result<std::tuple<decltype(Declarations::handle(store, std::declval<detail::collections::Opening&>()))...>> {
    static_assert(detail::collections::upgrades_atomically<S>,
                  "kvilt: upgrade() needs a local store with transactions and ordered keys, or presets::Mirrored. In "
                  "this store, open each map or table with its own open().");
    if constexpr (detail::collections::upgrades_atomically<S>) {
        KVILT_TRY_ASSIGN(catalogue, detail::collections::catalogue_of(store));
        auto&& erased = detail::collections::erase_type(detail::BackendAccess::backend(store));
        if (erased.actual.has(ext::Trait::remote))
            return failure(Errc::incompatible, "upgrade",
                           "a remote store cannot upgrade collections together: open each with its own open()");
        std::vector<detail::collections::Opening> openings;
        for (Result<detail::collections::Opening>& one :
             std::array<Result<detail::collections::Opening>, sizeof...(Declarations)>{
                 declarations.opening(store, erased)...}) {
            if (!one.ok()) return std::unexpected(std::move(one).error());
            openings.push_back(std::move(*one));
        }
        KVILT_TRY(detail::collections::open_declared(catalogue, openings));
        return [&]<std::size_t... n>(std::index_sequence<n...>) {
            return std::make_tuple(Declarations::handle(store, openings[n])...);
        }(std::index_sequence_for<Declarations...>());
    } else {
        std::unreachable();
    }
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
