// Describes a value type for schema evolution: its schema, the default of each field, and its enumerators.
// docs/formats/typed.md
#pragma once

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/codec/enum_type.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Writes a schema, and records the encoded fields of a value-initialized object for each struct in it. These are the
// defaults for fields that older rows lack.
struct SchemaWithDefaults : SchemaText {
    detail::LeanVector<std::vector<std::string>> defaults{};
    detail::LeanVector<EnumType> enums{}; // in the order of the text

    template <class T>
    void begin_enum() {
        add_enum<T>(enums);
    }

    template <class T>
    void begin_struct() {
        add_struct();
        const T object{};
        codec::for_each_member(object, [&]<class M>(const M& member) { Part<M>::append(add_member(), member); });
    }

    KVILT_DECL void add_struct();
    KVILT_DECL std::string& add_member(); // adds to the last struct
};

// Whether stored values start with a schema tag. Strings and values with a user-defined codec do not.
template <class T>
inline constexpr bool has_schema = BuiltInValueCodec<T> && requires { ValueCodec<T>::schema; };

template <class T>
SchemaWithDefaults describe_value_type() {
    SchemaWithDefaults type;
    Part<T>::write_schema(type);
    return type;
}

} // namespace kvilt::inline KVILT_ABI::detail::codec

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/codec/value_type.ipp>
#endif
