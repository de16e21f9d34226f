// Descending, a key part that sorts from largest to smallest.
// docs/guides/codecs.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/schema_text.hpp>
#include <kvilt/detail/codec/stored_as.hpp>
#include <kvilt/detail/codec/value_type.hpp>

#include <compare>
#include <concepts>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// A `T` that sorts in reverse, like a column with `DESC` in an SQL index.
///
/// Use it as a key, as a part of a composite key, or as an indexed field. Lookups and queries also accept a plain `T`.
/// As in SQL, it changes the order of a query's results but not its conditions: `less_than(10)` selects values that are
/// less than 10. Query::prefix() works if it works for `T`.
///
/// As a value or a field, it is stored exactly like a `T`, so an existing field can become Descending without a
/// migration, unless it is part of the primary key.
///
/// @tparam T Any type that can be part of a key, except an optional. Use `std::optional<Descending<T>>` instead.
template <class T>
struct Descending {
    static_assert(!detail::codec::is_optional<T>,
                  "kvilt: write std::optional<Descending<T>> instead of "
                  "Descending<std::optional<T>>, so that indexes can recognize empty fields.");

    /// The wrapped value.
    T value;

    /// Wraps a value-initialized `T`.
    constexpr Descending()
        requires std::default_initializable<T>
        : value() {}
    /// Wraps `wrapped`.
    constexpr Descending(T wrapped) : value(std::move(wrapped)) {} // NOLINT: intentionally implicit
    /// Wraps anything that converts to the class `T`, such as a string literal.
    template <class From>
        requires(std::is_class_v<T> && !detail::codec::WrapsKey<From> && std::convertible_to<const From&, T>)
    constexpr Descending(const From& from) : value(from) {} // NOLINT: intentionally implicit
    /// Converts the contents of another Descending to the class `T`.
    template <class From>
        requires(std::is_class_v<T> && std::convertible_to<const From&, T>)
    constexpr Descending(const Descending<From>& other) : value(other.value) {} // NOLINT: intentionally implicit

    /// Compares the wrapped values.
    friend constexpr bool operator==(const Descending& a, const Descending& b) { return a.value == b.value; }
    /// Compares the wrapped values in reverse, which is the order of the keys.
    friend constexpr auto operator<=>(const Descending& a, const Descending& b) { return b.value <=> a.value; }
    /// @cond
    template <class Plain>
        requires(!detail::codec::WrapsKey<Plain> && std::convertible_to<const Plain&, T>)
    void operator<=>(const Plain&) const = delete; // kvilt: this would compare in reverse, so compare .value instead
    /// @endcond
};

/// @cond

namespace detail::codec {

// Inverting the bytes reverses their order, provided that no encoding is a prefix of another. That holds for key parts,
// because they are self-delimiting.
inline void invert_from(std::string& bytes, std::size_t first) noexcept {
    for (std::size_t n = first; n < bytes.size(); ++n) bytes[n] = static_cast<char>(~bytes[n]);
}

template <PartOfKey T>
struct KeyWrapper<Descending<T>> {
    using Inner = T;

    static void append_schema(std::string& to) { append_key_schema<T>(to.append("kvilt descending ")); }

    template <class Argument>
    static Fit fit(std::string& to, const Argument& argument) {
        const std::size_t first = to.size();
        const Fit ascending = codec::fit_part<T>(to, argument);
        invert_from(to, first);
        if (ascending == Fit::exact) return Fit::exact;
        return ascending == Fit::below_all ? Fit::above_all : Fit::below_all;
    }
    template <class Argument>
    static Fit fit(std::string& to, const Descending<Argument>& argument) {
        return fit(to, argument.value);
    }
};

template <class T>
struct BracedKeyOf<Descending<T>> {
    using type = Descending<BracedKey<T>>;
};

template <PartOfValue T>
struct ValuePart<Descending<T>> : StoredAsPart<Descending<T>, Unwrap<Descending<T>>> {};

} // namespace detail::codec

template <detail::codec::PartOfKey T>
struct KeyCodec<Descending<T>> {
    using OnlyAppends = Descending<T>;
    static constexpr bool is_terminated() { return detail::codec::is_terminated<T>(); }
    static void append(std::string& to, const Descending<T>& key) {
        detail::codec::KeyWrapper<Descending<T>>::fit(to, key);
    }

    static void append_prefix(std::string& to, std::string_view text)
        requires detail::codec::HasPrefixes<T>
    {
        const std::size_t first = to.size();
        std::string bytes;
        detail::codec::append_key_prefix<T>(bytes, text);
        detail::codec::append_unterminated(to, bytes);
        detail::codec::invert_from(to, first);
    }

    static Result<Descending<T>> decode(Bytes bytes)
        requires detail::codec::ReadableKeyPart<T>
    {
        std::string ascending(bytes);
        detail::codec::invert_from(ascending, 0);
        detail::coding::Reader from(ascending);
        Descending<T> key;
        if (detail::codec::read_key_part(from, key.value) && from.done()) return key;
        return detail::codec::malformed_key(bytes.size());
    }
};

template <detail::codec::PartOfValue T>
    requires(!detail::codec::has_schema<T>)
struct ValueCodec<Descending<T>> : detail::codec::StoredAsCodec<Descending<T>, detail::codec::Unwrap<Descending<T>>> {};
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
