// Fits the buffers of queries and upgrades to a store's memory budget.
// docs/decisions/0112-give-large-operations-a-share-of-the-memory-budget.md
#pragma once

#include <kvilt/backend/backend.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Returns the size of the store's engine::WorkMemory, or 0 for a ring, a server, a transaction or a store without one.
template <class B>
std::size_t work_bytes_max([[maybe_unused]] const B& backend) {
    if constexpr (Provides<B, Trait::in_transaction> || Provides<B, Capability::replicated>)
        return 0;
    else if constexpr (Provides<B, Trait::type_erased>)
        return backend.any().work_bytes_max();
    else if constexpr (Provides<B, Trait::embedded, Capability::batches, Capability::sstables>)
        return const_cast<B&>(backend).engine_at(0).work_bytes_max();
    else
        return 0;
}

// Lowers the size of a buffer to a quarter of that memory.
template <class B>
std::size_t fit_buffer_bytes(const B& backend, std::size_t bytes) {
    const std::size_t quarter = detail::work_bytes_max(backend) / 4;
    return quarter != 0 && quarter < bytes ? quarter : bytes;
}

} // namespace kvilt::inline KVILT_ABI::detail
