// Schema migrations, and opening a collection with them.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/backend/clock_shift.hpp>
#include <kvilt/detail/collections/schema/edit_checks.hpp>
#include <kvilt/detail/collections/schema/upgrade.hpp>

#include <array>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// An argument of Migration::uses() that lets the migration write the store's own keys, as in `t.put(key, value)`.
///
/// Such a migration belongs in the program's first call of upgrade() or `open()`. That call fails with
/// Errc::incompatible if it lacks one that the store has applied, because older stores would never get those keys.
inline constexpr detail::collections::PlainKeys plain_keys{};

/// A numbered schema migration for a map or table. Create one with migration().
template <std::uint32_t number, class Function, class Used = std::nullptr_t>
struct Migration {
    static_assert(number != 0, "kvilt: migrations are numbered from 1.");

    /// Returns a copy of this migration that may pass these declarations to `t.in()`.
    ///
    /// Every migration that takes a Transaction needs this call, with kvilt::plain_keys if it writes any. Declare
    /// each collection with the type and indexes that it has at this migration's number, and also pass its current
    /// declaration to the same upgrade(). If a later change makes the type unsuitable, upgrade() fails with
    /// Errc::incompatible, even in a store that has already applied this migration.
    template <class... Declarations>
    [[nodiscard]] auto uses(const Declarations&... declarations) const {
        static_assert((requires { declarations.as_used(); } && ...),
                      "kvilt: uses() takes declarations, as in uses(Users::declare(\"users\")), not open handles.");
        static_assert(sizeof...(Declarations) != 0,
                      "kvilt: a migration that uses no collection must say so with uses(kvilt::plain_keys).");
        using List = std::array<detail::collections::UsedCollection, sizeof...(Declarations)>;
        return Migration<number, Function, List>{function, released_as, List{declarations.as_used()...}};
    }

    /// Returns a copy of this migration that counts as applied in the stores that applied it as `old_number`.
    ///
    /// Up to kvilt 0.22, each collection numbered its own migrations. Use this to move one of them to its place in the
    /// store's order. `open()` fails with Errc::invalid_argument if that would reorder a collection's own migrations.
    [[nodiscard]] Migration formerly(std::uint32_t old_number) const { return {function, old_number, used}; }

    /// Converts one row from the previous schema to the new one, or lists the edits that do so.
    Function function;
    /// @cond
    std::uint32_t released_as = number;
    Used used{};
    /// @endcond
};

/// Creates a schema migration to pass to `open()` or `declare()` of a Map or Table.
///
/// `function` takes a row of the previous type, which must have all stored fields, and returns a row of the new type or
/// a Result that holds one. The two types may be the same. `number` is the migration's place among all migrations of
/// the store, so give each new one a higher number than any before it. Pass a collection's migrations in order, and
/// never change one after releasing it. A newly created collection needs none of them.
///
/// `open()` applies each pending migration to every row. The new rows replace the old ones only after every call has
/// succeeded and all unique indexes have been checked. From then on, programs that lack the migration cannot open the
/// collection.
///
/// To read or write other collections or plain keys, give `function` a second parameter, `Transaction<S>& t`, and list
/// them with Migration::uses(). It sees them after all migrations with lower numbers, and before all others.
/// Its writes commit together with the upgrade. Until then they are kept in memory, and they may total 2 GiB, or as
/// much as a server accepts in one commit. This form needs a store that supports upgrade(). Using the store or an open
/// handle instead, even through a Batch, fails with Errc::invalid_argument.
///
/// A third parameter, `std::optional<WallTime>`, receives the time at which the row expires, if it has a TTL. Pass it
/// as `.expires_at` to each put that should expire with the row.
///
/// Rings other than presets::Mirrored, Redis, DualStore and stores with unordered keys cannot migrate during `open()`.
/// In these stores, `function` runs each time an old row is read, so it must be deterministic and thread-safe.
///
/// The collection keeps a copy of `function`, so anything that it captures by reference must outlive all handles to the
/// collection.
template <std::uint32_t number, class Function>
    requires(!std::same_as<Function, SchemaEdit>)
Migration<number, Function> migration(Function function) {
    return {std::move(function)};
}

/// Creates a migration from renamed(), dropped() and renumbered() edits, which apply in order.
///
/// It needs neither a function nor a copy of the old struct, and otherwise behaves like any other migration.
///
///     kvilt::migration<1>(kvilt::renamed("cents", "balance_cents"), kvilt::dropped("email"))
template <std::uint32_t number, std::same_as<SchemaEdit>... More>
Migration<number, std::vector<SchemaEdit>> migration(SchemaEdit edit, More... more) {
    return {{std::move(edit), std::move(more)...}};
}

/// Creates a placeholder for a collection's migration `number` and its earlier ones, so that their code can be deleted.
///
/// `open()` fails with Errc::incompatible if the collection still has rows that need one of them.
template <std::uint32_t number>
Migration<number, std::nullptr_t> migration() {
    return {};
}

/// @cond

namespace detail::collections {

// The type of a function's first parameter, without const or reference qualifiers, and of its second one, if any.
template <class Function>
struct ArgumentOf {
    using Second = void;
};
template <class Returned, class Argument>
struct ArgumentOf<Returned (*)(Argument)> {
    using type = std::remove_cvref_t<Argument>;
    using Second = void;
    using Output = std::remove_cvref_t<Returned>;
};
template <class Returned, class Argument, class Other, class... Expiry>
struct ArgumentOf<Returned (*)(Argument, Other, Expiry...)> : ArgumentOf<Returned (*)(Argument)> {
    static_assert((std::is_same_v<std::remove_cvref_t<Expiry>, std::optional<WallTime>> && ...),
                  "kvilt: the third parameter of a migration must be a std::optional<kvilt::WallTime>.");
    using Second = Other;
    static constexpr bool takes_expiry = sizeof...(Expiry) != 0;
};
template <class Returned, class... Arguments>
struct ArgumentOf<Returned (*)(Arguments...) noexcept> : ArgumentOf<Returned (*)(Arguments...)> {};
template <class Class, class Returned, class... Arguments>
struct ArgumentOf<Returned (Class::*)(Arguments...) const> : ArgumentOf<Returned (*)(Arguments...)> {};
template <class Class, class Returned, class... Arguments>
struct ArgumentOf<Returned (Class::*)(Arguments...) const noexcept> : ArgumentOf<Returned (*)(Arguments...)> {};
template <class Function>
    requires requires { &Function::operator(); }
struct ArgumentOf<Function> : ArgumentOf<decltype(&Function::operator())> {};

template <class T>
struct ValueOf {
    using type = T;
};
template <class T>
    requires is_result_or_expected<T>
struct ValueOf<T> {
    using type = typename T::value_type;
};

template <class Function>
inline constexpr std::uint32_t migration_number = 0;
template <std::uint32_t number, class Function, class Used>
inline constexpr std::uint32_t migration_number<Migration<number, Function, Used>> = number;

template <class Function>
inline constexpr bool takes_transaction = false;
template <std::uint32_t number, class Function, class Used>
inline constexpr bool takes_transaction<Migration<number, Function, Used>> =
    !std::is_void_v<typename ArgumentOf<Function>::Second>;

template <class S, class Function, class Old>
auto call_with(const Function& function, Old& old, [[maybe_unused]] const MigrationCall* call) {
    using Second = std::remove_reference_t<typename ArgumentOf<Function>::Second>;
    if constexpr (std::is_void_v<Second>) {
        return function(std::move(old));
    } else if constexpr (ArgumentOf<Function>::takes_expiry) {
        const Deadline deadline =
            shift_deadline(call->deadline, -detail::clock_shift(*static_cast<BackendOf<S>*>(call->store)));
        std::optional<WallTime> expires_at;
        if (deadline != no_deadline) expires_at.emplace(detail::from_us(deadline));
        return function(std::move(old), *static_cast<Second*>(call->transaction), expires_at);
    } else {
        return function(std::move(old), *static_cast<Second*>(call->transaction));
    }
}

template <class Value, class S, class Function>
Conversion conversion_by(Function function) {
    constexpr bool names_its_type = requires { typename ArgumentOf<Function>::type; };
    static_assert(names_its_type, "kvilt: a migration function must take one parameter of an explicit type and must "
                                  "not be mutable, as in [](const OldLink& old) { return Link{...}; }");
    using Second = typename ArgumentOf<Function>::Second;
    static_assert(std::is_void_v<Second> || std::is_same_v<Second, Transaction<S>&>,
                  "kvilt: the second parameter of a migration must be a "
                  "kvilt::Transaction<S>&, where S is the type of the store.");
    static_assert(std::is_void_v<Second> || upgrades_atomically<S>,
                  "kvilt: a migration can take a transaction only in a local store with transactions and ordered keys, "
                  "in presets::Mirrored, or on PostgreSQL or etcd.");
    if constexpr (names_its_type) {
        using Old = typename ArgumentOf<Function>::type;
        using Returned = typename ArgumentOf<Function>::Output;
        detail::refuse_coroutine<Returned>();
        using New = typename ValueOf<Returned>::type;
        static_assert(codec::has_schema<Old> && codec::has_schema<New> && codec::has_schema<Value>,
                      "kvilt: migration functions work only with built-in types and structs. Strings and types with a "
                      "custom ValueCodec are stored without a schema, so old rows could not be told from new ones.");
        auto convert = [function = std::move(function)](Bytes stored, std::string& result,
                                                        const MigrationCall* call) -> Result<void> {
            auto decoded = ValueCodec<Old>::decode(stored); // left in place, because moving a row is not cheap
            if (!decoded.ok()) return std::unexpected(std::move(decoded).error());
            if constexpr (std::is_same_v<Returned, New>) {
                ValueCodec<New>::append(result, collections::call_with<S>(function, *decoded, call));
            } else {
                KVILT_TRY_ASSIGN(value, Result<New>(collections::call_with<S>(function, *decoded, call)));
                ValueCodec<New>::append(result, value);
            }
            return {};
        };
        return {codec::describe_value_type<Old>(), codec::describe_value_type<New>(), std::move(convert),
                !std::is_void_v<Second>,           ValueCodec<Old>::schema,           std::is_same_v<Old, New>};
    }
}

template <class Value, class S, std::uint32_t number, class Function, class Used>
void add_function(Declaration& program, const Migration<number, Function, Used>& migration) {
    static_assert(
        takes_transaction<Migration<number, Function>> != std::is_null_pointer_v<Used>,
        "kvilt: a migration that takes a transaction, and no other, must list the collections that it passes "
        "to t.in(), as in kvilt::migration<2>(function).uses(Users::declare(\"users\")), and "
        "kvilt::plain_keys if it writes any. Its number is its place among the migrations of all collections.");
    Conversion conversion;
    if constexpr (std::is_same_v<Function, std::vector<SchemaEdit>>) {
        static_assert(
            codec::has_schema<Value>,
            "kvilt: strings and types with a custom ValueCodec have no fields or enumerators for a migration to edit.");
        conversion.edits = migration.function;
    } else if constexpr (!std::is_null_pointer_v<Function>) {
        conversion = collections::conversion_by<Value, S>(migration.function);
    }
    if constexpr (!std::is_null_pointer_v<Used>)
        for (const UsedCollection& one : migration.used) {
            conversion.uses_plain_keys |= one.describe == nullptr;
            if (one.describe != nullptr) conversion.uses.push_back(one);
        }
    program.add_migration(std::move(conversion), migration.released_as, number);
}

template <class Value, class S>
void add_function(Declaration& program, const DroppedIndex& index) {
    program.dropped_indexes.push_back(index.fields);
}

template <class Value, class S>
void add_function(Declaration& program, const RenamedFrom& former) {
    static_assert(rewrites_rows<S>, "kvilt: renamed_from() needs a store with ordered keys that can write several keys "
                                    "atomically. Keep the old name in this store.");
    if (!program.has_name(former.name)) program.former_names.push_back(former.name);
}

template <class Function>
inline constexpr bool needs_number = !std::is_same_v<Function, DroppedIndex> && !std::is_same_v<Function, RenamedFrom>;

template <class... Functions>
consteval bool are_in_order() {
    std::uint32_t numbers[sizeof...(Functions) + 1]{};
    std::size_t count = 0;
    ((numbers[count] = migration_number<Functions>, count += needs_number<Functions>), ...);
    for (std::size_t n = 1; n < count; ++n)
        if (numbers[n] <= numbers[n - 1]) return false;
    return true;
}

struct NoIndexes {};

// Adds the functions, and the steps that they and the indexes can require. `Indexes` is an IndexSet or NoIndexes.
// `erased` may be null unless `may_upgrade` is set.
template <class Value, class Indexes, bool may_upgrade, class S, class... Functions>
void complete_opening(Opening& opening, S& store, detail::AnyBackend* erased, const Functions&... functions) {
    static_assert(((migration_number<Functions> != 0 || !needs_number<Functions>) && ...),
                  "kvilt: give the function or edit a number, as in kvilt::migration<1>(function).");
    static_assert(are_in_order<Functions...>(), "kvilt: pass a collection's migrations in the order of their numbers.");
    BackendOf<S>& backend = detail::BackendAccess::backend(store);
    Declaration& program = opening.program;
    program.store = detail::identity_of(backend);
    program.maintains_indexes = CommitsRows<BackendOf<S>>;
    constexpr bool is_partitioned = Provides<BackendOf<S>, ext::Trait::partition_commits>;
    program.has_local_indexes = is_partitioned;
    constexpr Capabilities shared{ext::Trait::remote, ext::Trait::schema_checks};
    program.is_shared = detail::actual_capabilities(backend).has(shared);
    program.upgrades_jointly = upgrades_atomically<S>;
    program.can_rename = rewrites_rows<S>;
    (collections::add_function<Value, S>(program, functions), ...);
    if constexpr (sizeof...(Functions) != 0) complete_migrations(program);
    RowWork& work = opening.work;
    work.backend = erased;
    work.store = &backend;
    if constexpr (may_upgrade) {
        work.upgrade = run_upgrade<>;
        work.erase = erase_number<>;
        if constexpr (!std::is_same_v<Indexes, NoIndexes>) {
            work.entries_of = Indexes::entries_of_encoded;
            if constexpr (Indexes::has_computed_keys) work.find_stale_index = find_stale_index<>;
        }
        // A row and its staged form would be in different partitions.
        if constexpr (sizeof...(Functions) != 0 && !is_partitioned) work.move_staged = move_staged_rows<>;
        if constexpr ((std::is_same_v<Functions, RenamedFrom> || ...)) {
            work.find_renamed = find_renamed<>;
            work.rename = add_rename<>;
        }
        if constexpr ((takes_transaction<Functions> || ...)) {
            work.begin = UpgradeTransactionOf<S>::begin;
            work.check_order = check_migration_order<>;
            work.run_in_order = run_migrations_in_order<>;
        }
    } else if constexpr (rewrites_rows<S> && Provides<BackendOf<S>, ext::Trait::type_erased>) {
        work.backend = &backend.any(); // needs no adapter, so reclaiming an interrupted upgrade costs little code
        work.erase = erase_number<>;
    }
}

// Opens the collection that `program` declares. The caller must already have filled in its name, kind, key, type and
// indexes.
template <class Value, class Indexes, class S, class... Functions>
Result<std::shared_ptr<const Collection>> open_collection(S& store, Declaration&& program, bool creates,
                                                          const Functions&... functions) {
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    Opening opening{std::move(program), creates};
    if constexpr (rewrites_rows<S> && (sizeof...(Functions) != 0 || !std::is_same_v<Indexes, NoIndexes>)) {
        auto&& erased = collections::erase_type(detail::BackendAccess::backend(store));
        collections::complete_opening<Value, Indexes, true>(opening, store, &erased, functions...);
        KVILT_TRY(open_declared(catalogue, {&opening, 1}));
    } else {
        collections::complete_opening<Value, Indexes, false>(opening, store, nullptr, functions...);
        KVILT_TRY(open_declared(catalogue, {&opening, 1}));
    }
    return std::move(opening.opened);
}

} // namespace detail::collections

/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
