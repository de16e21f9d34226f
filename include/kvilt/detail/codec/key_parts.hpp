// Order-preserving key encoding: the bytes sort in the same order as the keys. The parts of a composite key are
// concatenated, and each is self-delimiting, so the encoding of some leading fields is a prefix of exactly the keys
// that start with those fields.
// docs/formats/typed.md
//
//   integer, enum, bool   big-endian, the sign bit flipped if signed
//   float, double         big-endian; inverted if negative, otherwise with the sign bit set
//   duration, time_point  their tick count
//   string                its bytes, with 00 escaped as 00 FF; then 00 01
//   optional              00, or 01 and the value
//   vector                01 before each element; then 00
//   array, pair, tuple, struct   their fields, in order
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/detail/codec/members.hpp>
#include <kvilt/detail/codec/scalars.hpp>
#include <kvilt/detail/codec/time.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <array>
#include <optional>
#include <tuple>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

// The codec for one part of a key. It has append(to, key) and, if T can be constructed, bool read(from, key).
template <class T>
struct KeyPart;

template <class T>
concept BuiltInKey = requires(std::string& to, const T& key) { KeyPart<T>::append(to, key); };

template <class T>
concept BuiltInKeyCodec = requires { typename KeyCodec<T>::BuiltIn; };

template <class T>
concept HasKeyCodec = requires(std::string& to, const T& key) { KeyCodec<T>::append(to, key); };

template <class T>
concept UserKey = HasKeyCodec<T> && !BuiltInKeyCodec<T>;

// Describes a type whose KeyCodec reverses the order of another type, `Inner`, as Descending does. It has
// append_schema(to), and fit(to, argument), which is like fit_key() in key_argument.hpp.
template <class T>
struct KeyWrapper;

template <class T>
concept WrapsKey = requires { typename KeyWrapper<T>::Inner; };

template <class T>
concept PartOfKey = UserKey<T> || BuiltInKey<T>;

template <class T>
concept ReadableKeyPart = PartOfKey<T> && std::default_initializable<T> && !std::is_pointer_v<T> &&
                          (UserKey<T> || requires(coding::Reader& from, T& key) { KeyPart<T>::read(from, key); });

inline void append_escaped(std::string& to, Bytes bytes) {
    for (;;) {
        const std::size_t zero = bytes.find('\0');
        to.append(bytes.substr(0, zero));
        if (zero == Bytes::npos) break;
        to.append("\0\xff", 2);
        bytes.remove_prefix(zero + 1);
    }
    to.append("\0\x01", 2);
}

// Appends the bytes that start the escaped form of every string that starts with `bytes`.
inline void append_unterminated(std::string& to, Bytes bytes) {
    constexpr std::size_t terminator_bytes = 2;
    append_escaped(to, bytes);
    to.resize(to.size() - terminator_bytes);
}

inline bool read_escaped(coding::Reader& from, std::string& bytes) {
    bytes.clear();
    for (;;) {
        const std::size_t zero = from.rest().find('\0');
        if (zero == Bytes::npos) return false;
        bytes.append(from.bytes(zero));
        const Bytes mark = from.bytes(2);
        if (mark == Bytes("\0\x01", 2)) return true;
        if (mark != Bytes("\0\xff", 2)) return false;
        bytes.push_back('\0');
    }
}

// Appends one part. If its type has a user-defined codec, the codec's output is escaped like a string.
template <PartOfKey T>
void append_key_part(std::string& to, const T& key) {
    if constexpr (UserKey<T>) {
        std::string bytes;
        KeyCodec<T>::append(bytes, key);
        append_escaped(to, bytes);
    } else {
        KeyPart<T>::append(to, key);
    }
}

template <ReadableKeyPart T>
bool read_key_part(coding::Reader& from, T& key) {
    if constexpr (UserKey<T>) {
        std::string bytes;
        if (!read_escaped(from, bytes)) return false;
        auto decoded = KeyCodec<T>::decode(bytes);
        if (decoded.ok()) key = std::move(*decoded);
        return decoded.ok();
    } else {
        return KeyPart<T>::read(from, key);
    }
}

template <Scalar T>
struct KeyPart<T> {
    static void append(std::string& to, const T& key) {
        const std::uint64_t sorted =
            coding::byte_swap(std::uint64_t{codec::to_sortable(key)} << (64 - 8 * stored_bytes<T>));
        to.append(reinterpret_cast<const char*>(&sorted), stored_bytes<T>);
    }
    static bool read(coding::Reader& from, T& key) {
        const auto sorted =
            static_cast<Bits<T>>(coding::byte_swap(from.fixed<Bits<T>>()) >> (64 - 8 * stored_bytes<T>));
        if (is_bool<T> && sorted > 1) return false;
        key = from_sortable<T>(sorted);
        return from.ok() && codec::to_sortable(key) == sorted; // rejects -0, other NaNs, and a long that does not fit
    }
};

template <Time T>
struct KeyPart<T> {
    static void append(std::string& to, const T& key) { KeyPart<CountOf<T>>::append(to, codec::count_of(key)); }
    static bool read(coding::Reader& from, T& key) {
        CountOf<T> count{};
        const bool good = KeyPart<CountOf<T>>::read(from, count);
        key = from_count<T>(count);
        return good;
    }
};

template <PartOfKey T>
struct KeyPart<std::optional<T>> {
    static void append(std::string& to, const std::optional<T>& key) {
        to.push_back(key ? '\1' : '\0');
        if (key) codec::append_key_part(to, *key);
    }
    static bool read(coding::Reader& from, std::optional<T>& key)
        requires ReadableKeyPart<T>
    {
        key.reset();
        const auto present = from.fixed<std::uint8_t>();
        if (present > 1 || !from.ok()) return false;
        return present == 0 || codec::read_key_part(from, key.emplace());
    }
};

template <PartOfKey T, class Allocator>
struct KeyPart<std::vector<T, Allocator>> {
    using Key = std::vector<T, Allocator>;
    static void append(std::string& to, const Key& key) {
        for (const T& element : key) {
            to.push_back('\1');
            codec::append_key_part(to, element);
        }
        to.push_back('\0');
    }
    static bool read(coding::Reader& from, Key& key)
        requires ReadableKeyPart<T>
    {
        key.clear();
        for (;;) {
            const auto more = from.fixed<std::uint8_t>();
            if (more > 1 || !from.ok()) return false;
            if (more == 0) return true;
            T element{};
            if (!codec::read_key_part(from, element)) return false;
            key.push_back(std::move(element));
        }
    }
};

// Encodes the fields in order.
template <class... Members>
void append_key_members(std::string& to, const Members&... members) {
    (codec::append_key_part(to, members), ...);
}
template <class... Members>
bool read_key_members(coding::Reader& from, Members&... members) {
    return (codec::read_key_part(from, members) && ...);
}

template <PartOfKey... Ts>
struct KeyPart<std::tuple<Ts...>> {
    static void append(std::string& to, const std::tuple<Ts...>& key) {
        std::apply([&](const Ts&... members) { codec::append_key_members(to, members...); }, key);
    }
    static bool read(coding::Reader& from, std::tuple<Ts...>& key)
        requires(ReadableKeyPart<Ts> && ...)
    {
        return std::apply([&](Ts&... members) { return codec::read_key_members(from, members...); }, key);
    }
};

template <PartOfKey A, PartOfKey B>
struct KeyPart<std::pair<A, B>> {
    static void append(std::string& to, const std::pair<A, B>& key) {
        codec::append_key_members(to, key.first, key.second);
    }
    static bool read(coding::Reader& from, std::pair<A, B>& key)
        requires ReadableKeyPart<A> && ReadableKeyPart<B>
    {
        return codec::read_key_members(from, key.first, key.second);
    }
};

template <PartOfKey T, std::size_t count>
struct KeyPart<std::array<T, count>> {
    static void append(std::string& to, const std::array<T, count>& key) {
        for (const T& element : key) codec::append_key_part(to, element);
    }
    static bool read(coding::Reader& from, std::array<T, count>& key)
        requires ReadableKeyPart<T>
    {
        for (T& element : key)
            if (!codec::read_key_part(from, element)) return false;
        return true;
    }
};

inline constexpr auto is_part_of_key = [](auto member) {
    return std::bool_constant<ReadableKeyPart<typename decltype(member)::type>>();
};
// Not written inside the concepts, where clang-cl cannot mangle the name of a lambda.
inline constexpr auto are_parts_of_key = [](auto... members) {
    return std::bool_constant<(decltype(is_part_of_key(members))::value && ...)>{};
};
inline constexpr auto are_several_parts_of_key = [](auto... members) {
    return std::bool_constant<(sizeof...(members) > 1) && decltype(are_parts_of_key(members...))::value>{};
};

template <class T>
concept StructOfKeyParts = StructWithMembers<T> && !BytesLike<T> && decltype(with_members<T>(are_parts_of_key))::value;

// Matches a struct that could be encoded as a key in two ways: field by field, or through its conversion to Bytes. The
// user has to choose, because neither is a safe default. The conversion may drop fields and so make distinct keys
// equal, whereas encoding the fields would not match the keys that kvilt 0.6 stored.
template <class T>
concept AmbiguousKey =
    BytesLike<T> && StructWithMembers<T> && decltype(with_members<T>(are_several_parts_of_key))::value;

template <BytesLike T>
    requires(!AmbiguousKey<T>)
struct KeyPart<T> {
    static void append(std::string& to, const T& key) { append_escaped(to, Bytes(key)); }
    static bool read(coding::Reader& from, T& key)
        requires std::same_as<T, std::string>
    {
        return read_escaped(from, key);
    }
};

template <StructOfKeyParts T>
struct KeyPart<T> {
    static void append(std::string& to, const T& key) {
        codec::for_each_member(key, [&](const auto& member) { codec::append_key_part(to, member); });
    }
    static bool read(coding::Reader& from, T& key) {
        bool good = true;
        codec::for_each_member(key, [&](auto& member) { good = good && codec::read_key_part(from, member); });
        return good;
    }
};

// Whether keys of type T can be selected by the text that they start with.
template <class T>
concept HasPrefixes = std::same_as<T, std::string> ||
                      requires(std::string& to, std::string_view text) { KeyCodec<T>::append_prefix(to, text); };

// Whether the last field of the key part T is a string or a vector, whose terminator then ends the encoding.
template <class T>
consteval bool is_terminated() {
    if constexpr (WrapsKey<T>) {
        return is_terminated<typename KeyWrapper<T>::Inner>();
    } else if constexpr (UserKey<T>) {
        return HasPrefixes<T>;
    } else if constexpr (BytesLike<T> || requires { typename T::allocator_type; }) {
        return true;
    } else if constexpr (requires { requires std::same_as<T, std::optional<typename T::value_type>>; }) {
        return is_terminated<typename T::value_type>();
    } else if constexpr (requires { requires std::tuple_size<T>::value != 0; }) {
        return is_terminated<std::remove_cvref_t<std::tuple_element_t<std::tuple_size_v<T> - 1, T>>>();
    } else if constexpr (StructOfKeyParts<T>) {
        return with_members<T>(
            []<class... M>(M...) { return std::bool_constant<is_terminated<std::tuple<typename M::type...>>()>(); });
    } else {
        return false;
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
