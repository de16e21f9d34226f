// Encodes a subscriber's position in a change feed.
#pragma once

#include <kvilt/detail/engine/any_engines.hpp>

#include <algorithm>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// An encoded position is a version byte followed, for each shard, by u64 timeline | u64 last commit | u64 WAL position.
inline constexpr char position_version = 1;

inline std::string encode_positions(std::span<const engine::HistoryPosition> positions) {
    std::string text(1, position_version);
    for (const engine::HistoryPosition& one : positions)
        for (const std::uint64_t number : {one.timeline, one.seen, one.log.packed()}) coding::append(text, number);
    return text;
}
inline Result<std::vector<engine::HistoryPosition>> decode_positions(Bytes text, std::size_t shards) {
    if (text.size() != 1 + shards * 24 || text.front() != position_version)
        return failure(Errc::invalid_argument, "subscribe",
                       "the bytes are not a position in this store's change feed: pass the unchanged result of "
                       "position(), which is binary data");
    std::vector<engine::HistoryPosition> positions;
    for (const char* at = text.data() + 1; positions.size() < shards; at += 24)
        positions.push_back({coding::load<std::uint64_t>(at), coding::load<std::uint64_t>(at + 8),
                             LogPosition::unpack(coding::load<std::uint64_t>(at + 16))});
    return positions;
}

// Whether `other` is after the same commits as `position`, which the given timelines share. The two may still differ,
// because reopening a store changes the timelines and WAL positions.
inline bool is_same_state(Bytes other, Bytes position, std::span<const std::uint64_t> timelines) {
    const auto own = decode_positions(position, position.size() / 24);
    const auto others = decode_positions(other, position.size() / 24);
    const auto agree = [&](const engine::HistoryPosition& a, const engine::HistoryPosition& b) {
        return a.seen == b.seen && std::ranges::count(timelines, b.timeline) != 0;
    };
    return own && others && std::ranges::equal(*own, *others, agree);
}

} // namespace kvilt::inline KVILT_ABI::detail::shards
