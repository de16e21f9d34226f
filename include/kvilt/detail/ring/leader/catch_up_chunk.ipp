// Definitions for catch_up_chunk.hpp.
#pragma once

#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>

namespace kvilt::cluster {

KVILT_DECL void Cursor::append_to(std::string& to) const {
    coding::append(to, shard);
    coding::append_length_prefixed(to, key);
}

KVILT_DECL Cursor Cursor::read(coding::Reader& from) {
    const auto shard = from.fixed<std::uint32_t>();
    return {shard, std::string(from.length_prefixed())};
}

KVILT_DECL std::string MissingWrites::text() const {
    std::string text(1, static_cast<char>((whole ? 1 : 0) | (replaces ? 2 : 0)));
    to.append_to(text);
    coding::append_length_prefixed(text, history);
    next.append_to(text);
    text.append(cells);
    return text;
}

KVILT_DECL std::optional<MissingWrites> MissingWrites::read(Bytes text) {
    coding::Reader reader(text);
    const auto flags = reader.fixed<std::uint8_t>();
    MissingWrites missing_writes{.whole = (flags & 1) != 0, .replaces = (flags & 2) != 0};
    missing_writes.to = Position::read(reader);
    missing_writes.history = reader.length_prefixed();
    missing_writes.next = Cursor::read(reader);
    missing_writes.cells = reader.rest();
    if (!reader.ok()) return std::nullopt;
    return missing_writes;
}

KVILT_DECL std::string CatchUpChunk::text() const {
    std::string text(1, static_cast<char>(step));
    text.push_back(static_cast<char>((replaces ? 1 : 0) | (incomplete ? 2 : 0)));
    coding::append(text, session);
    coding::append(text, after);
    from.append_to(text);
    to.append_to(text);
    first.append_to(text);
    next.append_to(text);
    coding::append_length_prefixed(text, history);
    return text;
}

KVILT_DECL std::optional<CatchUpChunk> CatchUpChunk::read(Bytes text) {
    coding::Reader reader(text);
    CatchUpChunk chunk;
    const auto step = reader.fixed<std::uint8_t>();
    chunk.step = static_cast<Step>(step);
    const auto flags = reader.fixed<std::uint8_t>();
    chunk.replaces = (flags & 1) != 0;
    chunk.incomplete = (flags & 2) != 0;
    chunk.session = reader.fixed<std::uint64_t>();
    chunk.after = reader.fixed<std::uint64_t>();
    chunk.from = Position::read(reader);
    chunk.to = Position::read(reader);
    chunk.first = Cursor::read(reader);
    chunk.next = Cursor::read(reader);
    chunk.history = reader.length_prefixed();
    if (!reader.done() || step > static_cast<std::uint8_t>(Step::end)) return std::nullopt;
    return chunk;
}

} // namespace kvilt::cluster
