// Makes the nodes of a ring take turns at flushing, like the WriteBufferManager of RocksDB.
// docs/decisions/0123-reduce-the-overhead-of-a-mirror.md
#pragma once

#include <kvilt/detail/engine/policies.hpp>

#include <memory>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Replicas receive the same writes, so their memtables would all be full at once. If they are evenly staggered, n
// memtables take only (n + 1) / 2 times the size of one. Beyond that total, the largest is flushed early. That staggers
// them within a few flushes, and each then reaches about its full size again.
//
// Thread-safe.
class MemtableBudget {
public:
    // Counts a memtable with a limit of `bytes_max` for as long as the result lives.
    std::shared_ptr<engine::MemtableShare> join(std::size_t bytes_max) const {
        return std::make_shared<Share>(shares_, bytes_max);
    }

private:
    class Share;
    struct Shares {
        std::mutex mutex; // guards the list and its sizes
        Share* first;
    };

    class Share final : public engine::MemtableShare {
    public:
        Share(std::shared_ptr<Shares> all, std::size_t bytes_max) : all_(std::move(all)), bytes_max_(bytes_max) {
            const std::lock_guard lock(all_->mutex);
            next_ = std::exchange(all_->first, this);
        }
        Share(const Share&) = delete;
        Share& operator=(const Share&) = delete;
        ~Share() {
            const std::lock_guard lock(all_->mutex);
            Share** link = &all_->first;
            while (*link != this) link = &(*link)->next_;
            *link = next_;
        }

        bool report(std::size_t bytes) noexcept override {
            const std::lock_guard lock(all_->mutex);
            bytes_ = bytes;
            std::size_t total = 0, budget = bytes_max_ / 2;
            for (const Share* share = all_->first; share != nullptr; share = share->next_) {
                if (share->bytes_ > bytes) return false;
                total += share->bytes_;
                budget += share->bytes_max_ / 2;
            }
            return total >= budget;
        }

    private:
        std::shared_ptr<Shares> all_;
        std::size_t bytes_max_;
        std::size_t bytes_ = 0;
        Share* next_ = nullptr;
    };

    std::shared_ptr<Shares> shares_ = std::make_shared<Shares>();
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
