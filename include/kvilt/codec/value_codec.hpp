// Codecs for typed values: numbers, enums, times, bool, strings, optional, variant, pair, tuple, array, containers and
// structs, nested to any depth. Specialise ValueCodec for other types.
#pragma once

#include <kvilt/detail/codec/containers.hpp>
#include <kvilt/detail/codec/decode_errors.hpp>
#include <kvilt/detail/codec/value_parts.hpp>

namespace kvilt {

// A string is stored as it is, without a schema, so that programs without this codec can read it too.
template <>
struct ValueCodec<std::string> {
    using BuiltIn = void;
    static void append(std::string& to, const std::string& value) { to.append(value); }
    static Result<std::string> decode(Bytes bytes) { return std::string(bytes); }
};

namespace typed {

template <BuiltInValue T>
consteval std::uint32_t schema_of() noexcept {
    return hash_shape<T>().value();
}
template <BuiltInValue T>
consteval std::uint32_t unnamed_schema_of() noexcept {
    return hash_shape<T>().unnamed_value();
}

// Returns a text such as "{owner:string,cents:i64,}".
template <BuiltInValue T>
std::string shape_of() {
    ShapeText shape;
    ValuePart<T>::shape(shape);
    return std::move(shape.text);
}

} // namespace typed

// Stores the schema hash (u32), then the value. If a member of a struct is added, renamed or gets another type, the
// schema changes.
// decode returns Errc::incompatible if the bytes have another schema or none, and Errc::corruption if they have this
// schema but are not a valid value. Damaged bytes are safe: decode reads nothing else, and allocates in proportion to
// their size.
template <typed::BuiltInValue T>
    requires std::default_initializable<T>
struct ValueCodec<T> {
    using BuiltIn = void;
    static constexpr std::uint32_t schema = typed::schema_of<T>();
    // The hash that kvilt 0.6 stored in front of the same bytes. It differs if a variant has named alternatives.
    static constexpr std::uint32_t unnamed_schema = typed::unnamed_schema_of<T>();

    static void append(std::string& to, const T& value) {
        constexpr std::size_t least = sizeof schema + typed::ValuePart<T>::bytes_min;
        if (least > 15 && to.empty()) to.reserve(3 * least); // most values then allocate once
        coding::append(to, schema);
        typed::ValuePart<T>::append(to, value);
    }

    static Result<T> decode(Bytes bytes) {
        typed::ValueReader from(bytes);
        const auto stored = from.fixed<std::uint32_t>();
        if (!from.ok() || (stored != schema && stored != unnamed_schema))
            return typed::schema_mismatch(typed::shape_of<T>());
        T value{};
        if (typed::ValuePart<T>::read(from, value) && from.done()) return value;
        if (from.error) return detail::take_error(*from.error);
        return typed::malformed_value(bytes.size(), typed::shape_of<T>());
    }
};

// A struct with a member that cannot be stored.
template <typed::StructWithMembers T>
    requires(!typed::BuiltInValue<T>)
struct ValueCodec<T> {
    using Refusal = typename decltype(typed::with_members<T>(
        [](auto... members) { return typed::refuse_member<T>(typed::is_part_of_value, members...); }))::type;
};

} // namespace kvilt
