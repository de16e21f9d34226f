// The leader's side of a catch-up: answers one request.
// docs/decisions/0117-recover-followers-from-a-key-log.md
#pragma once

#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>
#include <kvilt/detail/ring/leader/key_log.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Needs no snapshot. A cell may be newer than the log entry that named its key, but then a later entry names it again.
// Each chunk of a copy also follows the log, so the log has to outlast one page, and not the whole copy.
template <class P>
class CatchUpSource {
public:
    // `own` has the stored keys of the group.
    CatchUpSource(const ReplicaStore<P>& store, const RangeSet& own, CatchUpRequest request)
        : store_(store), own_(own), rest_(std::move(request)) {}

    // Adds the keys of the next entries to those that are wanted. The group must stay at `position` meanwhile.
    Result<void> read_log(const KeyLog<P>& log, Position position, std::size_t bytes_max) {
        if (!log.has_all_from(rest_.log_from)) {
            rest_ = {.token = rest_.token, .log_from = log_entry_after(position.sequence), .wanted = {.ranges = own_}};
            chunk_.starts_copy = true;
        }
        is_at_end_of_log_ = false;
        chunk_.written_bytes = log.written_bytes();
        if (rest_.has_more || !rest_.wanted.keys.empty()) return {};
        const std::size_t known = logged_.size();
        KVILT_TRY_ASSIGN(is_at_end, log.read(rest_.log_from, position.sequence, bytes_max, logged_));
        is_at_end_of_log_ = is_at_end;
        return rest_.wanted.add_list(Bytes(logged_).substr(known));
    }

    // Reads about `bytes_max` bytes of single keys, and as many of ranges, so that neither starves the other. Writes
    // may run meanwhile.
    Result<void> read_cells(std::size_t bytes_max) {
        auto& [keys, ranges] = rest_.wanted;
        ranges = ranges.within(own_); // the logs may name keys that have split off since
        for (const std::size_t end = cells_.size() + bytes_max; !keys.empty() && cells_.size() < end;) {
            const std::string key = std::move(keys.extract(keys.begin()).value());
            if (!own_.contains(key) || ranges.contains(key)) continue;
            bool is_added = false;
            KVILT_TRY(store_.read_stored(key, [&](const Cell& cell) { is_added = add(cells_, key, cell); }));
            if (!is_added) Patch::append_item(cells_, key, {}), ++chunk_.cell_count;
        }
        chunk_.is_behind = !is_at_end_of_log_ || !keys.empty();
        for (std::size_t bytes = 0; !ranges.empty() && bytes < bytes_max;) {
            const auto [from, to] = ranges.take_first();
            std::string page;
            const auto visit = [&](Bytes key, const Cell& cell) { return add(page, key, cell), true; };
            KVILT_TRY_ASSIGN(end, store_.walk_page({from, to}, bytes_max - bytes, page, visit));
            ranges.add(end, to);
            Patch::append_item(cells_, from, {.value = end});
            cells_ += page;
            bytes += page.size();
        }
        return {};
    }

    bool is_at_end_of_log() const noexcept { return is_at_end_of_log_; }
    // Whether the follower will have all writes up to the position of the last read_log().
    bool is_finished() const noexcept { return is_at_end_of_log_ && rest_.wanted.empty(); }

    // If is_finished(), the group must not have changed since the last read_log().
    std::string encode(Position from, const GroupState<P>& state) const {
        const std::string history = is_finished() ? state.history().encode() : std::string(), rest = rest_.encode();
        CatchUpChunk chunk = chunk_;
        chunk.step = is_finished() ? CatchUpChunk::Step::last : CatchUpChunk::Step::page;
        chunk.token = rest_.token;
        chunk.from = from, chunk.to = state.position();
        chunk.history = history, chunk.rest = rest, chunk.logged = logged_, chunk.cells = cells_;
        return chunk.encode();
    }

private:
    // Returns false for a tombstone, which releases before 0.29 have stored as cells.
    bool add(std::string& items, Bytes key, const Cell& cell) {
        if (P::Conflict::values(cell) == 0) return false;
        Patch::append_item(items, key, cell);
        ++chunk_.cell_count;
        return true;
    }

    const ReplicaStore<P>& store_;
    const RangeSet& own_;
    CatchUpRequest rest_;
    CatchUpChunk chunk_{};
    std::string logged_{}, cells_{};
    bool is_at_end_of_log_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
