// Describes the type of a value for later versions of the program: its shape, and what new members are set to.
// docs/formats/typed.md
#pragma once

#include <kvilt/codec/value_codec.hpp>

#include <string>
#include <vector>

namespace kvilt::typed {

// Writes a shape, and remembers for each struct in it the encoded members of a new object, which have the values of
// their initializers.
struct ShapeWithDefaults : ShapeText {
    std::vector<std::vector<std::string>> defaults{};

    template <class T>
    void begin_struct() {
        add_struct();
        const T object{};
        for_each_member(object, [&]<class M>(const M& member) { Part<M>::append(add_member(), member); });
    }

    KVILT_DECL void add_struct();
    KVILT_DECL std::string& add_member(); // to the last struct
};

// Whether stored values begin with their schema. Strings, and values with a codec of the user's own, do not.
template <class T>
inline constexpr bool has_schema = BuiltInValueCodec<T> && requires { ValueCodec<T>::schema; };

template <class T>
ShapeWithDefaults describe_value_type() {
    ShapeWithDefaults type;
    Part<T>::shape(type);
    return type;
}

} // namespace kvilt::typed

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/codec/value_type.ipp>
#endif
