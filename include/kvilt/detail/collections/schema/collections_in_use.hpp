// Per-process state of a store's maps and tables: their newest generations, and which programs use them.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/event_hook.hpp>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::collections {

// Thread-safe. No call runs code of the store or of the user.
class CollectionsInUse {
public:
    // The one of this store. `backend` is what a Store forwards its calls to.
    template <class Backend>
    static std::shared_ptr<CollectionsInUse> of(Backend& backend) {
        return at(backend.collections_in_use());
    }

    // The one in a backend's collections_in_use(), which is created on first use.
    KVILT_DECL static std::shared_ptr<CollectionsInUse> at(std::shared_ptr<void>& place);

    // Raises the newest known generation of a collection, which breaks the fences of all earlier ones. Whoever has read
    // an entry calls this before writing a row for it. The result lives as long as this object.
    KVILT_DECL const std::atomic<std::uint64_t>& observe(std::uint64_t number, std::uint64_t generation);

    // Breaks all fences, after the catalogue was overwritten with that of another store.
    KVILT_DECL void invalidate();

    // `signature` identifies the user's type and indexes. An `exclusive` use rewrites rows or indexes, and tolerates
    // only users with the same signature. The use lasts until the last copy of the result is gone.
    // Errc::locked: another use is in the way.
    KVILT_DECL Result<std::shared_ptr<const void>> add(std::uint64_t number, const std::string& signature,
                                                       bool exclusive);

    KVILT_DECL bool is_used(std::uint64_t number);

    // A ring has no compare-and-set, but all its nodes live in one process, so this mutex can stand in for it.
    auto& ring_mutex() noexcept { return ring_mutex_; }

private:
    struct Use {
        std::string signature;
        bool exclusive;
    };
    struct State {
        std::atomic<std::uint64_t> generation{0};
        std::vector<std::weak_ptr<const Use>> uses{};
    };

    std::mutex mutex_{};
    std::map<std::uint64_t, State> collections_{}; // never shrinks: a slow open() may still hold an old entry
    detail::HookDeferringMutex<std::mutex> ring_mutex_{};
};

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/collections_in_use.ipp>
#endif
