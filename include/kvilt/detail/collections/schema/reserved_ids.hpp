// The ids of one table that this process has reserved; see ../id_sequence.hpp.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/function_ref.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Reserves ids in a remote store, in one block for all threads that are waiting for one, like a group commit. No id is
// kept for a later call, because other processes could not tell this one that they have used a greater id. Thread-safe.
class IdRounds {
public:
    struct Block {
        std::uint64_t first;
        std::uint64_t count;
    };

    // Returns an id from a call of reserve(count) that began after this call did, possibly in another thread. That
    // function may return fewer ids than `count`. Its Errc::conflict concerns only the thread that called it.
    template <class = void>
    Result<std::uint64_t> take(detail::FunctionRef<Result<Block>(std::uint64_t count)> reserve) {
        for (;;) {
            const auto own = std::make_shared<Round>();
            std::unique_lock running(own->running);
            std::unique_lock lock(mutex_);
            if (open_ == nullptr) open_ = own;
            const std::shared_ptr<Round> round = open_;
            const std::uint64_t ticket = round->members++;
            lock.unlock();
            if (round == own) {
                const std::lock_guard turn(reserving_); // others join while the previous round finishes
                lock.lock();
                open_ = nullptr;
                lock.unlock();
                round->block = reserve(round->members);
            }
            running.unlock();
            const std::lock_guard finished(round->running);
            const Result<Block>& block = round->block;
            if (block && ticket < block->count) return block->first + ticket;
            if (!block && (round == own || block.error() != Errc::conflict)) return std::unexpected(block.error());
        }
    }

    std::atomic<std::size_t> inserts{0}; // the number of calls of insert() that are running outside transactions

private:
    struct Round {
        std::mutex running{}; // held by its first member until `block` is set
        std::uint64_t members = 0;
        Result<Block> block = Block{0, 0};
    };

    std::mutex reserving_{};
    std::mutex mutex_{};
    std::shared_ptr<Round> open_{};
};

// Holds one range of unused ids of a local store, as CatalogueCopy::id_number() numbers them. Thread-safe.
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

    IdRounds& rounds() noexcept { return rounds_; }

private:
    IdRounds rounds_{};
    std::mutex mutex_{};
    std::uint64_t used_ = 0;
    std::uint64_t last_ = 0;
    std::uint64_t reserved_ = 0; // the total so far
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
