// Encodes the position of a subscriber in a change feed.
#pragma once

#include <kvilt/detail/engine/read/commit_reader.hpp>

#include <span>
#include <string>
#include <vector>

namespace kvilt::cluster {

// A position as users keep it: a version, then for each shard u64 timeline | u64 last commit | u64 place in the log.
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
                       "these bytes are no position in the changes of a store with " + std::to_string(shards) +
                           " shards");
    std::vector<engine::HistoryPosition> positions;
    for (const char* at = text.data() + 1; positions.size() < shards; at += 24)
        positions.push_back({coding::load<std::uint64_t>(at), coding::load<std::uint64_t>(at + 8),
                             LogPosition::unpack(coding::load<std::uint64_t>(at + 16))});
    return positions;
}

} // namespace kvilt::cluster
