// Point reads. They search the active memtable, the frozen memtables and the SSTables in that order, and stop at the
// first match.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/read/interleaved_lookup.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <array>
#include <optional>
#include <span>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Safe to use from any thread. A record that it finds stays valid while the pin is held.
template <class P>
class Reader {
public:
    using Pin = typename Epochs<typename P::Threads>::Pin;

    explicit Reader(const State<P>& state) : state_(state) {}

    // The three lookups below opt out of thread-safety analysis because they load State::active without the writer
    // lock. This is safe because they load it only in log-only stores, where the pointer never changes.

    // Calls `use(const Record&)` with the newest record of `key` at or below `at`, which may be a tombstone. Returns
    // false if there is no such record.
    template <class Use>
    Result<bool> find(const Pin& pin, Bytes key, Sequence at, Use&& use) const KVILT_UNCHECKED {
        if constexpr (!P::tables) {
            const RangeTombstonesPtr* const erased = range_tombstones();
            const LogRecord* head = state_.active->index.find(key);
            const LogRecord* record = head == nullptr ? nullptr : head->visible(at);
            if (record == nullptr || (erased != nullptr && hides(*erased, *record, at))) return false;
            use(record->record());
            return true;
        } else {
            return find_in(pin, state_.current_view(), key, at, std::forward<Use>(use));
        }
    }

    // Like find(), but for the newest published record.
    template <class Use>
    Result<bool> find_newest(const Pin& pin, Bytes key, Use&& use) const KVILT_UNCHECKED {
        if constexpr (!P::tables) {
            const RangeTombstonesPtr* const erased = range_tombstones();
            const LogRecord* record = newest_in(*state_.active, key);
            if (record == nullptr || (erased != nullptr && hides(*erased, *record))) return false;
            use(record->record());
            return true;
        } else {
            return find_newest_in(pin, state_.current_view(), key, std::forward<Use>(use));
        }
    }

    // Like find() or, if `snapshot` is null, find_newest(), but for up to interleaved_lookups_max keys, with
    // overlapping cache misses. Calls use(n, record) in order for each keys[n] that has a record.
    template <class Use>
    Result<void> find_each(const Pin& pin, std::span<const Bytes> keys, const Sequence* snapshot,
                           Use&& use) const KVILT_UNCHECKED {
        KVILT_ASSERT(keys.size() <= interleaved_lookups_max);
        Heads heads{};
        if constexpr (!P::tables) {
            const RangeTombstonesPtr* const erased = range_tombstones();
            find_each_in(*state_.active, keys, snapshot, heads);
            const Sequence at = snapshot != nullptr ? *snapshot : state_.published.load(std::memory_order_acquire);
            for (std::size_t n = 0; n < keys.size(); ++n)
                if (heads[n] != nullptr && (erased == nullptr || !hides(*erased, *heads[n], at)))
                    use(n, heads[n]->record());
            return {};
        } else {
            const SuperVersion<P>& view = state_.current_view();
            for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable))
                find_each_in(*memtable, keys, snapshot, heads);
            using Search = typename VersionOf<P>::type::Search;
            const Sequence at = snapshot != nullptr ? *snapshot : state_.published.load(std::memory_order_acquire);
            std::array<Search, interleaved_lookups_max> searches;
            std::uint64_t searched = 0;
            for (std::size_t n = 0; n < keys.size(); ++n) {
                if (heads[n] != nullptr) continue;
                searches[n] = Search(*view.tables, keys[n], at);
                ++searched;
            }
            count(pin, view, searched);
            interleave(std::span(searches).first(keys.size()));
            for (std::size_t n = 0; n < keys.size(); ++n) {
                if (heads[n] != nullptr) {
                    if (view.range_tombstones == nullptr || !view.hides(*heads[n], at)) use(n, heads[n]->record());
                    continue;
                }
                KVILT_TRY(use_found<typename TablesOf<P>::type::Found>(
                    view, at, [&](auto& found) { return searches[n].find(found); },
                    [&](const Record& record) { use(n, record); }));
            }
            return {};
        }
    }

private:
    using Heads = std::array<const LogRecord*, interleaved_lookups_max>;

    // Returns the range tombstones of a log-only store.
    [[KVILT_ALWAYS_INLINE]] const RangeTombstonesPtr* range_tombstones() const noexcept {
        if constexpr (P::erases_ranges)
            return state_.range_tombstones();
        else
            return nullptr;
    }
    [[KVILT_NOINLINE, KVILT_COLD]] static bool hides(const RangeTombstonesPtr& erased, const LogRecord& record,
                                                     Sequence at) noexcept {
        return erased->hides(record.key(), record.sequence(), at);
    }
    bool hides(const RangeTombstonesPtr& erased, const LogRecord& record) const noexcept {
        return hides(erased, record, state_.published.load(std::memory_order_acquire));
    }

    // Fills each null entry of `heads` with the key's newest visible record in `memtable`, if it has one.
    void find_each_in(const MemTableInstance<P>& memtable, std::span<const Bytes> keys, const Sequence* snapshot,
                      Heads& heads) const {
        using SteppedLookup = typename SteppedLookupOf<typename P::Index>::type;
        std::array<SteppedLookup, interleaved_lookups_max> lookups;
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (heads[n] == nullptr) lookups[n] = SteppedLookup(memtable.index, keys[n]);
        interleave(std::span(lookups).first(keys.size()));
        for (std::size_t n = 0; n < keys.size(); ++n) {
            if (heads[n] != nullptr) continue;
            heads[n] = lookups[n].record();
            if (heads[n] == nullptr) continue;
            if (snapshot != nullptr)
                heads[n] = heads[n]->visible(*snapshot);
            else if (heads[n]->sequence() > state_.published.load(std::memory_order_acquire))
                heads[n] = newest_in(memtable, keys[n]);
        }
    }

    template <class Use>
    Result<bool> find_in(const Pin& pin, const SuperVersion<P>& view, Bytes key, Sequence at, Use&& use) const {
        for (const auto* memtable = view.active; memtable != nullptr; memtable = view.older(memtable)) {
            const LogRecord* head = memtable->index.find(key);
            const LogRecord* record = head == nullptr ? nullptr : head->visible(at);
            if (record == nullptr) continue;
            if (view.range_tombstones != nullptr && view.hides(*record, at)) return false;
            use(record->record());
            return true;
        }
        return find_in_tables(pin, view, key, at, use);
    }

    // Returns true if a published range tombstone hides `record`. The sequence must be checked, because a tombstone is
    // added to the view before it is published.
    [[KVILT_ALWAYS_INLINE]] bool hides(const SuperVersion<P>& view, const LogRecord& record) const noexcept {
        if (view.range_tombstones == nullptr) [[likely]]
            return false;
        return view.hides(record, state_.published.load(std::memory_order_acquire));
    }

    // Returns the newest published record of `key`. That is the head of the version chain or, if the head is not
    // published yet, the version before it. The writer may unlink that earlier version as soon as it publishes the
    // head. So after following the link, we confirm that the head is still unpublished, and retry if it is not.
    [[KVILT_ALWAYS_INLINE]] const LogRecord* newest_in(const MemTableInstance<P>& memtable, Bytes key) const {
        for (;;) {
            const LogRecord* head = memtable.index.find(key);
            if (head == nullptr) return nullptr;
            const Sequence at = state_.published.load(std::memory_order_acquire);
            if (head->sequence() <= at) [[likely]]
                return head;
            const LogRecord* previous = head->visible(at);
            if (state_.published.load(std::memory_order_acquire) < head->sequence()) return previous;
        }
    }

    // The caller loads `view` before this function loads `published`. The view's SSTables therefore contain no record
    // that is newer than that sequence.
    template <class Use>
    [[KVILT_ALWAYS_INLINE]] Result<bool> find_newest_in(const Pin& pin, const SuperVersion<P>& view, Bytes key,
                                                        Use&& use) const {
        const LogRecord* record = newest_in(*view.active, key);
        if (record == nullptr && view.frozen != 0) record = newest_frozen(view, key);
        if (record == nullptr)
            return find_in_tables(pin, view, key, state_.published.load(std::memory_order_acquire), use);
        if (hides(view, *record)) return false;
        use(record->record());
        return true;
    }

    [[KVILT_NOINLINE]] const LogRecord* newest_frozen(const SuperVersion<P>& view, Bytes key) const {
        const LogRecord* record = nullptr;
        const auto* memtable = view.active;
        while (record == nullptr && (memtable = view.older(memtable)) != nullptr) record = newest_in(*memtable, key);
        return record;
    }

    template <class Use>
    Result<bool> find_in_tables(const Pin& pin, const SuperVersion<P>& view, Bytes key, Sequence at, Use& use) const {
        count(pin, view, 1);
        return use_found<FoundOf<P>>(
            view, at, [&](auto& found) { return state_.tables->find(*view.tables, key, at, found); }, use);
    }

    // Runs `find` on the SSTables and passes a visible result to `use`. `found` keeps the bytes alive until `use`
    // returns.
    template <class Found, class Find, class Use>
    Result<bool> use_found(const SuperVersion<P>& view, Sequence at, Find find, Use&& use) const {
        Found found;
        if constexpr (requires { found.prepare_for(state_); }) found.prepare_for(state_);
        KVILT_TRY_ASSIGN(hit, find(found));
        if constexpr (requires { found.report_to(state_); }) found.report_to(state_);
        if (hit && view.hides(found.record, at)) return false;
        if (hit) use(found.record);
        return hit;
    }

    static void count(const Pin& pin, const SuperVersion<P>& view, std::uint64_t reads) noexcept {
        if constexpr (counts_reads<P>)
            if (view.tables->runs() > 1) pin.count(reads);
    }

    const State<P>& state_;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
