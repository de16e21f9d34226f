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

    void append_to(std::string& to) const {
        coding::append(to, shard);
        coding::append_length_prefixed(to, key);
    }
    static Cursor read(coding::Reader& from) {
        const auto shard = from.fixed<std::uint32_t>();
        return {shard, std::string(from.length_prefixed())};
    }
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
    std::string text() const {
        std::string text(1, static_cast<char>((whole ? 1 : 0) | (replaces ? 2 : 0)));
        to.append_to(text);
        coding::append_length_prefixed(text, history);
        next.append_to(text);
        text.append(cells);
        return text;
    }
    static std::optional<MissingWrites> read(Bytes text) {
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
    std::string text() const {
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
    static std::optional<CatchUpChunk> read(Bytes text) {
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
};

} // namespace kvilt::cluster
