// Definitions for skipped_keys.hpp.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/search.hpp>
#include <kvilt/detail/engine/read/skipped_keys.hpp>

#include <new>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL void DeadKeys::note(Bytes key) noexcept {
    const std::size_t notes = notes_.fetch_add(1, std::memory_order_relaxed) + 1;
    if (notes % notes_per_key != 0) return;
    const std::lock_guard lock(mutex_);
    KVILT_TRY_BLOCK {
        if (keys_.size() == keys_max)
            keys_[notes / notes_per_key % keys_max] = key;
        else
            keys_.emplace_back(key);
    }
    KVILT_CATCH(const std::bad_alloc&) {}
    if (notes == notes_per_key * keys_max) is_new_.store(true);
}

KVILT_DECL LeanVector<std::string> DeadKeys::take(std::uint64_t& steps) {
    if (notes_.load(std::memory_order_relaxed) < notes_per_key * keys_max) return {};
    const std::lock_guard lock(mutex_);
    steps = notes_.exchange(0) * steps_per_note / keys_max;
    return std::move(keys_);
}

KVILT_DECL std::optional<Range> NewerRanges::find(Sequence at, Bytes key) {
    const std::lock_guard lock(mutex_);
    const std::size_t place = place_of(at, key);
    if (place == entries_.size() || entries_[place].at != at || entries_[place].range.from > key) return std::nullopt;
    return entries_[place].range;
}

KVILT_DECL void NewerRanges::add(Sequence at, Range range) {
    if (range.empty()) return;
    const std::lock_guard lock(mutex_);
    if (entries_.size() == entries_max) entries_.clear();
    Entry* const first = entries_.data() + place_of(at, range.from);
    Entry* last = first;
    for (; last != entries_.end() && last->at == at && range.before_end(last->range.from); ++last) {
        if (last->range.from < range.from) range.from = last->range.from;
        if (range.to && last->range.before_end(*range.to)) range.to = last->range.to;
    }
    if (first == last) {
        entries_.insert(first, {at, std::move(range)});
    } else {
        first->range = std::move(range);
        if (first + 1 != last) entries_.erase(first + 1, last);
    }
}

KVILT_DECL std::size_t NewerRanges::place_of(Sequence at, Bytes key) const noexcept {
    return first_index(entries_.size(), [&](std::size_t n) {
        return entries_[n].at != at ? entries_[n].at > at : entries_[n].range.before_end(key);
    });
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
