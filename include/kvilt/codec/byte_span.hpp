// Lets spans of bytes serve as the keys and values of a store, and converts between spans and Bytes.
// docs/guides/codecs.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>

#include <concepts>
#include <cstddef>
#include <span>

namespace kvilt::inline KVILT_ABI {

/// Views binary data as Bytes, without copying it. Use the result wherever kvilt accepts a string.
///
/// Also accepts a vector or an array of `std::byte`. The result is valid as long as the data is.
[[nodiscard]] inline Bytes to_bytes(std::span<const std::byte> data) noexcept {
    return {reinterpret_cast<const char*>(data.data()), data.size()};
}
/// Like the other overload, for a span, a vector or an array of `unsigned char` or `std::uint8_t`.
[[nodiscard]] inline Bytes to_bytes(std::span<const unsigned char> data) noexcept {
    return to_bytes(std::as_bytes(data));
}

/// Views `bytes` as a span, without copying them. The result is valid as long as `bytes` is.
[[nodiscard]] inline std::span<const std::byte> to_span(Bytes bytes) noexcept {
    return {reinterpret_cast<const std::byte*>(bytes.data()), bytes.size()};
}

namespace detail {

template <class T>
concept ByteOfSpan = std::same_as<const T, const std::byte> || std::same_as<const T, const unsigned char>;

template <class Span>
struct SpanOwnsNothing {
    static_assert(sizeof(Span) == 0,
                  "kvilt: a span does not own its bytes, so it cannot be read back or be the type of a collection. Use "
                  "std::string with kvilt::to_bytes() and kvilt::to_span(), or std::vector<std::byte>.");
};

} // namespace detail

/// @cond
template <detail::ByteOfSpan Byte, std::size_t extent>
struct KeyCodec<std::span<Byte, extent>> {
    using Refusal = detail::SpanOwnsNothing<std::span<Byte, extent>>;
    static Bytes view(std::span<Byte, extent> key) noexcept { return to_bytes(key); } // see KeyView
};

template <detail::ByteOfSpan Byte, std::size_t extent>
struct ValueCodec<std::span<Byte, extent>> {
    using Refusal = detail::SpanOwnsNothing<std::span<Byte, extent>>;
};
/// @endcond

namespace detail {

template <detail::ByteOfSpan Byte, std::size_t extent>
class ValueBytes<std::span<Byte, extent>> : public ValueBytes<Bytes> {
public:
    explicit ValueBytes(std::span<Byte, extent> value) noexcept : ValueBytes<Bytes>(to_bytes(value)) {}
};

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
