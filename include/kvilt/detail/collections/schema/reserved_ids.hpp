// The ids of one table that this process has reserved; see ../id_sequence.hpp.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/function_ref.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The block of ids that a client of a remote store has reserved, and the policy for the size of the next one. Ids are
// positive, and 0 stands for none. Thread-safe.
class RemoteIds {
public:
    // The ids after `used` up to `last`.
    struct Block {
        std::uint64_t used = 0;
        std::uint64_t last = 0;
        std::uint64_t relaxed_until_us = 0; // 0 for a strict block
    };

    // Returns the end of the block, or 0 if it has no ids left.
    std::uint64_t end() {
        const std::lock_guard lock(mutex_);
        return block_.used < block_.last ? block_.last : 0;
    }

    // Returns the next id, or 0 if the block is not usable with this state of the sequence.
    std::uint64_t take(std::uint64_t mark, std::uint64_t floor, std::uint64_t now_us) {
        const std::lock_guard lock(mutex_);
        skip(floor); // in any case, because a transaction's own floor is not visible outside
        if (mark < block_.last || (mark > block_.last && now_us >= block_.relaxed_until_us)) return 0;
        if (block_.used == block_.last) return 0;
        ++run_;
        return ++block_.used;
    }

    // Gives up the rest of the block, unless another block has replaced the one for which end() returned `last`.
    void discard(std::uint64_t last) {
        const std::lock_guard lock(mutex_);
        if (last == block_.last) skip(last);
    }

    // Remembers a few ids that rows have had. forget_used() returns whether `id` was among them.
    void note_used(std::uint64_t id) {
        const std::lock_guard lock(mutex_);
        used_.resize(1'024);
        used_[id % used_.size()] = id;
    }
    bool forget_used(std::uint64_t id) {
        const std::lock_guard lock(mutex_);
        return !used_.empty() && std::exchange(used_[id % used_.size()], 0) == id;
    }

    // Whether an insert should raise the mark in its own commit, which leaves no gap. A loop of such inserts
    // keeps the mark locked and can starve all rivals without noticing them, so some reserve their id first.
    bool prefers_single_id() {
        const std::lock_guard lock(mutex_);
        return run_ < singles_max && run_ % 16 != 3 && block_.relaxed_until_us == 0 && round_ == nullptr &&
               block_.used == block_.last;
    }
    void note_single_id(std::uint64_t id) {
        const std::lock_guard lock(mutex_);
        if (block_.used != block_.last || block_.relaxed_until_us != 0) return;
        run_ = id - 1 > block_.last ? 1 : run_ + 1;
        block_ = {id, id};
    }

    // Returns the block to reserve after the id `last`, for a caller that has lost `losses` races for the mark. May be
    // called only by the function that is passed to refill(). Unless `must_reserve`, a short run gets no spare ids.
    Block plan(std::uint64_t last, std::uint64_t id_max, std::uint64_t losses, bool must_reserve,
               std::uint64_t now_us) {
        constexpr std::uint64_t relaxed_us = 60'000'000, size_max = 65'536;
        const std::uint64_t per_loss = id_max >> 32 != 0 ? 128 : id_max >> 16 != 0 ? 8 : 0;
        const std::lock_guard lock(mutex_);
        const bool has_rivals = last != block_.last;
        const bool was_relaxed = now_us < block_.relaxed_until_us;
        const bool is_relaxed = per_loss != 0 && (losses != 0 || (has_rivals && was_relaxed));
        if (has_rivals && !was_relaxed) run_ = 0;
        const std::uint64_t strict = must_reserve || run_ >= singles_max ? run_ / 2 : 1;
        const std::uint64_t wanted = is_relaxed ? std::max(losses * per_loss, run_) : strict;
        const std::uint64_t size = std::max(std::min(wanted, std::min(size_max, id_max / 1'024)), round_->members);
        round_->served = std::min(round_->members, id_max - last);
        return {last, last + std::min(size, id_max - last), is_relaxed ? now_us + relaxed_us : 0};
    }

    // Replaces an empty block with the result of reserve(), and returns its first id. If another thread is doing so,
    // waits for it and returns an id, 0 or its error. Errc::conflict concerns only the schema check of that thread.
    template <class = void>
    Result<std::uint64_t> refill(detail::FunctionRef<Result<Block>()> reserve) {
        const auto own = std::make_shared<Round>();
        std::unique_lock running(own->running);
        std::unique_lock lock(mutex_);
        if (block_.used != block_.last) return 0;
        if (const std::shared_ptr<Round> round = round_) {
            const std::uint64_t ticket = round->members++;
            lock.unlock();
            running.unlock();
            const std::lock_guard finished(round->running);
            if (round->block && ticket < round->served) return round->block->used + 1 + ticket;
            if (round->block || round->block.error() == Errc::conflict) return 0;
            return std::unexpected(round->block.error());
        }
        round_ = own;
        lock.unlock();
        KVILT_TRY_BLOCK { own->block = reserve(); }
        KVILT_CATCH(...) {
            lock.lock();
            round_ = nullptr;
            detail::rethrow();
        }
        lock.lock();
        round_ = nullptr;
        if (!own->block) return std::unexpected(own->block.error());
        block_ = *own->block;
        block_.used += own->served;
        run_ += own->served;
        return own->block->used + 1;
    }

private:
    static constexpr std::uint64_t singles_max = 64;

    struct Round {
        std::mutex running{}; // held by the first member until `block` is set
        std::uint64_t members = 1;
        std::uint64_t served = 0; // the members that joined before the mark was raised, so they need not read it
        Result<Block> block = Block{0, 0, 0};
    };

    void skip(std::uint64_t id) {
        if (std::min(id, block_.last) <= block_.used) return;
        block_.used = std::min(id, block_.last);
        run_ = 0;
    }

    std::mutex mutex_{};
    Block block_{};
    std::uint64_t run_ = 0; // the ids used since any was given up. It sizes the next block, and so bounds the waste.
    std::shared_ptr<Round> round_{};
    std::vector<std::uint64_t> used_{};
};

// Holds one range of unused ids of a local store, as CatalogueCopy::id_number() numbers them. Thread-safe.
class ReservedIds {
public:
    // Returns the next id, or 0 if there is none. The range is usable only while it ends at the sequence's `mark`,
    // because ids would otherwise not increase. With `holds`, the id is held until release().
    std::uint64_t take(std::uint64_t mark, bool holds) {
        const std::lock_guard lock(mutex_);
        if (mark != last_ || used_ >= last_) return 0;
        if (holds) held_.push_back(used_ + 1);
        return ++used_;
    }
    void release(std::uint64_t id) {
        const std::lock_guard lock(mutex_);
        std::erase(held_, id);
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

    // Gives up the ids up to `id`, which a caller has chosen for a row. Returns whether `id` is held.
    bool skip(std::uint64_t id) {
        const std::lock_guard lock(mutex_);
        used_ = std::max(used_, id);
        return !held_.empty() && std::find(held_.begin(), held_.end(), id) != held_.end();
    }

    // Gives up all ids, because rows may have been copied over them.
    void clear() {
        remote_.discard(remote_.end());
        const std::lock_guard lock(mutex_);
        used_ = last_ = 0;
    }

    RemoteIds& remote() noexcept { return remote_; }

private:
    RemoteIds remote_{};
    std::mutex mutex_{};
    std::uint64_t used_ = 0;
    std::uint64_t last_ = 0;
    std::uint64_t reserved_ = 0; // the total so far
    std::vector<std::uint64_t> held_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
