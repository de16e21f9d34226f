// The two customisation points for typed keys and values. The codecs of common types are in codec/; users add their own
// by specialising these templates.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <concepts>
#include <string>
#include <type_traits>

namespace kvilt {

// Encodes a key so that order is kept: a < b exactly if the bytes of a are less than those of b.
//   static void append(std::string& to, const T& key);
//   static Result<T> decode(Bytes bytes);
template <class T>
struct KeyCodec;

// Encodes a value.
//   static void append(std::string& to, const T& value);
//   static Result<T> decode(Bytes bytes);      // Errc::incompatible for bytes of another schema
template <class T>
struct ValueCodec;

// Strings, string views, string literals, and any other type that converts to Bytes.
template <class T>
concept BytesLike = std::convertible_to<const T&, Bytes>;

namespace detail {

template <class T>
concept IsString = BytesLike<T> && (!std::is_class_v<T> || std::same_as<T, std::string> || std::same_as<T, Bytes>);

template <class Codec, class T>
concept Encodes = requires(std::string& to, const T& object) { Codec::append(to, object); };

} // namespace detail

/// Whether a key is stored as the bytes that it converts to. A codec comes first, because the conversion may show only
/// a part of the object.
template <class T>
concept KeyStoredAsBytes = detail::IsString<T> || (BytesLike<T> && !detail::Encodes<KeyCodec<T>, T> &&
                                                   !requires { typename KeyCodec<T>::Refusal; });

/// Whether a value is stored as the bytes that it converts to. A codec comes first, because reads decode with it.
template <class T>
concept ValueStoredAsBytes = detail::IsString<T> || (BytesLike<T> && !detail::Encodes<ValueCodec<T>, T>);

// What a key may be: bytes, or a type with a KeyCodec.
template <class T>
concept CodableKey = KeyStoredAsBytes<T> || detail::Encodes<KeyCodec<T>, T>;

// What a value may be: bytes, or a type with a ValueCodec.
template <class T>
concept CodableValue = ValueStoredAsBytes<T> || detail::Encodes<ValueCodec<T>, T>;

// An empty base of what encodes or decodes a T: if T has no codec, it does not compile, and a sentence says why. A
// codec that knows more, such as which member of a struct has no codec, has a type `Refusal` with a sentence of its
// own.
template <class T>
struct NeedsKeyCodec {
    static_assert(
        CodableKey<T>,
        "kvilt: this type cannot be a key. Include <kvilt/codec/key_codec.hpp> for strings, integers, floats, "
        "enums, times, and optional, vector, array, pair, tuple and plain structs of them. A struct that is not plain "
        "needs BOOST_HANA_DEFINE_STRUCT, any other type a kvilt::KeyCodec.");
};
template <class T>
    requires requires { typename KeyCodec<T>::Refusal; }
struct NeedsKeyCodec<T> : KeyCodec<T>::Refusal {};

template <class T>
struct NeedsValueCodec {
    static_assert(
        CodableValue<T>,
        "kvilt: this type cannot be a value. Include <kvilt/codec/value_codec.hpp> for strings, numbers, enums, "
        "times, and containers, optional, variant, pair, tuple and plain structs of them. A struct that is not plain "
        "needs BOOST_HANA_DEFINE_STRUCT, any other type a kvilt::ValueCodec.");
};
template <class T>
    requires requires { typename ValueCodec<T>::Refusal; }
struct NeedsValueCodec<T> : ValueCodec<T>::Refusal {};

/// One of a store's own keys, as an argument: a string, a string literal, or anything else that is stored as its bytes.
///
/// Does not own the bytes. Other types do not compile, because a store does not know the type of its keys: `7` and
/// `std::size_t{7}` would be two keys. Typed keys belong to a kvilt::Map; kvilt::key() encodes one explicitly.
class KeyView {
public:
    template <class T>
    [[gnu::always_inline]] KeyView(const T& key) { // NOLINT: it stands for its argument
        static_assert(KeyStoredAsBytes<T>,
                      "kvilt: a store's own keys are strings of bytes: keep keys of other types in a kvilt::Map<Key, "
                      "Value>, or encode each with kvilt::key<Type>(x).");
        if constexpr (KeyStoredAsBytes<T>) bytes_ = key;
    }
    [[gnu::always_inline]] operator Bytes() const noexcept { return bytes_; } // NOLINT

private:
    Bytes bytes_;
};

/// Encodes `value` as a key of type T, for use as one of a store's own keys: `store.get(kvilt::key<std::int64_t>(7))`.
///
/// T must be named, and be the same wherever the key is used. Encoded keys sort as the values do, and `scan<T>()`
/// decodes them. kvilt 0.7 and earlier stored a key of type T as these bytes.
template <class T>
[[nodiscard]] std::string key(const std::type_identity_t<T>& value) {
    static_cast<void>(NeedsKeyCodec<T>());
    std::string bytes;
    if constexpr (KeyStoredAsBytes<T>)
        bytes = Bytes(value);
    else if constexpr (CodableKey<T>)
        KeyCodec<T>::append(bytes, value);
    return bytes;
}

// The bytes of a value during one call: borrowed if the argument consists of bytes already, encoded otherwise.
template <class T>
class ValueBytes : NeedsValueCodec<T> {
public:
    explicit ValueBytes(const T& value) {
        if constexpr (CodableValue<T>) ValueCodec<T>::append(buffer_, value);
    }
    operator Bytes() const noexcept { return buffer_; }

private:
    std::string buffer_;
};

template <ValueStoredAsBytes T>
class ValueBytes<T> {
public:
    explicit ValueBytes(const T& value) noexcept(noexcept(Bytes(value))) : bytes_(value) {}
    operator Bytes() const noexcept { return bytes_; }

private:
    Bytes bytes_;
};

} // namespace kvilt
