// Ordered reads of one snapshot: merges memtables and runs, returns one version of each key, leaves out tombstones.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/engine/read/scan_source.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <array>
#include <mutex>
#include <new>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::engine {

// Sees all commits up to one sequence as long as it lives, whatever is written, flushed or compacted meanwhile.
// A detail::Cursor. Destroy it before the store.
template <class P>
class Scan : public detail::CursorBase<Scan<P>> {
public:
    using Mark = typename SnapshotsOf<P>::type::Mark;

    // Reads at sequence `at`, which is already registered as a snapshot, or at the present one.
    Scan(State<P>& state, Range&& range, std::optional<Mark> at, KeySpace rows = KeySpace::all)
        : state_(&state), range_(std::move(range)), rows_(rows) {
        static_assert(detail::Cursor<Scan>);
        if (rows_ == KeySpace::user) checked_from_ = first_byte(row_marker);
        if (range_.to) checked_from_ = range_.to->empty() ? 0 : std::min(checked_from_, first_byte(*range_.to));
        snapshot_ = Registration(state, at);
        at_ = snapshot_.at();
        if constexpr (P::tables) {
            auto [pin, view] = state.epochs.pin_long(state.view); // after the snapshot: it has all range tombstones
            pin_ = Pin(state, std::move(pin));
            view_ = view;
            erased_ = view_->range_tombstones;
        } else {
            pin_ = Pin(state, {});     // see ReseekingCursor
            view_ = state.view.load(); // there is only one view
            const typename Epochs<typename P::Threads>::Pin pin(state.epochs);
            if (const RangeTombstonesPtr* const erased = state.range_tombstones()) erased_ = *erased;
        }
        if (erased_ != nullptr) checked_from_ = 0;
        if constexpr (counts_reads<P>)
            if (view_->tables->runs() > 1) reads_ = ReadCounter(state);
    }

    // Finds out how far erased and expired keys reach from one end of `range`. Stops at the first key that is present,
    // or after `keys_max` absent ones. Later scans skip what it has passed. TTLs are checked against `time`, which a
    // registered snapshot must hold, or else against the current time. It takes the writer lock for a moment.
    // Returns false if a writer holds it, unless it `may_wait`.
    static bool find_empty_range(State<P>& state, Range range, bool reverse, std::size_t keys_max,
                                 [[maybe_unused]] std::optional<Deadline> time = std::nullopt, bool may_wait = true) {
        typename Ranges::Watch watch(state.empty_ranges, range, reverse);
        if (may_wait)
            state.writer.lock();
        else if (!state.writer.try_lock())
            return false;
        state.writer.unlock();
        Scan ahead(state, std::move(range), std::nullopt);
        if constexpr (P::expires) ahead.at_.now = time.value_or(ahead.at_.now);
        ahead.bound_ = reverse ? *ahead.range_.to : ahead.range_.from;
        ahead.keys_to_explore_ = keys_max;
        (void)(reverse ? ahead.prev() : ahead.next()); // a scan that reads here reports the error
        watch.add_range(ahead.bound_, ahead.moment());
        return true;
    }

    Bytes key() const noexcept { return reverse_ ? Bytes(key_) : record_->key; }
    Bytes value() const noexcept { return reverse_ ? Bytes(value_) : record_->cell.value; }
    Cell cell() const noexcept { return {Kind::put, reverse_ ? Bytes(stamp_) : record_->cell.stamp, value()}; }
    Result<void> status() const { return merge_.status(); }

    // The WAL frames and blocks that a scan has verified last. Neighbouring keys mostly share them.
    struct Verified {
        std::array<Bytes, 8> extents{};
        std::size_t count = 0;
    };

    // Verifies the checksum over the current pair. A scan does not do that for the WAL, nor for a mapped block that was
    // read before. Call it before the pair is stored elsewhere under a new checksum. Costs one checksum of the pair's
    // frame or block, unless that is in `verified`.
    Result<void> verify_current(Verified& verified) const {
        // In the WAL, the stamp follows the header directly, so no damaged length moves it into another frame.
        const char* const address = (reverse_ ? reverse_source_ : record_->cell.stamp.data()) - 1;
        for (const Bytes known : verified.extents)
            if (reinterpret_cast<std::uintptr_t>(address) - reinterpret_cast<std::uintptr_t>(known.data()) <
                known.size())
                return {};
        Result<Bytes> extent;
        if constexpr (P::durable) extent = state_->log->verify_at(address);
        if constexpr (P::tables)
            if (extent && extent->empty()) extent = state_->tables->verify_at(*view_->tables, address);
        if (!extent) return std::unexpected(std::move(extent).error());
        if (!extent->empty()) verified.extents[verified.count++ % verified.extents.size()] = *extent;
        return {};
    }

private:
    friend detail::CursorBase<Scan>;
    using Direction = detail::Direction;
    using Ranges = EmptyRanges<typename P::Threads, typename SnapshotsOf<P>::type>;
    using Source = typename ScanSourceOf<P>::type;

    Moment moment() const noexcept { return SnapshotsOf<P>::type::moment_of(at_); }

    static unsigned first_byte(Bytes key) noexcept { return static_cast<unsigned char>(key.front()); }

    static constexpr bool stable_records() {
        if constexpr (P::tables)
            return TablesOf<P>::type::stable_records;
        else
            return true;
    }
    // Bytes that are needed after the next step of the merge.
    using Held = std::conditional_t<stable_records(), Bytes, std::string>;

    // Compares the ends of the keys first, because neighbours in key order mostly begin alike.
    [[gnu::always_inline]] static bool same(Bytes a, Bytes b) noexcept {
        if (a.size() != b.size()) return false;
        if (a.size() >= 8 && coding::load<std::uint64_t>(a.data() + a.size() - 8) !=
                                 coding::load<std::uint64_t>(b.data() + b.size() - 8))
            return false;
        return a == b;
    }

    // Keeps the view and everything that it points to. At its end, it frees what a flush or a compaction has replaced.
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

    // Adds to the count of reads what a scan of several runs has cost. For each further run, a seek costs as
    // much as eight point reads, and eight steps cost as much as one.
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
        std::vector<Source> sources;
        sources.reserve(sources_max());
        for (const auto* memtable = view_->active; memtable != nullptr; memtable = view_->older(memtable)) {
            if (memtable->index.count() == 0) continue;
            if constexpr (P::tables)
                sources.emplace_back(MemTableCursor<typename P::Index>(memtable->index, at_));
            else
                sources.emplace_back(*state_, at_);
        }
        if constexpr (P::tables)
            for (std::size_t run = 0; run < view_->tables->runs(); ++run)
                if (view_->tables->bounds(run).sequence_lowest <= at_) // else it is newer than the snapshot
                    sources.emplace_back(*state_->tables, *view_->tables, run);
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

    // The functions that each forward step calls are always inlined: in a file with several stores the compiler would
    // otherwise run out of its budget for inlining.
    [[gnu::always_inline]] bool advance(Direction direction) {
        const auto entered = state_->exclusive_use.enter();
        reads_.step();
        if (direction == Direction::backward) return next_backwards();
        return pass(record_->key) && find_visible() && (shows(record_->cell) || skip_erased_keys());
    }

    // A queue asks for its first pair again and again. So a scan begins behind the empty range at its start, and
    // remembers how far that reaches now. The next scan passes only what was erased in between.
    bool first_forwards(Bytes from) {
        std::optional<std::string> bound;
        if (state_->empty_ranges.any()) bound = state_->empty_ranges.skip(from, moment(), false);
        merge_.seek(bound ? Bytes(*bound) : from);
        if (!load()) return false;
        if (shows(record_->cell)) return true;
        if (!skip_erased_keys()) return false;
        remember_empty_start(from);
        return true;
    }

    bool first_backwards(std::optional<Bytes> end) {
        end ? merge_.seek_before(*end) : merge_.seek_last();
        return next_backwards();
    }

    // This scan has found that all keys from `from` up to the current one are erased or expired.
    void remember_empty_start(Bytes from) {
        if (rows_ == KeySpace::user && first_byte(record_->key) >= first_byte(row_marker)) return; // or are hidden
        const std::unique_lock lock(state_->writer, std::try_to_lock);
        if (!lock || state_->published.load(std::memory_order_relaxed) != at_) return; // there may be a newer key
        if (state_->view.load(std::memory_order_relaxed) != view_) return; // or one that is not in this view
        KVILT_TRY_BLOCK { state_->empty_ranges.extend(std::string(from), std::string(record_->key), moment()); }
        KVILT_CATCH(const std::bad_alloc&) {} // then the next scan passes these keys again
    }

    // Goes to the newest visible version of the next key that has one. Returns false at the end.
    [[gnu::always_inline]] bool load() { return fetch() && find_visible(); }

    // Points record_ at the current record of the merge. Returns false at the end.
    [[gnu::always_inline]] bool fetch() {
        if (!merge_.valid()) return false;
        record_ = &merge_.record();
        return true;
    }

    // The rest of load(), after fetch().
    [[gnu::always_inline]] bool find_visible() {
        do {
            if (record_->key.empty() || first_byte(record_->key) >= checked_from_) {
                if (!range_.before_end(record_->key)) return false;
                if (skip_rows(record_->key)) continue;
                if (record_->sequence <= at_ && is_erased(*record_)) {
                    hidden_ = {record_->key, record_->sequence, {.kind = Kind::tombstone}};
                    record_ = &hidden_;
                    return true;
                }
            }
            if (record_->sequence <= at_) return true;
            merge_.next();
        } while (fetch());
        return false;
    }

    // Goes past the rows of maps if `key` is one of them and they are hidden.
    bool skip_rows(Bytes key) {
        if (rows_ == KeySpace::all || !is_row_key(key)) return false;
        reverse_ ? merge_.seek_before(row_marker) : merge_.seek(behind_rows);
        skipped_ = explored_ = false; // what was known about the erased keys here ends
        return true;
    }

    [[gnu::noinline]] bool skip_erased_keys() {
        std::size_t erased = 0;
        do {
            if (record_ != &hidden_ || erased != 0 || !skip_erased_range()) {
                pass(record_->key);
                count_erased(erased);
            }
            if (!load()) return false;
        } while (!shows(record_->cell));
        return true;
    }

    // Whether a range tombstone hides the record.
    bool is_erased(const Record& record) const noexcept {
        return erased_ != nullptr && erased_->hides(record.key, record.sequence, at_);
    }

    // Goes behind the range that was erased as a whole, unless a later key is in it.
    bool skip_erased_range() {
        const auto bound = state_->empty_ranges.skip(record_->key, moment(), false);
        if (bound) merge_.seek(*bound);
        return bound.has_value();
    }

    [[gnu::always_inline]] bool shows(const Cell& cell) const noexcept { return state_->snapshots.shows(cell, at_); }

    // Moves past all versions of `key`, and returns fetch().
    [[gnu::always_inline]] bool pass(Bytes key) {
        if constexpr (!stable_records()) key = key_ = key; // the step may free its bytes
        do {
            merge_.next();
            if (!fetch()) return false;
        } while (P::tables && same(record_->key, key));
        return true;
    }

    // In reverse, the versions of a key come oldest first. The last one at or below the snapshot counts, and the merge
    // has passed it by the time we know that. So key and value are copied.
    bool next_backwards() {
        for (std::size_t erased = 0; merge_.valid(); count_erased(erased)) {
            key_ = merge_.record().key;
            if (Bytes(key_) < range_.from) return false;
            if (skip_rows(key_)) continue;
            bool live = false;
            do {
                const Record& record = merge_.record();
                if (record.sequence <= at_) {
                    live = shows(record.cell);
                    live = live && !is_erased(record);
                    if (live) value_ = record.cell.value;
                    reverse_source_ = record.cell.stamp.data();
                    if (live && (P::Conflict::stamp_bytes != 0 || P::expires)) stamp_ = record.cell.stamp;
                }
                merge_.previous();
            } while (merge_.valid() && same(merge_.record().key, key_));
            if (!merge_.status()) return false;
            if (live) return true;
        }
        return false;
    }

    static constexpr std::size_t erased_max = 16; // to walk over more costs more than to look up an empty range

    // Passes one more erased key, after `erased` others in a row.
    void count_erased(std::size_t& erased) {
        reads_.step();
        if (++erased % erased_max == 0) [[unlikely]]
            skip(erased == erased_max);
    }

    // Many keys in a row were erased: continues after the empty range around them. First explores if no range is known
    // here, or if more erased keys follow the range that was just skipped.
    // docs/decisions/0025-scans-skip-empty-ranges.md
    [[gnu::noinline]] void skip(bool first) {
        if (first) skipped_ = explored_ = false;
        if (!merge_.valid()) return;
        const std::string here(merge_.record().key);
        auto bound = state_->empty_ranges.skip(here, moment(), reverse_);
        if (keys_to_explore_ != 0) {
            bound_ = bound ? *bound : reverse_ ? Ranges::after(here) : here;
            keys_to_explore_ -= std::min<std::size_t>(keys_to_explore_, erased_max);
            if (keys_to_explore_ == 0) { // ends this scan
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

    bool find_empty_range() {
        KVILT_TRY_BLOCK {
            Range range = reverse_ ? Range{range_.from, bound_} : Range{bound_, range_.to};
            return find_empty_range(*state_, std::move(range), reverse_, ~std::size_t{0}, moment().time, false);
        }
        KVILT_CATCH(const std::bad_alloc&) { // then this scan walks over the keys
            return true;
        }
    }

    State<P>* state_;
    Pin pin_{};
    const SuperVersion<P>* view_ = nullptr;
    Registration snapshot_;
    RangeTombstonesPtr erased_{};
    [[no_unique_address]] std::conditional_t<counts_reads<P>, ReadCounter, NoReadCounter> reads_{};
    Mark at_{};
    Range range_;
    KeySpace rows_;
    unsigned checked_from_ = 256; // a key with a smaller first byte is before the end, and no hidden row
    detail::Merge<Source> merge_{{}};
    const Record* record_ = nullptr; // in merge_, until its next step
    Record hidden_{};                // stands for a record that a range tombstone hides
    Held key_{};
    Held value_{};
    Held stamp_{};
    const char* reverse_source_ = nullptr; // where the stamp of value_ was; only its address is used
    std::string bound_{};  // from the start of the present row of erased keys up to here, all are erased
    bool skipped_ = false; // in the present row
    bool explored_ = false;
    std::size_t keys_to_explore_ = 0; // if it only explores: how many more erased keys
    bool reverse_ = false;
    bool opened_ = false;
};

} // namespace kvilt::engine
