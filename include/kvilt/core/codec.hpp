// The customization points for typed keys and values. Codecs for common types are in codec/.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <concepts>
#include <string>
#include <type_traits>

namespace kvilt::inline KVILT_ABI {

/// Converts keys of type `T` to and from bytes. Specialize it to use your own type as a key.
///
/// The encoding must preserve order: `a < b` if and only if the bytes of `a` sort before the bytes of `b`. A
/// specialization provides a name and two functions:
///
///     static constexpr std::string_view schema = "version 1";
///     static void append(std::string& to, const T& key);
///     static Result<T> decode(Bytes bytes);
///
/// Maps and tables record `schema`, and fail to open with a codec that has a different one, so change it whenever you
/// change the encoding. Any parentheses in it must be balanced. To support Query::prefix(), also provide a function
/// that appends the bytes with which exactly the matching keys begin:
///
///     static void append_prefix(std::string& to, std::string_view text);
///
/// See docs/guides/codecs.md.
template <class T>
struct KeyCodec;

/// Converts values of type `T` to and from bytes. Specialize it to store your own type in a custom format.
///
/// A specialization provides a name and two functions. `decode()` should return Errc::incompatible for bytes that were
/// written as a different type. Maps and tables record `schema`, and fail to open with a codec that has a different
/// one. Any parentheses in it must be balanced. See docs/guides/codecs.md.
///
///     static constexpr std::string_view schema = "color 1";
///     static void append(std::string& to, const T& value);
///     static Result<T> decode(Bytes bytes);
template <class T>
struct ValueCodec;

namespace detail {

/// Satisfied by strings, string views, string literals and any other type that converts to Bytes.
template <class T>
concept BytesLike = std::convertible_to<const T&, Bytes>;

/// The result of kvilt::key() if the encoding ends with the terminator of a string or vector.
///
/// It behaves like any other string, except that passing it to prefix() is a compile-time error, because it is not a
/// prefix of the keys in which that string continues. See `<kvilt/codec/key_range.hpp>`.
struct TerminatedKey : std::string {
    /// Creates an empty key.
    TerminatedKey() = default;
    /// Takes over `bytes`.
    explicit TerminatedKey(std::string bytes) noexcept : std::string(std::move(bytes)) {}
    using std::string::operator=;
};

template <class T>
concept IsString = BytesLike<T> && (!std::is_class_v<T> || std::same_as<T, std::string> || std::same_as<T, Bytes> ||
                                    std::same_as<T, TerminatedKey>);

template <class T>
concept IsStringView = IsString<T> && (!std::is_class_v<T> || std::same_as<T, Bytes>);

template <class T>
concept HasTerminator = KeyCodec<T>::is_terminated();

template <class Codec, class T>
concept Encodes = requires(std::string& to, const T& object) { Codec::append(to, object); };

/// Satisfied if keys of type `T` are stored by converting them to Bytes, with no encoding.
///
/// If a class has both a conversion and a KeyCodec, the codec wins, because the conversion may expose only part of the
/// object.
template <class T>
concept KeyStoredAsBytes = detail::IsString<T> || (BytesLike<T> && !detail::Encodes<KeyCodec<T>, T> &&
                                                   !requires { typename KeyCodec<T>::Refusal; });

/// Satisfied if values of type `T` are stored by converting them to Bytes, with no encoding.
///
/// If a class has both a conversion and a ValueCodec, the codec wins, because reads decode with it.
template <class T>
concept ValueStoredAsBytes = detail::IsString<T> || (BytesLike<T> && !detail::Encodes<ValueCodec<T>, T>);

/// Satisfied if `T` can be a key: it converts to Bytes or has a KeyCodec.
template <class T>
concept CodableKey = KeyStoredAsBytes<T> || Encodes<KeyCodec<T>, T>;

/// Satisfied if `T` can be a value: it converts to Bytes or has a ValueCodec.
template <class T>
concept CodableValue = ValueStoredAsBytes<T> || Encodes<ValueCodec<T>, T>;

/// @cond
// Empty base classes that produce a readable diagnostic if T has no codec. A codec that can be more specific, for
// example by naming the offending field, defines a type `Refusal` with its own diagnostic.
template <class T>
struct NeedsKeyCodec {
    static_assert(
        CodableKey<T>,
        "kvilt: this type cannot be a key. Include <kvilt/codec/key_codec.hpp> for strings, integers, floats, enums "
        "and times, and for optionals, vectors, arrays, pairs, tuples and plain structs of those. For other structs "
        "use BOOST_HANA_DEFINE_STRUCT; for any other type, specialize kvilt::KeyCodec. Paths, calendar types and byte "
        "spans have their own headers: see docs/guides/codecs.md.");
};
template <class T>
    requires requires { typename KeyCodec<T>::Refusal; }
struct NeedsKeyCodec<T> : KeyCodec<T>::Refusal {};

template <class T>
struct NeedsValueCodec {
    static_assert(CodableValue<T>,
                  "kvilt: this type cannot be a value. Include <kvilt/codec/value_codec.hpp> for strings, numbers, "
                  "enums and times, and for containers, optionals, variants, pairs, tuples and plain structs of those. "
                  "For other structs use BOOST_HANA_DEFINE_STRUCT; for any other type, specialize kvilt::ValueCodec. "
                  "Paths, calendar types and byte spans have their own headers: see docs/guides/codecs.md.");
};
template <class T>
    requires requires { typename ValueCodec<T>::Refusal; }
struct NeedsValueCodec<T> : ValueCodec<T>::Refusal {};

// Instantiated by reads whose result outlives the stored bytes.
template <class T>
struct NeedsOwnBytes {
    static_assert(!IsStringView<T>,
                  "kvilt: a string view or a character pointer does not own its bytes, so it would dangle after this "
                  "read. Read a std::string, or call view(key, function) to avoid the copy.");
};

// Instantiated for each user-defined codec that a map or table uses. The name is all that tells two codecs apart.
template <class Codec>
struct NeedsCodecName {
    static_assert(
        requires { std::string_view(Codec::schema); },
        "kvilt: a codec that a map or table uses needs a name, so that the data cannot be opened with another "
        "codec. Add static constexpr std::string_view schema = \"my format 1\"; to it. If it has already "
        "written data without a name, in kvilt 0.13 or earlier, use the empty string.");
};
/// @endcond

} // namespace detail

/// A non-owning key argument for a store's own key space. Strings and string literals convert to it implicitly.
///
/// Types that need encoding are rejected at compile time, because a store does not record the type of its keys: `7` and
/// `std::size_t{7}` would silently be two different keys. Use a Map for typed keys, or encode them explicitly with
/// kvilt::key().
class KeyView {
public:
    /// Refers to the bytes of `key`, which must outlive this view.
    template <class T>
    [[KVILT_ALWAYS_INLINE]] KeyView(const T& key) { // NOLINT: intentionally implicit
        if constexpr (detail::KeyStoredAsBytes<T>)
            bytes_ = key;
        else if constexpr (requires { KeyCodec<T>::view(key); }) // a byte span
            bytes_ = KeyCodec<T>::view(key);
        else
            static_assert(detail::KeyStoredAsBytes<T>,
                          "kvilt: a store's own keys are byte strings. Use a kvilt::Map<Key, Value> for keys of other "
                          "types, or encode each key with kvilt::key<Type>(x).");
    }
    /// Returns the key's bytes.
    [[KVILT_ALWAYS_INLINE]] operator Bytes() const noexcept { return bytes_; } // NOLINT

private:
    Bytes bytes_;
};

/// Encodes `value` for use in a store's own key space: `store.get(kvilt::key<std::int64_t>(7))`.
///
/// You must specify `T` explicitly and use the same type wherever the key appears. Encoded keys sort in the same order
/// as the original values, and `scan<T>()` decodes them. The encoding matches the way kvilt 0.7 and earlier stored
/// typed keys.
template <class T>
[[nodiscard]] std::conditional_t<detail::HasTerminator<T>, detail::TerminatedKey, std::string>
key(const std::type_identity_t<T>& value) {
    static_cast<void>(detail::NeedsKeyCodec<T>());
    decltype(kvilt::key<T>(value)) bytes;
    if constexpr (detail::KeyStoredAsBytes<T>)
        bytes = Bytes(value);
    else if constexpr (detail::CodableKey<T>)
        KeyCodec<T>::append(bytes, value);
    return bytes;
}

namespace detail {

/// Holds the encoded bytes of a value for the duration of a call.
template <class T>
class ValueBytes : NeedsValueCodec<T> {
public:
    /// Encodes `value` with its ValueCodec.
    explicit ValueBytes(const T& value) {
        if constexpr (CodableValue<T>) ValueCodec<T>::append(buffer_, value);
    }
    /// Returns the encoded bytes, which remain valid as long as this object does.
    operator Bytes() const noexcept { return buffer_; }

private:
    std::string buffer_;
};

/// The ValueBytes of a value that is already a byte string. It borrows the bytes instead of copying them.
template <ValueStoredAsBytes T>
class ValueBytes<T> {
public:
    /// Refers to the bytes of `value`, which must outlive this object.
    explicit ValueBytes(const T& value) noexcept(noexcept(Bytes(value))) : bytes_(value) {}
    /// Returns the borrowed bytes.
    operator Bytes() const noexcept { return bytes_; }

private:
    Bytes bytes_;
};

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
