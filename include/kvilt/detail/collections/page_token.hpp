// Page tokens: strings that record where a page of query results ended, so that any process can continue from there.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Base64url (RFC 4648) without padding.
KVILT_DECL std::string to_base64(Bytes bytes);

KVILT_DECL std::optional<std::string> from_base64(std::string_view text);

// Hashes the parameters that all pages of one query share.
KVILT_DECL std::uint64_t hash_query(Bytes from, Bytes to, bool reverse) noexcept;

// `query` comes from hash_query(). The token holds the last key and a checksum seeded with `query`, so that a token
// from another query is detected. It is neither encrypted nor signed.
KVILT_DECL std::string make_page_token(Bytes last_key, std::uint64_t query);

// Returns the key of the last row, or std::nullopt if the token does not belong to this query.
KVILT_DECL std::optional<std::string> read_page_token(std::string_view token, std::uint64_t query);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/page_token.ipp>
#endif
