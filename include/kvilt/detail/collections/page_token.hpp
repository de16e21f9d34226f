// Says in a text where a page of a query ended, so that another process can go on there.
#pragma once

#include <kvilt/detail/core/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace kvilt::collections {

// The text of RFC 4648 for URLs and file names, without padding.
inline constexpr std::string_view base64_digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

inline std::string to_base64(Bytes bytes) {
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

inline std::optional<std::string> from_base64(std::string_view text) {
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

// `query` is a hash of all that the next page must have in common with this one. The token contains it together with
// the key of the last row, so that a token of another query is recognised. It is no secret, and no signature.
inline std::string make_page_token(Bytes last_key, std::uint64_t query) {
    std::string bytes;
    coding::append(bytes, checksum64(last_key, query));
    return to_base64(bytes.append(last_key));
}

// Returns the key of the last row, or nothing if the token is not of this query.
inline std::optional<std::string> read_page_token(std::string_view token, std::uint64_t query) {
    std::optional<std::string> bytes = from_base64(token);
    if (!bytes || bytes->size() < sizeof(std::uint64_t)) return std::nullopt;
    const auto checksum = coding::load<std::uint64_t>(bytes->data());
    bytes->erase(0, sizeof checksum);
    if (checksum != checksum64(*bytes, query)) return std::nullopt;
    return bytes;
}

} // namespace kvilt::collections
