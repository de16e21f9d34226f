// Which collections may be copied to a ring.
// docs/moving.md
#pragma once

#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>

#include <string>

namespace kvilt::collections {

inline Result<void> check_fits_ring(const CatalogueEntry& entry) {
    if (entry.kind != "map" && entry.indexes.empty()) return {};
    return failure(Errc::incompatible, "copy store",
                   "a ring cannot have the " + entry.kind + " " + entry.name +
                       (entry.kind == "table" ? ", because it has indexes: remove them with drop_index()" : ""));
}

// Errc::incompatible: this pair is a part of the catalogue, and describes a map or an index.
inline Result<void> check_fits_ring(Bytes key, Bytes value) {
    if (key.starts_with(entry_key_prefix)) {
        KVILT_TRY_ASSIGN(entry, decode_entry(value));
        return check_fits_ring(entry);
    }
    if (key != map_catalogue_key) return {};
    KVILT_TRY_ASSIGN(root, decode_root(value));
    KVILT_TRY_ASSIGN(list, decode_legacy_list(root));
    for (const LegacyEntry& legacy : list.entries) {
        KVILT_TRY_ASSIGN(entry, import_entry(legacy));
        KVILT_TRY(check_fits_ring(entry));
    }
    return {};
}

} // namespace kvilt::collections
