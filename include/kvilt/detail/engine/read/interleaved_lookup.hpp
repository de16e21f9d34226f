// Looks up several keys in one index with overlapping cache misses; see detail/core/interleave.hpp.
#pragma once

#include <kvilt/detail/core/interleave.hpp>
#include <kvilt/memtable/concept.hpp>

#include <array>
#include <span>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The fallback for an index that has no stepped lookup. All the work happens in record().
template <class Index>
class PlainLookup {
public:
    PlainLookup() = default;
    PlainLookup(const Index& index, Bytes key) noexcept : index_(&index), key_(key) {}
    bool step() noexcept { return false; }
    LogRecord* record() const { return index_->find(key_); }

private:
    const Index* index_ = nullptr;
    Bytes key_{};
};

template <class Index>
struct SteppedLookupOf {
    using type = PlainLookup<Index>;
};
template <SteppedLookupIndex Index>
struct SteppedLookupOf<Index> {
    using type = typename Index::SteppedLookup;
};

inline constexpr std::size_t interleaved_lookups_max = 16;

// Prefetches what find(), put() and replace() will read for up to interleaved_lookups_max keys. The caller must be the
// writer or hold an epoch pin.
template <class Index>
void prefetch(const Index& index, std::span<const Bytes> keys) {
    if constexpr (SteppedLookupIndex<Index>) {
        std::array<typename Index::SteppedLookup, interleaved_lookups_max> lookups;
        for (std::size_t n = 0; n < keys.size(); ++n) lookups[n] = typename Index::SteppedLookup(index, keys[n]);
        interleave(std::span(lookups).first(keys.size()));
    }
}

// Calls act(record) for each record in order, after prefetching the index entries for a group of records at a time.
// Call flush() after adding the last record.
template <class Index, class Act>
class PrefetchQueue {
public:
    PrefetchQueue(const Index& index, Act act) : index_(index), act_(std::move(act)) {}

    void add(LogRecord& record) {
        records_[count_++] = &record;
        if (count_ == records_.size()) flush();
    }
    void flush() {
        std::array<Bytes, interleaved_lookups_max> keys;
        for (std::size_t n = 0; n < count_; ++n) keys[n] = records_[n]->key();
        const std::span<const Bytes> group(keys.data(), count_);
        if constexpr (requires { index_.prefetch_puts(group); })
            index_.prefetch_puts(group);
        else
            prefetch(index_, group);
        const std::size_t count = std::exchange(count_, 0);
        for (std::size_t n = 0; n < count; ++n) act_(*records_[n]);
    }

private:
    const Index& index_;
    Act act_;
    std::array<LogRecord*, interleaved_lookups_max> records_;
    std::size_t count_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
