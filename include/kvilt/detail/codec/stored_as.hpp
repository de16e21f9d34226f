// Stores a type exactly like another one, such as a path like a string. The two then have the same schema, so a field
// can change from one to the other without a migration.
//
// `Conversion` has a type `Stored`, and the functions to_stored(const T&) and from_stored(Stored&&). It may also have
// is_valid(const Stored&), if from_stored() does not accept every value.
#pragma once

#include <kvilt/codec/value_codec.hpp>

#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::codec {

template <class Conversion>
bool can_convert([[maybe_unused]] const typename Conversion::Stored& stored) {
    if constexpr (requires { Conversion::is_valid(stored); })
        return Conversion::is_valid(stored);
    else
        return true;
}

// The ValuePart of such a type.
template <class T, class Conversion>
struct StoredAsPart {
    using Stored = typename Conversion::Stored;
    static constexpr std::size_t bytes_min = Part<Stored>::bytes_min;
    static constexpr void write_schema(auto& to) { Part<Stored>::write_schema(to); }
    static void append(auto& to, const T& value) { Part<Stored>::append(to, Conversion::to_stored(value)); }
    static bool read(ValueReader& from, T& value) {
        Stored stored{};
        if (!Part<Stored>::read(from, stored) || !codec::can_convert<Conversion>(stored)) return false;
        value = Conversion::from_stored(std::move(stored));
        return true;
    }
};

// Its ValueCodec, if `Stored` is a string or has a user-defined codec. Those values have no schema hash, whereas the
// default codec would add one.
template <class T, class Conversion>
struct StoredAsCodec {
    using BuiltIn = void;
    using Stored = typename Conversion::Stored;
    static void append(std::string& to, const T& value) {
        ValueCodec<Stored>::append(to, Conversion::to_stored(value));
    }
    static Result<T> decode(Bytes bytes) {
        KVILT_TRY_ASSIGN(stored, ValueCodec<Stored>::decode(bytes));
        if (!codec::can_convert<Conversion>(stored))
            return failure(Errc::incompatible, "decode value",
                           "this system cannot represent the value: read it as a string");
        return Conversion::from_stored(std::move(stored));
    }
};

// The Conversion for a wrapper that keeps its contents in the field `value`.
template <class Wrapper>
struct Unwrap {
    using Stored = decltype(Wrapper::value);
    static const Stored& to_stored(const Wrapper& wrapper) noexcept { return wrapper.value; }
    static Wrapper from_stored(Stored&& stored) { return Wrapper(std::move(stored)); }
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
