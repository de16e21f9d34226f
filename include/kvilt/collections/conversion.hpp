// Schema migrations, unnumbered conversion functions, and opening a collection with them.
// docs/guides/schema_migrations.md
#pragma once

#include <kvilt/detail/collections/schema/rewrite_rows.hpp>

#include <array>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt {

/// A numbered schema migration for a map or table. Create one with migration().
template <std::uint32_t number, class Function>
struct Migration {
    static_assert(number != 0, "kvilt: migrations are numbered from 1.");
    /// Converts one row from the previous schema to the new one.
    Function function;
};

/// Creates a schema migration to pass to Map::open() or Table::open().
///
/// `function` takes a row of the previous type and returns a row of the new type, or a Result that holds one. The two
/// types may be the same. Stored fields that the parameter type lacks are dropped. Number your migrations
/// consecutively, pass them in order, and never change a migration after releasing it. A newly created collection
/// starts at the highest number.
///
/// `open()` applies each pending migration to every row. The new rows replace the old ones only after every call has
/// succeeded and all unique indexes have been checked. From then on, programs that lack the migration cannot open the
/// collection.
///
/// Rings, Redis, DualStore and stores with unordered keys cannot migrate during `open()`. In these stores, `function`
/// runs each time an old row is read, so it must be deterministic and thread-safe.
///
/// The collection keeps a copy of `function`, so anything that it captures by reference must outlive all handles to the
/// collection.
template <std::uint32_t number, class Function>
Migration<number, Function> migration(Function function) {
    return {std::move(function)};
}

/// Creates a placeholder for all migrations up to `number`, so that their code can be deleted from the program.
///
/// `open()` fails with Errc::incompatible if the collection still has rows that need one of them.
template <std::uint32_t number>
Migration<number, std::nullptr_t> migration() {
    return {};
}

/// @cond
namespace collections {

// The parameter type of a unary function, without const or reference qualifiers.
template <class Function>
struct ArgumentOf {};
template <class Returned, class Argument>
struct ArgumentOf<Returned (*)(Argument)> {
    using type = std::remove_cvref_t<Argument>;
};
template <class Returned, class Argument>
struct ArgumentOf<Returned (*)(Argument) noexcept> : ArgumentOf<Returned (*)(Argument)> {};
template <class Class, class Returned, class Argument>
struct ArgumentOf<Returned (Class::*)(Argument) const> : ArgumentOf<Returned (*)(Argument)> {};
template <class Class, class Returned, class Argument>
struct ArgumentOf<Returned (Class::*)(Argument) const noexcept> : ArgumentOf<Returned (*)(Argument)> {};
template <class Function>
    requires requires { &Function::operator(); }
struct ArgumentOf<Function> : ArgumentOf<decltype(&Function::operator())> {};

template <class T>
struct ValueOf {
    using type = T;
};
template <class T>
struct ValueOf<Result<T>> {
    using type = T;
};

template <class Function>
inline constexpr std::uint32_t migration_number = 0;
template <std::uint32_t number, class Function>
inline constexpr std::uint32_t migration_number<Migration<number, Function>> = number;

// Wraps `function` in a Conversion. An unnumbered conversion function must return `Value`, the program's current row
// type, whereas a numbered migration produces whichever type it declares.
template <class Value, std::uint32_t number, class Function>
Conversion conversion_by(Function function) {
    constexpr bool names_its_type = requires { typename ArgumentOf<Function>::type; };
    static_assert(names_its_type, "kvilt: a conversion function must take one parameter of an explicit type and must "
                                  "not be mutable, as in [](const OldLink& old) { return Link{...}; }");
    if constexpr (names_its_type) {
        using Old = typename ArgumentOf<Function>::type;
        using Returned = std::remove_cvref_t<std::invoke_result_t<const Function&, Old>>;
        using New = std::conditional_t<number == 0, Value, typename ValueOf<Returned>::type>;
        static_assert(typed::has_schema<Old> && typed::has_schema<New> && typed::has_schema<Value>,
                      "kvilt: conversion functions work only with built-in types and structs. Strings and types with a "
                      "custom ValueCodec are stored without a schema, so old rows could not be told from new ones.");
        static_assert(number != 0 || ValueCodec<Old>::schema != ValueCodec<New>::schema,
                      "kvilt: the old and new value types have the same fields, so old rows could not be told from new "
                      "ones. Pass the function as kvilt::migration<1>(function).");
        return {number, typed::describe_value_type<Old>(), typed::shape_of<New>(),
                [function = std::move(function)](Bytes stored) -> Result<std::string> {
                    KVILT_TRY_ASSIGN(decoded, ValueCodec<Old>::decode(stored));
                    KVILT_TRY_ASSIGN(value, Result<New>(function(std::move(decoded))));
                    return std::string(Bytes(ValueBytes<New>(value)));
                }};
    }
}

template <class Value, class Function>
void add_function(Declaration& program, const Function& function) {
    constexpr std::uint32_t number = migration_number<Function>;
    program.migration = number;
    if constexpr (number == 0) {
        program.conversions.push_back(collections::conversion_by<Value, 0>(function));
        program.assign_stages = assign_stages;
    } else if constexpr (!std::is_null_pointer_v<decltype(function.function)>) {
        program.conversions.push_back(collections::conversion_by<Value, number>(function.function));
    }
}

template <class... Functions>
consteval bool are_in_order() {
    constexpr std::array<std::uint32_t, sizeof...(Functions)> numbers{migration_number<Functions>...};
    for (std::size_t n = 1; n < numbers.size(); ++n)
        if (numbers[n] != (numbers[0] == 0 ? 0 : numbers[n - 1] + 1)) return false;
    return true;
}

struct NoIndexes {};

// Opens the collection that `program` declares. The caller must already have filled in its name, kind, key and indexes.
// `Indexes` is an IndexSet or NoIndexes.
template <class Value, class Indexes, class S, class... Functions>
Result<std::shared_ptr<const Collection>> open_collection(S& store, Declaration&& program, bool creates,
                                                          const Functions&... functions) {
    static_assert(
        are_in_order<Functions...>(),
        "kvilt: pass migrations with consecutive numbers, in order, and do not mix them with unnumbered functions.");
    using Backend = BackendOf<S>;
    KVILT_TRY_ASSIGN(catalogue, catalogue_of(store));
    Backend& backend = detail::BackendAccess::backend(store);
    typed::Part<Value>::shape(program.type);
    program.maintains_indexes = CommitsRows<Backend>;
    constexpr Capabilities shared{Capability::remote, Capability::fences};
    program.is_shared = detail::actual_capabilities(backend).has(shared);
    (collections::add_function<Value>(program, functions), ...);
    constexpr bool may_upgrade = sizeof...(Functions) != 0 || !std::is_same_v<Indexes, NoIndexes>;
    if constexpr (may_upgrade && CommitsRows<Backend> && S::template has<Capability::ordered_keys>) {
        auto&& erased = erase_type(backend);
        RowWork work{.backend = &erased, .build = build_rows<>, .erase = erase_number<>};
        if constexpr (!std::is_same_v<Indexes, NoIndexes>) work.entries_of = Indexes::entries_of_encoded;
        if constexpr (sizeof...(Functions) != 0) work.move_staged = move_staged_rows<>;
        return open_declared(catalogue, std::move(program), work, creates);
    } else {
        return open_declared(catalogue, std::move(program), {}, creates);
    }
}

} // namespace collections
/// @endcond

} // namespace kvilt
