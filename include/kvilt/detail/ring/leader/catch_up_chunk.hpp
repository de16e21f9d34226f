// The data by which a follower catches up. The operation that coordinates it asks the leader for missing writes and
// sends them to the follower.
// docs/decisions/0011-leader-and-followers.md
#pragma once

#include <kvilt/detail/ring/leader/position.hpp>

#include <optional>
#include <string>

namespace kvilt::cluster {

// How far a scan over the shards of a group has come. The shards are numbered from 0; the scan has ended behind the
// last one.
struct Cursor {
    std::uint32_t shard = 0;
    std::string key{};
    friend bool operator==(const Cursor&, const Cursor&) = default;

    KVILT_DECL void append_to(std::string& to) const;
    KVILT_DECL static Cursor read(coding::Reader& from);
};

// A leader's reply to MessageKind::read_catch_up.
struct MissingWrites {
    bool whole = false;    // `cells` has all writes from the follower's position to `to`; else ask for pages
    bool replaces = false; // the pages must also remove what the follower has and the leader does not have
    Position to{};         // the leader's position before the first page
    Bytes history{};       // the leader's history up to `to`
    Cursor next{};         // of a page: where the next one begins
    Bytes cells{};

    // u8 flags | position | sized history | cursor | cells
    KVILT_DECL std::string text() const;
    KVILT_DECL static std::optional<MissingWrites> read(Bytes text);
};

// What a follower gets. A session is one run of catching up by pages, and its number is unique. A follower takes the
// pages of a session only in their order.
struct CatchUpChunk {
    enum class Step : std::uint8_t {
        whole, // all writes from `from` to `to`, after which the follower is up to date
        begin, // begins a session for a follower at `from`. The follower is incomplete until the session ends. `to` and
               // `history` are the leader's
        page,  // the cells from `first` to `next`
        end,   // the writes that the leader took during the session; ends it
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

    // u8 step | u8 flags | u64 session | u64 after | position | position | cursor | cursor | sized history
    KVILT_DECL std::string text() const;
    KVILT_DECL static std::optional<CatchUpChunk> read(Bytes text);
};

} // namespace kvilt::cluster

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/leader/catch_up_chunk.ipp>
#endif
