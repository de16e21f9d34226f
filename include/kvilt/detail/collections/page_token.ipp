// Encodes and checks page tokens.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/collections/page_token.hpp>
#include <kvilt/detail/core/coding.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

inline constexpr std::string_view base64_digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

KVILT_DECL std::string to_base64(Bytes bytes) {
    std::string text;
    std::uint32_t buffer = 0;
    unsigned bits = 0;
    for (const char byte : bytes) {
        buffer = buffer << 8 | static_cast<unsigned char>(byte);
        for (bits += 8; bits >= 6;) text.push_back(base64_digits[buffer >> (bits -= 6) & 63]);
    }
    if (bits > 0) text.push_back(base64_digits[buffer << (6 - bits) & 63]);
    return text;
}

KVILT_DECL std::optional<std::string> from_base64(std::string_view text) {
    std::string bytes;
    std::uint32_t buffer = 0;
    unsigned bits = 0;
    for (const char digit : text) {
        const std::size_t value = base64_digits.find(digit);
        if (value == std::string_view::npos) return std::nullopt;
        buffer = buffer << 6 | static_cast<std::uint32_t>(value);
        if ((bits += 6) >= 8) bytes.push_back(static_cast<char>(buffer >> (bits -= 8)));
    }
    return bytes;
}

KVILT_DECL std::uint64_t hash_query(Bytes from, Bytes to, bool reverse) noexcept {
    return checksum64(from, checksum64(to, reverse ? 1 : 0));
}

KVILT_DECL std::string make_page_token(Bytes last_key, std::uint64_t query) {
    std::string bytes;
    coding::append(bytes, checksum64(last_key, query));
    return to_base64(bytes.append(last_key));
}

KVILT_DECL std::optional<std::string> read_page_token(std::string_view token, std::uint64_t query) {
    std::optional<std::string> bytes = from_base64(token);
    if (!bytes || bytes->size() < sizeof(std::uint64_t)) return std::nullopt;
    const auto checksum = coding::load<std::uint64_t>(bytes->data());
    bytes->erase(0, sizeof checksum);
    if (checksum != checksum64(*bytes, query)) return std::nullopt;
    return bytes;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
