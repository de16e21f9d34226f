// Says in a text where a page of a query ended, so that another process can go on there.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kvilt::collections {

// The encoding of RFC 4648 for URLs and file names, without padding.
KVILT_DECL std::string to_base64(Bytes bytes);

KVILT_DECL std::optional<std::string> from_base64(std::string_view text);

// Hashes all that the pages of one query have in common.
KVILT_DECL std::uint64_t hash_query(Bytes from, Bytes to, bool reverse) noexcept;

// `query` is a hash_query(). The token contains it together with the key of the last row, so that a token of another
// query is recognised. It is no secret, and no signature.
KVILT_DECL std::string make_page_token(Bytes last_key, std::uint64_t query);

// Returns the key of the last row, or nothing if the token is not of this query.
KVILT_DECL std::optional<std::string> read_page_token(std::string_view token, std::uint64_t query);

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/page_token.ipp>
#endif
