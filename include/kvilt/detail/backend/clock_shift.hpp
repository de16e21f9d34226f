// Converts deadlines between a store's time and the system clock, for records that leave or enter the store.
// docs/formats/expiry.md
#pragma once

#include <kvilt/backend/backend.hpp>

namespace kvilt::inline KVILT_ABI::detail {

// Returns the microseconds to add to a system clock time to get the store's time: see engine::ExpiryClock.
template <class B>
std::int64_t clock_shift([[maybe_unused]] B& backend) {
    if constexpr (Provides<B, Trait::type_erased>)
        return backend.owner().clock_shift();
    else if constexpr (Provides<B, Trait::embedded, Trait::deadlines> && !Provides<B, Capability::replicated>)
        return backend.engine_at(0).clock_shift();
    else if constexpr (Provides<B, Trait::embedded, Capability::replicated>)
        return backend.clock_shift();
    else
        return 0;
}

} // namespace kvilt::inline KVILT_ABI::detail
