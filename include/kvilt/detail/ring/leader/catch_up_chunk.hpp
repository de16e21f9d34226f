// Messages of follower catch-up. The coordinating operation fetches the missing writes from the leader and forwards
// them to the follower.
// docs/decisions/0011-apply-rafts-rules-to-the-replicas.md
#pragma once

#include <kvilt/detail/ring/leader/position.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Progress of a scan over a group's shards. `shard` is an index into the group; one past the last shard means that the
// scan is finished.
struct Cursor {
    std::uint32_t shard = 0;
    std::string key{};
    friend bool operator==(const Cursor&, const Cursor&) = default;

    KVILT_DECL void append_to(std::string& to) const;
    KVILT_DECL static Cursor decode(coding::Reader& from);
};

// A leader's reply to MessageKind::read_catch_up.
struct MissingWrites {
    bool whole = false;    // `cells` has all writes from the follower's position to `to`; otherwise request pages
    bool replaces = false; // the pages must also delete keys that the follower has and the leader lacks
    Position to{};         // the leader's position before the first page
    Bytes history{};       // the leader's term history up to `to`
    Cursor next{};         // for a page: where the next page starts
    Bytes cells{};

    // u8 flags | position | length-prefixed history | cursor | cells
    KVILT_DECL std::string encode() const;
    KVILT_DECL static std::optional<MissingWrites> decode(Bytes encoded);
};

// One catch-up step sent to a follower. A session is one paged catch-up, identified by a unique number. A follower
// accepts the pages of a session only in order.
struct CatchUpChunk {
    enum class Step : std::uint8_t {
        whole, // all writes from `from` to `to`, after which the follower is up to date
        begin, // starts a session for a follower at `from`. The follower is incomplete until the session ends. `to` and
               // `history` are the leader's
        page,  // the cells from `first` to `next`
        end,   // the writes that the leader accepted during the session; ends the session
    };
    Step step = Step::whole;
    bool replaces = false;
    bool incomplete = false;
    std::uint64_t session = 0;
    std::uint64_t after = 0; // the session that this one continues, or 0
    Position from{};
    Position to{};
    Cursor first{};
    Cursor next{};
    Bytes history{};

    // u8 step | u8 flags | u64 session | u64 after | position | position | cursor | cursor | length-prefixed history
    KVILT_DECL std::string encode() const;
    KVILT_DECL static std::optional<CatchUpChunk> decode(Bytes encoded);
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/leader/catch_up_chunk.ipp>
#endif
