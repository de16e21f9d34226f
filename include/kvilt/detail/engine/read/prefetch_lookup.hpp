// Prefetches the data that a request will read, so that lookups in several engines overlap their cache misses.
#pragma once

#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/read/interleaved_lookup.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

enum class LookupPurpose : std::uint8_t { read, write };

// A stepped lookup that can be interleaved with lookups in other engines; see detail/core/interleave.hpp. It only warms
// the cache, and no result depends on it. `key` and the engine must outlive it.
template <class P>
class PrefetchLookup {
public:
    PrefetchLookup(Engine<P>& engine, Bytes key, LookupPurpose) : PrefetchLookup(engine.state(), key) {}
    bool step() noexcept { return lookup_.step(); }

private:
    // Takes the State rather than the engine. Pinning the epoch is a compiler barrier, so engine.state() would have to
    // be loaded a second time after it.
    PrefetchLookup(State<P>& state, Bytes key) : pin_(state.epochs), lookup_(state.active->index, key) {}

    typename Epochs<typename P::Threads>::Pin pin_;
    typename SteppedLookupOf<typename P::Index>::type lookup_;
};

// In an LSM store, the key may be in the memtable or in an SSTable. Only the more likely location is prefetched,
// because prefetching both costs more than it saves.
template <class P>
    requires P::tables
class PrefetchLookup<P> {
public:
    PrefetchLookup(Engine<P>& engine, Bytes key, LookupPurpose purpose)
        : PrefetchLookup(engine.state(), key, purpose) {}
    bool step() { return lookup_.step() || search_.step(); }

private:
    using SteppedLookup = typename SteppedLookupOf<typename P::Index>::type;
    using Search = typename VersionOf<P>::type::Search;

    PrefetchLookup(State<P>& state, Bytes key, LookupPurpose purpose) : pin_(state.epochs) {
        const SuperVersion<P>& view = state.current_view();
        if (purpose == LookupPurpose::read && view.active->index.count() == 0)
            search_ = Search(*view.tables, key, state.published.load(std::memory_order_acquire));
        else
            lookup_ = SteppedLookup(view.active->index, key);
    }

    typename Epochs<typename P::Threads>::Pin pin_;
    SteppedLookup lookup_{};
    Search search_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
