// The steps of a commit that run under the writer lock: reserve log space, assign sequence numbers, update the index,
// and append and publish the frame. Engine::commit_loop() describes the write path as a whole.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/gc/cleaner.hpp>
#include <kvilt/detail/engine/read/interleaved_lookup.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <memory>
#include <new>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Holds the range tombstones of a staged frame until it is published. An LSM store publishes them in the SuperVersion,
// and a log-only store keeps them alongside the index.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
template <class P>
class StagedRanges {
public:
    explicit StagedRanges(State<P>& state) noexcept : state_(state) {}

    bool any() const noexcept KVILT_REQUIRES(writer_lock) { return next_ != nullptr; }

    // Adds a tombstone to the set for the next publish(), and tells scans to skip its range. Throws std::bad_alloc.
    [[KVILT_NOINLINE]] void stage(const LogRecord& record) KVILT_REQUIRES(writer_lock) {
        const RangeTombstonesPtr current = next_ != nullptr ? *tombstones_of(*next_) : published();
        const RangeTombstone added(record);
        auto readers = state_.snapshots.list();
        readers.push_back(state_.published.load());
        // A tombstone may replace another only within a memtable, because both then become durable in the same flush.
        Sequence& first_own = state_.active->first_range_tombstone;
        if (P::tables) first_own = std::min(first_own, added.sequence);
        RangeTombstonesPtr set(current == nullptr
                                   ? new RangeTombstones(std::vector{added})
                                   : new RangeTombstones(*current, added, {readers.data(), readers.size()}, first_own));
        state_.reserve_to_retire(0, 1);
        if (next_ == nullptr) next_ = copy_current(); // the last step that may fail
        *tombstones_of(*next_) = std::move(set);
        if constexpr (P::ordered)
            if (!added.to.empty()) {
                KVILT_TRY_BLOCK { state_.empty_ranges.extend(added.from, added.to, {added.sequence}); }
                KVILT_CATCH(const std::bad_alloc&) {} // scans will discover the empty range themselves
            }
    }

    // Must be called before the frame's sequence is published. Readers load the sequence first and the tombstones
    // second, so a reader whose sequence includes a tombstone is guaranteed to find it.
    [[KVILT_NOINLINE]] void publish() noexcept KVILT_REQUIRES(writer_lock) {
        state_.active->has_range_tombstones = true;
        if constexpr (P::tables)
            state_.publish_view(std::move(next_));
        else
            state_.set_range_tombstones(std::move(next_));
        state_.work_pending.store(true, std::memory_order_relaxed);
    }

    // Discards the staged tombstones, because their frame will not be published.
    void drop() noexcept KVILT_REQUIRES(writer_lock) {
        if (std::exchange(next_, nullptr) != nullptr) state_.empty_ranges.forget();
    }

private:
    using Next = std::conditional_t<P::tables, SuperVersion<P>, RangeTombstonesPtr>;

    static RangeTombstonesPtr* tombstones_of(SuperVersion<P>& view) noexcept { return &view.range_tombstones; }
    static RangeTombstonesPtr* tombstones_of(RangeTombstonesPtr& set) noexcept { return &set; }

    RangeTombstonesPtr published() const {
        if constexpr (P::tables) return state_.current_view().range_tombstones;
        const RangeTombstonesPtr* const current = state_.range_tombstones();
        return current == nullptr ? nullptr : *current;
    }

    std::unique_ptr<Next> copy_current() const {
        if constexpr (P::tables)
            return std::make_unique<SuperVersion<P>>(state_.current_view());
        else
            return std::make_unique<RangeTombstonesPtr>();
    }

    State<P>& state_;
    std::unique_ptr<Next> next_ KVILT_GUARDED_BY(writer_lock){};
};

// Appends frames to the log and indexes their records.
//
// 1. Each frame is staged (written to log memory and indexed), committed (checksummed and appended to the log), and
//    finally published.
// 2. Readers ignore records above State::published, so all records in a frame become visible atomically.
// 3. Staging performs every allocation that the frame needs, and publishing cannot fail. A write that throws
//    std::bad_alloc therefore has no effect.
// 4. At most one frame is staged at a time. It must be published or rolled back before anything else is written.
//
// In an LSM store with a WAL, the SpaceManager decides whether a write may start a segment.
//
// The functions on the hot path are force-inlined. Otherwise, a translation unit with several store types would exhaust
// the compiler's inlining budget.
template <class P>
class Writer {
public:
    static constexpr std::size_t frozen_max = 2;

    explicit Writer(State<P>& state) : state_(state), chains_(state), cleaner_(state, chains_) {
        if constexpr (P::tables && P::durable)
            if (state_.options.node_device != nullptr) state_.space.open_node(usage());
    }

    Cleaner<P>& cleaner() noexcept { return cleaner_; }

    // Makes room for a frame with a body of `body_bytes`. Pass `grows` if the frame contains a put, in which case it
    // must fit in the memory budget. Returns false if there is no room yet, or if another thread's transaction has
    // closed the WriteGate. The caller must then release the writer lock, call MaintenanceScheduler::wait_for_room(),
    // and retry.
    [[KVILT_ALWAYS_INLINE]] Result<bool> prepare(std::size_t body_bytes, [[maybe_unused]] bool grows = true)
        KVILT_REQUIRES(writer_lock) {
        if (!state_.gate.admits()) return false;
        if constexpr (P::tables) {
            if (state_.health.healthy() && state_.log->room() >= body_bytes && !too_many_entries() && !device_full())
                [[likely]]
                return true;
            if (!state_.health.healthy()) [[unlikely]]
                return refuse();
            if (State<P>::must_not_wait()) return false; // starting a segment creates a file
            return make_room(body_bytes, grows);
        } else {
            if (!state_.health.healthy()) [[unlikely]]
                return refuse();
            if (auto made = cleaner_.make_room(body_bytes, grows); !made) [[unlikely]]
                return cleaner_.handle_no_room(std::move(made).error(), grows);
            return true;
        }
    }

    // An uncommitted frame. Its records are already in log memory and in the index, but are invisible to readers.
    struct Staged {
        Frame frame{};       // its synced position is not set
        Sequence before = 0; // the published sequence when the frame was staged
        std::size_t count = 0;

        // The write path passes a copy to its out-of-line branches, so that the original can stay in registers.
        [[KVILT_ALWAYS_INLINE]] Staged copy() const noexcept {
            return {{.position = frame.position, .kind = frame.kind, .records = frame.records}, before, count};
        }
    };

    // Appends and publishes one frame. `fill(char* at, Sequence first)` must write LogRecords that total `body_bytes`,
    // numbered from `first`. The records consume `count` sequence numbers. In a part frame, the first record is the
    // batch descriptor, which does not consume one.
    // A frame with a single record may pass the result of the index's prepare_put() as `hash`.
    template <class Fill, class... Hash>
    [[KVILT_ALWAYS_INLINE]] Result<LogPosition> append(FrameKind kind, std::size_t body_bytes, std::size_t count,
                                                       Fill&& fill, Hash... hash) KVILT_REQUIRES(writer_lock) {
        const Staged staged = stage(kind, body_bytes, count, fill, hash...);
        auto end = commit(staged);
        if (!end) [[unlikely]]
            return end;
        publish(staged);
        if constexpr (P::tables) freeze_when_full();
        return end;
    }

    Result<LogPosition> append(const Batch& batch) KVILT_REQUIRES(writer_lock) {
        KVILT_TRY(batch.check_schemas());
        if (batch.is_used_up()) [[unlikely]] // the caller is retrying after the log has failed
            return failure(Errc::full, "commit", "the disk is full: free some space, and run the transaction again");
        const Bytes body = batch.bytes();
        return append(FrameKind::records, body.size(), batch.count(), [&](char* at, Sequence first) {
            if (batch.is_single_use()) [[unlikely]]
                batch.use_up(at);
            else
                std::memcpy(at, body.data(), body.size());
            number_records(at, body.size(), first);
        });
    }

    // stage(), commit() and publish() are the three steps of append(). A cross-shard batch calls them individually.
    template <class Fill, class... Hash>
    [[KVILT_ALWAYS_INLINE]] Staged stage(FrameKind kind, std::size_t body_bytes, std::size_t count, Fill&& fill,
                                         Hash... hash) KVILT_REQUIRES(writer_lock) {
        const Sequence before = state_.published.load(std::memory_order_relaxed);
        KVILT_ASSERT(!staged_ranges_.any()); // invariant 4
        char* const at = state_.log->begin(body_bytes);
        fill(at, before + 1);
        const Staged staged{.frame = {.position = state_.log->end(), .kind = kind, .records = {at, body_bytes}},
                            .before = before,
                            .count = count};
        if (count == 1 && kind == FrameKind::records) [[likely]]
            index(reinterpret_cast<LogRecord*>(at), before, hash...);
        else
            index_all(staged.copy());
        return staged;
    }

    // Appends the staged frame to the log. On failure, it unstages the frame and makes the store read-only.
    [[KVILT_ALWAYS_INLINE]] Result<LogPosition> commit(const Staged& staged) KVILT_REQUIRES(writer_lock) {
        KVILT_ASSERT(staged.frame.position == state_.log->end()); // invariant 4
        auto end = state_.log->commit(staged.frame.kind, staged.frame.records.size());
        if (!end) [[unlikely]] {
            unstage(staged.copy());
            state_.health.reject_writes_after(end.error());
        }
        return end; // a second return statement would defeat NRVO on every write
    }

    // Makes the frame visible to readers.
    [[KVILT_ALWAYS_INLINE]] void publish(const Staged& staged) noexcept KVILT_REQUIRES(writer_lock) {
        KVILT_ASSERT(staged.before == state_.published.load()); // invariant 4
        KVILT_ASSERT(!P::durable || state_.options.read_only ||
                     staged.frame.position < state_.log->end()); // invariant 1
        state_.active->log_bytes += Frame::header_bytes + staged.frame.records.size();
        state_.active->highest = staged.before + staged.count;
        if constexpr (P::erases_ranges)
            if (staged_ranges_.any()) [[unlikely]]
                staged_ranges_.publish();
        state_.published.store(state_.active->highest, std::memory_order_seq_cst);
        if constexpr (!P::tables) {
            if (!state_.snapshots.any() && state_.copies.bytes() == 0) [[likely]]
                unlink_older_versions(staged.frame);
            else
                detach_older_versions(staged.copy().frame);
        }
    }

    // See Engine::apply_foreign_commit().
    bool index_and_publish(Bytes records) KVILT_REQUIRES(writer_lock) {
        Staged staged{.frame = {.kind = FrameKind::records, .records = records}, .before = state_.published.load()};
        bool is_next = true;
        staged.frame.for_each([&](LogRecord& record) {
            is_next = is_next && record.sequence() == staged.before + ++staged.count;
            record.set_older(nullptr); // an address in the other process
        });
        if (!is_next) return false;
        index_all(staged);
        publish(staged);
        return true;
    }

    // Abandons a staged frame because memory ran out, here or in another shard. The store remains writable. Concurrent
    // readers may still hold pointers to the frame's records, so the segment is ended to keep that memory from being
    // reused.
    void roll_back(const Staged& staged) noexcept KVILT_REQUIRES(writer_lock) {
        unstage(staged);
        if constexpr (P::Threads::many)
            if (auto left = state_.log->end_segment(); !left)
                (void)state_.health.enter_read_only(std::move(left).error());
    }

    // Removes an unpublished frame's records from the index, and marks them as rolled back for any reader that has
    // already found one.
    [[KVILT_NOINLINE, KVILT_COLD]] void unstage(const Staged& staged) noexcept KVILT_REQUIRES(writer_lock) {
        KVILT_ASSERT(staged.before == state_.published.load()); // a published frame cannot be taken back
        auto& index = state_.active->index;
        staged_ranges_.drop();
        for_each_indexed(staged.frame, [&](LogRecord& record) KVILT_UNCHECKED { // runs under the caller's lock
            if (record.kind() == RecordKind::range_tombstone) return record.roll_back();
            LogRecord* const head = index.find(record.key());
            if (head != nullptr && head->sequence() > staged.before) {
                LogRecord* const previous = head->older();
                if constexpr (!P::tables) state_.uncount_live_bytes(*head, previous);
                if (previous == nullptr)
                    index.erase(head);
                else
                    index.replace(head, previous);
            }
            record.roll_back();
        });
    }

    // Copies a batch's records to `at` and assigns them consecutive sequence numbers, starting with `first`.
    static void copy_numbered(char* at, Bytes records, Sequence first) noexcept {
        std::memcpy(at, records.data(), records.size());
        number_records(at, records.size(), first);
    }

    KVILT_REQUIRES(writer_lock)
    void freeze_when_full()
        requires P::tables
    {
        if (too_many_entries() && may_freeze()) (void)freeze(); // the next prepare() reports any failure
    }

    // Freezes the active memtable unless it is empty. The active segment is ended too, because a flush frees all of a
    // memtable's segments and they must not be shared. The next segment is created lazily, so a store that has just
    // been flushed has no log.
    KVILT_REQUIRES(writer_lock)
    Result<void> freeze()
        requires P::tables
    {
        if (state_.active->index.count() == 0 && !state_.active->has_range_tombstones) return {};
        KVILT_ASSERT(!staged_ranges_.any() && state_.active == state_.current_view().active);
        auto next = std::make_unique<SuperVersion<P>>(state_.current_view());
        state_.reserve_to_retire(0, 1);
        KVILT_TRY(state_.log->end_segment());
        next->active = state_.new_memtable(); // the last step that may fail
        next->active->older = state_.active;
        state_.active = next->active;
        ++next->frozen;
        if (MemtableShare* const share = state_.options.memtable_share.get()) share->report(0);
        state_.publish_view(std::move(next));
        state_.work_pending.store(true, std::memory_order_relaxed);
        return {};
    }

    bool may_freeze() const { return state_.current_view().frozen < frozen_max; }

    // Any thread may call this.
    std::size_t memtable_bytes_max() const noexcept {
        if constexpr (P::tables && P::durable) return state_.space.memtable_bytes_max();
        return state_.options.memtable.bytes_max;
    }
    bool memtable_full() const KVILT_REQUIRES(writer_lock) {
        const MemTableInstance<P>& active = *state_.active;
        return active.log_bytes + active.index.bytes_used() >= memtable_bytes_max() || too_many_entries();
    }

    // Whether the writes that are waiting for disk space are known to succeed now.
    bool waiting_writes_fit() const KVILT_REQUIRES(writer_lock) {
        return (may_freeze() || !memtable_full()) && state_.space.has_enough(usage());
    }

    // Ends the active segment and starts a new one.
    Result<void> begin_segment() KVILT_REQUIRES(writer_lock) {
        if constexpr (P::tables) {
            Wal wal(*this);
            return state_.space.start_segment_to_resume(wal);
        } else {
            return cleaner_.rotate(1);
        }
    }

    // Returns true if an LSM store failed to start a segment because its device is full. The remainder of the active
    // segment is then reserved for erases. Any thread may call this.
    bool device_full() const noexcept {
        if constexpr (P::tables && P::durable) return state_.space.is_short();
        return false;
    }

    // Whether a put has failed for lack of space, and none has found room since. Any thread may call this.
    bool rejects_puts() const noexcept {
        if constexpr (P::tables && P::durable) return state_.space.rejects_puts();
        if constexpr (!P::tables && !P::evicting) return cleaner_.rejects_puts();
        return false;
    }

    // Like prepare(), for the metadata of a ring node. It also works while damaged files keep the engine from
    // reclaiming space, because the node must run in order to be repaired.
    Result<bool> prepare_metadata(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        const ReserveScope reserve;
        if constexpr (P::tables && P::durable) {
            if (!state_.health.healthy() && state_.options.node_device != nullptr && state_.health.check_no_failure()) {
                if (state_.log->room() >= body_bytes) return true;
                if (State<P>::must_not_wait()) return false;
                Wal wal(*this);
                if (state_.space.start_segment_despite_damage(wal, body_bytes)) return true;
            }
        }
        return prepare(body_bytes, false);
    }

    SpaceManager::Usage usage() const KVILT_REQUIRES(writer_lock) {
        const SuperVersion<P>& view = state_.current_view();
        SpaceManager::Usage used{.table_bytes = state_.tables->stats(*view.tables).bytes,
                                 .largest_table_bytes = state_.tables->largest_file_bytes(*view.tables),
                                 .log_bytes = state_.log->disk_bytes(),
                                 .manifest_bytes = state_.manifest_reserve_bytes()};
        for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable))
            used.unflushed_bytes += memtable->log_bytes;
        if constexpr (TablesOf<P>::type::rewrites_on_flush) used.largest_table_bytes += used.unflushed_bytes;
        return used;
    }

private:
    // Exists only while the writer lock is held.
    class Wal final : public SpaceManager::Wal {
    public:
        explicit Wal(Writer& writer) noexcept : writer_(writer), log_(*writer.state_.log) {}

        Result<void> start_segment(std::size_t body_bytes, std::size_t segment_bytes) override KVILT_UNCHECKED {
            if constexpr (P::keeps_history) segment_bytes = log_.history().fit_segment_bytes(segment_bytes);
            log_.limit_segment_bytes(segment_bytes);
            return writer_.add_segment(body_bytes);
        }
        void limit_spare_bytes(std::size_t bytes) override { log_.limit_spare_bytes(bytes); }
        void remove_freed() override { log_.remove_freed(); }
        std::size_t drop_history() override {
            if constexpr (P::keeps_history) return log_.drop_history();
            return 0;
        }

    private:
        Writer& writer_;
        typename P::Log& log_;
    };

    static void number_records(char* at, std::size_t bytes, Sequence first) noexcept {
        for (std::size_t done = 0; done < bytes;) {
            auto* record = reinterpret_cast<LogRecord*>(at + done);
            record->set_sequence(first++);
            done += record->bytes();
        }
    }

    // The result of prepare() in a read-only store.
    [[KVILT_NOINLINE, KVILT_COLD]] Result<bool> refuse() const {
        auto writable = state_.health.check_writable();
        if (writable || state_.resumes_by_itself() || state_.health.healthy()) return false; // it may just have resumed
        return std::unexpected(std::move(writable).error());
    }

    // The slow path of prepare() in an LSM store.
    [[KVILT_NOINLINE]] Result<bool> make_room(std::size_t body_bytes, [[maybe_unused]] bool grows)
        KVILT_REQUIRES(writer_lock) {
        const bool full = memtable_full();
        if constexpr (P::durable) {
            SpaceManager& space = state_.space;
            Wal wal(*this);
            if (space.state() == SpaceState::reclaiming) return false;
            if (!grows && space.is_short() && state_.log->room() >= body_bytes && space.admits_erase()) return true;
            if (full && !may_freeze()) return space.handle_full_memtables(wal, usage(), body_bytes, grows);
            state_.free_ready();
            if (full || exceeds_share()) KVILT_TRY(freeze());
            return space.start_segment(wal, usage(), body_bytes, grows);
        } else {
            if (full && !may_freeze()) return false;
            state_.free_ready();
            if (full) KVILT_TRY(freeze());
            KVILT_TRY(add_segment(body_bytes));
            return true;
        }
    }

    // An early flush only saves memory, so it is skipped if the disk is behind or short of space.
    bool exceeds_share() KVILT_REQUIRES(writer_lock) {
        MemtableShare* const share = state_.options.memtable_share.get();
        return share != nullptr && memtable_bytes_max() == state_.options.memtable_bytes_min &&
               share->report(state_.active->log_bytes + state_.active->index.bytes_used()) &&
               state_.current_view().frozen == 0 && !device_full();
    }

    bool too_many_entries() const KVILT_REQUIRES(writer_lock) {
        const std::size_t max = state_.options.memtable.entries_max;
        return max != 0 && state_.active->index.count() >= max;
    }

    // Starts a segment and adds it to the active memtable's list. Room in the list is reserved first, so that adding
    // cannot fail. A segment that belonged to no memtable would never be freed, and recovery would replay its old
    // records over the newer ones in the SSTables.
    Result<void> add_segment(std::size_t body_bytes) KVILT_REQUIRES(writer_lock) {
        [[maybe_unused]] const Stall<P> stall(state_, StallCause::log_file);
        auto& segments = state_.active->segments;
        segments.reserve(segments.size() + 1);
        KVILT_TRY(state_.log->rotate(body_bytes));
        KVILT_ASSERT(state_.log->room() >= body_bytes);
        KVILT_ASSERT(segments.empty() || segments.back() < state_.log->active());
        segments.push_back(state_.log->active());
        return {};
    }

    // Visits every record in the frame except the descriptor of a part frame.
    template <class Visitor>
    static void for_each_indexed(const Frame& frame, Visitor visit) {
        bool descriptor = frame.kind == FrameKind::part;
        frame.for_each([&](LogRecord& record) {
            if (!std::exchange(descriptor, false)) visit(record);
        });
    }

    [[KVILT_NOINLINE]] void index_all(const Staged& staged) KVILT_REQUIRES(writer_lock) {
        // The lambda is unchecked, but does run under the writer lock: the queue calls it only during this function.
        PrefetchQueue records(state_.active->index,
                              [&](LogRecord& record) KVILT_UNCHECKED { index(&record, staged.before); });
        KVILT_TRY_BLOCK {
            for_each_indexed(staged.frame, [&](LogRecord& record) { records.add(record); });
            records.flush();
        }
        KVILT_CATCH(...) {
            roll_back(staged);
            detail::rethrow();
        }
    }

    template <class... Hash>
    [[KVILT_ALWAYS_INLINE]] void index(LogRecord* record, Sequence published, Hash... hash)
        KVILT_REQUIRES(writer_lock) {
        if constexpr (P::ordered || P::tables) {
            if (record->kind() != RecordKind::put) {
                if constexpr (P::erases_ranges)
                    if (record->kind() == RecordKind::range_tombstone) return staged_ranges_.stage(*record);
                if constexpr (P::tables) {
                    ++state_.active->erases;
                    state_.active->erased_bytes += Frame::header_bytes + record->bytes();
                }
                if constexpr (P::ordered) state_.empty_ranges.note_erase(record->key());
            } else if (P::ordered && state_.empty_ranges.any()) [[unlikely]]
                state_.empty_ranges.note_put(record->key());
        }
        KVILT_ASSERT(record->sequence() > published); // invariant 2
        LogRecord* old = state_.active->index.put(record, hash...);
        if constexpr (!P::tables) state_.count_live_bytes(*record, old);
        if (old == nullptr) return;
        if constexpr (P::tables)
            if (record->kind() != RecordKind::put) state_.active->erased_bytes += State<P>::weight(*old);
        if (old->sequence() > published) return record->set_older(old->older()); // `old` is in this batch
        if constexpr (P::tables)
            // Prune only the versions behind `old`. Readers still need `old` itself until `record` is published.
            if (state_.snapshots.any()) chains_.prune(*old);
    }

    // Unlinks the versions that a newly published frame supersedes. Called only when there are no snapshots; any
    // snapshot taken later will see the new records. Unlinking now is cheap because the records are still in cache.
    // Leaving it to the key's next put would dirty a page that was written back long ago. A reader that races with the
    // unlink retries; see Reader::newest_in().
    void unlink_older_versions(const Frame& frame) noexcept KVILT_REQUIRES(writer_lock) {
        frame.for_each([this](LogRecord& record) KVILT_UNCHECKED { // runs under the caller's lock
            record.set_older(nullptr);
            if (record.kind() == RecordKind::tombstone) cleaner_.drop_tombstone(record);
        });
    }

    // Like unlink_older_versions(), but used when snapshots exist or have left version copies behind. A tombstone stays
    // in the index while it hides an older version.
    [[KVILT_NOINLINE]] void detach_older_versions(const Frame& frame) noexcept KVILT_REQUIRES(writer_lock) {
        // The lambda runs under the caller's lock.
        for_each_indexed(frame, [this](LogRecord& record) KVILT_UNCHECKED {
            if (!cleaner_.is_newest(record)) return; // superseded later in this batch
            chains_.detach_older(record);
            if (record.kind() == RecordKind::tombstone && record.older() == nullptr) cleaner_.drop_tombstone(record);
        });
    }

    State<P>& state_;
    StagedRanges<P> staged_ranges_{state_};
    VersionChains<P> chains_;
    [[KVILT_NO_UNIQUE_ADDRESS]] Cleaner<P> cleaner_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
