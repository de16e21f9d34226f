// The versions of a key are linked from the newest to the oldest. Only readers of snapshots look behind the newest one.
// So the older versions that stay in the list are those that a snapshot sees; VersionChains::prune() removes the
// others.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <new>

namespace kvilt::engine {

// With tables, the linked versions are in the log segments of one memtable and are freed with them. Without tables, the
// log is cleaned, and only the newest version is there: older ones are copies outside of the log. The caller holds the
// writer lock.
template <class P>
class VersionChains {
public:
    explicit VersionChains(State<P>& state) noexcept : state_(state) {}

    // Removes versions older than `newest` that no snapshot sees; `newest` is published. With n snapshots, most calls
    // check eight versions, and about one call in n / 8 checks all of them. So a list is at most a few times longer
    // than necessary, and the mean cost of a call does not depend on its length.
    void prune(LogRecord& newest) noexcept {
        if constexpr (!P::tables) // there is no older version, so a link can only be damage, which no checksum covers
            if (state_.copies.bytes() == 0 && left_in_log_ == 0) return newest.set_older(nullptr);
        const std::size_t snapshots = state_.snapshots.count();
        const Sequence oldest = state_.snapshots.oldest();
        LogRecord* newer = &newest;
        for (std::size_t left = mix(++prune_calls_) % (snapshots + 8) < 8 ? ~std::size_t{0} : 8; left > 0; --left) {
            LogRecord* const version = newer->older();
            if (version == nullptr) return;
            if (oldest >= newer->sequence()) { // no snapshot sees anything older
                newer->set_older(nullptr);
                return drop_all(version);
            }
            if (state_.snapshots.needed(version->sequence(), newer->sequence())) {
                newer = version;
            } else {
                newer->set_older(version->older());
                drop(*version);
            }
        }
    }

    // Call it when `newest` has just been published and the version before it is still in the log. Moves that version
    // out of the log if a snapshot sees it, else removes it. If there is no memory for the copy, the version stays in
    // the log until the cleaner reaches its segment.
    void detach_older(LogRecord& newest) noexcept
        requires(!P::tables)
    {
        if (newest.older() == nullptr) return;
        KVILT_TRY_BLOCK { take_out_of_log(newest); }
        KVILT_CATCH(const std::bad_alloc&) {
            ++left_in_log_;
            return;
        }
        prune(newest);
    }

    // Call it before the segment of `record` is freed: `record` may be an older version of the same key as `newest`
    // that detach_older() had to leave in the log. Throws std::bad_alloc.
    void detach(LogRecord& newest, const LogRecord& record)
        requires(!P::tables)
    {
        if (left_in_log_ == 0) [[likely]]
            return;
        LogRecord* newer = &newest;
        while (newer != nullptr && newer->older() != &record) newer = newer->older();
        if (newer == nullptr) return;
        take_out_of_log(*newer);
        --left_in_log_;
    }

private:
    // Replaces the version behind `newer` by a copy if a snapshot sees it, else removes it.
    void take_out_of_log(LogRecord& newer) {
        const LogRecord& version = *newer.older();
        LogRecord* next = version.older();
        if (state_.snapshots.needed(version.sequence(), newer.sequence())) {
            LogRecord* const copy = state_.copies.add(version);
            copy->set_older(next);
            next = copy;
        }
        newer.set_older(next);
    }

    // Frees the copies among `version` and everything behind it.
    void drop_all(LogRecord* version) noexcept {
        if constexpr (!P::tables)
            while (version != nullptr) drop(*std::exchange(version, version->older()));
    }
    void drop(LogRecord& version) noexcept {
        if constexpr (!P::tables) {
            if (left_in_log_ != 0 && state_.log->segment_of(&version) != 0) [[unlikely]]
                --left_in_log_;
            else
                state_.copies.drop(version);
        }
    }

    State<P>& state_;
    std::uint64_t prune_calls_ = 0;
    std::size_t left_in_log_ = 0; // older versions that are still in the log
};

} // namespace kvilt::engine
