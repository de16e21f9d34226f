// Messages of follower catch-up, which the coordinating operation relays between the follower and its leader.
// docs/decisions/0117-recover-followers-from-a-key-log.md
#pragma once

#include <kvilt/detail/ring/leader/key_set.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A follower's next request. It has the leader's cell for every key that is neither in `wanted` nor in the leader's
// key log from `log_from` on, unless `has_more` is set.
struct CatchUpRequest {
    std::uint64_t token = 0; // identifies this request, so that the follower takes one answer only
    std::string log_from{};  // the name of an entry. If the leader lacks it, or it is empty, the leader starts a copy
    KeySet wanted{};
    bool has_more = false;   // the follower is still listing the keys of its own diverged writes
    bool wants_sync = false; // the leader must make its position durable before it answers

    // u64 token | u8 flags | length-prefixed log_from | key list
    KVILT_DECL std::string encode() const;
    KVILT_DECL static std::optional<CatchUpRequest> decode(Bytes encoded);
};

// The leader's answer to a request, or to the mere status of a follower. Its views point into the encoded chunk.
struct CatchUpChunk {
    enum class Step : std::uint8_t {
        offer, // has no cells: the follower lacks too much for one message, or has diverged, and must make requests
        page,
        last, // takes the follower to `to`
    };
    Step step = Step::offer;
    bool starts_copy = false; // the leader has replaced the wanted keys with all keys of the group
    std::uint64_t token = 0;  // of the request, or 0 if the chunk is for a follower at `from`
    Position from{};
    Position to{};                   // the leader's position
    bool is_behind = false;          // the chunk does not reach the end of the leader's log
    std::uint64_t written_bytes = 0; // see KeyLog
    std::uint64_t cell_count = 0;
    Bytes history{}; // the leader's term history, except in a page
    Bytes rest{};    // the request, less what this chunk answers
    Bytes logged{};  // the key list that the leader has read from its log
    Bytes cells{};   // see Patch

    // u8 step | u8 flags | u64 token | 2 positions | u64 written_bytes | u64 cell_count | 4 length-prefixed strings
    KVILT_DECL std::string encode() const;
    KVILT_DECL static std::optional<CatchUpChunk> decode(Bytes encoded);
};

// The leader's cells for some stored keys and ranges. A key in `ranges` that is not in `cells` has no cell.
struct Patch {
    struct Entry {
        std::string stamp{}, value{};
        bool is_absent() const noexcept { return stamp.empty(); }
        Cell cell() const noexcept { return {RecordKind::put, stamp, value}; }
    };
    std::map<std::string, Entry, std::less<>> cells{};
    RangeSet ranges{};

    // Encodes an item as three length-prefixed strings: key, stamp and value. An item without a stamp says that the key
    // is absent or, if it has a value, that all keys from there to that value are. Later items override earlier ones.
    KVILT_DECL static void append_item(std::string& items, Bytes key, const Cell& cell);
    // Errc::corruption: the items are malformed, or have keys outside `allowed`.
    KVILT_DECL Result<void> add_items(Bytes items, const RangeSet& allowed, bool (*is_well_formed)(const Cell&));
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/leader/catch_up_chunk.ipp>
#endif
