// Errors returned by the built-in codecs. They are out of line to keep the formatting code out of every decode().
#pragma once

#include <kvilt/core/result.hpp>

#include <cstddef>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::codec {

// `size` is the length of the encoded key or value in bytes, and `shape` describes the requested type.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> malformed_key(std::size_t size);
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> malformed_value(std::size_t size, const std::string& shape);
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> schema_mismatch(const std::string& shape);

} // namespace kvilt::inline KVILT_ABI::detail::codec

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/codec/decode_failure.ipp>
#endif
