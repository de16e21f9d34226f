// Divides a part of a store's memory budget among the operations that need large buffers.
// docs/decisions/0112-give-large-operations-a-share-of-the-memory-budget.md
#pragma once

#include <kvilt/core/bytes.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A bulk load has a Share. A query or an upgrade, which also works without a large buffer, takes a Loan.
//
// 1. A Share gets at most an equal part of the memory that is not lent, and only memory that no other Share holds.
// 2. It asks again whenever it has emptied a buffer, so the parts even out as operations start and end.
// 3. Loans get only free memory, and together at most half of the total, because an idle cursor gives nothing back.
// 4. Nobody waits, because one thread may run several operations. A Share that finds nothing left gets a thirty-second
//    of the total, and so do all Loans together.
//
// Thread-safe.
class WorkMemory {
public:
    explicit WorkMemory(std::size_t bytes_max) noexcept : bytes_max_(bytes_max) {}

    // The part of one operation. The WorkMemory must outlive it.
    class Share {
    public:
        explicit Share(WorkMemory& all) noexcept : all_(all) { ++all_.shares_; }
        Share(const Share&) = delete;
        Share& operator=(const Share&) = delete;
        ~Share() {
            all_.held_bytes_ -= bytes_;
            --all_.shares_;
        }

        std::size_t equal_bytes() const noexcept { return all_.unlent_bytes() / all_.shares_.load(); }

        // Exchanges the memory held for at most `wanted_bytes`, and returns the new amount. Not thread-safe.
        std::size_t resize(std::size_t wanted_bytes) noexcept {
            const std::size_t total = all_.unlent_bytes();
            for (std::size_t held = all_.held_bytes_.load();;) {
                const std::size_t others = held - bytes_;
                const std::size_t left = std::max(total - std::min(total, others), total / 32);
                const std::size_t granted = std::min({wanted_bytes, equal_bytes(), left});
                if (all_.held_bytes_.compare_exchange_weak(held, others + granted)) return bytes_ = granted;
            }
        }

    private:
        WorkMemory& all_;
        std::size_t bytes_ = 0;
    };

    // May outlive the store. Not thread-safe.
    class Loan {
    public:
        // If `all` is null, every request is granted.
        explicit Loan(std::shared_ptr<WorkMemory> all) noexcept : all_(std::move(all)) {}
        Loan(const Loan&) = delete;
        Loan& operator=(const Loan&) = delete;
        ~Loan() {
            if (bytes_ != 0) all_->lent_bytes_ -= bytes_;
        }

        // Exchanges the memory held for at most `wanted_bytes`, and returns the new amount, which may be 0.
        std::size_t resize(std::size_t wanted_bytes) noexcept {
            if (all_ == nullptr) return wanted_bytes;
            const std::size_t total = all_->bytes_max_;
            const std::size_t limit =
                std::clamp(total - std::min(total, all_->held_bytes_.load()), total / 32, total / 2);
            for (std::size_t lent = all_->lent_bytes_.load();;) {
                const std::size_t others = lent - bytes_;
                const std::size_t granted = std::min(wanted_bytes, limit - std::min(limit, others));
                if (all_->lent_bytes_.compare_exchange_weak(lent, others + granted)) return bytes_ = granted;
            }
        }

    private:
        std::shared_ptr<WorkMemory> all_;
        std::size_t bytes_ = 0;
    };

    // The buffer that an operation may use in addition to its Loan, or without one.
    static constexpr std::size_t small_bytes = 16_KiB;

private:
    std::size_t unlent_bytes() const noexcept { return bytes_max_ - lent_bytes_.load(); }

    const std::size_t bytes_max_;
    std::atomic<std::size_t> lent_bytes_{0};
    std::atomic<std::size_t> held_bytes_{0}; // by Shares
    std::atomic<std::size_t> shares_{0};
};

// Lowers the size of SSTables for a writer that has `limit_bytes` of the process's memory. Building an SSTable takes 16
// bytes per key, and three times that while the array grows. For index entries, that is more than the size of the file.
inline std::size_t fit_file_bytes(std::size_t file_bytes, std::uint64_t limit_bytes) noexcept {
    return static_cast<std::size_t>(std::clamp<std::uint64_t>(limit_bytes / 16, 4_MiB, file_bytes));
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
