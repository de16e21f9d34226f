// MVCC version chains. The index points to the newest record of each key, and every record links to the next older
// version. A reader follows the chain to the first record at or below its own sequence. Snapshots
// (detail/engine/read/snapshots.hpp) tracks which sequences are in use.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <new>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Prunes version chains.
//
// 1. Sequence numbers strictly decrease along a chain.
// 2. A version stays linked for as long as some snapshot lies in [its sequence, the next newer version's sequence).
// 3. The newest published version stays linked until its successor is published.
// 4. Unlinking a version does not change that version's own link, and its memory outlives every current epoch pin.
//    Readers can therefore walk a chain while it is being pruned.
// 5. In an LSM store, all versions in a chain live in the segments of one memtable, and are freed with it.
// 6. In a log-only store, the cleaner preserves only the newest version. Older versions are moved to the heap
//    (VersionCopies), at the latest just before their segment is freed.
template <class P>
class VersionChains {
public:
    explicit VersionChains(State<P>& state) noexcept : state_(state) {}

    // Unlinks versions older than `newest` that no snapshot can see. `newest` must be published. Most calls examine
    // only eight versions. With n snapshots, roughly one call in every n / 8 examines the whole chain. A chain
    // therefore stays within a small multiple of the length that the snapshots require, and the amortized cost of a
    // call does not depend on the chain's length.
    void prune(LogRecord& newest) noexcept KVILT_REQUIRES(writer_lock) {
        // If the store holds no older versions at all, any link must be corrupt (links are not checksummed), so clear
        // it.
        if constexpr (!P::tables)
            if (state_.copies.bytes() == 0 && left_in_log_ == 0) return newest.set_older(nullptr);
        if (P::tables && newest.older() == nullptr) return;
        const Sequence oldest = state_.snapshots.oldest();
        if (P::tables && oldest >= newest.sequence()) return newest.set_older(nullptr); // saves the lock in count()
        const std::size_t snapshots = state_.snapshots.count();
        LogRecord* newer = &newest;
        for (std::size_t left = mix(++prune_calls_) % (snapshots + 8) < 8 ? ~std::size_t{0} : 8; left > 0; --left) {
            LogRecord* const version = newer->older();
            if (version == nullptr) return;
            if (oldest >= newer->sequence()) { // no snapshot needs an older version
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

    // Handles the version that `newest` has just superseded, which is still in the log. It is copied to the heap if a
    // snapshot needs it, and unlinked otherwise. If the copy cannot be allocated, the version stays in the log until
    // the cleaner reaches its segment.
    KVILT_REQUIRES(writer_lock)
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

    // Must be called before the segment containing `record` is freed, in case `record` is an older version of `newest`
    // that detach_older() had to leave in the log. Throws std::bad_alloc.
    KVILT_REQUIRES(writer_lock)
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

    // Returns true if detach() may have work to do.
    bool any_left_in_log() const noexcept KVILT_REQUIRES(writer_lock) { return left_in_log_ != 0; }

private:
    // Replaces the version after `newer` with a heap copy if a snapshot needs it, and unlinks it otherwise.
    void take_out_of_log(LogRecord& newer) KVILT_REQUIRES(writer_lock) {
        KVILT_ASSERT(newer.older() != nullptr);
        const LogRecord& version = *newer.older();
        LogRecord* next = version.older();
        if (state_.snapshots.needed(version.sequence(), newer.sequence())) {
            LogRecord* const copy = state_.copies.add(version);
            copy->set_older(next);
            next = copy;
        }
        newer.set_older(next);
    }

    // Frees the heap copies in the chain that starts at `version`.
    void drop_all(LogRecord* version) noexcept KVILT_REQUIRES(writer_lock) {
        if constexpr (!P::tables)
            while (version != nullptr) drop(*std::exchange(version, version->older()));
    }
    void drop(LogRecord& version) noexcept KVILT_REQUIRES(writer_lock) {
        if constexpr (!P::tables) {
            if (left_in_log_ != 0 && state_.log->segment_of(&version) != 0) [[unlikely]]
                --left_in_log_;
            else
                state_.copies.drop(version);
        }
    }

    State<P>& state_;
    std::uint64_t prune_calls_ KVILT_GUARDED_BY(writer_lock) = 0;
    std::size_t left_in_log_ KVILT_GUARDED_BY(writer_lock) = 0; // older versions that are still in the log
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
