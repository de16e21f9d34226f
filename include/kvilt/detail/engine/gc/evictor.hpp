// The cleaner of a cache, which evicts with S3-FIFO (Yang et al., SOSP 2023) and keeps the store within its budget.
// docs/decisions/0070-evict-with-s3-fifo-over-two-queues-of-log-segments.md
//
// The log's segments form two FIFO queues. Writes go to the small queue. While that holds at least a tenth of the log,
// its oldest segment is the next victim: the records that the index promotes are copied to the main queue, and the
// others are evicted. Otherwise the victim is the main queue's oldest segment, whose used records are copied to the end
// of the same queue. A key that is never read again therefore occupies memory only briefly.
//
// 1. Eviction comes before allocation. After make_room(), the budget still has room for the index to grow during the
//    write, and for one segment of copies. Spare segments may fill whatever is not needed for the index.
// 2. A record that cannot be copied within the budget is evicted.
// 3. Before it allocates, the writer waits until readers have left the victims. The budget is exceeded only if that
//    wait times out, or if the writer itself is reading; see free_victims().
// 4. Segments can be freed in any order, because the log is never replayed and older versions are unlinked first.
#pragma once

#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/read/interleaved_lookup.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/engine/write/version_chains.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Cleaner describes the methods that the two classes have in common.
template <class P>
class Evictor {
public:
    Evictor(State<P>& state, VersionChains<P>& chains) : state_(state), chains_(chains) {}

    [[KVILT_ALWAYS_INLINE]] Result<void> make_room(std::size_t body_bytes, bool) KVILT_REQUIRES(writer_lock) {
        appended_bytes_ += body_bytes;
        if (appended_bytes_ < check_bytes && fits(body_bytes) &&
            index().bytes_needed(batch_bytes_for(body_bytes)) <= index_bytes_max_) [[likely]]
            return {};
        return evict_and_make_room(body_bytes);
    }

    // Scans about `bytes` of the victims.
    Result<void> step(std::size_t bytes) KVILT_REQUIRES(writer_lock) {
        resume_writes();
        for (const std::size_t end = scanned_bytes_ + bytes; scanned_bytes_ < end && choose_victim();)
            KVILT_TRY(scan_slice());
        return {};
    }

    // Copies the live records out of all segments before `fresh`, regardless of their use.
    Result<void> clean_all(SegmentNumber& fresh) KVILT_REQUIRES(writer_lock) {
        batch_bytes_ = 0;
        if (fresh == 0) fresh = state_.log->next_number();
        resume_writes();
        while (cursor_.number != 0) KVILT_TRY(scan_slice());
        main_.open = 0;
        for (Queue* queue : {&main_, &small_}) {
            for (std::size_t left = queue->segments.size(); left > 0 && queue->segments.front() < fresh; --left) {
                take_victim(*queue, Keep::all);
                while (cursor_.number != 0) KVILT_TRY(scan_slice());
            }
        }
        free_victims();
        return {};
    }

    Result<void> rotate(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        small_.open = 0;
        return evict_and_make_room(body_bytes);
    }

    [[KVILT_NOINLINE]] void drop_tombstone(LogRecord& tombstone) noexcept KVILT_REQUIRES(writer_lock) {
        if (is_newest(tombstone)) index().erase(&tombstone);
    }

    bool drop_expired(LogRecord& record) noexcept KVILT_REQUIRES(writer_lock) {
        if (!is_newest(record)) return true;
        if (record.older() != nullptr) chains_.prune(record);
        if (record.older() != nullptr) return false;
        drop(record);
        return true;
    }

    bool is_newest(const LogRecord& record) const KVILT_REQUIRES(writer_lock) {
        return index().peek(record.key()) == &record;
    }

    // Returns true if records may still be appended to the segment.
    bool is_open(SegmentNumber number) const noexcept KVILT_REQUIRES(writer_lock) {
        return number == small_.open || number == main_.open;
    }

    static constexpr bool sweep_ranges(std::size_t) noexcept { return false; }
    static Result<bool> handle_no_room(Error error, bool) { return std::unexpected(std::move(error)); }

private:
    struct Queue {
        std::vector<SegmentNumber> segments{}; // oldest first, including the victim
        std::size_t bytes = 0;                 // the total capacity of the segments
        SegmentNumber open = 0;                // the segment that takes small frames, or 0
    };
    // The live records of a victim that survive.
    enum class Keep : std::uint8_t { all, used, none };

    static constexpr std::size_t check_bytes = 4096;
    static constexpr std::size_t read_ahead_bytes = 4096; // hardware prefetchers stop at the end of a page

    auto& index() const noexcept KVILT_REQUIRES(writer_lock) { return state_.active->index; }
    std::size_t budget() const noexcept { return state_.options.memtable.bytes_max; }

    // About two and a half segments are empty at any time, so they should be small. A small cache gets fewer than 128,
    // because each also wastes part of a record at its end.
    std::size_t choose_segment_bytes() const noexcept {
        std::size_t bytes = std::max(budget() / 128, std::min(budget() / 32, 16_KiB));
        if (bytes >= 256_KiB) bytes = std::bit_floor(bytes); // a fraction or a multiple of a huge page
        if constexpr (requires { state_.options.log.segment_bytes_max; })
            bytes = std::min(bytes, state_.options.log.segment_bytes_max);
        return std::max(bytes / 4_KiB * 4_KiB, 4_KiB);
    }

    // A larger frame gets a segment of its own.
    std::size_t small_bytes_max() const noexcept { return segment_bytes_ / (segment_bytes_ > 64_KiB ? 4 : 2); }
    std::size_t segment_bytes_for(std::size_t body_bytes) const noexcept {
        return std::max(segment_bytes_, round_up(body_bytes, 4_KiB));
    }

    bool fits(std::size_t body_bytes) const noexcept KVILT_REQUIRES(writer_lock) {
        return body_bytes <= frame_bytes_max_ && state_.log->room() >= body_bytes;
    }

    // The index memory to set aside for a frame, in case it is a batch of tiny records. A key takes up to 40 bytes, but
    // buckets tend to split at about the same time, so a few keys can cost more than their share.
    std::size_t batch_bytes_for(std::size_t body_bytes) const noexcept {
        return body_bytes <= 256 ? 0 : std::min(4 * body_bytes, std::max(budget() / 8, body_bytes));
    }

    // Returns true if `bytes` can be allocated, on top of the reserves of invariant 1.
    bool has_room(std::size_t bytes) const noexcept KVILT_REQUIRES(writer_lock) {
        return free_bytes() >= segment_bytes_ + bytes;
    }
    std::size_t free_bytes() const noexcept KVILT_REQUIRES(writer_lock) {
        return budget() - std::min(budget(), small_.bytes + main_.bytes + index().bytes_needed(batch_bytes_));
    }

    // Makes the small queue's open segment the active one. If the writer has ended it, it must stay closed.
    void resume_writes() noexcept KVILT_REQUIRES(writer_lock) {
        if (state_.log->active() == 0) small_.open = 0;
        state_.log->resume_segment(small_.open);
        frame_bytes_max_ = small_bytes_max();
        index_bytes_max_ = 0; // the log may grow, so writes take the slow path until evict_and_make_room() succeeds
    }

    [[KVILT_NOINLINE]] Result<void> evict_and_make_room(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        if (segment_bytes_for(body_bytes) > budget())
            return failure(Errc::full, "write",
                           "a record of " + std::to_string(body_bytes) + " bytes does not fit in a cache of " +
                               std::to_string(budget()) + " bytes; raise .memtable.bytes_max");
        resume_writes();
        batch_bytes_ = batch_bytes_for(body_bytes);
        const std::size_t appended = std::exchange(appended_bytes_, 0);
        if (fits(body_bytes)) {
            KVILT_TRY(evict_ahead(appended));
            KVILT_TRY(evict(0));
        }
        if (fits(body_bytes)) {
            free_victims();
        } else {
            KVILT_TRY(evict(segment_bytes_for(body_bytes)));
            KVILT_TRY(begin_segment(small_, body_bytes));
            if (body_bytes > small_bytes_max()) frame_bytes_max_ = 0;
            scanned_bytes_ = 0;
        }
        const std::size_t log_bytes = std::max(state_.log->memory_bytes(), small_.bytes + main_.bytes + segment_bytes_);
        index_bytes_max_ = budget() - std::min(budget(), log_bytes);
        return {};
    }

    // Spreads the eviction for the next segment over the writes that fill the last quarter of the open one. The steps
    // grow while they free nothing, which happens in a long run of used records.
    Result<void> evict_ahead(std::size_t appended) KVILT_REQUIRES(writer_lock) {
        if (state_.log->room() >= segment_bytes_ / 4) return {};
        const std::size_t end = scanned_bytes_ + std::max(8 * std::min(appended, segment_bytes_), scanned_bytes_ / 4);
        while (scanned_bytes_ < end && !has_room(segment_bytes_) && choose_victim()) KVILT_TRY(scan_slice());
        return {};
    }

    // Evicts until `bytes` can be allocated, or until the cache is empty.
    Result<void> evict(std::size_t bytes) KVILT_REQUIRES(writer_lock) {
        while (!has_room(bytes) && choose_victim()) KVILT_TRY(scan_slice());
        return {};
    }

    // Returns false if there is no victim, because the log is empty.
    bool choose_victim() KVILT_REQUIRES(writer_lock) {
        if (cursor_.number != 0) return true;
        const bool small_is_due = small_.bytes > std::max(main_.bytes / 9, segment_bytes_);
        Queue& queue = small_is_due || main_.segments.empty() ? small_ : main_;
        if (queue.segments.empty()) return false;
        // Four passes exhaust every use count, unless readers keep raising them.
        take_victim(queue, scanned_bytes_ / 6 > budget() ? Keep::none : mostly_garbage() ? Keep::all : Keep::used);
        return true;
    }

    // Returns true if overwrites, erases and expiry have left so much garbage that nothing needs to be evicted.
    bool mostly_garbage() const KVILT_REQUIRES(writer_lock) {
        const std::size_t live_bytes = state_.live_bytes - index().count() * Frame::header_bytes;
        if (live_bytes >= (small_.bytes + main_.bytes) / 2) return false;
        std::size_t written_bytes = 0;
        for (const Queue* queue : {&small_, &main_})
            for (const SegmentNumber number : queue->segments) written_bytes += state_.log->used_bytes(number);
        return live_bytes < written_bytes / 2;
    }

    void take_victim(Queue& queue, Keep keep) noexcept KVILT_REQUIRES(writer_lock) {
        cursor_ = {.number = queue.segments.front()};
        victim_queue_ = &queue;
        keep_ = keep;
        if (queue.open == cursor_.number) queue.open = 0;
        state_.log->resume_segment(small_.open);
    }

    // Scans the next few records of the victim, with their index lookups overlapped. Throws std::bad_alloc.
    Result<void> scan_slice() KVILT_REQUIRES(writer_lock) {
        std::array<LogRecord*, interleaved_lookups_max> records;
        std::array<LogCursor, interleaved_lookups_max> ends;
        std::size_t count = 0;
        for (LogCursor ahead = cursor_; count < ends.size() && (records[count] = state_.log->next(ahead)); ++count) {
            prefetch_lines(reinterpret_cast<std::uintptr_t>(records[count]) + read_ahead_bytes, 3);
            ends[count] = ahead;
        }
        const std::uint32_t heads = heads_among({records.data(), count}); // handling one record affects no other
        const bool is_alone = count == 1 && cursor_.offset == 0 && records[0]->bytes() > small_bytes_max();
        if (is_alone) main_.segments.reserve(main_.segments.size() + 1);
        for (std::size_t n = 0; n < count; ++n) {
            scanned_bytes_ += records[n]->bytes();
            if ((heads >> n & 1) == 0) {
                detach_old_version(*records[n]);
            } else if (survives(*records[n])) {
                if (is_alone) { // move the segment instead of copying its only record
                    add_segment(main_, remove_victim());
                    return {};
                }
                KVILT_TRY(copy_to_main(*records[n]));
            }
            cursor_ = ends[n];
        }
        if (count < ends.size()) retire_victim();
        return {};
    }

    // Returns a mask with bit n set if records[n] is the newest version of its key.
    std::uint32_t heads_among(std::span<LogRecord* const> records) const KVILT_REQUIRES(writer_lock) {
        if constexpr (requires { index().heads_among(records); }) {
            return index().heads_among(records);
        } else {
            std::array<Bytes, interleaved_lookups_max> keys;
            for (std::size_t n = 0; n < records.size(); ++n) keys[n] = records[n]->key();
            prefetch(index(), std::span<const Bytes>(keys.data(), records.size()));
            std::uint32_t heads = 0;
            for (std::size_t n = 0; n < records.size(); ++n)
                if (is_newest(*records[n])) heads |= std::uint32_t{1} << n;
            return heads;
        }
    }

    void detach_old_version(LogRecord& record) KVILT_REQUIRES(writer_lock) {
        if (!chains_.any_left_in_log()) return;
        if (LogRecord* const head = index().peek(record.key())) chains_.detach(*head, record);
    }

    // Returns true if `record`, the newest version of its key, must move to the main queue. Otherwise drops it.
    bool survives(LogRecord& record) KVILT_REQUIRES(writer_lock) {
        if (record.older() != nullptr) chains_.prune(record);
        if (!state_.snapshots.hides(record) && keep_ != Keep::none) {
            if (keep_ == Keep::all) return true;
            if (victim_queue_ == &small_ ? index().promote(&record) : index().second_chance(&record)) return true;
        }
        drop(record);
        return false;
    }

    void drop(LogRecord& head) noexcept KVILT_REQUIRES(writer_lock) {
        state_.live_bytes -= State<P>::weight(head);
        index().erase(&head);
    }

    Result<void> copy_to_main(LogRecord& record) KVILT_REQUIRES(writer_lock) {
        struct ResumeWrites { // also after an error or an exception
            decltype(*state_.log) log;
            SegmentNumber number;
            ~ResumeWrites() { log.resume_segment(number); }
        } const resume{*state_.log, small_.open};
        const std::size_t bytes = record.bytes();
        state_.log->resume_segment(main_.open);
        if (bytes > small_bytes_max() || state_.log->room() < bytes) {
            if (small_.bytes + main_.bytes + index().bytes_used() + segment_bytes_for(bytes) > budget()) {
                drop(record);
                return {};
            }
            KVILT_TRY(begin_segment(main_, bytes));
        }
        char* const copy = state_.log->begin(bytes);
        std::memcpy(copy, static_cast<const void*>(&record), bytes);
        KVILT_TRY(state_.log->commit(FrameKind::copy, bytes));
        index().replace(&record, reinterpret_cast<LogRecord*>(copy));
        return {};
    }

    // Starts a segment at the end of `queue`, and makes it the active one.
    Result<void> begin_segment(Queue& queue, std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        const bool is_large = body_bytes > small_bytes_max();
        queue.segments.reserve(queue.segments.size() + 1);
        free_victims(is_large ? segment_bytes_for(body_bytes) : 0);
        state_.log->limit_segment_bytes(is_large ? body_bytes : segment_bytes_);
        KVILT_TRY(state_.log->rotate(body_bytes));
        add_segment(queue, state_.log->active());
        if (!is_large) queue.open = state_.log->active();
        return {};
    }

    // The caller must have reserved an element of `queue.segments`.
    void add_segment(Queue& queue, SegmentNumber number) noexcept KVILT_REQUIRES(writer_lock) {
        queue.segments.push_back(number);
        queue.bytes += state_.log->capacity_bytes(number);
    }

    SegmentNumber remove_victim() noexcept KVILT_REQUIRES(writer_lock) {
        victim_queue_->segments.erase(victim_queue_->segments.begin());
        victim_queue_->bytes -= state_.log->capacity_bytes(cursor_.number);
        return std::exchange(cursor_, {}).number;
    }

    void retire_victim() KVILT_REQUIRES(writer_lock) {
        state_.reserve_to_retire(1);
        const SegmentNumber number = remove_victim();
        state_.counters.cleaned_segments.fetch_add(1, std::memory_order_relaxed);
        state_.retired_bytes.fetch_add(state_.log->capacity_bytes(number));
        state_.retire_segment(number);
    }

    // Frees the retired victims, and trims the spare segments so that `bytes` can be allocated besides them.
    //
    // A get holds a victim back for nanoseconds, or for a time slice if it is preempted. A view()
    // callback can take any time and may even be waiting for the writer lock, so the wait ends after about 100 ms, and
    // is not repeated until that reader has finished.
    void free_victims(std::size_t bytes = 0) KVILT_REQUIRES(writer_lock) {
        constexpr int spins = 16, sleeps = 1000;
        for (int attempt = 0;; ++attempt) {
            state_.epochs.collect();
            state_.free_ready();
            if (state_.retired_bytes.load() == 0) reader_is_slow_ = false;
            if (!P::Threads::many || state_.retired_bytes.load() == 0 || reader_is_slow_) break;
            if (state_.epochs.pinned_by_this_thread()) break;
            reader_is_slow_ = attempt == spins + sleeps;
            if constexpr (P::Threads::many)
                if (attempt >= spins) os::pause_ns(50'000);
        }
        state_.log->pool_segments(segment_bytes_, free_bytes() - std::min(free_bytes(), bytes));
    }

    State<P>& state_;
    VersionChains<P>& chains_;
    const std::size_t segment_bytes_ = choose_segment_bytes();
    Queue small_ KVILT_GUARDED_BY(writer_lock){};
    Queue main_ KVILT_GUARDED_BY(writer_lock){};
    LogCursor cursor_ KVILT_GUARDED_BY(writer_lock){}; // position in the victim; segment 0 means none
    Queue* victim_queue_ KVILT_GUARDED_BY(writer_lock) = nullptr;
    Keep keep_ KVILT_GUARDED_BY(writer_lock) = Keep::used;
    std::size_t appended_bytes_ KVILT_GUARDED_BY(writer_lock) = 0;  // since the last evict_and_make_room()
    std::size_t scanned_bytes_ KVILT_GUARDED_BY(writer_lock) = 0;   // since a write last started a segment
    std::size_t frame_bytes_max_ KVILT_GUARDED_BY(writer_lock) = 0; // largest frame that the active segment accepts
    std::size_t index_bytes_max_ KVILT_GUARDED_BY(writer_lock) = 0; // the part of the budget that the log leaves
    std::size_t batch_bytes_ KVILT_GUARDED_BY(writer_lock) = 0;     // batch_bytes_for() the current write
    bool reader_is_slow_ KVILT_GUARDED_BY(writer_lock) = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
