// Definitions for catch_up_chunk.hpp.
#pragma once

#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL void Cursor::append_to(std::string& to) const {
    coding::append(to, shard);
    coding::append_length_prefixed(to, key);
}

KVILT_DECL Cursor Cursor::decode(coding::Reader& from) {
    const auto shard = from.fixed<std::uint32_t>();
    return {shard, std::string(from.length_prefixed())};
}

KVILT_DECL std::string MissingWrites::encode() const {
    std::string encoded(1, static_cast<char>((whole ? 1 : 0) | (replaces ? 2 : 0)));
    to.append_to(encoded);
    coding::append_length_prefixed(encoded, history);
    next.append_to(encoded);
    encoded.append(cells);
    return encoded;
}

KVILT_DECL std::optional<MissingWrites> MissingWrites::decode(Bytes encoded) {
    coding::Reader reader(encoded);
    const auto flags = reader.fixed<std::uint8_t>();
    MissingWrites missing_writes{.whole = (flags & 1) != 0, .replaces = (flags & 2) != 0};
    missing_writes.to = Position::decode(reader);
    missing_writes.history = reader.length_prefixed();
    missing_writes.next = Cursor::decode(reader);
    missing_writes.cells = reader.rest();
    if (!reader.ok()) return std::nullopt;
    return missing_writes;
}

KVILT_DECL std::string CatchUpChunk::encode() const {
    std::string encoded(1, static_cast<char>(step));
    encoded.push_back(static_cast<char>((replaces ? 1 : 0) | (incomplete ? 2 : 0)));
    coding::append(encoded, session);
    coding::append(encoded, after);
    from.append_to(encoded);
    to.append_to(encoded);
    first.append_to(encoded);
    next.append_to(encoded);
    coding::append_length_prefixed(encoded, history);
    return encoded;
}

KVILT_DECL std::optional<CatchUpChunk> CatchUpChunk::decode(Bytes encoded) {
    coding::Reader reader(encoded);
    const auto step = reader.fixed<std::uint8_t>();
    const auto flags = reader.fixed<std::uint8_t>();
    CatchUpChunk chunk{.step = static_cast<Step>(step), .replaces = (flags & 1) != 0, .incomplete = (flags & 2) != 0};
    chunk.session = reader.fixed<std::uint64_t>();
    chunk.after = reader.fixed<std::uint64_t>();
    chunk.from = Position::decode(reader);
    chunk.to = Position::decode(reader);
    chunk.first = Cursor::decode(reader);
    chunk.next = Cursor::decode(reader);
    chunk.history = reader.length_prefixed();
    if (!reader.done() || step > static_cast<std::uint8_t>(Step::end)) return std::nullopt;
    return chunk;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
