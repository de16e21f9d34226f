// Decides which cells of a replica group have expired at one moment.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/ring/protocol/leader_leases.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A row and its index entries are erased one by one after they have expired. If the wall clock then steps back, the
// rest must not reappear. So once a deadline has been seen to pass, it stays passed for all cells that the group had at
// that time. Later writes depend only on the clock. `C` is a LeaderOrder.
template <ThreadsTag Threads, class C>
class ExpiryCheck {
public:
    // `sequence` is the group's latest write. `leases` may be null.
    ExpiryCheck(LeaderLeases<Threads>* leases, std::size_t group, std::uint64_t sequence, Deadline now) noexcept
        : leases_(leases), group_(group), sequence_(sequence), now_(now) {
        if (leases_ != nullptr) earlier_ = leases_->expired(group);
    }

    Deadline now() const noexcept { return now_; }

    bool operator()(const Cell& cell) const {
        const Deadline deadline = C::deadline(cell);
        if (deadline > now_) return deadline <= earlier_.deadline && C::position(cell).sequence <= earlier_.sequence;
        if (leases_ != nullptr)
            leases_->note_expired(group_, {deadline, std::max(sequence_, C::position(cell).sequence)});
        return true;
    }

private:
    LeaderLeases<Threads>* leases_;
    std::size_t group_;
    std::uint64_t sequence_;
    Deadline now_;
    typename LeaderLeases<Threads>::Expired earlier_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
