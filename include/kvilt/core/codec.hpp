// The two customisation points for typed keys and values. The codecs of common types are in typed/; users add their own
// by specialising these templates. They are declared here so that Batch and Range can accept typed keys.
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

// The bytes of a key or value during one call: borrowed if the argument consists of bytes already, encoded otherwise.
template <class T>
class KeyBytes : NeedsKeyCodec<T> {
public:
    explicit KeyBytes(const T& key) {
        if constexpr (CodableKey<T>) KeyCodec<T>::append(buffer_, key);
    }
    operator Bytes() const noexcept { return buffer_; }

private:
    std::string buffer_;
};

template <KeyStoredAsBytes T>
class KeyBytes<T> {
public:
    explicit KeyBytes(const T& key) noexcept(noexcept(Bytes(key))) : bytes_(key) {}
    operator Bytes() const noexcept { return bytes_; }

private:
    Bytes bytes_;
};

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

namespace detail {

// Calls compare_and_set(Bytes) with each encoding that a value equal to `expected` may be stored in, until one matches.
// There are two for a variant with named alternatives, whose schema hash has changed after kvilt 0.6.
template <class T, class CompareAndSet>
Result<bool> compare_encodings(const T& expected, CompareAndSet compare_and_set) {
    const ValueBytes<T> bytes(expected);
    Result<bool> written = compare_and_set(Bytes(bytes));
    if constexpr (requires { requires ValueCodec<T>::unnamed_schema != ValueCodec<T>::schema; }) {
        if (!written || *written) return written;
        std::string older(Bytes{bytes});
        coding::store(older.data(), ValueCodec<T>::unnamed_schema);
        written = compare_and_set(Bytes(older));
    }
    return written;
}

} // namespace detail

} // namespace kvilt
