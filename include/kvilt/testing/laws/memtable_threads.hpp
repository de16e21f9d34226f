// Tests memtable policies with concurrent readers and one writer.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/laws/memtable.hpp>

#include <atomic>
#include <thread>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

// One key in sixteen is permanent: its record may be overwritten or moved, but the key is never erased. The other keys
// are inserted and erased in waves, so that the index grows and shrinks while it is being read.
template <MemTablePolicy M>
class MemTableReaders {
    using Pin = typename Epochs<threads::Many>::Pin;

public:
    MemTableReaders(std::uint64_t seed, std::size_t key_count)
        : random_(seed), keys_(edge_case_keys(random_, key_count)), heads_(keys_.size()),
          index_(typename M::Options{}, epochs_) {
        permanent_ = keys_.size() / 16;
        for (std::size_t i = 0; i < permanent_; ++i) put(i);
        for (std::size_t i = 0; i < permanent_; ++i) sorted_.push_back(keys_[i]);
        std::ranges::sort(sorted_);
    }

    std::string run(std::size_t changes) {
        std::string wrong[2];
        std::atomic<bool> done{false};
        std::thread readers[2];
        for (unsigned i = 0; i < 2; ++i)
            readers[i] = std::thread([this, &done, &wrong, i] {
                TestRandom random(i);
                do {
                    wrong[i] = find_all(random);
                    if constexpr (ordered<M>) {
                        if (wrong[i].empty()) wrong[i] = random.one_in(2) ? scan_up() : scan_down();
                        if (wrong[i].empty()) wrong[i] = seek_all(random);
                    }
                } while (wrong[i].empty() && !done.load());
            });
        for (std::size_t i = 0; i < changes; ++i) {
            change();
            if (i % 32 == 0) epochs_.collect();
        }
        done.store(true);
        for (std::thread& reader : readers) reader.join();
        return wrong[0].empty() ? wrong[1] : wrong[0];
    }

private:
    void put(std::size_t i) {
        LogRecord* const record = arena_.record(keys_[i]);
        index_.put(record);
        heads_[i] = record;
    }

    void change() {
        const bool rising = changes_++ / (3 * keys_.size()) % 2 == 0;
        const std::size_t i = random_.below(keys_.size());
        if (i < permanent_ && random_.one_in(2)) {
            LogRecord* const with = arena_.record(keys_[i]);
            with->set_older(heads_[i]->older());
            index_.replace(heads_[i], with);
            heads_[i] = with;
        } else if (i < permanent_ || heads_[i] == nullptr) {
            if (i < permanent_ || rising) put(i);
        } else if (!rising || random_.one_in(8)) {
            index_.erase(heads_[i]);
            heads_[i] = nullptr;
        }
    }

    const LogRecord* descend_to(Bytes key) const {
        if constexpr (SteppedLookupIndex<typename M::Index>) {
            typename M::Index::SteppedLookup lookup(index_, key);
            while (lookup.step()) std::this_thread::yield();
            return lookup.record();
        } else {
            return index_.find(key);
        }
    }

    std::string find_all(TestRandom& random) {
        for (std::size_t times = 0; times < keys_.size(); ++times) {
            const std::size_t i = random.below(keys_.size());
            const Pin pin(epochs_);
            const LogRecord* const found = times % 2 == 0 ? index_.find(keys_[i]) : descend_to(keys_[i]);
            if (found == nullptr && i < permanent_) return "find() misses an existing key during concurrent writes";
            if (found != nullptr && found->key() != keys_[i])
                return "find() returns the wrong key during concurrent writes";
        }
        return {};
    }

    std::string scan_up() {
        const Pin pin(epochs_);
        typename M::Index::Cursor cursor(index_);
        std::string_view last;
        auto due = sorted_.begin();
        for (cursor.seek_first(); cursor.valid(); cursor.next()) {
            const Bytes key = cursor.record()->key();
            if (last.data() != nullptr && key <= last) return "a forward scan is out of order during concurrent writes";
            last = key;
            if (due != sorted_.end() && key == *due) ++due;
        }
        return due == sorted_.end() ? "" : "a forward scan misses an existing key during concurrent writes";
    }

    std::string scan_down() {
        const Pin pin(epochs_);
        typename M::Index::Cursor cursor(index_);
        std::string_view last;
        auto due = sorted_.rbegin();
        for (cursor.seek_last(); cursor.valid(); cursor.previous()) {
            const Bytes key = cursor.record()->key();
            if (last.data() != nullptr && key >= last) return "a reverse scan is out of order during concurrent writes";
            last = key;
            if (due != sorted_.rend() && key == *due) ++due;
        }
        return due == sorted_.rend() ? "" : "a reverse scan misses an existing key during concurrent writes";
    }

    // Seeks to random keys that the writer may be inserting or erasing concurrently. The result must lie between the
    // nearest permanent keys.
    std::string seek_all(TestRandom& random) {
        for (int times = 0; times < 200; ++times) {
            const std::string& key = keys_[random.below(keys_.size())];
            const auto above = std::ranges::lower_bound(sorted_, key);
            const Pin pin(epochs_);
            typename M::Index::Cursor cursor(index_);
            cursor.seek(key);
            if (cursor.valid() ? cursor.record()->key() < key : above != sorted_.end())
                return "seek() does not land at or after the target during concurrent writes";
            if (above != sorted_.end() && cursor.record()->key() > *above)
                return "seek() misses an existing key during concurrent writes";
            cursor.seek_before(key);
            if (cursor.valid() ? cursor.record()->key() >= key : above != sorted_.begin())
                return "seek_before() does not land before the target during concurrent writes";
            if (above != sorted_.begin() && cursor.record()->key() < *std::prev(above))
                return "seek_before() misses an existing key during concurrent writes";
        }
        return {};
    }

    TestRandom random_;
    std::vector<std::string> keys_;
    std::vector<LogRecord*> heads_;
    std::vector<std::string> sorted_; // the permanent keys
    std::size_t permanent_ = 0;
    std::size_t changes_ = 0;
    RecordArena arena_;
    Epochs<threads::Many> epochs_;
    typename M::Index index_;
};

} // namespace detail

/// Checks that the memtable policy `M` supports concurrent readers. Run this test under ThreadSanitizer as well.
///
/// One writer makes `changes` changes to about `key_count` keys while two readers use `find()` and cursors. The readers
/// must see every key that is never erased, and a cursor must return each such key once and in order.
///
/// @return An empty string on success; otherwise the violated law.
template <detail::CheckedMemTable M>
std::string check_memtable_readers(std::uint64_t seed = 1, std::size_t key_count = 600, std::size_t changes = 50'000) {
    static_assert(M::Threads::many, "kvilt: check_memtable_readers() needs a memtable with threads::Many. For "
                                    "threads::One, check_memtable() is enough.");
    if constexpr (M::Threads::many)
        return detail::with_seed(detail::MemTableReaders<M>(seed, key_count).run(changes), seed);
    else
        return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
