// Builds the schema text for key and value types. Types with the same schema have the same encoding.
// docs/formats/typed.md
#pragma once

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/detail/codec/value_parts.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail::codec {

// The schema of a compound key type.
template <class T>
struct KeySchema;

// Like a value codec, a user-defined key codec names its schema with `static constexpr std::string_view schema`.
template <PartOfKey T>
void append_key_schema(std::string& to) {
    if constexpr (UserKey<T>) {
        to += "user(";
        if constexpr (WrapsKey<T>)
            KeyWrapper<T>::append_schema(to);
        else if constexpr (requires { std::string_view(KeyCodec<T>::schema); })
            to += KeyCodec<T>::schema;
        else
            static_cast<void>(NeedsCodecName<KeyCodec<T>>());
        to += ')';
    } else if constexpr (Scalar<T> || Time<T> || std::same_as<T, std::string>) {
        ValuePart<T>::write_schema(to);
    } else {
        KeySchema<T>::append(to);
    }
}

template <PartOfKey T>
std::string key_schema_text_of() {
    std::string text;
    append_key_schema<T>(text);
    return text;
}

template <class T>
struct KeySchema<std::optional<T>> {
    static void append(std::string& to) { to.append("optional(").append(key_schema_text_of<T>()).append(")"); }
};
template <class T, class Allocator>
struct KeySchema<std::vector<T, Allocator>> {
    static void append(std::string& to) { to.append("sequence(").append(key_schema_text_of<T>()).append(")"); }
};
template <class T, std::size_t count>
struct KeySchema<std::array<T, count>> {
    static void append(std::string& to) {
        to.append("array(").append(key_schema_text_of<T>()).append(" ").append(std::to_string(count)).append(")");
    }
};
template <class... Ts>
struct KeySchema<std::tuple<Ts...>> {
    static void append(std::string& to) {
        to += '(';
        (to.append(key_schema_text_of<Ts>()).append(","), ...);
        to += ')';
    }
};
template <class A, class B>
struct KeySchema<std::pair<A, B>> : KeySchema<std::tuple<A, B>> {};

template <StructOfKeyParts T>
struct KeySchema<T> {
    static void append(std::string& to) {
        to += '{';
        with_members<T>([&]<class... M>(M...) {
            (to.append(M::name).append(":").append(key_schema_text_of<typename M::type>()).append(","), ...);
        });
        to += '}';
    }
};

template <class T>
std::string value_schema_text_of() {
    SchemaText shape;
    Part<T>::write_schema(shape);
    return std::move(shape.text);
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
