// Conformance tests for memtable policies. The tests for concurrent readers are in testing/laws/memtable_threads.hpp.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/interleave.hpp>
#include <kvilt/memtable/concept.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>
#include <map>
#include <set>
#include <utility>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

template <class M>
inline constexpr bool ordered = M::provides.has(Capability::ordered_keys);

// Drives an index and a std::map through the same history.
template <MemTablePolicy M>
class MemTableHarness {
    using Threads = typename M::Threads;
    using VersionChains =
        std::map<std::string, std::vector<LogRecord*>, std::less<>>; // records of each key, the newest last

public:
    MemTableHarness(std::uint64_t seed, std::size_t key_count)
        : random_(seed), keys_(edge_case_keys(random_, key_count)), index_(typename M::Options{}, epochs_) {}

    // Makes random changes, about `erased` percent of which are erases. Returns the violation, if any.
    std::string change(std::size_t times, std::size_t erased) {
        while (times-- > 0) {
            const std::string& key = keys_[random_.below(keys_.size())];
            const std::size_t choice = random_.below(100);
            const auto at = chains_.find(key);
            if (choice >= erased + 10 || at == chains_.end()) {
                if (choice < erased) continue;
                if (!put(key)) return "put() does not return the key's previous record and link to it";
            } else if (choice < erased) {
                index_.erase(at->second.back());
                former_heads_.push_back(at->second.back());
                chains_.erase(at);
                untouched_.erase(key);
            } else if (choice % 2 == 0) {
                replace(at->second);
            } else if (!put_and_roll_back(at->second.back())) {
                return "replace() changes the version chain";
            }
            if (random_.one_in(64)) epochs_.collect();
        }
        return {};
    }

    std::string compare() {
        if (index_.count() != chains_.size()) return "count() is not the number of distinct keys";
        if (!finds_heads()) return "find() does not return a key's newest record";
        overwrite_former_heads();
        if (!finds_heads()) return "the index reads the key of a record that is no longer a head, and may be freed";
        if constexpr (M::provides.has(Capability::evicting)) {
            for (const std::string& key : keys_)
                if (index_.peek(key) != index_.find(key)) return "peek() disagrees with find()";
            if (index_.bytes_needed(0) < index_.bytes_used()) return "bytes_needed() is less than bytes_used()";
        }
        if constexpr (SteppedLookupIndex<typename M::Index>)
            if (std::string wrong = compare_descents(); !wrong.empty()) return wrong;
        for (const auto& [key, chain] : chains_) {
            const LogRecord* record = chain.back();
            for (auto expected = chain.rbegin(); expected != chain.rend(); ++expected, record = record->older())
                if (record != *expected) return "a key's records are not chained newest first";
            if (record != nullptr) return "a key's record chain does not end after its oldest record";
        }
        if constexpr (ordered<M>)
            return compare_cursor();
        else
            return compare_visit();
    }

    // Moves a cursor from one end to the other while keys are added and erased.
    std::string walk(bool forward)
        requires ordered<M>
    {
        const typename Epochs<Threads>::Pin pin(epochs_);
        typename M::Index::Cursor cursor(index_);
        untouched_.clear();
        for (const auto& [key, chain] : chains_) untouched_.insert(key);
        std::set<std::string, std::less<>> seen;
        std::string last;
        for (forward ? cursor.seek_first() : cursor.seek_last(); cursor.valid();) {
            const std::string key(cursor.record()->key());
            if (!seen.empty() && (forward ? key <= last : key >= last))
                return "a cursor returns keys out of order while the index changes";
            seen.insert(last = key);
            if (std::string wrong = change(random_.below(4), 45); !wrong.empty()) return wrong;
            forward ? cursor.next() : cursor.previous();
        }
        for (const std::string& key : untouched_)
            if (!seen.contains(key)) return "a cursor skips an existing key while the index changes";
        return {};
    }

private:
    bool finds_heads() const {
        return std::all_of(keys_.begin(), keys_.end(), [this](const std::string& key) {
            const auto at = chains_.find(key);
            return index_.find(key) == (at == chains_.end() ? nullptr : at->second.back());
        });
    }

    // Does to their keys what reusing their segment would do. No epoch is pinned.
    void overwrite_former_heads() {
        for (const LogRecord* record : std::exchange(former_heads_, {}))
            std::fill_n(const_cast<char*>(record->key().data()), record->key().size(), '?');
    }

    bool put(const std::string& key) {
        LogRecord* const record = arena_.record(key);
        std::vector<LogRecord*>& chain = chains_[key];
        LogRecord* const former = chain.empty() ? nullptr : chain.back();
        if (former != nullptr) former_heads_.push_back(former);
        chain.push_back(record);
        return index_.put(record) == former && record->older() == former;
    }

    void replace(std::vector<LogRecord*>& chain) {
        LogRecord* const with = arena_.record(chain.back()->key());
        with->set_older(chain.back()->older());
        index_.replace(chain.back(), with);
        former_heads_.push_back(std::exchange(chain.back(), with));
    }

    // The engine undoes a failed write by making the previous record the head again.
    bool put_and_roll_back(LogRecord* head) {
        const LogRecord* const older = head->older();
        LogRecord* const record = arena_.record(head->key());
        index_.put(record);
        index_.replace(record, head);
        former_heads_.push_back(record);
        return head->older() == older;
    }

    // Interleaves the lookups of several keys, which finish at different times.
    std::string compare_descents() {
        using SteppedLookup = typename M::Index::SteppedLookup;
        const typename Epochs<Threads>::Pin pin(epochs_);
        if (SteppedLookup().step()) return "step() returns true on an empty SteppedLookup";
        constexpr std::size_t width = 5;
        for (std::size_t first = 0; first < keys_.size(); first += width) {
            const std::size_t count = std::min(width, keys_.size() - first);
            std::array<SteppedLookup, width> lookups;
            for (std::size_t n = 0; n < count; ++n) lookups[n] = SteppedLookup(index_, keys_[first + n]);
            interleave(std::span<SteppedLookup>(lookups));
            for (std::size_t n = 0; n < count; ++n) {
                const auto at = chains_.find(keys_[first + n]);
                if (lookups[n].record() != (at == chains_.end() ? nullptr : at->second.back()))
                    return "a SteppedLookup does not find its key's newest record";
            }
        }
        return {};
    }

    std::string compare_visit() {
        std::multiset<LogRecord*> seen;
        std::as_const(index_).for_each([&](LogRecord* head) { seen.insert(head); });
        if (seen.size() != chains_.size()) return "for_each() does not visit each key once";
        for (const auto& [key, chain] : chains_)
            if (!seen.contains(chain.back())) return "for_each() does not visit a key's newest record";
        return {};
    }

    std::string compare_cursor() {
        const typename Epochs<Threads>::Pin pin(epochs_);
        typename M::Index::Cursor cursor(index_);
        cursor.seek_first();
        for (auto at = chains_.begin(); at != chains_.end(); ++at, cursor.next())
            if (!at_entry(cursor, at)) return "a forward scan differs from std::map";
        if (cursor.valid()) return "a cursor is still valid after the last key";
        cursor.seek_last();
        for (auto at = chains_.rbegin(); at != chains_.rend(); ++at, cursor.previous())
            if (!at_entry(cursor, std::prev(at.base()))) return "a reverse scan differs from std::map";
        if (cursor.valid()) return "a cursor is still valid before the first key";
        for (const std::string& key : keys_)
            if (std::string wrong = compare_seeks(cursor, key); !wrong.empty()) return wrong;
        return {};
    }

    // Seeks to a key, or slightly below or above it, and then changes direction several times.
    template <class Cursor>
    std::string compare_seeks(Cursor& cursor, const std::string& key) {
        std::string target = key;
        switch (random_.below(4)) {
        case 0:
            target.push_back(static_cast<char>(random_.next()));
            break;
        case 1:
            target.resize(random_.below(target.size() + 1));
            break;
        case 2:
            if (!target.empty()) target[random_.below(target.size())] = static_cast<char>(random_.next());
            break;
        }
        auto at = chains_.lower_bound(target);
        cursor.seek(target);
        if (!at_entry(cursor, at)) return "seek() does not find the first key at or after the target";
        for (int step = 0; step < 12 && at != chains_.end(); ++step) {
            const bool forward = random_.one_in(2);
            if (!forward && at == chains_.begin()) break;
            forward ? ++at : --at;
            forward ? cursor.next() : cursor.previous();
            if (!at_entry(cursor, at)) return "a cursor that changes direction differs from std::map";
        }
        at = chains_.lower_bound(target);
        cursor.seek_before(target);
        if (!at_entry(cursor, at == chains_.begin() ? chains_.end() : std::prev(at)))
            return "seek_before() does not find the last key before the target";
        return {};
    }

    template <class Cursor>
    bool at_entry(const Cursor& cursor, typename VersionChains::const_iterator at) const {
        if (at == chains_.end()) return !cursor.valid();
        return cursor.valid() && cursor.record() == at->second.back();
    }

    TestRandom random_;
    std::vector<std::string> keys_;
    RecordArena arena_;
    Epochs<Threads> epochs_;
    typename M::Index index_;
    VersionChains chains_;
    std::vector<LogRecord*> former_heads_;
    std::set<std::string, std::less<>> untouched_; // keys that were present throughout the walk
};

inline std::string with_seed(std::string wrong, std::uint64_t seed) {
    return wrong.empty() ? wrong : wrong + " (seed " + std::to_string(seed) + ")";
}

} // namespace detail

/// Checks the memtable policy `M` against a `std::map` through several phases of random growth and shrinkage.
///
/// @param seed Seeds the keys and the operations.
/// @param key_count The approximate number of distinct keys.
/// @param changes The number of puts and erases in each phase.
/// @return An empty string on success; otherwise the violated law and the seed.
template <detail::CheckedMemTable M>
std::string check_memtable(std::uint64_t seed = 1, std::size_t key_count = 1500, std::size_t changes = 1500) {
    detail::MemTableHarness<M> harness(seed, key_count);
    for (const std::size_t erased : {10U, 10U, 45U, 80U, 45U, 5U, 88U}) {
        std::string wrong = harness.change(changes, erased);
        if (wrong.empty()) wrong = harness.compare();
        if constexpr (detail::ordered<M>) {
            if (wrong.empty()) wrong = harness.walk(true);
            if (wrong.empty()) wrong = harness.walk(false);
        }
        if (!wrong.empty()) return detail::with_seed(wrong, seed);
    }
    return {};
}

/// Checks that the memtable policy `M` releases memory when keys are erased.
///
/// The test inserts `passing` distinct keys and erases all but `live` of them, after which the index must use at most
/// `bytes_max` bytes. It runs twice: first with only `live` keys in the index at any time, and then with all keys
/// inserted before any is erased.
///
/// @return An empty string on success; otherwise the violated law and the seed.
template <detail::CheckedMemTable M>
std::string check_memtable_memory(std::size_t bytes_max, std::uint64_t seed = 1, std::size_t live = 1000,
                                  std::size_t passing = 100'000) {
    Epochs<typename M::Threads> epochs;
    typename M::Index index(typename M::Options{}, epochs);
    const auto check = [&](const char* when) {
        epochs.collect();
        if (index.count() != live) return detail::with_seed("count() is wrong after many changes", seed);
        if (index.bytes_used() <= bytes_max) return std::string();
        return detail::with_seed("the index still uses " + std::to_string(index.bytes_used()) + " bytes for " +
                                     std::to_string(live) + " keys " + when,
                                 seed);
    };
    for (const std::size_t window : {live, passing}) {
        detail::RecordArena arena;
        std::vector<LogRecord*> records(window);
        for (std::size_t i = 0; i < passing; ++i) {
            const std::uint64_t number = mix(seed, i);
            LogRecord*& record = records[i % window];
            if (record != nullptr) index.erase(record);
            record = arena.record(i % 2 == 0 ? detail::decimal_key(number >> 14) : detail::big_endian_key(number));
            if (index.put(record) != nullptr)
                return detail::with_seed("put() returns a previous record for a new key", seed);
            if (i % 64 == 0) epochs.collect();
        }
        for (std::size_t i = live; i < window; ++i) index.erase(records[i]);
        if (std::string wrong = check(window == live ? "after many inserts and erases" : "after shrinking");
            !wrong.empty())
            return wrong;
        for (std::size_t i = 0; i < live; ++i) {
            if (index.find(records[i]->key()) != records[i])
                return detail::with_seed("a key that was not erased is missing", seed);
            index.erase(records[i]);
        }
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
