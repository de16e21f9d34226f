// Finds the part of a store's memory budget that large operations draw on.
// docs/decisions/0112-give-large-operations-a-share-of-the-memory-budget.md
#pragma once

#include <kvilt/backend/backend.hpp>

#include <memory>

namespace kvilt::inline KVILT_ABI::detail {

namespace engine {
class WorkMemory; // detail/engine/space/work_memory.hpp
} // namespace engine

// Returns null for a store without a budget, such as a remote one, and for a closed Database.
template <class B>
std::shared_ptr<engine::WorkMemory> work_memory_of([[maybe_unused]] const B& backend) {
    if constexpr (Provides<B, Trait::type_erased>)
        return backend.any().work_memory();
    else if constexpr (Provides<B, Trait::in_transaction>)
        return detail::work_memory_of(backend.outside());
    else if constexpr (Provides<B, Trait::embedded, Capability::replicated>)
        return backend.work_memory();
    else if constexpr (Provides<B, Trait::embedded, Capability::batches>)
        return const_cast<B&>(backend).engine_at(0).work_memory();
    else
        return nullptr;
}

} // namespace kvilt::inline KVILT_ABI::detail
