// Gives each store leases of its own.
//
// A lease's ID is its deadline, and IDs are global. In a shared lease, one store's clock would decide when the values
// of another end, and etcd would demand permission for the keys of both. A deadline whose lease is taken is therefore
// postponed, usually by at most 64 microseconds.
//
// Invariants:
//   1. A store uses a lease only if it has granted it, or already has keys in it. An empty lease is taken too, because
//      the client that has granted it may be about to write.
//   2. A deadline that was read from the store is kept, and all writes of a commit with one deadline get one lease. A
//      row thus expires together with its index entries.
//   3. All clients of a store try the same substitutes in the same order, so they find each other's choice. A copy
//      needs that, because it writes a row and its index entries in different commits.
//   4. A choice that was costly to find is recorded in the store. Otherwise, every new client would list a large lease
//      again, and clients that start together or erase their values would each pass the empty leases of all the others.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/remote/driver/deadlines.hpp>
#include <kvilt/detail/remote/etcd/deadline_lease.hpp>
#include <kvilt/detail/remote/time_limit.hpp>

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// Thread-safe.
class StoreLeases {
public:
    explicit StoreLeases(const PrefixedKeys& keys) : keys_(keys) {}

    // An index build or a migration is about to write the deadlines of the rows that it scans.
    void remember(const std::vector<Entry>& entries) {
        const std::lock_guard lock(mutex_);
        if (chosen_.size() > chosen_max) chosen_.clear();
        for (const Entry& entry : entries) chosen_[entry.deadline] = entry.deadline;
    }

    // Replaces the deadlines of `writes` with those of the store's leases. Each grant takes a request, so this assumes
    // that the leases which the store is known to use still exist.
    Result<void> assign(const Guards& guards, Mutations& writes, TimeLimit::Clock::time_point begin) {
        std::map<Deadline, Deadline> deadlines = needed_by(writes);
        if (deadlines.empty()) return {};
        for (const Deadline stored : deadlines_in(guards)) deadlines.erase(stored);
        std::vector<Deadline> fresh;
        for (auto& [wanted, chosen] : deadlines)
            if (const auto known = find(wanted))
                chosen = *known;
            else
                fresh.push_back(wanted);
        const std::int64_t life_s = life_min_s(begin, fresh.size());
        for (const Deadline wanted : fresh) {
            KVILT_TRY_ASSIGN(acquired, acquire(wanted, life_s));
            deadlines[wanted] = acquired;
        }
        for (Mutation& write : writes.keys)
            if (const auto found = deadlines.find(write.deadline); found != deadlines.end())
                write.deadline = found->second;
        return {};
    }

    // Grants the assigned leases that have ended. A deadline that has passed meanwhile is written nevertheless, or a
    // row could lose some of its index entries.
    Result<void> grant_again(const Mutations& writes, TimeLimit::Clock::time_point begin) const {
        const std::map<Deadline, Deadline> deadlines = needed_by(writes);
        const std::int64_t life_s = life_min_s(begin, deadlines.size());
        for (const auto& one : deadlines) KVILT_TRY(DeadlineLease(keys_, one.first).grant(life_s));
        return {};
    }

private:
    static constexpr std::size_t chosen_max = 65'536;

    static std::map<Deadline, Deadline> needed_by(const Mutations& writes) {
        std::map<Deadline, Deadline> deadlines;
        for (const Mutation& write : writes.keys)
            if (write.value && lease_of(write.deadline) != 0 && !write.keeps_deadline)
                deadlines.emplace(write.deadline, write.deadline);
        return deadlines;
    }

    // However short its TTL, the first lease of a commit must last until all the others have been granted.
    static std::int64_t life_min_s(TimeLimit::Clock::time_point begin, std::size_t leases) {
        const auto life = 4 * (TimeLimit::Clock::now() - begin) + std::chrono::milliseconds(10 * leases);
        return std::chrono::floor<std::chrono::seconds>(life).count();
    }

    // The window of the substitutes doubles, because a large batch can occupy a long run of microseconds.
    Result<Deadline> acquire(Deadline wanted, std::int64_t life_s) {
        constexpr std::size_t cheap_keys_max = 256;
        const DeadlineLease original(keys_, wanted);
        bool is_costly = false;
        Deadline next = wanted;
        for (unsigned attempt = 0; lease_of(next) != 0 && find(next) != next; ++attempt) {
            const DeadlineLease lease(keys_, next);
            KVILT_TRY_ASSIGN(is_new, lease.grant(life_s));
            if (is_new) break;
            if (const auto of_other_thread = find(wanted)) return *of_other_thread;
            if (attempt == 0 || is_costly) {
                KVILT_TRY_ASSIGN(recorded, original.recorded_choice());
                if (recorded) return choose(wanted, *recorded);
            }
            KVILT_TRY_ASSIGN(usage, lease.usage());
            const std::size_t listed = usage.own_keys + usage.foreign_keys;
            is_costly |= listed == 0 || listed > cheap_keys_max;
            if (usage.own_keys != 0) break;
            const Deadline window_us = Deadline{64} << std::min(attempt, 14U);
            next = std::max(wanted, first_deadline) + 1 + checksum64(keys_.prefix(), wanted + attempt) % window_us;
        }
        const Deadline chosen = choose(wanted, next);
        if (is_costly && lease_of(chosen) != 0) static_cast<void>(original.record_choice(chosen));
        return chosen;
    }

    std::optional<Deadline> find(Deadline wanted) {
        const std::lock_guard lock(mutex_);
        const auto found = chosen_.find(wanted);
        return found != chosen_.end() ? std::optional(found->second) : std::nullopt;
    }

    // Returns the choice of the first thread to get here.
    Deadline choose(Deadline wanted, Deadline acquired) {
        const std::lock_guard lock(mutex_);
        if (chosen_.size() > chosen_max) chosen_.clear();
        chosen_.try_emplace(acquired, acquired);
        return chosen_.try_emplace(wanted, acquired).first->second;
    }

    const PrefixedKeys& keys_;
    std::mutex mutex_{};
    std::map<Deadline, Deadline> chosen_{}; // from the wanted deadline to the stored one; guarded by mutex_
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
