// Log cleaning: garbage collection for log-only stores, which keeps the log and index below twice the size of the live
// data. The cleaner takes the oldest segment (the victim), copies its live records to the active segment, and frees it.
// Writers do this work incrementally, in proportion to the bytes that they append.
//
// 1. Segments are cleaned oldest first, so a tombstone is never freed before a version that it hides. CleaningOrder
//    describes the one exception, and why it is safe.
// 2. A key's record is copied only if the index points to it. The copy keeps the original sequence number, so copying
//    is invisible to readers, transactions and change feeds.
// 3. In a durable log, each frame is verified before it is scanned. Otherwise a corrupt record could be copied under a
//    fresh checksum, or a live record with a corrupt key could be mistaken for garbage.
// 4. A durable segment is freed in three steps: the copies are synced, the manifest records the segment as free, and
//    the last reader finishes. A crash at any point leaves at least one durable copy of each record.
// 5. A put never uses the reserved disk space, so the cleaner has room to copy a segment even on a full device.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/gc/cleaning_order.hpp>
#include <kvilt/detail/engine/gc/cleaning_sizes.hpp>
#include <kvilt/detail/engine/gc/evictor.hpp>
#include <kvilt/detail/engine/gc/range_sweeper.hpp>
#include <kvilt/detail/engine/read/interleaved_lookup.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/engine/write/version_chains.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

#include <algorithm>
#include <array>
#include <new>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// LSM stores do not need a cleaner, because a flush frees their segments.
template <class P>
class Cleaner {
public:
    Cleaner(State<P>&, VersionChains<P>&) {}
};

// A cache evicts records instead of keeping all of them.
template <class P>
    requires(!P::tables && P::evicting)
class Cleaner<P> : public Evictor<P> {
public:
    using Evictor<P>::Evictor;
};

template <class P>
    requires(!P::tables && !P::evicting)
class Cleaner<P> {
public:
    Cleaner(State<P>& state, VersionChains<P>& chains) : state_(state), chains_(chains) {}
    ~Cleaner() {
        if (state_.options.node_device != nullptr) state_.options.node_device->released_bytes -= released_bytes_;
    }

    // Does any cleaning that is due, then makes room for a frame with a body of `body_bytes`. If `grows` is set, the
    // frame must fit in the memory budget.
    [[KVILT_ALWAYS_INLINE]] Result<void> make_room(std::size_t body_bytes, bool grows) KVILT_REQUIRES(writer_lock) {
        appended_bytes_ += body_bytes;
        if (appended_bytes_ < check_bytes && fits(body_bytes)) [[likely]]
            return {};
        return clean_and_make_room(body_bytes, grows);
    }

    // Scans at least `bytes` of the oldest segments, but never the active segment. The next call may come days later,
    // so it cannot rely on the checksums that this call has verified. To avoid wasting that work, each call scans all
    // the frames that it has verified, even if they exceed `bytes`.
    Result<void> step(std::size_t bytes) KVILT_REQUIRES(writer_lock) {
        std::size_t scanned = 0;
        for (std::uint32_t verified_end = 0; scanned < bytes || cursor_.offset < verified_end;) {
            if (cursor_.number == 0 && !choose_victim()) return {};
            if constexpr (P::durable) {
                if (cursor_.offset >= verified_end) {
                    KVILT_TRY_ASSIGN(end, verify_ahead(bytes - scanned));
                    verified_end = end;
                }
            }
            // On a full device, copy one record at a time: small frames pack a segment more tightly.
            const std::size_t wanted = device_full_ || scanned >= bytes ? 1 : bytes - scanned;
            KVILT_TRY_ASSIGN(count, scan_slice(wanted, verified_end));
            scanned += count;
            if (count != 0) continue;
            if constexpr (P::durable) // the scan also stops at a length that was corrupted after verification
                if (cursor_.offset < verified_end) KVILT_TRY(verify_ahead(verified_end - cursor_.offset));
            finish_victim();
            verified_end = 0;
        }
        return {};
    }

    // Frees the segments that have been scanned (invariant 4). If any step fails, no segment is freed until the next
    // call. Freeing only some could let recovery restore an old segment without the tombstones of a newer one, and
    // erased keys would reappear. `copied_to` is the lowest segment that may contain copies.
    KVILT_REQUIRES(maintainer_lock)
    KVILT_EXCLUDES(writer_lock)
    Result<void> release(SegmentNumber copied_to = 0)
        requires P::durable
    {
        std::vector<SegmentNumber> numbers;
        std::vector<SealedSegment> sealed;
        MarkedSegment copies;
        {
            const detail::MutexLock lock(state_.writer);
            if (scanned_.empty()) return {};
            copies = state_.mark_for(state_.log->end());
            numbers = scanned_;
            // The scanned segments need no sync, but all others do, even if they hold no copies. Recovery truncates the
            // log at the first gap, so an unsynced segment could cause the copies after it to be lost.
            const std::vector<SegmentNumber> kept = order_.requeued();
            const bool older_stay = !kept.empty() || (cursor_.number != 0 && cursor_.number <= order_.cleaned_up_to());
            copied_to = older_stay ? 0 : std::max(copied_to, order_.cleaned_up_to() + 1);
            sealed = unlisted_segments(state_, kept);
        }
        // With a single thread, the writer itself waits for the sync, so count it as a stall.
        if constexpr (!P::Threads::many) state_.counters.stalls.fetch_add(1);
        // After the sync, every commit up to this sequence is durable, even if its records have left the log.
        const Sequence settled = state_.published.load();
        KVILT_TRY(state_.sync_log(copied_to));
        if (state_.shard_group != nullptr) KVILT_TRY(state_.shard_group.load()->make_durable());
        state_.prepare_to_free(numbers);
        const ManifestEdit edit{.sequence = settled, .sealed = sealed, .freed = numbers};
        auto edited = state_.manifest().append(edit, copies); // the sync's mark stopped at the first skipped segment
        if (!edited && edited.error() == Errc::full && !state_.manifest().broken()) {
            const detail::MutexLock lock(state_.writer);
            const std::size_t held = state_.reserved_space.bytes();
            state_.reserved_space.shrink(held - std::min<std::size_t>(held, 16_KiB), state_.disk, *state_.log);
            edited = state_.manifest().append(edit, copies);
        }
        if (!edited) {
            if (!state_.manifest().broken()) return edited; // no space or no descriptor, and nothing was written
            return state_.health.enter_read_only(std::move(edited).error());
        }
        {
            // Writers may have appended to scanned_ in the meantime, but the segments just freed are still at its
            // front.
            const detail::MutexLock lock(state_.writer);
            KVILT_ASSERT(scanned_.size() >= numbers.size() &&
                         std::equal(numbers.begin(), numbers.end(), scanned_.begin()));
            scanned_.erase(scanned_.begin(), scanned_.begin() + static_cast<std::ptrdiff_t>(numbers.size()));
        }
        for (const SegmentNumber number : numbers) state_.retire_segment(number);
        state_.epochs.collect();
        return {};
    }

    // Removes a published tombstone from the index, because there a missing entry has the same effect. The tombstone
    // stays in the log until all older segments have been freed.
    [[KVILT_NOINLINE]] void drop_tombstone(LogRecord& tombstone) noexcept KVILT_REQUIRES(writer_lock) {
        if (is_newest(tombstone)) // otherwise the same batch rewrote the key
            state_.active->index.erase(&tombstone);
    }

    // Removes an expired record from the index. Returns false if it must stay because a snapshot needs an older
    // version.
    bool drop_expired(LogRecord& record) noexcept KVILT_REQUIRES(writer_lock) {
        if (!is_newest(record)) return true;
        if (record.older() != nullptr) chains_.prune(record);
        if (record.older() != nullptr) return false;
        KVILT_ASSERT(state_.live_bytes >= State<P>::weight(record));
        state_.live_bytes -= State<P>::weight(record);
        state_.active->index.erase(&record);
        return true;
    }

    bool is_newest(const LogRecord& record) const KVILT_REQUIRES(writer_lock) { return peek(record.key()) == &record; }

    // Cleans every segment before `fresh`, which moves all live records to `fresh` or later. If `fresh` is 0, it starts
    // a new segment and stores its number there. After Errc::full, call release() and then call this again.
    Result<void> clean_all(SegmentNumber& fresh) KVILT_REQUIRES(writer_lock) {
        if (fresh == 0) {
            sweep_ranges(~std::size_t{0});
            KVILT_TRY(rotate(1));
            fresh = state_.log->active();
        }
        while ((cursor_.number != 0 || choose_victim()) && cursor_.number < fresh) KVILT_TRY(step(1));
        return {};
    }

    // Returns true if a freshly recovered log is mostly garbage. The fixed allowance on top of twice the live data is
    // much smaller than a running store's slack, because every open has to read the whole log.
    bool overdue() KVILT_REQUIRES(writer_lock) {
        sweep_ranges(~std::size_t{0});
        return sizes_.log_bytes() > 2 * state_.live_bytes + 4 * sizes_.first_segment_bytes();
    }

    // Cleans segments before `fresh` until the log is well below the overdue() threshold. Returns true if it paused
    // early so that the caller can release() the cleaned segments before more copies are made.
    Result<bool> clean_overdue(SegmentNumber fresh) KVILT_REQUIRES(writer_lock) {
        while (cursor_.number != 0 || sizes_.log_bytes() > state_.live_bytes + state_.live_bytes / 2) {
            if ((cursor_.number == 0 && !choose_victim()) || cursor_.number >= fresh) break;
            KVILT_TRY(step(1));
            if (has_scanned() && state_.retired_bytes.load() >= sizes_.segment_bytes()) return true;
        }
        return false;
    }

    // See RangeSweeper::sweep().
    bool sweep_ranges(std::size_t records) KVILT_REQUIRES(writer_lock) { return sweeper_.sweep(records); }

    bool has_scanned() const noexcept KVILT_REQUIRES(writer_lock) { return !scanned_.empty(); }

    // Handles an `error` from make_room(). Returns false if the write is worth retrying because space can still be
    // freed: by release(), or by clean_all(), which a put runs only if there is much garbage. Otherwise returns the
    // error.
    [[KVILT_NOINLINE, KVILT_COLD]] Result<bool> handle_no_room(Error error, bool grows) KVILT_REQUIRES(writer_lock) {
        if (error == Errc::full) rejects_puts_.store(true);
        if (!P::durable || error != Errc::full) return std::unexpected(std::move(error));
        if (grows) sweep_ranges(~std::size_t{0});
        const bool is_worthwhile = !grows || (sizes_.check_budget() && sizes_.has_much_garbage());
        if (has_scanned() || (is_worthwhile && can_reclaim())) return false;
        return std::unexpected(std::move(error));
    }

    // Whether a write has found no room, and no put has since. Any thread may call this.
    bool rejects_puts() const noexcept { return rejects_puts_.load(); }

    // Call after make_room() for a put that will be written later. A large one then uses the segment that it has got.
    Result<void> expect_put(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        if (rejects_puts()) KVILT_TRY(check_budget()); // the segment may have been started for erases
        frame_bytes_max_ = std::max(frame_bytes_max_, body_bytes);
        rejects_puts_.store(false);
        return {};
    }

private:
    Result<void> check_budget() KVILT_REQUIRES(writer_lock) {
        if (!sizes_.check_budget()) sweep_ranges(~std::size_t{0});
        return sizes_.check_budget();
    }

    // On a ring node, new writes may be mere metadata. Copying a log without garbage would only waste the reserve.
    bool can_reclaim() KVILT_REQUIRES(writer_lock) {
        if (state_.options.node_device != nullptr && state_.range_tombstones() == nullptr &&
            !sizes_.has_garbage(sizes_.segment_bytes() / 4))
            return false;
        return order_.can_reclaim(state_.published.load(), *state_.log);
    }

    [[KVILT_NOINLINE]] Result<void> clean_and_make_room(std::size_t body_bytes, bool grows)
        KVILT_REQUIRES(writer_lock) {
        if (appended_bytes_ >= check_bytes) {
            sweep_ranges(512);
            const std::size_t bytes = std::exchange(appended_bytes_, 0);
            // A full ring node is asked again and again, and copies into small segments can lose more than they free.
            const bool waits =
                state_.options.node_device != nullptr && (device_full_ || rejects_puts()) && !sizes_.has_much_garbage();
            if (!waits && (sizes_.over(sizes_.limit()) || (device_full_ && can_reclaim()))) {
                auto cleaned = step(sizes_.bytes_to_scan(bytes));
                // An erase can proceed without cleaning, provided that there is room for its tombstone.
                if (!cleaned && (grows || cleaned.error() != Errc::full)) return cleaned;
            }
            sizes_.update_freeing_lags(bytes);
        }
        if (fits(body_bytes, grows) && (!device_full_ || grows || admits_erase(body_bytes))) return {};
        if (State<P>::must_not_wait()) return detail::would_wait();
        if (grows) KVILT_TRY(check_budget());
        if constexpr (P::durable)
            if (last_begun_ == 0 && continue_reopened(body_bytes, grows)) return {};
        return rotate(body_bytes, grows ? ReservedSpaceUse::puts : ReservedSpaceUse::erases);
    }

    // Tries to let the first write append to the segment that recovery reopened, instead of starting a new segment.
    // Either way, a put must first allocate the whole reserve.
    bool continue_reopened(std::size_t body_bytes, bool grows) KVILT_REQUIRES(writer_lock) {
        if (state_.log->room() < body_bytes || body_bytes > sizes_.small_bytes_max()) return false;
        if (state_.options.node_device != nullptr) sizes_.measure_disk();
        const std::size_t whole = sizes_.reserve_bytes();
        if (!claim_share_of_reserve() ||
            !state_.reserved_space.template reserve<P::keeps_history>(whole, state_.disk, *state_.log)) {
            device_full_ = true;
            return !grows && admits_erase(body_bytes);
        }
        device_full_ = false;
        reserve_bytes_ = whole;
        frame_bytes_max_ = sizes_.small_bytes_max();
        last_begun_ = state_.log->active();
        return true;
    }

    static constexpr std::size_t slice_records = 64;
    static constexpr std::size_t check_bytes = 4096;
    static constexpr std::size_t read_ahead_bytes = 4096; // hardware prefetchers stop at the end of a page

    // Returns true if a frame may be appended to the active segment. A frame that is large relative to the store needs
    // a segment of its own, so that the cleaner can avoid copying it (see stays_in_place()). On a full device, the
    // active segment accepts only frames that do not grow the data.
    bool fits(std::size_t body_bytes, bool grows = true) const noexcept KVILT_REQUIRES(writer_lock) {
        return (body_bytes <= frame_bytes_max_ || (device_full_ && !grows)) && state_.log->room() >= body_bytes;
    }

    // The part of a ring node's reserve that a new segment must leave: see invariant 8 of SpaceManager.
    std::size_t kept_bytes(ReservedSpaceUse use) const noexcept KVILT_REQUIRES(writer_lock) {
        if (state_.options.node_device == nullptr) return 0;
        if (use == ReservedSpaceUse::copies) // erases leave them 9/16, and they need half
            return reserve_bytes_ == 0 ? 32_KiB : reserve_bytes_ / 16;
        return ReserveScope::current() == ReserveScope::whole ? 8_KiB : 64_KiB;
    }
    // Keeps erases out of the segments that a node has started for its metadata.
    bool admits_erase(std::size_t body_bytes) const noexcept KVILT_REQUIRES(writer_lock) {
        if constexpr (!P::durable)
            return true;
        else
            return ReserveScope::current() == ReserveScope::whole || state_.log->room() >= body_bytes + 8_KiB ||
                   state_.reserved_space.bytes() >= kept_bytes(ReservedSpaceUse::erases);
    }

public:
    // Starts a segment with room for `body_bytes`. If the previous segment is empty it is freed here, because the
    // cleaner would never select it.
    Result<void> rotate(std::size_t body_bytes, ReservedSpaceUse use = ReservedSpaceUse::copies)
        KVILT_REQUIRES(writer_lock) {
        if (State<P>::must_not_wait()) return detail::would_wait();
        state_.epochs.collect(); // memory that the index has retired counts as used until collected
        // Free segments here too, because the writers, which normally do so when they rotate, may never rotate.
        state_.free_ready();
        const auto used = state_.log->segments();
        reserve_for_free();
        if constexpr (P::durable) {
            auto begun = begin_segment_with_reserve(body_bytes, use);
            if (!begun && begun.error() == Errc::full && use == ReservedSpaceUse::erases &&
                ReserveScope::current() == ReserveScope::whole && begin_small_segment(body_bytes))
                begun = {};
            announce_released(state_.reserved_space.bytes());
            KVILT_TRY(begun);
        } else {
            KVILT_TRY(begin_segment(body_bytes, sizes_.segment_bytes()));
        }
        if (use == ReservedSpaceUse::puts) rejects_puts_.store(false);
        const bool alone = body_bytes > sizes_.small_bytes_max();
        frame_bytes_max_ = alone || device_full_ ? 0 : sizes_.small_bytes_max();
        const SegmentNumber left = std::exchange(last_begun_, state_.log->active());
        if (left > order_.cleaned_up_to() && (used.empty() || used.back() != left)) schedule_free(left);
        return {};
    }

private:
    Result<void> begin_segment(std::size_t body_bytes, std::size_t segment_bytes) KVILT_REQUIRES(writer_lock) {
        state_.log->limit_segment_bytes(body_bytes > sizes_.small_bytes_max() ? body_bytes : segment_bytes);
        return state_.log->rotate(body_bytes);
    }

    // Starts a segment. Only operations that free space may draw on the reserve.
    Result<void> begin_segment_with_reserve(std::size_t body_bytes, ReservedSpaceUse use) KVILT_REQUIRES(writer_lock) {
        sizes_.measure_disk();
        const bool has_share =
            use == ReservedSpaceUse::copies ? state_.options.node_device == nullptr : claim_share_of_reserve();
        if (use == ReservedSpaceUse::puts && !has_share) return no_space();
        auto begun = check_other_shards(body_bytes);
        if (use == ReservedSpaceUse::puts && !begun) return begun;
        if (use == ReservedSpaceUse::puts || (reserve_bytes_ == 0 && has_share)) {
            const std::size_t whole = sizes_.reserve_bytes();
            if (auto kept = state_.reserved_space.template reserve<P::keeps_history>(whole, state_.disk, *state_.log))
                reserve_bytes_ = whole;
            else if (use == ReservedSpaceUse::puts)
                return kept;
        }
        if (use == ReservedSpaceUse::puts) {
            KVILT_TRY(begin_segment(body_bytes, sizes_.segment_bytes()));
            device_full_ = false;
            return {};
        }
        if (use == ReservedSpaceUse::erases && reserve_bytes_ == 0 && begin_small_segment(body_bytes)) return {};
        // If the log has no garbage, only an erase can create some, so it gets a little more of the reserve.
        const std::size_t left = use == ReservedSpaceUse::erases ? reserve_bytes_ / 16 * (can_reclaim() ? 12 : 9) : 0;
        KVILT_TRY(state_.reserved_space.template reserve<P::keeps_history>(left, state_.disk, *state_.log));
        if (begun) begun = begin_segment(body_bytes, sizes_.segment_bytes());
        if (begun || begun.error() != Errc::full) return begun;
        device_full_ = true;
        announce_released(left);
        state_.reserved_space.shrink(std::max(left, kept_bytes(use)), state_.disk, *state_.log);
        begun = begin_segment(body_bytes, sizes_.segment_bytes());
        if (begun || begun.error() != Errc::full) return begun;
        begun = begin_segment(body_bytes, sizes_.reserve_bytes() / 8);
        if (begun || begun.error() != Errc::full || reserve_bytes_ != 0) return begun;
        return begin_segment(body_bytes, 32_KiB); // only the smaller reserve of a closed store was left
    }

    // Returns false if the reserve lacks more than this ring node's share of the free space, and then takes that share.
    // The rest may be what the other nodes on the device have released for cleaning, even in an earlier process.
    bool claim_share_of_reserve() KVILT_REQUIRES(writer_lock) {
        const NodeDevice* const device = state_.options.node_device.get();
        ReservedSpace& reserve = state_.reserved_space;
        const std::size_t whole = sizes_.reserve_bytes();
        if (device == nullptr || reserve.bytes() >= whole) return true;
        reserve.adopt(state_.disk);
        const auto share = [&]() KVILT_REQUIRES(writer_lock) {
            return reserve.bytes() + state_.disk.free_bytes().value_or(SpaceManager::unlimited / 2) / device->engines;
        };
        if (device->engines == 1 || share() >= whole) return true;
        ReservedSpace::remove_spares(*state_.log);
        reserve.refill(std::min(share(), whole), state_.disk);
        return reserve.bytes() >= whole;
    }

    // Takes a small part of the reserve of a ring node. A node writes on every start, so it must not spend all at once.
    bool begin_small_segment(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        if (state_.options.node_device == nullptr || sizes_.reserve_bytes() == 0) return false;
        ReservedSpace& reserve = state_.reserved_space;
        reserve.refill(ReservedSpace::bytes_for_erases(state_.live_bytes), state_.disk);
        const bool is_metadata = ReserveScope::current() == ReserveScope::whole;
        const std::size_t step = round_up(body_bytes + (is_metadata ? 4_KiB : 16_KiB), 4_KiB);
        if (reserve.bytes() >= kept_bytes(ReservedSpaceUse::erases) + step)
            reserve.shrink(reserve.bytes() - step, state_.disk, *state_.log);
        device_full_ = true;
        return begin_segment(body_bytes, step).has_value();
    }

    // Tells the other shards that only `held_bytes` of the reserve are allocated.
    void announce_released(std::size_t held_bytes) noexcept KVILT_REQUIRES(writer_lock) {
        if (state_.released_on_disk() == nullptr) return;
        const std::size_t released = device_full_ ? reserve_bytes_ - std::min(reserve_bytes_, held_bytes) : 0;
        *state_.released_on_disk() += released - std::exchange(released_bytes_, released);
    }

    // Returns Errc::full if a new segment would take the space that another shard has released for its cleaner.
    Result<void> check_other_shards(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        if (state_.released_on_disk() == nullptr) return {};
        const std::size_t released = state_.released_on_disk()->load();
        if (released == released_bytes_) return {};
        ReservedSpace::remove_spares(*state_.log);
        const std::size_t needed = released + std::max(body_bytes, sizes_.segment_bytes());
        if (state_.disk.free_bytes().value_or(needed) >= needed) return {};
        return no_space();
    }
    std::unexpected<Error> no_space() const {
        return failure(Errc::full, "write", state_.disk.directory + ": free some disk space", detail::os::no_space);
    }

    bool choose_victim() KVILT_REQUIRES(writer_lock) {
        while (const SegmentNumber number = order_.next(*state_.log)) {
            cursor_ = {.number = number};
            if (!stays_in_place()) return true;
            order_.requeue(number, *state_.log);
            cursor_ = {};
        }
        return false;
    }

    // Returns true if the victim segment should stay in place because it consists of a few large records, all of them
    // live. Copying it would cost as much as the original write and gain nothing. Requiring all records to be live also
    // ensures that no existing tombstone hides any of them, which CleaningOrder relies on.
    bool stays_in_place() KVILT_REQUIRES(writer_lock) {
        const std::size_t records_max = state_.log->used_bytes(cursor_.number) / sizes_.large_bytes_min();
        std::size_t records = 0;
        for (LogCursor ahead = cursor_; state_.log->next(ahead) != nullptr;)
            if (++records > records_max) return false;
        for (LogCursor ahead = cursor_; LogRecord* const record = state_.log->next(ahead);)
            if (record->bytes() < sizes_.large_bytes_min() / 64 || !check_live(record)) return false;
        return records != 0;
    }

    void finish_victim() KVILT_REQUIRES(writer_lock) {
        reserve_for_free();
        const SegmentNumber number = std::exchange(cursor_, {}).number;
        order_.mark_cleaned(number);
        state_.counters.cleaned_segments.fetch_add(1, std::memory_order_relaxed);
        schedule_free(number);
    }

    // Preallocates memory so that schedule_free() cannot fail. If it did, the segment would never be freed. Recovery
    // would then replay its records, although the later segments with their tombstones may be gone.
    void reserve_for_free() KVILT_REQUIRES(writer_lock) {
        if constexpr (P::durable)
            scanned_.reserve(scanned_.size() + 1);
        else
            state_.reserve_to_retire(1);
    }

    // Frees a segment whose live records have been copied, as soon as it is safe to do so.
    void schedule_free(SegmentNumber number) KVILT_REQUIRES(writer_lock) {
        KVILT_ASSERT(number != 0 && number != state_.log->active());
        KVILT_ASSERT(std::find(scanned_.begin(), scanned_.end(), number) == scanned_.end());
        state_.retired_bytes.fetch_add(state_.log->capacity_bytes(number));
        if constexpr (P::durable) {
            scanned_.push_back(number);
            state_.work_pending.store(true, std::memory_order_relaxed);
        } else {
            state_.retire_segment(number);
            state_.epochs.collect();
            state_.free_ready();
        }
    }

    // Verifies the frames that cover the next `bytes` of the victim, and returns the end of the last one. If an earlier
    // error left the cursor in the middle of a frame, verification restarts at verified_from_, a known frame boundary.
    Result<std::uint32_t> verify_ahead(std::size_t bytes) KVILT_REQUIRES(writer_lock) {
        constexpr std::size_t bytes_max = 64_KiB; // small enough to stay in the CPU cache until it is scanned
        if (cursor_.offset == cursor_.frame_end) verified_from_ = cursor_.offset;
        auto end =
            state_.log->verify_frames({cursor_.number, verified_from_}, cursor_.offset + std::min(bytes, bytes_max));
        if (!end.ok()) return state_.health.note_if_damage(std::move(end).error());
        return end;
    }

    // Scans `bytes` of the victim, or until the slice is full, and copies the live records. Returns the number of bytes
    // scanned, which is 0 at the end of the segment. If the copy fails, the next call rescans the same records.
    Result<std::size_t> scan_slice(std::size_t bytes, std::uint32_t verified_end) KVILT_REQUIRES(writer_lock) {
        LogCursor cursor = cursor_;
        std::array<LogRecord*, slice_records> moves;
        std::size_t move_count = 0;
        std::size_t move_bytes = 0;
        std::size_t seen = 0;
        for (bool more = true; more && move_count < slice_records;) {
            std::array<LogRecord*, interleaved_lookups_max> group;
            std::size_t count = 0;
            while (count < std::min(group.size(), slice_records - move_count)) {
                more = seen < bytes && (!P::durable || cursor.offset < verified_end) &&
                       (group[count] = state_.log->next(cursor)) != nullptr;
                if (!more) break;
                prefetch_lines(reinterpret_cast<std::uintptr_t>(group[count]) + read_ahead_bytes, 3);
                seen += group[count++]->bytes();
            }
            const std::uint32_t live = check_all_live({group.data(), count});
            for (std::size_t n = 0; n < count; ++n) {
                if ((live >> n & 1) == 0) continue;
                moves[move_count++] = group[n];
                move_bytes += group[n]->bytes();
            }
        }
        KVILT_TRY(copy_live({moves.data(), move_count}, move_bytes));
        cursor_ = cursor;
        return seen;
    }

    // Returns a mask with bit n set if check_live() is true for records[n]. Most records are garbage. A hash index can
    // tell that from their addresses, whereas a lookup by key takes a cache miss on the key's newest version.
    std::uint32_t check_all_live(std::span<LogRecord* const> records) KVILT_REQUIRES(writer_lock) {
        const auto& index = state_.active->index;
        std::uint32_t live = 0;
        if constexpr (requires { index.heads_among(records); }) {
            if (!chains_.any_left_in_log()) {
                // Checking one record never changes whether another is the newest version of its key.
                const std::uint32_t heads = index.heads_among(records);
                for (std::size_t n = 0; n < records.size(); ++n)
                    if ((heads >> n & 1) != 0 ? check_newest(records[n])
                                              : sweeper_.takes(*records[n]) && check_live(records[n]))
                        live |= std::uint32_t{1} << n;
                return live;
            }
        } else {
            std::array<Bytes, interleaved_lookups_max> keys;
            for (std::size_t n = 0; n < records.size(); ++n) keys[n] = records[n]->key();
            prefetch(index, std::span<const Bytes>(keys.data(), records.size()));
        }
        for (std::size_t n = 0; n < records.size(); ++n)
            if (check_live(records[n])) live |= std::uint32_t{1} << n;
        return live;
    }

    // Returns true if `record` is the newest version of a live key, and so must be copied. If it is an older version
    // that a snapshot needs, moves it to the heap. Throws std::bad_alloc.
    bool check_live(LogRecord* record) KVILT_REQUIRES(writer_lock) {
        if (sweeper_.takes(*record)) return sweeper_.needs(*record, cursor_.number);
        LogRecord* const head = peek(record->key());
        if (head == record) return check_newest(head);
        if (head != nullptr) chains_.detach(*head, *record);
        return false;
    }

    bool check_newest(LogRecord* head) KVILT_REQUIRES(writer_lock) {
        if (sweeper_.drop_hidden(*head)) return false;
        if (head->older() != nullptr) chains_.prune(*head);
        if (state_.snapshots.hides(*head)) {
            // A tombstone can normally be dropped, because the older versions of its key were in segments that have
            // already been cleaned.
            if (head->older() != nullptr || cursor_.number <= state_.stale_until) return true;
            state_.live_bytes -= State<P>::weight(*head);
            state_.active->index.erase(head);
            return false;
        }
        return true;
    }

    // Looks up a key that is probably present, for which consulting a hash index's filter would be wasted.
    LogRecord* peek(Bytes key) const KVILT_REQUIRES(writer_lock) {
        const auto& index = state_.active->index;
        if constexpr (requires { index.peek(key); })
            return index.peek(key);
        else
            return index.find(key);
    }

    Result<void> copy_live(std::span<LogRecord* const> moves, std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        if (moves.empty()) return {};
        if (!fits(body_bytes, false)) KVILT_TRY(rotate(body_bytes));
        char* const body = state_.log->begin(body_bytes);
        char* at = body;
        for (const LogRecord* from : moves) {
            std::memcpy(at, static_cast<const void*>(from), from->bytes());
            at += from->bytes();
        }
        auto end = state_.log->commit(FrameKind::copy, body_bytes);
        if (!end) return state_.health.enter_read_only(std::move(end).error());
        at = body;
        for (LogRecord* from : moves) {
            auto* const copy = reinterpret_cast<LogRecord*>(at);
            KVILT_ASSERT(copy->kind() == RecordKind::range_tombstone || is_newest(*from)); // invariant 2
            if (copy->kind() != RecordKind::range_tombstone) state_.active->index.replace(from, copy);
            at += copy->bytes();
        }
        return {};
    }

    State<P>& state_;
    VersionChains<P>& chains_;
    CleaningSizes<P> sizes_{state_};
    [[KVILT_NO_UNIQUE_ADDRESS]] RangeSweeper<P> sweeper_{state_, chains_};
    std::size_t appended_bytes_ KVILT_GUARDED_BY(writer_lock) = 0;  // since the last check against sizes_.limit()
    LogCursor cursor_ KVILT_GUARDED_BY(writer_lock){};              // position in the victim; segment 0 means none
    std::uint32_t verified_from_ KVILT_GUARDED_BY(writer_lock) = 0; // the start of a frame at or before cursor_
    CleaningOrder order_ KVILT_GUARDED_BY(writer_lock){};
    SegmentNumber last_begun_ KVILT_GUARDED_BY(writer_lock) = 0; // the segment started by the last rotate()
    std::vector<SegmentNumber> scanned_ KVILT_GUARDED_BY(writer_lock){};
    std::size_t frame_bytes_max_ KVILT_GUARDED_BY(writer_lock) = 0; // largest frame that the active segment accepts
    // Set when the device fills up, and cleared once a put can start a new segment again.
    bool device_full_ KVILT_GUARDED_BY(writer_lock) = false;
    typename P::Threads::template Atomic<bool> rejects_puts_{false};
    // The size of the reserve, which puts may not use. It is 0 until the reserve is first allocated after open.
    std::size_t reserve_bytes_ KVILT_GUARDED_BY(writer_lock) = 0;
    std::size_t released_bytes_ KVILT_GUARDED_BY(writer_lock) = 0; // this shard's part of ShardGroup::released_bytes
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
