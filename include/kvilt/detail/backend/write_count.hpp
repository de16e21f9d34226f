// Lets replicas and copies notice writes that were made behind their back, at no cost to those writes.
#pragma once

#include <kvilt/backend/backend.hpp>

#include <cstdint>

namespace kvilt::inline KVILT_ABI::detail {

// The sum of the shards' sequence numbers. A put or erase adds 1, and a range tombstone adds 1 per shard. Maintenance,
// expiry and reopening add nothing.
struct WriteCount {
    std::uint64_t records = 0;
    std::size_t shards = 0; // 0 if the backend does not count: it is a ring, a server or a transaction
};

template <class B>
WriteCount write_count([[maybe_unused]] B& backend) {
    WriteCount count;
    if constexpr (!Provides<B, Trait::in_transaction> && !Provides<B, Capability::replicated>) {
        if constexpr (Provides<B, Trait::type_erased>)
            count = backend.owner().write_count();
        else if constexpr (Provides<B, Trait::embedded, Capability::batches>)
            for (; count.shards < backend.engine_count(); ++count.shards)
                count.records += backend.engine_at(count.shards).last_sequence();
    }
    return count;
}

} // namespace kvilt::inline KVILT_ABI::detail
