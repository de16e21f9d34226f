// An ordered scan of one snapshot. It merges memtables and runs, returns one version per key, and skips tombstones.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/core/view_or_copy.hpp>
#include <kvilt/detail/engine/read/scan_source.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <array>
#include <mutex>
#include <new>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A detail::Cursor that sees exactly the commits up to one sequence, regardless of concurrent writes, flushes and
// compactions. It must be destroyed before the store.
template <class P>
class Scan : public detail::CursorBase<Scan<P>> {
public:
    using Mark = typename SnapshotsOf<P>::Mark;

    // Reads at `at`, which must be a registered snapshot, or at a new snapshot if `at` is empty.
    Scan(State<P>& state, Range&& range, std::optional<Mark> at, KeySpace rows = KeySpace::all)
        : state_(&state), range_(std::move(range)), rows_(rows) {
        static_assert(detail::Cursor<Scan>);
        if (rows_ == KeySpace::user) checked_from_ = first_byte(row_marker);
        if (range_.to) checked_from_ = range_.to->empty() ? 0 : std::min(checked_from_, first_byte(*range_.to));
        snapshot_ = Registration(state, at);
        at_ = snapshot_.at();
        if constexpr (P::tables) {
            // Pin the view after taking the snapshot, so that it includes every range tombstone that the snapshot sees.
            auto [pin, view] = state.epochs.pin_long(state.view);
            pin_ = Pin(state, std::move(pin));
            view_ = view;
            erased_ = view_->range_tombstones;
        } else {
            pin_ = Pin(state, {});     // see ReseekingCursor
            view_ = state.view.load(); // a log-only store never replaces its view
            const typename Epochs<typename P::Threads>::Pin pin(state.epochs);
            if (const RangeTombstonesPtr* const erased = state.range_tombstones()) erased_ = *erased;
        }
        if (erased_ != nullptr) checked_from_ = 0;
        if constexpr (counts_reads<P>)
            if (view_->tables->runs() > 1) reads_ = ReadCounter(state);
    }

    // Measures the run of erased or expired keys at one end of `range`, and records it so that later scans can skip it.
    // Stops at the first live key or after `keys_max` dead ones. TTLs are checked against `time`, which must belong to
    // a registered snapshot, or against the current time if `time` is empty. The function briefly takes the writer
    // lock. If `may_wait` is false and the lock is busy, it gives up and returns false.
    static bool find_empty_range(State<P>& state, Range range, bool reverse, std::size_t keys_max,
                                 [[maybe_unused]] std::optional<Deadline> time = std::nullopt, bool may_wait = true) {
        typename Ranges::Watch watch(state.empty_ranges, range, reverse);
        if (may_wait)
            state.writer.lock();
        else if (!state.writer.try_lock())
            return false;
        state.writer.unlock();
        Scan ahead(state, std::move(range), std::nullopt);
        if constexpr (P::drops_expired) ahead.at_.now = time.value_or(ahead.at_.now);
        ahead.bound_ = reverse ? *ahead.range_.to : ahead.range_.from;
        ahead.keys_to_explore_ = keys_max;
        (void)(reverse ? ahead.prev() : ahead.next()); // any error resurfaces in the scan that reads this range
        watch.add_range(ahead.bound_, ahead.moment());
        return true;
    }

    Bytes key() const noexcept { return reverse_ ? key_ : record_->key; }
    Bytes value() const noexcept { return reverse_ ? Bytes(value_) : record_->cell.value; }
    Cell cell() const noexcept { return {RecordKind::put, reverse_ ? Bytes(stamp_) : record_->cell.stamp, value()}; }
    Result<void> status() const { return merge_.status(); }

    // See detail::count_some(), and docs/decisions/0115-count-rows-by-the-block.md.
    std::uint64_t count_some(std::uint64_t count_max) {
        constexpr int steps_max = 64;
        std::uint64_t count = 0;
        if (!merge_.status()) return 0;
        for (int steps = 0; steps < steps_max && count < count_max && this->next(); ++steps) {
            ++count;
            if constexpr (P::lsm) {
                if (rows_ != KeySpace::all || !range_.to || !merge_.current_source().is_at_block_start()) continue;
                const std::uint64_t skipped = merge_.skip_in_source(*range_.to, [&](Source& run, Bytes end) {
                    if (erased_ != nullptr) end = erased_->uncovered_until(record_->key, end);
                    return run.skip_live_blocks(end, at_, count_max - count);
                });
                if (!fetch() || skipped != 0) return count + skipped;
            }
        }
        return count;
    }

    // The WAL frames and blocks that a scan verified most recently. Adjacent keys usually share them. Large frames are
    // never forgotten, because the keys of large commits may be interleaved.
    struct Verified {
        static constexpr std::size_t large_bytes_min = 64 * 1024;

        std::array<Bytes, 8> extents{};
        std::size_t count = 0;
        std::vector<Bytes> large{};
        std::size_t large_bytes = 0; // their total size
    };

    // Verifies the checksum that covers the current entry. Scans normally skip this check for the WAL and for mapped
    // blocks that were read before, so call it before storing the entry elsewhere under a new checksum. It costs one
    // checksum of the entry's frame or block, unless that is already in `verified`.
    Result<void> verify_current(Verified& verified) const {
        // Use the address of the byte before the stamp to identify the entry's frame or block. In the WAL that byte is
        // part of the record header, so even a corrupt length cannot make the address point into another frame.
        const char* const address = (reverse_ ? reverse_source_ : record_->cell.stamp.data()) - 1;
        const auto covers = [at = reinterpret_cast<std::uintptr_t>(address)](Bytes known) {
            return at - reinterpret_cast<std::uintptr_t>(known.data()) < known.size();
        };
        if (std::any_of(verified.extents.begin(), verified.extents.end(), covers) ||
            std::any_of(verified.large.begin(), verified.large.end(), covers))
            return {};
        Result<Bytes> extent;
        if constexpr (P::durable) extent = state_->log->verify_at(address);
        const bool is_in_log = extent && !extent->empty();
        if constexpr (P::tables)
            if (extent && extent->empty()) extent = state_->tables->verify_at(*view_->tables, address);
        if (!extent) return std::unexpected(std::move(extent).error());
        if (!extent->empty()) verified.extents[verified.count++ % verified.extents.size()] = *extent;
        if (is_in_log && extent->size() >= Verified::large_bytes_min) {
            verified.large.push_back(*extent);
            verified.large_bytes += extent->size();
        }
        return {};
    }

private:
    friend detail::CursorBase<Scan>;
    using Direction = detail::Direction;
    using Ranges = EmptyRanges<typename P::Threads, SnapshotsOf<P>>;
    using Source = typename ScanSourceOf<P>::type;

    Moment moment() const noexcept { return SnapshotsOf<P>::moment_of(at_); }

    static unsigned first_byte(Bytes key) noexcept { return static_cast<unsigned char>(key.front()); }

    static constexpr bool stable_values() {
        if constexpr (P::tables)
            return TablesOf<P>::type::stable_values;
        else
            return true;
    }
    // Holds a value or stamp while the merge moves on. Keys need no copy, because they are held for only one step.
    static constexpr bool may_be_stable = requires(const State<P>& state) { state.tables->has_stable_values(); };
    using Held =
        std::conditional_t<may_be_stable, detail::ViewOrCopy, std::conditional_t<stable_values(), Bytes, std::string>>;
    [[KVILT_ALWAYS_INLINE]] void hold(Held& held, Bytes bytes) {
        if constexpr (may_be_stable)
            held.assign(bytes, !state_->tables->has_stable_values());
        else
            held = bytes;
    }

    // Compares the last eight bytes first, because adjacent keys usually share a prefix. Whether their sizes are equal
    // is unpredictable, so the sizes get no branch of their own.
    [[KVILT_ALWAYS_INLINE]] static bool keys_equal(Bytes a, Bytes b) noexcept {
        const auto tail = [](Bytes key) { return coding::load<std::uint64_t>(key.data() + key.size() - 8); };
        if (a.size() >= 8 && b.size() >= 8 && ((a.size() ^ b.size()) | (tail(a) ^ tail(b))) != 0) [[likely]]
            return false;
        return a == b;
    }

    // Keeps the SuperVersion and everything that it references alive. On destruction, it frees whatever flushes and
    // compactions have replaced in the meantime.
    class Pin {
    public:
        Pin() = default;
        Pin(State<P>& state, typename Epochs<typename P::Threads>::LongPin pin) noexcept
            : state_(&state), pin_(std::move(pin)) {}
        Pin(Pin&& other) noexcept : state_(std::exchange(other.state_, nullptr)), pin_(std::move(other.pin_)) {}
        Pin& operator=(Pin&& other) noexcept {
            std::swap(state_, other.state_);
            std::swap(pin_, other.pin_);
            return *this;
        }
        ~Pin() {
            if (state_ != nullptr && !state_->creator.is_current()) {
                pin_.forget();
                return;
            }
            if (pin_.release() || (!P::tables && state_ != nullptr)) state_->free_after_scan();
        }

    private:
        State<P>* state_ = nullptr;
        typename Epochs<typename P::Threads>::LongPin pin_{};
    };

    class Registration {
    public:
        Registration() = default;
        Registration(State<P>& state, std::optional<Mark> at) : state_(&state) {
            if (at) state.snapshots.add(*at);
            at_ = at ? *at : state.snapshots.take(state.published);
        }
        Registration(Registration&& other) noexcept : state_(std::exchange(other.state_, nullptr)), at_(other.at_) {}
        Registration& operator=(Registration&& other) noexcept {
            std::swap(state_, other.state_);
            std::swap(at_, other.at_);
            return *this;
        }
        ~Registration() {
            if (state_ != nullptr && state_->creator.is_current()) state_->snapshots.release(at_);
        }
        const Mark& at() const noexcept { return at_; }

    private:
        State<P>* state_ = nullptr;
        Mark at_{};
    };

    // Adds the cost of a scan over several sorted runs to the read counter that triggers compactions. The cost is
    // measured in point reads. For every run after the first, a seek costs eight point reads, and a step costs an
    // eighth of one.
    class ReadCounter {
    public:
        ReadCounter() = default;
        explicit ReadCounter(State<P>& state) noexcept : state_(&state) {}
        ReadCounter(ReadCounter&& other) noexcept
            : state_(std::exchange(other.state_, nullptr)), steps_(other.steps_) {}
        ReadCounter& operator=(ReadCounter&& other) noexcept {
            std::swap(state_, other.state_);
            std::swap(steps_, other.steps_);
            return *this;
        }
        ~ReadCounter() {
            if (state_ != nullptr) typename Epochs<typename P::Threads>::Pin(state_->epochs).count(8 + steps_ / 8);
        }
        void step() noexcept { ++steps_; }
        void seek_again() noexcept { steps_ += 8 * 8; }

    private:
        State<P>* state_ = nullptr;
        std::uint64_t steps_ = 0;
    };
    struct NoReadCounter {
        void step() noexcept {}
        void seek_again() noexcept {}
    };

    std::size_t sources_max() const {
        const std::size_t memtables = 1 + view_->frozen;
        if constexpr (P::tables)
            return memtables + view_->tables->runs();
        else
            return memtables;
    }

    void open_sources() {
        detail::LeanVector<Source> sources;
        sources.reserve(sources_max());
        for (const auto* memtable = view_->active; memtable != nullptr; memtable = view_->older(memtable)) {
            if (memtable->index.count() == 0 || memtable->before >= at_) continue;
            if constexpr (P::tables)
                sources.emplace_back(MemTableCursor<typename P::Index>(memtable->index, at_));
            else
                sources.emplace_back(*state_, at_);
        }
        if constexpr (P::tables)
            for (std::size_t run = 0; run < view_->tables->runs(); ++run)
                if (view_->tables->bounds(run).sequence_lowest <= at_) // skip runs that are newer than the snapshot
                    sources.emplace_back(*state_->tables, *view_->tables, run, at_);
        merge_ = detail::Merge<Source>(std::move(sources));
        opened_ = true;
    }

    bool start(Direction direction, std::optional<Bytes> gap) {
        const auto entered = state_->exclusive_use.enter();
        if (opened_)
            reads_.seek_again();
        else
            open_sources();
        reads_.step();
        reverse_ = direction == Direction::backward;
        if (!reverse_) return first_forwards(gap ? std::max<Bytes>(*gap, range_.from) : range_.from);
        return first_backwards(gap && range_.before_end(*gap) ? gap : std::optional<Bytes>(range_.to));
    }

    // The functions on the forward-step path are force-inlined. Otherwise, a translation unit with several store types
    // would exhaust the compiler's inlining budget.
    [[KVILT_ALWAYS_INLINE]] bool advance(Direction direction) {
        const auto entered = state_->exclusive_use.enter();
        reads_.step();
        if (direction == Direction::backward) return next_backwards();
        return skip_key() && find_visible() && (shows(*record_) || skip_erased_keys());
    }

    // A store that is used as a queue is repeatedly scanned for its first entry. To keep that fast, a scan starts after
    // any known empty range and records how far the range now extends. The next scan then has to step over only the
    // keys erased in between.
    bool first_forwards(Bytes from) {
        std::optional<std::string> bound;
        if (state_->empty_ranges.any()) bound = state_->empty_ranges.skip(from, moment(), false);
        merge_.seek(bound ? Bytes(*bound) : from);
        if (is_at_newer()) skip_newer(true, bound ? Bytes(*bound) : from);
        if (!load()) return false;
        if (shows(*record_)) return true;
        if (!skip_erased_keys()) return false;
        remember_empty_start(from);
        return true;
    }

    bool first_backwards(std::optional<Bytes> end) {
        end ? merge_.seek_before(*end) : merge_.seek_last();
        if (is_at_newer()) skip_newer(true, end);
        return next_backwards();
    }

    // Records that every key from `from` up to the current key is erased or expired.
    void remember_empty_start(Bytes from) {
        if (rows_ == KeySpace::user && first_byte(record_->key) >= first_byte(row_marker)) return; // rows were skipped
        const std::unique_lock lock(state_->writer, std::try_to_lock);
        // Give up if the lock is busy, or if a commit or a newer view may have added a key to the range.
        if (!lock || state_->published.load(std::memory_order_relaxed) != at_) return;
        if (state_->view.load(std::memory_order_relaxed) != view_) return; // a key may exist in a newer view
        KVILT_TRY_BLOCK { state_->empty_ranges.extend(std::string(from), std::string(record_->key), moment()); }
        KVILT_CATCH(const std::bad_alloc&) {} // the next scan will step over these keys again
    }

    // Moves to the newest visible version of the next key that has one. Returns false at the end.
    [[KVILT_ALWAYS_INLINE]] bool load() { return fetch() && find_visible(); }

    // Points record_ at the merge's current record. Returns false at the end.
    [[KVILT_ALWAYS_INLINE]] bool fetch() {
        if (!merge_.valid()) return false;
        record_ = &merge_.record();
        return true;
    }

    // The second half of load(): skips records that this scan must not see.
    [[KVILT_ALWAYS_INLINE]] bool find_visible() {
        do {
            if (record_->key.empty() || first_byte(record_->key) >= checked_from_) {
                if (range_.to && coding::compare_keys(record_->key, *range_.to) >= 0) return false;
                if (skip_rows(record_->key)) continue;
                if (record_->sequence <= at_ && is_erased(*record_)) {
                    hidden_ = {record_->key, record_->sequence, {.kind = RecordKind::tombstone}};
                    record_ = &hidden_;
                    return true;
                }
            }
            if (record_->sequence <= at_) return true;
            skip_newer();
        } while (fetch());
        return false;
    }

    bool is_at_newer() const { return merge_.valid() && merge_.record().sequence > at_; }

    // Moves past the records that are newer than the snapshot, but not beyond the range. The merge must not have passed
    // a visible version of the current key. A long stretch is walked only once for each snapshot. If it begins where
    // the scan has `sought` the `start`, it is remembered from there, so that it includes the keys that are yet to
    // come.
    [[KVILT_NOINLINE]] void skip_newer(bool sought = false, std::optional<Bytes> start = {}) {
        std::optional<Range> stretch;
        for (std::size_t steps = 1; is_at_newer(); ++steps) {
            const Bytes key = merge_.record().key;
            if ((reverse_ ? key < range_.from : !range_.before_end(key)) || hides_row(key)) break;
            if (steps % erased_max == 0) {
                if (!stretch) stretch = Range{std::string(key), Ranges::after(key)};
                if (const std::optional<Range> known = state_->newer_ranges.find(at_, key)) {
                    reverse_ ? merge_.seek_before(known->from) : known->to ? merge_.seek(*known->to) : merge_.stop();
                    continue;
                }
            }
            reverse_ ? merge_.previous() : merge_.next();
        }
        if (!stretch || !merge_.status()) return;
        if (reverse_) {
            stretch->from = merge_.valid() ? Ranges::after(merge_.record().key) : std::string();
            if (sought) stretch->to = start;
        } else {
            stretch->to = merge_.valid() ? std::optional<Bytes>(merge_.record().key) : std::nullopt;
            if (sought) stretch->from = *start;
        }
        state_->newer_ranges.add(at_, std::move(*stretch));
    }

    [[KVILT_ALWAYS_INLINE]] bool hides_row(Bytes key) const noexcept {
        return rows_ != KeySpace::all && is_row_key(key);
    }

    // If `key` is a collection row and this scan hides those rows, seeks past all of them and returns true.
    [[KVILT_ALWAYS_INLINE]] bool skip_rows(Bytes key) {
        if (!hides_row(key)) return false;
        seek_past_rows();
        return true;
    }
    [[KVILT_NOINLINE]] void seek_past_rows() {
        reverse_ ? merge_.seek_before(row_marker) : merge_.seek(rows_end);
        skipped_ = explored_ = false; // the current run of erased keys ends here
    }

    [[KVILT_NOINLINE]] bool skip_erased_keys() {
        std::size_t erased = 0;
        do {
            if (record_ != &hidden_ || erased != 0 || !skip_erased_range()) {
                note_dead(record_->key);
                skip_key();
                count_erased(erased);
            }
            if (!load()) return false;
        } while (!shows(*record_));
        return true;
    }

    // Returns true if a range tombstone hides the record.
    bool is_erased(const Record& record) const noexcept {
        return erased_ != nullptr && erased_->hides(record.key, record.sequence, at_);
    }

    // Seeks past the empty range around the current key, if one is known, and returns true if it did.
    bool skip_erased_range() {
        const auto bound = state_->empty_ranges.skip(record_->key, moment(), false);
        if (bound) merge_.seek(*bound);
        return bound.has_value();
    }

    [[KVILT_ALWAYS_INLINE]] bool shows(const Record& record) const noexcept {
        return state_->snapshots.shows(record, at_);
    }

    // Moves past all versions of the current key, and returns the result of fetch().
    [[KVILT_ALWAYS_INLINE]] bool skip_key() {
        Bytes key;
        do {
            key = record_->key; // survives one step
            merge_.next();
            if (!fetch()) return false;
        } while (P::tables && keys_equal(record_->key, key));
        return true;
    }

    // A reverse scan meets the versions of a key oldest first, and must return the last one at or below the snapshot.
    // We only know that a version was the last after the merge has moved past it, so its key and value are saved.
    bool next_backwards() {
        if (!merge_.valid()) return false;
        const Record& record = merge_.record();
        if (!is_plain(record)) [[unlikely]]
            return search_backwards(false);
        key_ = record.key;
        save(record);
        merge_.previous();
        if (merge_.valid() && !keys_equal(merge_.record().key, key_)) [[likely]]
            return true;
        return search_backwards(true);
    }

    // Whether a reverse scan returns the record unless its key has a newer version. May be false although it does.
    [[KVILT_ALWAYS_INLINE]] bool is_plain(const Record& record) const noexcept {
        return record.sequence <= at_ && erased_ == nullptr && (range_.from.empty() || record.key >= range_.from) &&
               !hides_row(record.key) && shows(record); // last, because revealing an expiry may take a sync
    }

    bool is_at_saved_key() const { return merge_.valid() && keys_equal(merge_.record().key, key_); }

    [[KVILT_ALWAYS_INLINE]] void save(const Record& record) {
        hold(value_, record.cell.value);
        reverse_source_ = record.cell.stamp.data();
        if constexpr (P::Conflict::stamp_bytes != 0 || P::expires) hold(stamp_, record.cell.stamp);
    }

    // The general case of next_backwards(). `is_saved` tells whether a live version of key_ has just been saved.
    [[KVILT_NOINLINE]] bool search_backwards(bool is_saved) {
        for (std::size_t erased = 0; is_saved || merge_.valid(); count_erased(erased)) {
            bool live = std::exchange(is_saved, false);
            if (!live) {
                if (is_at_newer()) skip_newer();
                if (!merge_.valid()) return false;
                key_ = merge_.record().key;
                if (key_ < range_.from) return false;
                if (skip_rows(key_)) continue;
            }
            for (bool has_version = !live || is_at_saved_key(); has_version; has_version = is_at_saved_key()) {
                const Record& record = merge_.record();
                if (record.sequence <= at_) {
                    live = shows(record) && !is_erased(record);
                    if (live) save(record);
                }
                key_ = record.key; // survives one step
                merge_.previous();
            }
            if (!merge_.status()) return false;
            if (live) return true;
            note_dead(key_);
        }
        return false;
    }

    // After this many consecutive erased keys, looking up a known empty range is cheaper than stepping further.
    static constexpr std::size_t erased_max = 16;

    void note_dead([[maybe_unused]] Bytes key) noexcept {
        if constexpr (P::tables)
            if (keys_to_explore_ == 0 && ++dead_keys_ % DeadKeys::steps_per_note == 0) state_->dead_keys.note(key);
    }

    // Increments `erased`, the number of consecutive erased keys, and periodically tries to skip ahead.
    void count_erased(std::size_t& erased) {
        reads_.step();
        if (++erased % erased_max == 0) [[unlikely]]
            skip(erased == erased_max);
    }

    // Called after the scan has met many consecutive erased keys. Seeks past the empty range that contains them. The
    // function first explores ahead to find such a range if none is known here, or if skipping the previous range only
    // led to more erased keys. docs/decisions/0025-cache-empty-key-ranges-so-that-scans-skip-tombstones.md
    [[KVILT_NOINLINE]] void skip(bool first) {
        if (first) skipped_ = explored_ = false;
        if (!merge_.valid()) return;
        const std::string here(merge_.record().key);
        auto bound = state_->empty_ranges.skip(here, moment(), reverse_);
        if constexpr (P::lsm)
            if (!bound && erased_ != nullptr && skip_covered(here)) return;
        if (keys_to_explore_ != 0) {
            bound_ = bound ? *bound : reverse_ ? Ranges::after(here) : here;
            keys_to_explore_ -= std::min<std::size_t>(keys_to_explore_, erased_max);
            if (keys_to_explore_ == 0) { // end the exploring scan here
                (reverse_ ? range_.from : range_.to.emplace()) = bound_;
                checked_from_ = 0;
            }
        } else if ((!bound || skipped_) && !explored_) {
            if (!skipped_) bound_ = reverse_ ? Ranges::after(here) : here;
            explored_ = find_empty_range();
            bound = state_->empty_ranges.skip(here, moment(), reverse_);
        }
        if (!bound) return;
        reverse_ ? merge_.seek_before(*bound) : merge_.seek(*bound);
        bound_ = std::move(*bound);
        skipped_ = true;
    }

    // If a range tombstone at `key` is newer than the whole SSTable that the merge is in, moves that run past the
    // covered records and returns true. Unlike the empty ranges, this also works in the first scan of a process.
    bool skip_covered(Bytes key) {
        const TableFile* const file = merge_.current_source().file();
        if (file == nullptr) return false;
        const auto covering = erased_->fragments(key, key, file->sequence_highest);
        if (covering.empty() || covering[0].sequence > at_) return false;
        const std::string file_end = Ranges::after(file->key_last);
        const Bytes from = std::max<Bytes>(covering[0].from, file->key_first);
        const Bytes to = covering[0].to.empty() ? Bytes(file_end) : std::min<Bytes>(covering[0].to, file_end);
        merge_.advance_source([&](Source& run) { reverse_ ? run.seek_before(from) : run.seek(to); });
        return true;
    }

    bool find_empty_range() {
        KVILT_TRY_BLOCK {
            Range range = reverse_ ? Range{range_.from, bound_} : Range{bound_, range_.to};
            return find_empty_range(*state_, std::move(range), reverse_, ~std::size_t{0}, moment().time, false);
        }
        KVILT_CATCH(const std::bad_alloc&) { // fall back to stepping over the keys
            return true;
        }
    }

    State<P>* state_;
    Pin pin_{};
    const SuperVersion<P>* view_ = nullptr;
    Registration snapshot_;
    RangeTombstonesPtr erased_{};
    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<counts_reads<P>, ReadCounter, NoReadCounter> reads_{};
    Mark at_{};
    Range range_;
    KeySpace rows_;
    unsigned checked_from_ = 256; // keys with a smaller first byte need no bounds or visibility checks
    detail::Merge<Source> merge_{{}};
    const Record* record_ = nullptr; // points into merge_; valid until its next step
    Record hidden_{};                // a stand-in for a record that a range tombstone hides
    Bytes key_{};
    Held value_{};
    Held stamp_{};
    const char* reverse_source_ = nullptr; // the address of value_'s stamp; never dereferenced
    // How far the current run of erased keys is known to extend: all keys from its start to this key are erased.
    std::string bound_{};
    bool skipped_ = false; // a range was skipped in the current run
    bool explored_ = false;
    std::size_t keys_to_explore_ = 0; // for an exploring scan: how many more erased keys to visit
    unsigned dead_keys_ = 0;
    bool reverse_ = false;
    bool opened_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
