// Formats the errors of the built-in codecs.
#pragma once

#include <kvilt/detail/codec/decode_failure.hpp>

namespace kvilt::inline KVILT_ABI::detail::codec {

KVILT_DECL std::unexpected<Error> malformed_key(std::size_t size) {
    return failure(Errc::incompatible, "decode key",
                   std::to_string(size) +
                       " bytes are not a valid key of the requested type: read the key with the type that wrote it");
}

KVILT_DECL std::unexpected<Error> malformed_value(std::size_t size, const std::string& shape) {
    return failure(Errc::corruption, "decode value",
                   std::to_string(size) + " bytes are not a valid value of type " + shape);
}

KVILT_DECL std::unexpected<Error> schema_mismatch(const std::string& shape) {
    return failure(Errc::incompatible, "decode value",
                   "the stored value is not of type " + shape +
                       ": read it with the type that wrote it, or, if it is in a map or table, reopen the collection");
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
