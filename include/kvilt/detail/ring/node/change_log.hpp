// The keys that a node of a leaderless ring has changed since it last agreed with each of its peers.
// docs/decisions/0121-log-and-index-the-keys-of-leaderless-rings.md
#pragma once

#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <map>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Part of the on-disk format.
struct PeerMark {
    std::uint64_t peer = 0, token = 0;
    Sequence position = 0;
};

// An entry names a key and the digest of its new cell, and its position is a sequence number of the engine.
//
// 1. If two nodes have marks with the same token for each other, each has all shared cells that the other had at the
//    position of its mark. A mark follows those cells in the WAL, so no power loss or old copy can make this untrue.
// 2. While the node has marks, the frame of each changed cell also holds an entry or, if the log is full, the record
//    `unlogged`, which voids all marks at earlier positions.
// 3. Entries are erased only after the marks before them.
//
// add() runs under the engine's writer lock. All other functions require the ring's operator_mutex().
class ChangeLog {
public:
    struct Change {
        std::uint64_t digest = 0; // the latest
        bool was_purged = false;
        bool operator==(const Change&) const = default;
    };
    using Digests = std::map<std::string, Change>;
    static constexpr std::uint64_t purged = 0; // in place of a digest

    explicit ChangeLog(NodeMetadata& metadata) : metadata_(metadata) {}

    Result<void> open() {
        KVILT_TRY_ASSIGN(marks, metadata_.read_text("marks"));
        KVILT_TRY_ASSIGN(unlogged, metadata_.read("unlogged"));
        for (const PeerMark& mark : payload::decode_numbers<PeerMark>(marks))
            if (mark.position >= unlogged) marks_.push_back(mark);
        is_on_.store(!marks_.empty());
        if (is_on()) measure();
        return {};
    }

    bool is_on() const noexcept { return is_on_.load(); }
    // Calls put() with the record that belongs in the frame of the cell.
    void add(Bytes key, std::uint64_t digest, detail::FunctionRef<void(Bytes, const Cell&)> put) {
        const Sequence position = metadata_.writes() + 1;
        if (bytes_.fetch_add(key.size() + entry_bytes) > (is_extended_.load() ? 16 : 4) * retained_bytes_max_.load())
            void_marks();
        const bool is_full = is_void_.load();
        entry_.clear();
        coding::append(entry_, is_full ? position : digest);
        if (!is_full) entry_.append(key);
        put(is_full ? StoredKey::own("unlogged") : StoredKey::change(position), {.value = entry_});
    }

    // Reads the next entries after `position` and up to `end`, and advances `position`. A node that has caught up has
    // its entries in another order than its peers, and they cancel out only within one call. So this reads as much as
    // the log retains, up to a limit on memory.
    Result<Digests> read(Sequence& position, Sequence end) const {
        const std::uint64_t read_bytes = std::clamp<std::uint64_t>(2 * retained_bytes_max_.load(), 4_MiB, 32_MiB);
        Digests digests;
        std::size_t bytes = 0;
        if (position >= end) return digests;
        const auto scanned = metadata_.engine().scan(entries(position, end), [&](const Record& record) -> Result<void> {
            const Bytes entry = record.cell.value;
            if (entry.size() < 8) return failure(Errc::corruption, "read change log", "an entry is malformed");
            Change& change = digests[std::string(entry.substr(8))];
            change.digest = coding::load<std::uint64_t>(entry.data());
            change.was_purged |= change.digest == purged;
            position = StoredKey::number_of(record.key);
            return (bytes += entry.size() + entry_bytes) < read_bytes ? Result<void>() : std::unexpected(Error());
        });
        if (bytes >= read_bytes) return digests;
        KVILT_TRY(scanned);
        position = end;
        return digests;
    }

    // ---- Marks

    // The oldest come first.
    std::span<const PeerMark> marks() const noexcept { return {marks_.data(), is_void_.load() ? 0 : marks_.size()}; }
    bool needs_mark() const noexcept { return bytes_.load() >= marked_bytes_ + 1_MiB; }
    bool is_far_behind(const PeerMark& mark) const {
        return size_of(entries(mark.position)) > retained_bytes_max_.load();
    }
    // Whether the log is useless, or takes enough of a full disk to be worth a comparison of Merkle trees.
    bool must_give_way() const noexcept {
        return is_void_.load() || (metadata_.engine().rejects_puts() && bytes_.load() > retained_bytes_max_.load() / 2);
    }
    // Lets the log grow to a quarter of the data until it has been trimmed, because a copy will depend on it.
    void extend() noexcept { is_extended_.store(true); }
    void void_marks() noexcept { is_void_.store(true); }

    // Returns the position for new marks. Only a request that is already in flight may fail to be logged after it.
    Result<Sequence> begin_marks() {
        if (is_void_.load()) KVILT_TRY(clear());
        if (!is_on()) measure();
        is_on_.store(true);
        return metadata_.writes();
    }
    Result<void> add_marks(const std::vector<PeerMark>& marks) {
        marks_.insert(marks_.end(), marks.begin(), marks.end());
        return metadata_.write_own("marks", payload::encode_numbers(marks_));
    }
    // Also erases the entries that no mark needs.
    Result<void> drop_marks(detail::FunctionRef<bool(const PeerMark&)> is_dropped) {
        std::vector<PeerMark> kept = marks_;
        std::erase_if(kept, is_dropped);
        if (kept.size() != marks_.size()) KVILT_TRY(metadata_.write_own("marks", payload::encode_numbers(kept)));
        marks_ = std::move(kept);
        measure();
        if (bytes_.load() <= retained_bytes_max_.load()) is_extended_.store(false);
        const Sequence needed = marks_.empty() ? metadata_.writes() : marks_.front().position;
        const engine::ReserveScope reserve;
        if (size_of(entries(erased_, needed)) >= (marks_.empty() ? 16_KiB : 512_KiB) &&
            metadata_.engine().erase(entries(erased_, needed)))
            erased_ = needed;
        return {};
    }
    // Stops logging until the next begin_marks().
    Result<void> clear() {
        if (is_on()) KVILT_TRY(drop_marks([](const PeerMark&) { return true; }));
        is_on_.store(false);
        is_void_.store(false);
        return {};
    }

private:
    static constexpr std::size_t entry_bytes = 40; // without the key

    static Range entries(Sequence after, Sequence last = ~Sequence{0} - 1) {
        return {std::string(StoredKey::change(after + 1)), std::string(StoredKey::change(last + 1))};
    }
    std::uint64_t size_of(const Range& range) const { return metadata_.engine().approximate_size(range); }

    // Beyond a 64th of the data, looking up the keys would cost more than rebuilding the Merkle trees.
    void measure() {
        retained_bytes_max_.store(std::max<std::uint64_t>(size_of(prefix(StoredKey::all_data())) / 64, 2_MiB));
        marked_bytes_ = marks_.empty() ? 0 : size_of(entries(marks_.front().position, marks_.back().position));
        bytes_.store(marks_.empty() ? 0 : marked_bytes_ + size_of(entries(marks_.back().position)));
    }

    NodeMetadata& metadata_;
    std::vector<PeerMark> marks_{};
    Sequence erased_ = 0;
    std::uint64_t marked_bytes_ = 0; // the part of bytes_ that precedes the newest mark
    std::atomic<std::uint64_t> bytes_{0}, retained_bytes_max_{0};
    std::atomic<bool> is_on_{false}, is_void_{false}, is_extended_{false};
    std::string entry_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
