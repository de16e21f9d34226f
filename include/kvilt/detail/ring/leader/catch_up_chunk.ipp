// Definitions for catch_up_chunk.hpp.
#pragma once

#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL std::string CatchUpRequest::encode() const {
    std::string encoded;
    coding::append(encoded, token);
    encoded.push_back(static_cast<char>((has_more ? 1 : 0) | (wants_sync ? 2 : 0)));
    coding::append_length_prefixed(encoded, log_from);
    return encoded + wanted.to_list();
}

KVILT_DECL std::optional<CatchUpRequest> CatchUpRequest::decode(Bytes encoded) {
    coding::Reader reader(encoded);
    CatchUpRequest request{.token = reader.fixed<std::uint64_t>()};
    const auto flags = reader.fixed<std::uint8_t>();
    request.has_more = (flags & 1) != 0;
    request.wants_sync = (flags & 2) != 0;
    request.log_from = reader.length_prefixed();
    if (!reader.ok() || !request.wanted.add_list(reader.rest())) return std::nullopt;
    return request;
}

KVILT_DECL std::string CatchUpChunk::encode() const {
    std::string encoded(1, static_cast<char>(step));
    encoded.push_back(static_cast<char>((starts_copy ? 1 : 0) | (is_behind ? 2 : 0)));
    coding::append(encoded, token);
    from.append_to(encoded);
    to.append_to(encoded);
    coding::append(encoded, written_bytes);
    coding::append(encoded, cell_count);
    for (const Bytes text : {history, rest, logged, cells}) coding::append_length_prefixed(encoded, text);
    return encoded;
}

KVILT_DECL std::optional<CatchUpChunk> CatchUpChunk::decode(Bytes encoded) {
    coding::Reader reader(encoded);
    CatchUpChunk chunk{.step = static_cast<Step>(reader.fixed<std::uint8_t>())};
    const auto flags = reader.fixed<std::uint8_t>();
    chunk.starts_copy = (flags & 1) != 0;
    chunk.token = reader.fixed<std::uint64_t>();
    chunk.from = Position::decode(reader);
    chunk.to = Position::decode(reader);
    chunk.is_behind = (flags & 2) != 0;
    chunk.written_bytes = reader.fixed<std::uint64_t>();
    chunk.cell_count = reader.fixed<std::uint64_t>();
    for (Bytes* const text : {&chunk.history, &chunk.rest, &chunk.logged, &chunk.cells})
        *text = reader.length_prefixed();
    if (!reader.done() || chunk.step > Step::last) return std::nullopt;
    return chunk;
}

KVILT_DECL void Patch::append_item(std::string& items, Bytes key, const Cell& cell) {
    for (const Bytes text : {key, cell.stamp, cell.value}) coding::append_length_prefixed(items, text);
}

KVILT_DECL Result<void> Patch::add_items(Bytes items, const RangeSet& allowed, bool (*is_well_formed)(const Cell&)) {
    for (coding::Reader reader(items); !reader.rest().empty();) {
        const Bytes key = reader.length_prefixed(), stamp = reader.length_prefixed(), value = reader.length_prefixed();
        const bool is_range = stamp.empty() && !value.empty();
        if (!reader.ok() || !allowed.contains(key) || (is_range && value < key) ||
            !(stamp.empty() || is_well_formed({RecordKind::put, stamp, value})))
            return failure(Errc::corruption, "catch up", "a page is malformed");
        if (is_range) {
            cells.erase(cells.lower_bound(key), cells.lower_bound(value));
            ranges.add(key, value);
        } else {
            cells.insert_or_assign(cells.end(), std::string(key), Entry{std::string(stamp), std::string(value)});
        }
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
