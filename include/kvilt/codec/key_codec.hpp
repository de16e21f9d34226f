// Order-preserving key codecs for integers, floats, enums, times, bool and strings, and for optionals, pairs, tuples,
// arrays, vectors and structs of those types. Specialize KeyCodec for other types.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/codec/decode_failure.hpp>
#include <kvilt/detail/codec/key_parts.hpp>

namespace kvilt::inline KVILT_ABI {

/// Stores a string key as its raw bytes, so `prefix("ab")` matches the keys that start with "ab".
///
/// A string inside a composite key is escaped instead. To match composite keys by their leading fields, use
/// keys_with().
template <>
struct KeyCodec<std::string> {
    /// Marks this codec as built in rather than user-defined.
    using BuiltIn = void;
    /// Appends the bytes of `key` to `to`.
    static void append(std::string& to, const std::string& key) { to.append(key); }
    /// Returns a copy of `bytes`. Never fails.
    static Result<std::string> decode(Bytes bytes) { return std::string(bytes); }
};

/// The order-preserving codec for numbers, enums, times, and composite keys made of supported types.
///
/// For floating-point keys, -0 and 0 are the same key, and all NaNs are one key that sorts after infinity, even with
/// `-ffast-math`. A `char` sorts as an unsigned byte.
template <detail::codec::BuiltInKey T>
    requires(!detail::BytesLike<T>)
struct KeyCodec<T> {
    /// Marks this codec as built in rather than user-defined.
    using BuiltIn = void;
    /// Returns true if kvilt::key() returns a TerminatedKey.
    static constexpr bool is_terminated() { return detail::codec::is_terminated<T>(); }

    /// Appends the encoding of `key` to `to`.
    static void append(std::string& to, const T& key) { detail::codec::KeyPart<T>::append(to, key); }

    /// Decodes a key.
    ///
    /// @retval Errc::incompatible `bytes` is not a valid encoding of a `T`.
    static Result<T> decode(Bytes bytes)
        requires detail::codec::ReadableKeyPart<T>
    {
        detail::coding::Reader from(bytes);
        T key{};
        if (detail::codec::KeyPart<T>::read(from, key) && from.done()) return key;
        return detail::codec::malformed_key(bytes.size());
    }
};

/// @cond
// Produces a diagnostic for a struct with a field that cannot be part of a key.
template <detail::codec::StructWithMembers T>
    requires(!detail::codec::BuiltInKey<T> && !detail::BytesLike<T>)
struct KeyCodec<T> {
    using Refusal = typename decltype(detail::codec::with_members<T>([](auto... members) {
        return detail::codec::refuse_member<T>(detail::codec::is_part_of_key, members...);
    }))::type;
};

template <detail::codec::AmbiguousKey T>
struct KeyCodec<T> {
    struct Refusal {
        static_assert(
            sizeof(T) == 0,
            "kvilt: this struct has several fields and also converts to std::string_view, so its key encoding is "
            "ambiguous. Pass std::string_view(key), make the conversion explicit, or specialize kvilt::KeyCodec.");
    };
};

template <class T>
    requires(!detail::CodableKey<T> && detail::codec::OversizedStruct<T>)
struct detail::NeedsKeyCodec<T> : detail::codec::TooManyMembers<T> {};
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
