// A bounded pool of connections, in which nested scans cannot deadlock.
//
// A request holds a slot only while it runs, and waits for no other slot meanwhile. A snapshot holds one for as long as
// the program likes, and the program may take more snapshots before it lets go. A detail::BriefScan counts as a
// request.
//
// Invariants:
//   1. There are at most `size` slots, each with at most one connection.
//   2. Snapshots never hold the last slot, so requests always make progress.
//   3. A thread's first snapshot leaves three more slots for snapshots, its second two, and its third one. The thread
//      that is nested most deeply can therefore always go on, up to a depth of four. Beyond that, and if threads hand
//      snapshots to each other, a wait can end in a timeout.
//   4. Commits can wait for a standby until they time out. While one runs, further commits and snapshots leave a
//      slot for reads.
//   5. Waiters are served in order, as far as invariants 2 to 4 allow.
#pragma once

#include <kvilt/detail/env/thread.hpp>
#include <kvilt/detail/remote/postgres/connection.hpp>

#include <algorithm>
#include <condition_variable>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

enum class SlotUse : std::uint8_t { read, write, snapshot };

// Thread-safe. Must outlive its slots.
class Pool {
    struct Claim {
        SlotUse use = SlotUse::read;
        std::size_t reserve = 0; // the slots that snapshots must not hold once this claim is granted
        bool is_granted = false;
        detail::Thread thread = detail::Thread::current();
        std::condition_variable granted{};
    };
    using Claims = std::list<Claim>;

public:
    class Slot {
    public:
        Slot(Pool& pool, Claims::iterator claim) noexcept : pool_(&pool), claim_(claim) {}
        Slot(Slot&& other) noexcept
            : connection(std::move(other.connection)), pool_(std::exchange(other.pool_, nullptr)),
              claim_(other.claim_) {}
        Slot& operator=(Slot&&) = delete;
        ~Slot() {
            if (connection != nullptr && !connection->end_transaction()) connection.reset();
            if (pool_ != nullptr) pool_->give_back(claim_, std::move(connection));
        }

        std::unique_ptr<Connection> connection{}; // null until the holder connects

    private:
        Pool* pool_;
        Claims::iterator claim_;
    };

    explicit Pool(std::size_t size) noexcept : size_(size) {}

    Result<Slot> take(SlotUse use, const TimeLimit& limit) {
        std::unique_lock lock(mutex_);
        idle_.reserve(idle_.size() + held_.size() + waiting_.size() + 1); // so that give_back() cannot throw
        const auto claim =
            waiting_.emplace(waiting_.end(), use, use == SlotUse::snapshot ? reserve_of_this_thread() : 0);
        grant();
        if (!claim->granted.wait_until(lock, limit.end(), [&] { return claim->is_granted; })) {
            waiting_.erase(claim);
            return failure(Errc::unavailable, "wait for a connection",
                           "the pool has " + std::to_string(size_) + " connections, of which " +
                               std::to_string(snapshots_) +
                               " are held by open scans, snapshots and transactions: end those sooner, or raise "
                               ".connections_max");
        }
        Slot slot(*this, claim);
        slot.connection = pop_idle();
        return slot;
    }

    // Returns a connection for a slot that has none, or null if none is idle.
    std::unique_ptr<Connection> take_idle() {
        const std::lock_guard lock(mutex_);
        return pop_idle();
    }

    // After one connection has failed, the others most likely lead to the same dead or demoted server.
    void close_idle() {
        const std::lock_guard lock(mutex_);
        idle_.clear();
    }

    std::size_t connections() const {
        const std::lock_guard lock(mutex_);
        return std::min(idle_.size() + held_.size(), size_);
    }

private:
    std::unique_ptr<Connection> pop_idle() noexcept {
        if (idle_.empty()) return nullptr;
        std::unique_ptr<Connection> connection = std::move(idle_.back());
        idle_.pop_back();
        return connection;
    }

    std::size_t reserve_of_this_thread() const {
        const auto is_own = [](const Claim& claim) {
            return claim.use == SlotUse::snapshot && claim.thread.is_current();
        };
        const auto depth = static_cast<std::size_t>(std::ranges::count_if(held_, is_own));
        const std::size_t for_nesting = std::min<std::size_t>(3, size_ - 2);
        return 1 + for_nesting - std::min(depth, for_nesting);
    }

    void grant() noexcept {
        for (auto next = waiting_.begin(); next != waiting_.end() && held_.size() < size_;) {
            const auto claim = next++;
            if (claim->use == SlotUse::snapshot && snapshots_ + claim->reserve >= size_) continue;
            if (claim->use != SlotUse::read && writes_ != 0 && snapshots_ + writes_ + 1 >= size_) continue;
            snapshots_ += claim->use == SlotUse::snapshot;
            writes_ += claim->use == SlotUse::write;
            held_.splice(held_.end(), waiting_, claim);
            claim->is_granted = true;
            claim->granted.notify_one();
        }
    }

    void give_back(Claims::iterator claim, std::unique_ptr<Connection> connection) noexcept {
        const std::lock_guard lock(mutex_);
        if (connection != nullptr) idle_.push_back(std::move(connection));
        snapshots_ -= claim->use == SlotUse::snapshot;
        writes_ -= claim->use == SlotUse::write;
        held_.erase(claim);
        grant();
    }

    const std::size_t size_;
    mutable std::mutex mutex_{};
    Claims waiting_{};
    Claims held_{};
    std::size_t snapshots_ = 0; // among `held_`
    std::size_t writes_ = 0;    // likewise
    std::vector<std::unique_ptr<Connection>> idle_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
