// One field of an index: a member of the row or a computed key, with a single value or many.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/key_fields.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail::collections {

template <class T>
concept ByteElement = std::same_as<T, char> || std::same_as<T, unsigned char> || std::same_as<T, std::byte>;

// Whether an index has one entry per element of a T. Requiring clear() rules out std::array, and traits_type marks a
// string.
template <class T>
concept MultiValued = requires(T& list) {
    typename T::value_type;
    list.begin();
    list.clear();
} && !requires { typename T::mapped_type; } && !requires {
    typename T::traits_type;
} && !ByteElement<typename T::value_type> && !codec::UserKey<T>;

// The type that an index stores for a field of type T, and that its queries take.
template <class T>
struct IndexedType {
    using type = std::conditional_t<std::same_as<T, std::string_view>, std::string, T>;
};
template <MultiValued T>
struct IndexedType<T> {
    using Element = typename T::value_type;
    using type = std::conditional_t<std::same_as<Element, std::string_view>, std::string, Element>;
};

// A string literal as a template argument.
template <std::size_t size>
struct KeyName {
    consteval KeyName(const char (&literal)[size]) { // NOLINT: implicit, to accept a literal
        for (std::size_t n = 0; n < size; ++n) text[n] = literal[n];
    }
    consteval bool is_valid() const {
        for (std::size_t n = 0; n + 1 < size; ++n)
            if (!reflection::is_name_character(text[n])) return false;
        return size > 1;
    }

    char text[size]{};
};

template <class Returned, class Row>
struct ResultOfKeyFunction {
    using IsNoCoroutine = decltype(detail::refuse_coroutine<Returned>());
    static_assert(std::is_reference_v<Row> || !may_dangle<Returned>,
                  "kvilt: this computed key refers to a copy of the row that is destroyed when the function returns. "
                  "Take the row by const reference.");
    using type = Returned;
};

template <class Returned, class Row>
typename ResultOfKeyFunction<Returned, Row>::type returned_by(Returned (*)(Row));
template <class Returned, class Row>
Returned returned_by(Returned (Row::*)() const);
template <class Lambda>
    requires std::is_class_v<Lambda>
auto returned_by(Lambda lambda) -> decltype(collections::returned_by(+lambda));

template <class Field>
concept IsComputed = requires { typename Field::ComputedTag; };

// The type of kvilt::computed. It has the same members as StoredField.
template <KeyName name, std::uint32_t version, auto function>
struct ComputedKey {
    using ComputedTag = void;
    static_assert(name.is_valid(),
                  "kvilt: the name of a computed key must consist of letters, digits and underscores.");
    static_assert(
        requires { collections::returned_by(function); },
        "kvilt: the function of a computed key must take one parameter of an explicit type, as in "
        "[](const User& user) { return lower(user.name); }, or be a const member function of the row.");
    using Value = std::remove_cvref_t<decltype(collections::returned_by(function))>;

    template <class Row>
    static constexpr bool belongs_to = std::is_invocable_v<decltype(function), const Row&>;

    template <class Row>
    static decltype(auto) of(const Row& row) {
        if constexpr (std::is_member_pointer_v<decltype(function)>)
            return (row.*function)();
        else
            return function(row);
    }

    template <class Row>
    static bool append_schema_text(std::string& to) {
        to.append(name.text).append("@").append(std::to_string(version)).append(MultiValued<Value> ? "[]:" : ":");
        to.append(codec::key_schema_text_of<typename IndexedType<Value>::type>()).append(",");
        return true;
    }
};

template <auto member>
struct StoredField {
    static_assert(std::is_member_object_pointer_v<decltype(member)>,
                  "kvilt: an index on a function needs a name and a version, as in "
                  "kvilt::Index<kvilt::computed<\"folded_name\", 1, fold_name>>.");
    using Value = TypeOf<member>;

    template <class Row>
    static constexpr bool belongs_to = members_of<Row, member>;

    template <class Row>
    static const Value& of(const Row& row) noexcept {
        return row.*member;
    }

    // Appends the name and type. Returns false if the field is not stored with the row.
    template <class Row>
    static bool append_schema_text(std::string& to) {
        return append_member_schema<Row, member, typename IndexedType<Value>::type>(to, MultiValued<Value> ? "[]" : "");
    }
};

template <class T>
concept IsComputedKey = requires { typename T::Value; };

// `member` is one template argument of an Index.
template <auto member>
struct FieldOf {
    using Argument = std::remove_cv_t<decltype(member)>;
    using type = std::conditional_t<IsComputedKey<Argument>, Argument, StoredField<member>>;
};
template <auto member>
using IndexedField = typename FieldOf<member>::type;

template <auto member>
using IndexedTypeOf = typename IndexedType<typename IndexedField<member>::Value>::type;

template <auto member>
inline constexpr bool is_multi_valued = MultiValued<typename IndexedField<member>::Value>;

} // namespace kvilt::inline KVILT_ABI::detail::collections
