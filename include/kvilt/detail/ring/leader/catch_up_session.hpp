// The follower's side of a catch-up: makes the requests, and applies the chunks.
// docs/decisions/0117-recover-followers-from-a-key-log.md
#pragma once

#include <kvilt/detail/ring/leader/catch_up_chunk.hpp>
#include <kvilt/detail/ring/leader/key_log.hpp>
#include <kvilt/detail/ring/leader/undo_log.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Any operation can continue a session. It is valid for one term, while nothing else changes the group, and until an
// error.
//
// 1. Chunks are buffered, so that a short catch-up is one atomic write.
// 2. Otherwise the node is incomplete from its first write on, and saves the cells that it replaces in the undo log.
//    It leaves long runs of erased keys to the last write, which is atomic and needs no undo records.
// 3. A key is in the key log before its cell changes, so the next session need not start a copy.
// 4. Each page begins by recording the leader's position and the request that was open before it. A later session can
//    resume there if its leader has that position, since no cell can then have come from an undone write.
// 5. A node may lag by more than its disk holds. So a catch-up that may use the reserve still leaves the room that
//    reclaiming space needs, unless it is short. The node could otherwise neither store erases nor restart.
//
// Not thread-safe.
template <class P>
class CatchUpSession {
public:
    struct Group {
        ReplicaStore<P>& store;
        GroupState<P>& state;
        KeyLog<P>& log;
        const RangeSet& own; // the stored keys of the group
        std::size_t page_bytes;
        NodeId leader;
        std::size_t groups; // that the node replicates
    };
    static constexpr std::size_t buffered_pages = 16;
    static constexpr std::size_t log_share = 16; // keys fill this share of a page, since each may take a random read

    // `common` is the last position that the node shares with its leader, if that is known. `seed` must be unique.
    //
    // With `frees_space`, the node gives up its undo log. It also continues if it has no room for values, because only
    // the erases that it has missed can make room.
    CatchUpSession(const Group& group, std::optional<Position> common, std::uint64_t seed, bool frees_space)
        : group_(group), common_(common), request_{.token = seed, .wants_sync = frees_space},
          frees_space_(frees_space) {
        if (!common || *common == Position() || !log_.has_all_from(log_entry_after(common->sequence))) return;
        own_log_from_ = any_log_from_ = request_.log_from = log_entry_after(common->sequence);
        request_.has_more = *common != state_.position() || state_.incomplete();
    }

    const CatchUpRequest& request() const noexcept { return request_; }
    std::optional<Position> common() const noexcept { return common_; }
    bool frees_space() const noexcept { return frees_space_; }
    bool has_skipped_values() const noexcept { return no_room_.has_value(); } // if so, the session never ends
    const Error& no_room() const noexcept { return *no_room_; }
    // Whether a new session may find room for the values that this one has skipped.
    bool should_restart() const noexcept {
        return no_room_ && (!group_.store.engine().rejects_puts() || (may_use_reserve() && !has_tried_reserve_));
    }

    // Continues an interrupted session if rule 4 allows it. Call it first.
    Result<void> resume(const TermHistory& leaders_history, Position leaders_position) {
        const auto point = state_.resume_point(); // g++ 12 would take a moved string for uninitialized
        KVILT_TRY(point);
        coding::Reader reader(*point);
        const Position seen = Position::decode(reader);
        const Bytes progress = reader.rest();
        const NodeId leader{reader.fixed<std::uint32_t>()};
        const Bytes any_log_from = reader.length_prefixed();
        auto request = CatchUpRequest::decode(reader.rest());
        if (!reader.ok() || !request || !state_.incomplete() || !leaders_history.contains(seen, leaders_position))
            return {};
        progress_ = progress;
        any_log_from_ = any_log_from;
        request_ = {request_.token, leader == group_.leader ? request->log_from : any_log_from_,
                    std::move(request->wanted)};
        drops_log_ = state_.log_floor() == state_.no_log;
        return {};
    }

    // Call at the start, and after each chunk.
    Result<void> prepare_request() {
        request_.token = mix(request_.token, 1) | 1;
        if (!request_.has_more || !request_.wanted.empty()) return {};
        std::string keys;
        KVILT_TRY_ASSIGN(is_at_end, log_.read(own_log_from_, log_.no_end, group_.page_bytes / log_share, keys));
        request_.has_more = !is_at_end;
        // An entry from an earlier catch-up may also stand for writes that are not undone.
        if (!keys.empty()) logged_.emplace_back(common_->sequence, keys);
        return request_.wanted.add_list(keys);
    }

    // Returns whether the node has reached the leader's position.
    Result<bool> apply(const CatchUpChunk& chunk) {
        TermHistory history;
        auto rest = CatchUpRequest::decode(chunk.rest);
        if (!rest || !history.decode(chunk.history))
            return failure(Errc::corruption, "catch up", "a page is malformed");
        KVILT_TRY(
            patch_.add_items(chunk.cells, group_.own, [](const Cell& cell) { return P::Conflict::well_formed(cell); }));
        request_ = std::move(*rest);
        drops_log_ = drops_log_ || chunk.starts_copy;
        if (chunk.starts_copy) progress_.clear();
        if (!chunk.is_behind) any_log_from_ = request_.log_from;
        if (!chunk.logged.empty() && !drops_log_)
            logged_.emplace_back(std::min(log_.sequence_of(request_.log_from), chunk.to.sequence), chunk.logged);
        bytes_ += chunk.cells.size() + chunk.logged.size() / 2;
        received_bytes_ += chunk.cells.size();
        const bool is_last = chunk.step == CatchUpChunk::Step::last;
        const bool keeps = is_last ? !state_.incomplete() || needs_undo()
                                   : !state_.incomplete() && bytes_ < buffered_pages * group_.page_bytes && !drops_log_;
        if (!keeps || frees_space_) KVILT_TRY(write_page(chunk.to));
        if (!is_last || !request_.wanted.empty() || no_room_) return false;
        KVILT_TRY(write_last(chunk.to, history));
        return true;
    }

private:
    static constexpr std::size_t long_run_keys = 64, deferred_runs_max = 64, page_erases_max = 8'192;

    static bool may_use_reserve() noexcept { return engine::ReserveScope::current() != engine::ReserveScope::none; }

    // The part of the reserve that rule 5 grants to `records`, which take space in the WAL and in an SSTable.
    engine::ReserveScope::Use reserve_for([[maybe_unused]] const EngineBatch& records) const {
        if constexpr (P::tables && P::durable) {
            auto& storage = group_.store.engine();
            if (may_use_reserve() && received_bytes_ * group_.groups > 64_KiB &&
                storage.disk().free_bytes().value_or(~std::size_t{0}) <
                    storage.room_to_reclaim() + 2 * records.bytes().size())
                return engine::ReserveScope::none;
        }
        return engine::ReserveScope::current();
    }

    // A node that had no writes needs no undo records, and a torn one has lost them.
    bool needs_undo() const noexcept { return state_.fallback() && state_.fallback()->position != Position(); }

    Result<void> write_last(Position to, const TermHistory& history) {
        EngineBatch records;
        for (const auto& [from, end] : deferred_) records.remove_range(from, end);
        for (const auto& [from, end] : patch_.ranges) {
            if (deferred_.overlaps(from, end)) {
                records.remove_range(from, end);
                continue;
            }
            std::size_t erases_left = long_run_keys;
            KVILT_TRY_ASSIGN(stop, compare(from, end, erases_left));
            if (stop < end) records.remove_range(stop, end);
        }
        for (const auto& [key, entry] : patch_.cells)
            entry.is_absent() ? records.remove(key) : records.add(key, entry.cell());
        add_log_entries(records);
        const engine::ReserveScope reserve(reserve_for(records));
        return state_.advance_to(records, to, false, history);
    }

    Result<void> write_page(Position leaders_position) {
        if (!std::exchange(has_written_, true)) KVILT_TRY(become_incomplete());
        drops_log_ = drops_log_ || (no_room_ && log_.exceeds_minimum()); // an incomplete node cannot truncate it
        if (drops_log_ && state_.log_floor() != state_.no_log) KVILT_TRY(log_.clear());
        EngineBatch records;
        state_.add_resume_point(records, leaders_position.encode() + progress_);
        add_log_entries(records);
        for (const auto& [from, to] : std::exchange(deferred_, {})) { // a run that has new keys must be read again
            const auto first = patch_.cells.lower_bound(from);
            const bool has_changed =
                (first != patch_.cells.end() && first->first < to) || patch_.ranges.overlaps(from, to);
            (has_changed ? request_.wanted.ranges : deferred_).add(from, to);
        }
        std::size_t erases_left = page_erases_max;
        for (const auto& [from, to] : patch_.ranges) KVILT_TRY(find_erased(records, from, to, erases_left));
        KVILT_TRY(write_cells(records, /*are_absent=*/true));
        if (!no_room_)
            if (auto written = write_cells(records, false); !written) {
                if (!frees_space_ || written.error() != Errc::full) return written;
                no_room_ = written.error();
                has_tried_reserve_ = may_use_reserve();
                KVILT_TRY(state_.reload_after_failure());
            }
        if (no_room_) KVILT_TRY(drop_larger_values());
        patch_ = {};
        if (!request_.has_more && !frees_space_) note_progress();
        return {};
    }

    // u32 leader | length-prefixed any_log_from_ | request
    void note_progress() {
        progress_.clear();
        coding::append(progress_, group_.leader.number);
        coding::append_length_prefixed(progress_, any_log_from_);
        progress_ += request_.encode();
        for (const auto& [from, to] : deferred_) append_to_key_list(progress_, from, to);
    }

    // For a node without room, which receives these keys again in its next session.
    Result<void> drop_larger_values() {
        EngineBatch records;
        for (const auto& item : patch_.cells)
            KVILT_TRY(group_.store.read_stored(item.first, [&](const Cell& cell) {
                if (cell.value.size() > item.second.value.size()) records.remove(item.first);
            }));
        return flush(records);
    }

    Result<void> become_incomplete() {
        if (!state_.incomplete()) KVILT_TRY(undo_.clear());
        KVILT_TRY(state_.begin_catch_up(common_.value_or(state_.position())));
        if (!frees_space_) return {};
        if (needs_undo()) KVILT_TRY(state_.give_up_fallback());
        return undo_.clear();
    }

    void add_log_entries(EngineBatch& records) {
        if (drops_log_) state_.forget_log();
        for (const auto& [sequence, keys] : std::exchange(logged_, {})) {
            log_.add(records, sequence, keys, true);
            log_.count(keys.size(), std::exchange(bytes_, 0));
        }
    }

    // Compares the node's cells in a range of the patch with the leader's. Drops those that it has from the patch, and
    // adds those that it must erase. Stops inside a long run of the latter, or once there are `erases_left` of them,
    // and returns the first key that it has not compared.
    Result<std::string> compare(const std::string& from, const std::string& to, std::size_t& erases_left) {
        std::string stop = to;
        std::size_t run = 0;
        KVILT_TRY(group_.store.walk_stored({from, to}, [&](Bytes key, const Cell& cell) {
            if (const auto found = patch_.cells.find(key); found != patch_.cells.end()) {
                if (found->second.stamp == cell.stamp && found->second.value == cell.value) patch_.cells.erase(found);
                return run = 0, true;
            }
            if (erases_left == 0 || ++run > long_run_keys) return stop = key, false;
            patch_.cells.try_emplace(std::string(key));
            return --erases_left, true;
        }));
        return stop;
    }

    // Asks again for the part of the range that `erases_left` does not reach, which keeps each step short.
    Result<void> find_erased(EngineBatch& records, std::string from, const std::string& to, std::size_t& erases_left) {
        while (from < to && erases_left != 0) {
            KVILT_TRY_ASSIGN(stop, compare(from, to, erases_left));
            from = stop;
            if (stop == to || erases_left == 0 || (needs_undo() && deferred_.size() >= deferred_runs_max)) continue;
            const auto next = patch_.cells.lower_bound(stop);
            from = next == patch_.cells.end() ? to : std::min(to, next->first);
            if (needs_undo())
                deferred_.add(stop, from);
            else
                KVILT_TRY(group_.store.add_erase(records, {stop, from}));
        }
        patch_.cells.erase(patch_.cells.lower_bound(from), patch_.cells.lower_bound(to));
        request_.wanted.ranges.add(from, to);
        return {};
    }

    // An incomplete node needs no atomicity, so it writes small batches. One that cannot read an old cell is torn from
    // then on, but can still catch up.
    Result<void> write_cells(EngineBatch& records, bool are_absent) {
        for (const auto& [key, entry] : patch_.cells) {
            if (entry.is_absent() != are_absent) continue;
            const Result<bool> differs = needs_undo() ? undo_.save(records, key, entry.cell()) : Result<bool>(true);
            if (!differs.value_or(true)) continue;
            if (!differs.ok() && differs.error() != Errc::corruption) return std::unexpected(differs.error());
            if (!differs.ok()) KVILT_TRY(state_.give_up_fallback());
            are_absent ? records.remove(key) : records.add(key, entry.cell());
            if (records.bytes().size() >= (P::tables ? 64_KiB : 8_KiB)) KVILT_TRY(flush(records));
        }
        return flush(records);
    }

    Result<void> flush(EngineBatch& records) {
        const engine::ReserveScope reserve(reserve_for(records));
        if (records.count() != 0) KVILT_TRY(state_.advance_to(records, state_.position(), true));
        records = {};
        return {};
    }

    Group group_;
    GroupState<P>& state_ = group_.state;
    KeyLog<P>& log_ = group_.log;
    UndoLog<P> undo_{group_.store, group_.own};
    std::optional<Position> common_;
    CatchUpRequest request_;
    std::string own_log_from_{};
    // Nodes group writes into entries differently, so only the end of a log is a point in the others too.
    std::string any_log_from_{};
    std::string progress_{};                                      // see rule 4
    Patch patch_{};                                               // received, but not written yet
    std::vector<std::pair<std::uint64_t, std::string>> logged_{}; // likewise, entries for the key log
    std::size_t bytes_ = 0;                                       // of both
    RangeSet deferred_{};                                         // see rule 2
    std::uint64_t received_bytes_ = 0;                            // see rule 5
    std::optional<Error> no_room_{};
    bool frees_space_, drops_log_ = false, has_written_ = false, has_tried_reserve_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
