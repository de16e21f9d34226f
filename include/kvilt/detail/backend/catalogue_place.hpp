// The location of the file that holds a redundant copy of a store's catalogue.
// docs/formats/maps.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <string_view>

namespace kvilt::inline KVILT_ABI {
class FileSystem;
} // namespace kvilt::inline KVILT_ABI

namespace kvilt::inline KVILT_ABI::detail {

class CallGate;

// Valid while the store is open.
struct CataloguePlace {
    static constexpr const char* file_name = "KVILT-CATALOGUE";

    FileSystem* files = nullptr; // null if the store keeps no copy
    std::string_view directory{};
    CallGate* gate = nullptr; // if set, the other fields are valid only under a pass
};

// Only writable, local stores keep a copy, because only they can be salvaged.
template <class B>
CataloguePlace catalogue_place([[maybe_unused]] B& backend) {
    if constexpr (Provides<B, Trait::type_erased>) {
        return backend.owner().catalogue_place();
    } else if constexpr (Provides<B, Trait::embedded, Capability::checkpoints>) {
        const auto& engine = backend.engine_at(backend.shard_index(map_catalogue_key));
        if (!engine.opened_read_only()) return {engine.disk().environment.files, engine.disk().directory};
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail
