// Encodes and decodes values, and writes their schemas. Decoding is safe on arbitrary input.
// docs/formats/typed.md
//
//   integer, enum, float   its bits, little-endian
//   duration, time_point   their tick count
//   bool                   00 or 01
//   string                 varint length, bytes
//   optional               00, or 01 and the value
//   sequence, set, map     varint count, then the elements; a map alternates keys and values
//   variant                varint index, then the alternative
//   array, pair, tuple, struct   their fields, in order
//   user-defined codec     varint length, then the codec's output
#pragma once

#include <kvilt/core/codec.hpp>
#include <kvilt/detail/codec/members.hpp>
#include <kvilt/detail/codec/scalars.hpp>
#include <kvilt/detail/codec/schema_writers.hpp>
#include <kvilt/detail/codec/time.hpp>
#include <kvilt/detail/codec/type_names.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <array>
#include <cstdlib>
#include <optional>
#include <tuple>
#include <variant>

namespace kvilt::inline KVILT_ABI::detail::codec {

// A reader that also reports the error returned by a user-defined codec. The error is stored elsewhere, so that the
// reader itself can stay in registers.
struct ValueReader : coding::Reader {
    ValueReader(Bytes from, Result<void>& to) noexcept : coding::Reader(from), status(to) {}
    Result<void>& status;
    unsigned foreign_ticks = 0; // see SchemaWriter
};

// The codec of one part of a value:
//   static constexpr std::size_t bytes_min    the size of the shortest encoding
//   static constexpr void write_schema(auto& to)     appends the text that describes the type in the schema
//   static void append(auto& to, const T& value)    `to` is a std::string or a SmallBuffer
//   static bool read(ValueReader& from, T& value)
template <class T>
struct ValuePart;

template <class T>
concept BuiltInValue = requires(std::string& to, const T& value) { ValuePart<T>::append(to, value); };

template <class T>
concept BuiltInValueCodec = requires { typename ValueCodec<T>::BuiltIn; };

template <class T>
concept HasValueCodec = requires(std::string& to, const T& value) { ValueCodec<T>::append(to, value); };

template <class T>
concept UserValue = HasValueCodec<T> && !BuiltInValueCodec<T>;

template <class T>
concept PartOfValue = std::default_initializable<T> && (UserValue<T> || BuiltInValue<T>);

// Whether read() leaves no trace of a previous value, even one that was changed or moved from. A part declares this
// with `static constexpr bool overwrites`. A described struct cannot, because it may have fields that are not stored.
template <class P>
concept Overwrites = requires { requires P::overwrites; };

// The ValuePart for a type with a user-defined codec. The codec names its schema by declaring
// `static constexpr std::string_view schema`, which is optional only outside collections.
template <class T>
struct UserValuePart {
    static constexpr bool overwrites = true;
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) {
        if constexpr (requires { to.defaults; }) static_cast<void>(NeedsCodecName<ValueCodec<T>>()); // for a catalogue
        to += "user(";
        if constexpr (requires { std::string_view(ValueCodec<T>::schema); }) to += ValueCodec<T>::schema;
        to += ')';
    }
    static void append(auto& to, const T& value) {
        std::string bytes;
        ValueCodec<T>::append(bytes, value);
        coding::append_length_prefixed(to, bytes);
    }
    static bool read(ValueReader& from, T& value) {
        const Bytes bytes = from.length_prefixed();
        if (!from.ok()) return false;
        auto decoded = ValueCodec<T>::decode(bytes);
        if (decoded.ok())
            value = std::move(*decoded);
        else
            from.status = std::unexpected(std::move(decoded).error());
        return decoded.ok();
    }
};

template <PartOfValue T>
using Part =
    std::conditional_t<UserValue<T>, std::type_identity<UserValuePart<T>>, std::type_identity<ValuePart<T>>>::type;

template <Scalar T>
struct ValuePart<T> {
    static constexpr bool overwrites = true;
    static constexpr std::size_t bytes_min = stored_bytes<T>;

    static constexpr void write_schema(auto& to) {
        if constexpr (std::is_enum_v<T>) {
            if constexpr (requires { to.enums; }) to.template begin_enum<T>();
            to += "enum ";
            ValuePart<std::underlying_type_t<T>>::write_schema(to);
        } else if constexpr (is_bool<T>) {
            to += "bool";
        } else if constexpr (std::same_as<T, char>) {
            to += "char";
        } else {
            constexpr std::size_t width = 8 * stored_bytes<T>;
            to += Float<T> ? 'f' : std::is_signed_v<T> ? 'i' : 'u';
            if (width >= 10) to += static_cast<char>('0' + width / 10);
            to += static_cast<char>('0' + width % 10);
        }
    }
    static void append(auto& to, T value) { coding::append(to, codec::to_bits(value)); }
    static bool read(ValueReader& from, T& value) {
        const auto bits = from.template fixed<Bits<T>>();
        if (is_bool<T> && bits > 1) return false;
        value = from_bits<T>(bits);
        if constexpr (stored_bytes<T> != sizeof(T))
            if (codec::to_bits(value) != bits) return false;
        return from.ok();
    }
};

template <>
struct ValuePart<std::string> {
    static constexpr bool overwrites = true;
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) { to += "string"; }
    static void append(auto& to, const std::string& value) {
        if (value.size() >= 0x80) return coding::append_length_prefixed(to, value);
        to.push_back(static_cast<char>(value.size())); // a one-byte varint
        to.append(value.data(), value.size());
    }
    static bool read(ValueReader& from, std::string& value) {
        const Bytes rest = from.rest();
        const bool is_short = !rest.empty() && static_cast<std::uint8_t>(rest.front()) < 0x80; // a one-byte varint
        const Bytes text = from.bytes(is_short ? from.fixed<std::uint8_t>() : from.varint());
        if (!from.ok()) return false;
        coding::assign(value, text);
        return true;
    }
};

// The schema includes the tick period, in seconds.
template <Time T>
struct ValuePart<T> {
    static constexpr bool overwrites = true;
    using Count = ValuePart<CountOf<T>>;
    static constexpr LibraryTicks ticks = std::signed_integral<CountOf<T>>
                                              ? library_ticks(T::period::num, T::period::den, stored_bytes<CountOf<T>>)
                                              : LibraryTicks::none;
    static constexpr unsigned tick_bit =
        ticks == LibraryTicks::none ? 0 : (DurationLike<T> ? 16U : 1U) << static_cast<int>(ticks);
    using ForeignCount = std::conditional_t<ticks == LibraryTicks::wide_days, std::int32_t, std::int64_t>;
    static constexpr std::size_t bytes_min = ticks == LibraryTicks::wide_days ? sizeof(ForeignCount) : Count::bytes_min;

    static constexpr void write_schema(auto& to) {
        bool is_foreign = false;
        if constexpr (requires { to.own_ticks; }) {
            to.own_ticks |= tick_bit;
            is_foreign = (to.foreign_ticks & tick_bit) != 0;
        }
        constexpr std::size_t foreign_den = ticks == LibraryTicks::nano    ? 1'000'000
                                            : ticks == LibraryTicks::micro ? 1'000'000'000
                                                                           : 1;
        to += DurationLike<T> ? "duration(" : "time(";
        append_decimal(to, static_cast<std::size_t>(T::period::num));
        to += '/';
        append_decimal(to, is_foreign ? foreign_den : static_cast<std::size_t>(T::period::den));
        to += ':';
        is_foreign ? ValuePart<ForeignCount>::write_schema(to) : Count::write_schema(to);
        to += ')';
    }
    static void append(auto& to, const T& value) { Count::append(to, codec::count_of(value)); }
    static bool read(ValueReader& from, T& value) {
        if constexpr (tick_bit != 0) {
            if ((from.foreign_ticks & tick_bit) != 0) [[unlikely]] {
                std::int64_t foreign = from_bits<ForeignCount>(from.template fixed<Bits<ForeignCount>>());
                const bool fits = convert_ticks(foreign, ticks);
                value = from_count<T>(static_cast<CountOf<T>>(foreign));
                return fits && from.ok();
            }
        }
        CountOf<T> count{};
        const bool good = Count::read(from, count);
        value = from_count<T>(count);
        return good;
    }
};

template <PartOfValue T>
struct ValuePart<std::optional<T>> {
    static constexpr bool overwrites = true;
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) {
        to += "optional(";
        Part<T>::write_schema(to);
        to += ')';
    }
    static void append(auto& to, const std::optional<T>& value) {
        to.push_back(value ? '\1' : '\0');
        if (value) Part<T>::append(to, *value);
    }
    static bool read(ValueReader& from, std::optional<T>& value) {
        value.reset();
        const auto present = from.fixed<std::uint8_t>();
        if (present > 1 || !from.ok()) return false;
        return present == 0 || Part<T>::read(from, value.emplace());
    }
};

template <>
struct ValuePart<std::monostate> {
    static constexpr std::size_t bytes_min = 0;
    static constexpr void write_schema(auto& to) { to += "()"; }
    static void append(auto&, std::monostate) {}
    static bool read(ValueReader&, std::monostate&) { return true; }
};

template <PartOfValue... Ts>
struct ValuePart<std::variant<Ts...>> {
    static constexpr bool overwrites = true;
    using Value = std::variant<Ts...>;
    static constexpr std::size_t bytes_min = 1;
    static constexpr void write_schema(auto& to) {
        to += "variant(";
        (alternative_schema<Ts>(to), ...);
        to += ')';
    }
    // Throws std::bad_variant_access if the variant is valueless by exception.
    static void append(auto& to, const Value& value) {
        coding::append_varint(to, value.index());
        std::visit([&]<class T>(const T& alternative) { Part<T>::append(to, alternative); }, value);
    }
    static bool read(ValueReader& from, Value& value) {
        const std::uint64_t index = from.varint();
        return from.ok() && read_alternative(from, value, index, std::index_sequence_for<Ts...>());
    }

private:
    // Two alternatives may have the same schema, so user-defined types are labelled with their names. If two types
    // share a name, as Amount<In> and Amount<Out> or two vectors of structs do, their qualifiers are appended.
    template <class T>
    static constexpr void alternative_schema(auto& to) {
        constexpr std::string_view name = unqualified_name<T>();
        constexpr bool is_named =
            std::is_enum_v<T> || UserValue<T> || (StructWithMembers<T> && !std::same_as<T, std::monostate>);
        constexpr bool is_qualified =
            ((!std::same_as<T, Ts> && unqualified_name<Ts>() == name) || ...) && has_qualifiers<T>();
        if constexpr (!name.empty() && (is_named || is_qualified)) {
            to.append_name(name);
            if constexpr (is_qualified)
                visit_qualifiers<T>([&](std::string_view qualifier) {
                    to.append_name(".");
                    to.append_name(qualifier);
                });
            to.append_name("=");
        }
        Part<T>::write_schema(to);
        to += '|';
    }

    template <std::size_t... indexes>
    static bool read_alternative(ValueReader& from, Value& value, std::uint64_t index,
                                 std::index_sequence<indexes...>) {
        return ((index == indexes && Part<Ts>::read(from, value.template emplace<indexes>())) || ...);
    }
};

template <PartOfValue... Ts>
struct ValuePart<std::tuple<Ts...>> {
    static constexpr bool overwrites = (Overwrites<Part<Ts>> && ...);
    static constexpr std::size_t bytes_min = (std::size_t{0} + ... + Part<Ts>::bytes_min);
    static constexpr void write_schema(auto& to) {
        to += '(';
        ((Part<Ts>::write_schema(to), to += ','), ...);
        to += ')';
    }
    static void append(auto& to, const std::tuple<Ts...>& value) {
        std::apply([&](const Ts&... members) { (Part<Ts>::append(to, members), ...); }, value);
    }
    static bool read(ValueReader& from, std::tuple<Ts...>& value) {
        return std::apply([&](Ts&... members) { return (Part<Ts>::read(from, members) && ...); }, value);
    }
};

template <PartOfValue A, PartOfValue B>
struct ValuePart<std::pair<A, B>> {
    static constexpr bool overwrites = Overwrites<Part<A>> && Overwrites<Part<B>>;
    static constexpr std::size_t bytes_min = Part<A>::bytes_min + Part<B>::bytes_min;
    static constexpr void write_schema(auto& to) { ValuePart<std::tuple<A, B>>::write_schema(to); }
    static void append(auto& to, const std::pair<A, B>& value) {
        Part<A>::append(to, value.first);
        Part<B>::append(to, value.second);
    }
    static bool read(ValueReader& from, std::pair<A, B>& value) {
        return Part<A>::read(from, value.first) && Part<B>::read(from, value.second);
    }
};

template <PartOfValue T, std::size_t count>
struct ValuePart<std::array<T, count>> {
    static constexpr bool overwrites = Overwrites<Part<T>>;
    static constexpr std::size_t bytes_min = count * Part<T>::bytes_min;
    static constexpr void write_schema(auto& to) {
        to += "array(";
        Part<T>::write_schema(to);
        to += ' ';
        append_decimal(to, count);
        to += ')';
    }
    static void append(auto& to, const std::array<T, count>& value) {
        for (const T& element : value) Part<T>::append(to, element);
    }
    static bool read(ValueReader& from, std::array<T, count>& value) {
        for (T& element : value)
            if (!Part<T>::read(from, element)) return false;
        return true;
    }
};

inline constexpr auto is_part_of_value = [](auto member) {
    return std::bool_constant<PartOfValue<typename decltype(member)::type>>();
};

// Not written inside the concept, where clang-cl cannot mangle the name of a lambda.
inline constexpr auto are_parts_of_value = [](auto... members) {
    return std::bool_constant<(decltype(is_part_of_value(members))::value && ...)>{};
};

template <class T>
concept StructOfValueParts = StructWithMembers<T> && decltype(with_members<T>(are_parts_of_value))::value;

template <BuiltInValue T>
constexpr SchemaHash hash_schema() noexcept {
    SchemaHash hash;
    ValuePart<T>::write_schema(hash);
    return hash;
}
template <BuiltInValue T>
inline constexpr bool contains_itself = hash_schema<T>().contains_itself;

// Recursive values, and corrupt ones, can nest arbitrarily deep. This limit prevents a stack overflow.
inline constexpr std::size_t value_levels_max = 128;

// Tracks the nesting depth of the recursive value that this thread is encoding or decoding.
class ValueLevel {
public:
    ValueLevel() noexcept { ++count_; }
    ValueLevel(const ValueLevel&) = delete;
    ValueLevel& operator=(const ValueLevel&) = delete;
    ~ValueLevel() { --count_; }

    bool allowed() const noexcept { return count_ <= value_levels_max; }

private:
    static inline constinit thread_local std::size_t count_ = 0;
};

[[noreturn, KVILT_COLD, KVILT_NOINLINE]] inline void throw_too_many_levels() {
    Result<void>(failure(Errc::invalid_argument, "encode value",
                         "the value is nested more than " + std::to_string(value_levels_max) +
                             " levels deep: store its parts under separate keys"))
        .value();
    std::abort();
}

// The schema contains the names and types of the fields, but not the name of the struct.
template <StructOfValueParts T>
struct ValuePart<T> {
    static constexpr bool overwrites = PlainStruct<T> && with_members<T>([](auto... members) {
                                           return (Overwrites<Part<typename decltype(members)::type>> && ...);
                                       });
    static constexpr std::size_t bytes_min = with_members<T>(
        [](auto... members) { return (std::size_t{0} + ... + Part<typename decltype(members)::type>::bytes_min); });

    static constexpr void write_schema(auto& to) {
        if (const std::size_t levels = to.levels_up_to(&type_mark<T>); levels > 0) {
            to += '^';
            return append_decimal(to, levels);
        }
        const OpenStruct self{&type_mark<T>, to.innermost};
        to.innermost = &self;
        if constexpr (requires { to.template begin_struct<T>(); }) to.template begin_struct<T>();
        to += '{';
        with_members<T>([&](auto... members) {
            [[maybe_unused]] const auto add = [&]<class M>(M) {
                to += M::name;
                to += ':';
                Part<typename M::type>::write_schema(to);
                to += ',';
            };
            (add(members), ...);
        });
        to += '}';
        to.innermost = self.outer;
    }
    // Throws Exception if a recursive value is nested too deeply.
    static void append(auto& to, const T& value) {
        if constexpr (contains_itself<T>) {
            const ValueLevel level;
            if (!level.allowed()) throw_too_many_levels();
            append_members(to, value);
        } else {
            append_members(to, value);
        }
    }
    static bool read(ValueReader& from, T& value) {
        if constexpr (contains_itself<T>) {
            const ValueLevel level;
            if (!level.allowed()) return false;
            return read_members(from, value);
        } else {
            return read_members(from, value);
        }
    }

private:
    static void append_members(auto& to, const T& value) {
        codec::for_each_member(value, [&]<class M>(const M& member) { Part<M>::append(to, member); });
    }
    static bool read_members(ValueReader& from, T& value) {
        bool good = true;
        codec::for_each_member(value, [&]<class M>(M& member) { good = good && Part<M>::read(from, member); });
        return good;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
