// Codecs for typed keys, which sort as the values of their types do: integers, floats, enums, times, bool and strings,
// and optional, pair, tuple, array, vector and structs of these. Specialise KeyCodec for other types.
#pragma once

#include <kvilt/detail/codec/decode_errors.hpp>
#include <kvilt/detail/codec/key_parts.hpp>

namespace kvilt {

// A string that is the whole key is stored as it is; inside a composite key it is escaped. So prefix("ab") finds
// strings, and prefix(std::tuple("ab", 7)) composite keys. The types in such a tuple must be those of the key: 7 is an
// int of four bytes.
template <>
struct KeyCodec<std::string> {
    using BuiltIn = void;
    static void append(std::string& to, const std::string& key) { to.append(key); }
    static Result<std::string> decode(Bytes bytes) { return std::string(bytes); }
};

// For floats, -0 and 0 are the same key, and all NaNs are the same key, after infinity. char sorts as an unsigned byte.
// decode returns Errc::incompatible if the bytes are not a key of this type.
template <typed::BuiltInKey T>
    requires(!BytesLike<T>)
struct KeyCodec<T> {
    using BuiltIn = void;
    static void append(std::string& to, const T& key) { typed::KeyPart<T>::append(to, key); }

    static Result<T> decode(Bytes bytes)
        requires typed::ReadableKeyPart<T>
    {
        coding::Reader from(bytes);
        T key{};
        if (typed::KeyPart<T>::read(from, key) && from.done()) return key;
        return typed::malformed_key(bytes.size());
    }
};

// A struct with a member that cannot be part of a key.
template <typed::StructWithMembers T>
    requires(!typed::BuiltInKey<T> && !BytesLike<T>)
struct KeyCodec<T> {
    using Refusal = typename decltype(typed::with_members<T>(
        [](auto... members) { return typed::refuse_member<T>(typed::is_part_of_key, members...); }))::type;
};

template <typed::AmbiguousKey T>
struct KeyCodec<T> {
    struct Refusal {
        static_assert(sizeof(T) == 0,
                      "kvilt: this struct has several members and also converts to std::string_view, so it is unclear "
                      "which of them is the key. Pass std::string_view(key), make the conversion explicit, or give the "
                      "struct a kvilt::KeyCodec.");
    };
};

} // namespace kvilt
