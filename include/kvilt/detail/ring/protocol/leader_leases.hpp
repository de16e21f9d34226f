// The term and commit index of each replica group, shared by all nodes and coordinators of a process.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/core/threads.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <mutex>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Lets a read skip the round in which a majority confirms the leader. Unlike a lease that is measured in time, this one
// depends on no clock, because a new leader revokes it through shared memory.
//
// 1. A node calls begin_term() before it starts to lead, so no write of a later term precedes the revocation.
// 2. confirm() is called only for a position that a majority has reached in the leader's term.
//
// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class LeaderLeases {
public:
    explicit LeaderLeases(std::size_t groups) : leases_(std::make_unique<Lease[]>(groups)) {}

    void begin_term(std::size_t group, std::uint64_t term) {
        Lease& lease = leases_[group];
        const std::lock_guard lock(lease.mutex);
        if (term >= lease.term.load()) lease.begin(term);
    }

    // A `sequence` of 0 stands for the start of the term.
    void confirm(std::size_t group, std::uint64_t term, std::uint64_t sequence) {
        if (covers(group, term, sequence)) return;
        Lease& lease = leases_[group];
        const std::lock_guard lock(lease.mutex);
        if (term > lease.term.load()) lease.begin(term); // the group has split off in the middle of this term
        if (term == lease.term.load())
            lease.committed.store(std::max({lease.committed.load(), sequence, std::uint64_t{1}}));
    }

    // Call after reading from the leader of `term`. Returns true if that is still the latest term, and its writes up to
    // `sequence` and all those of earlier terms are committed.
    bool covers(std::size_t group, std::uint64_t term, std::uint64_t sequence) const noexcept {
        const Lease& lease = leases_[group];
        if (lease.term.load() != term) return false;
        const std::uint64_t committed = lease.committed.load();
        return committed != 0 && sequence <= committed && lease.term.load() == term;
    }

    using Mark = std::pair<std::uint64_t, std::uint64_t>; // a term and a sequence number

    // The latest term with its commit index, or with the part of it that has been synced. It is 0 if unknown.
    Mark committed(std::size_t group, bool only_synced = false) const noexcept {
        const Lease& lease = leases_[group];
        const std::uint64_t term = lease.term.load(), sequence = (only_synced ? lease.synced : lease.committed).load();
        return {term, lease.term.load() == term ? sequence : 0};
    }
    void note_synced(std::size_t group, Mark write) {
        Lease& lease = leases_[group];
        const std::lock_guard lock(lease.mutex);
        if (write.first == lease.term.load()) lease.synced.store(std::max(lease.synced.load(), write.second));
    }

    // With two replicas: the position up to which a replica needs the group's writes in order to have all that were
    // acknowledged. If a replica was absent at open(), it is zero until this process has written to the group or caught
    // up its follower.
    Mark acknowledged(std::size_t group) const {
        const std::lock_guard lock(leases_[group].mutex);
        return leases_[group].acknowledged;
    }
    void acknowledge(std::size_t group, Mark write) {
        const std::lock_guard lock(leases_[group].mutex);
        leases_[group].acknowledged = std::max(leases_[group].acknowledged, write);
    }

private:
    struct Lease {
        void begin(std::uint64_t later) noexcept {
            committed.store(0);
            synced.store(0);
            term.store(later);
        }

        typename Threads::template Atomic<std::uint64_t> term{0};
        typename Threads::template Atomic<std::uint64_t> committed{0}, synced{0};
        Mark acknowledged{};
        [[KVILT_NO_UNIQUE_ADDRESS]] typename Threads::Mutex mutex{};
    };

    std::unique_ptr<Lease[]> leases_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
