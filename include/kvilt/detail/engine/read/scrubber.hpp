// Verifies an engine's files one at a time, because verifying all of them can take hours.
#pragma once

#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/engine.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Checks the manifest and the log first, and then each SSTable, including any written during the scrub. A log-only
// store is checked in a single step.
template <class P>
class Scrubber {
public:
    // Checks the next file. Returns false if none remain, or Errc::corruption if the file is damaged.
    Result<bool> step(Engine<P>& engine) {
        State<P>& state = engine.state();
        if constexpr (!P::tables) {
            if (begun_) return false;
            KVILT_TRY(engine.verify());
        } else {
            if (begun_) {
                const typename Epochs<typename P::Threads>::Pin pin(state.epochs);
                return state.tables->verify_next(*state.current_view().tables, table_);
            }
            const detail::MutexLock lock(state.maintainer); // keeps the manifest file from being replaced
            KVILT_TRY(Manifest::read(state.disk.environment, state.disk.directory));
            if constexpr (P::durable) {
                const typename State<P>::SegmentPin reader(state);
                KVILT_TRY(state.log->verify());
            }
        }
        begun_ = true;
        return true;
    }

private:
    bool begun_ = false;
    std::uint64_t table_ = 0; // the number of the last SSTable checked
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
