// Makes an engine writable again after a failed WAL write, WAL sync or manifest edit.
// docs/decisions/0080-let-reclamation-follow-the-free-space.md
#pragma once

#include <kvilt/detail/engine/space/borrowed_reserves.hpp>
#include <kvilt/detail/engine/write/writer.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Writes every segment that has failed or may not be durable, and the manifest, to new files. The caller then clears
// the failure.
template <class P>
    requires P::durable
[[KVILT_COLD]] Result<void> rewrite_log(State<P>& state, Writer<P>& writer) KVILT_REQUIRES(maintainer_lock)
    KVILT_EXCLUDES(writer_lock) {
    const detail::MutexLock syncing(state.syncer);
    const detail::MutexLock writing(state.writer);
    KVILT_TRY(state.log->rewrite_to_new_file());
    // The manifest comes second. A deferred one lists the recovered segments as durable, and a secondary, which may
    // have read the failed frame, reads the log again only when the manifest changes.
    Manifest& manifest = state.manifest();
    [[maybe_unused]] const bool was_deferred = manifest.deferred();
    KVILT_TRY(manifest.rewrite(manifest.state()));
    if constexpr (P::tables)
        if (was_deferred) state.tables->remove_leftovers();
    if constexpr (P::keeps_history) KVILT_TRY(state.log->save_timeline());
    // A new segment may come out of the reserve, so it is not begun beside an intact one, or in a shard without keys.
    if (state.log->active() != 0 || (state.shard_group != nullptr && state.published.load() == 0)) return {};
    return writer.begin_segment();
}

// Resumes an engine if State::resumes_by_itself(), and does nothing to any other. Returns Errc::full if there is still
// no room.
template <class P>
[[KVILT_NOINLINE]] Result<void> resume_after_full_disk([[maybe_unused]] State<P>& state,
                                                       [[maybe_unused]] Writer<P>& writer)
    KVILT_EXCLUDES(maintainer_lock, writer_lock) {
    if constexpr (P::durable) {
        if (State<P>::must_not_wait() && !state.health.healthy()) return detail::would_wait();
        if (!state.resumes_by_itself()) return {};
        if (state.shard_group != nullptr) return state.shard_group.load()->resume_after_full_disk();
        const detail::MutexLock lock(state.maintainer);
        if (!state.resumes_by_itself()) return {}; // another thread was first
        // The analysis cannot see that this runs under `lock`.
        const auto attempt = [&]() KVILT_UNCHECKED { return rewrite_log(state, writer); };
        KVILT_TRY(BorrowedReserves<P>::lend({&state}, attempt));
        state.health.clear_failure();
    } else if constexpr (P::on_disk) {
        if (!state.resumes_by_itself()) return {};
        const detail::MutexLock lock(state.maintainer);
        KVILT_TRY(state.manifest().rewrite(state.manifest().state()));
        state.health.clear_failure();
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
