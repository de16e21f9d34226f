// The ids of one table that this process has reserved in advance; see ../id_sequence.hpp.
#pragma once

#include <algorithm>
#include <cstdint>
#include <mutex>

namespace kvilt::collections {

// Holds one range of unused ids, as CatalogueCopy::id_number() numbers them. Thread-safe.
class ReservedIds {
public:
    // Returns the next id, or 0 if there is none. The range is usable only while it ends at the sequence's `mark`,
    // because ids would otherwise not increase.
    std::uint64_t take(std::uint64_t mark) {
        const std::lock_guard lock(mutex_);
        return mark == last_ && used_ < last_ ? ++used_ : 0;
    }

    // Returns how many ids to reserve next. A process thus wastes at most a fifth of the ids that it reserves, and none
    // if it needs only a few.
    std::uint64_t next_block() {
        constexpr std::uint64_t block_max = 1'024;
        const std::lock_guard lock(mutex_);
        return std::clamp<std::uint64_t>(reserved_ / 4, 1, block_max);
    }

    // Adds the ids after `first` up to `last`. The caller has reserved them, and uses `first` itself.
    void add(std::uint64_t first, std::uint64_t last) {
        const std::lock_guard lock(mutex_);
        reserved_ += last - first + 1;
        used_ = std::max(used_, first);
        last_ = std::max(last_, last);
    }

    // Gives up the ids up to `id`, which a caller has chosen for a row.
    void skip(std::uint64_t id) {
        const std::lock_guard lock(mutex_);
        used_ = std::max(used_, id);
    }

    // Gives up all ids, because rows may have been copied over them.
    void clear() {
        const std::lock_guard lock(mutex_);
        used_ = last_ = 0;
    }

private:
    std::mutex mutex_{};
    std::uint64_t used_ = 0;
    std::uint64_t last_ = 0;
    std::uint64_t reserved_ = 0; // the total so far
};

} // namespace kvilt::collections
