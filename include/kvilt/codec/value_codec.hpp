// Value codecs for numbers, enums, times, bool and strings, and for optionals, variants, pairs, tuples, arrays,
// containers and structs of those types, which can be nested. Specialize ValueCodec for other types.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/codec/containers.hpp>
#include <kvilt/detail/codec/decode_failure.hpp>
#include <kvilt/detail/codec/value_parts.hpp>

namespace kvilt::inline KVILT_ABI {

/// Stores a string value as its raw bytes, with no schema hash, so that programs without kvilt's codecs can read it.
template <>
struct ValueCodec<std::string> {
    /// Marks this codec as built in rather than user-defined.
    using BuiltIn = void;
    /// Appends the bytes of `value` to `to`.
    static void append(std::string& to, const std::string& value) { to.append(value); }
    /// Returns a copy of `bytes`. Never fails.
    static Result<std::string> decode(Bytes bytes) { return std::string(bytes); }
};

/// @cond

namespace detail::codec {

template <BuiltInValue T>
consteval std::uint32_t schema_of() noexcept {
    return hash_schema<T>().value();
}
template <BuiltInValue T>
consteval std::uint32_t unnamed_schema_of() noexcept {
    return hash_schema<T>().unnamed_value();
}

template <BuiltInValue T>
inline constexpr unsigned library_ticks_in = hash_schema<T>().own_ticks;

// Returns the ticks that differ if `hash` is the schema hash of T with another standard library, and otherwise 0.
template <BuiltInValue T>
[[KVILT_COLD, KVILT_NOINLINE]] unsigned foreign_ticks_of(std::uint32_t hash) noexcept {
    for (unsigned subset = library_ticks_in<T>; subset != 0; subset = (subset - 1) & library_ticks_in<T>) {
        SchemaHash foreign;
        foreign.foreign_ticks = subset;
        ValuePart<T>::write_schema(foreign);
        if (foreign.value() == hash) return subset;
    }
    return 0;
}

// Returns the schema of T as text, such as "{owner:string,cents:i64,}".
template <BuiltInValue T>
std::string schema_text_of() {
    SchemaText shape;
    ValuePart<T>::write_schema(shape);
    return std::move(shape.text);
}

} // namespace detail::codec

/// @endcond

/// The codec for numbers, enums, times, containers and structs. It stores a 32-bit schema hash followed by the value.
template <detail::codec::BuiltInValue T>
    requires std::default_initializable<T>
struct ValueCodec<T> {
    /// Marks this codec as built in rather than user-defined.
    using BuiltIn = void;
    /// The hash of the schema of `T`. It changes when a field is added, renamed or given a different type.
    static constexpr std::uint32_t schema = detail::codec::schema_of<T>();
    /// The schema hash that kvilt 0.6 used for `T`. It differs from `schema` only if `T` contains a variant with named
    /// alternatives.
    static constexpr std::uint32_t unnamed_schema = detail::codec::unnamed_schema_of<T>();
    /// Whether `T` contains a time that another standard library counts differently. decode() accepts both forms.
    static constexpr bool has_library_ticks = detail::codec::library_ticks_in<T> != 0;
    /// @cond
    // Whether decode_into() also accepts a used object.
    static constexpr bool overwrites = detail::codec::Overwrites<detail::codec::ValuePart<T>>;
    /// @endcond

    /// Appends the schema hash and the encoding of `value` to `to`.
    static void append(std::string& to, const T& value) {
        constexpr std::size_t least = sizeof schema + detail::codec::ValuePart<T>::bytes_min;
        if (least > 15 && to.empty()) to.reserve(3 * least); // so that most values need only one allocation
        detail::coding::append(to, schema);
        detail::codec::ValuePart<T>::append(to, value);
    }

    /// Decodes a value.
    ///
    /// It is safe to pass corrupt input: the decoder never reads outside `bytes`, and its allocations are proportional
    /// to the input size.
    ///
    /// @retval Errc::incompatible `bytes` has a different schema hash, or none.
    /// @retval Errc::corruption The schema hash matches, but the value is malformed.
    static Result<T> decode(Bytes bytes) {
        Result<T> value(std::in_place); // the only object returned, so that the value is never moved
        Result<void> status;
        decode_into(bytes, *value, status);
        if (!status) detail::set_error(value, status.error());
        return value;
    }

    /// Like decode(), but fills in `value`, which must be newly constructed.
    ///
    /// `status` must not hold an error yet. If decoding fails, it receives the error, and `value` is unspecified.
    static void decode_into(Bytes bytes, T& value, Result<void>& status) {
        detail::codec::ValueReader from(bytes, status);
        const auto stored = from.fixed<std::uint32_t>();
        if (!from.ok() || (stored != schema && stored != unnamed_schema)) {
            if constexpr (has_library_ticks) from.foreign_ticks = detail::codec::foreign_ticks_of<T>(stored);
            if (from.foreign_ticks == 0) return report_mismatch(status);
        }
        if (!detail::codec::ValuePart<T>::read(from, value) || !from.done()) report_malformed(bytes.size(), status);
    }

private:
    [[KVILT_COLD, KVILT_NOINLINE]] static void report_mismatch(Result<void>& status) {
        status = detail::codec::schema_mismatch(detail::codec::schema_text_of<T>());
    }
    // Keeps the error of a user-defined codec, if there is one.
    [[KVILT_COLD, KVILT_NOINLINE]] static void report_malformed(std::size_t bytes, Result<void>& status) {
        if (status) status = detail::codec::malformed_value(bytes, detail::codec::schema_text_of<T>());
    }
};

/// @cond
// Produces a diagnostic for a struct with a field that cannot be stored.
template <detail::codec::StructWithMembers T>
    requires(!detail::codec::BuiltInValue<T>)
struct ValueCodec<T> {
    using Refusal = typename decltype(detail::codec::with_members<T>([](auto... members) {
        return detail::codec::refuse_member<T>(detail::codec::is_part_of_value, members...);
    }))::type;
};

template <class T>
    requires(!detail::CodableValue<T> && detail::codec::OversizedStruct<T>)
struct detail::NeedsValueCodec<T> : detail::codec::TooManyMembers<T> {};
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
