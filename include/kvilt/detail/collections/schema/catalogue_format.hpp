// Decodes the catalogue, including the legacy format of kvilt 0.6.0. Safe on arbitrary input.
// docs/formats/maps.md
#pragma once

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The names and order of the fields in these structs are part of the on-disk format.

// The catalogue of kvilt 0.6.0 and earlier: one LegacyList, or on a ring one LegacyEntry per table.
struct LegacyIndex {
    std::string members{};
    bool unique = false;
    std::uint64_t number = 0;
    bool complete = false;
};
struct LegacyEntry {
    std::string name{};
    std::uint64_t number = 0;
    std::string kind{};
    std::string key{};
    std::string value{};
    std::vector<std::string> older_values{};
    detail::LeanVector<LegacyIndex> indexes{};
};
struct LegacyList {
    std::uint64_t numbers = 0;
    detail::LeanVector<LegacyEntry> entries{};
    std::vector<std::uint64_t> dropped{};
};

inline std::unexpected<Error> damaged_catalogue() {
    return failure(Errc::corruption, "read catalogue", "the catalogue entry of a map or table is inconsistent");
}

// Number 0 is invalid: its prefix would cover the rows of every table, and the catalogue too.
inline bool has_zero(const std::vector<std::uint64_t>& numbers) {
    return std::find(numbers.begin(), numbers.end(), std::uint64_t{0}) != numbers.end();
}

inline Result<CatalogueEntry> checked(CatalogueEntry entry) {
    bool valid = entry.generation < std::uint64_t{1} << 63 && !has_zero(entry.garbage);
    if (!entry.kind.empty())
        valid &= (entry.kind == "map" || entry.kind == "table") && entry.number != 0 && !entry.schemas.empty();
    for (const CatalogueSchema& schema : entry.schemas) valid &= schema.state <= SchemaState::retired;
    for (const CatalogueIndex& index : entry.indexes)
        valid &= index.state <= IndexState::disabled && index.number != 0 && entry.kind == "table";
    if (!valid) return damaged_catalogue();
    return entry;
}

inline Result<CatalogueEntry> decode_entry(Bytes bytes) {
    KVILT_TRY_ASSIGN(entry, ValueCodec<CatalogueEntry>::decode(bytes));
    return checked(std::move(entry));
}

inline Result<CatalogueEntry> import_entry(const LegacyEntry& legacy) {
    CatalogueEntry entry{.name = legacy.name, .kind = legacy.kind, .number = legacy.number, .key = legacy.key};
    for (const std::string& shape : legacy.older_values) entry.schemas.push_back({.shape = shape, .imported = true});
    entry.schemas.push_back({.shape = legacy.value, .imported = true});
    for (const LegacyIndex& index : legacy.indexes)
        entry.indexes.push_back(
            {index.members, index.unique, index.number, index.complete ? IndexState::readable : IndexState::disabled});
    return checked(std::move(entry));
}

inline bool is_legacy_list(Bytes root) noexcept {
    return coding::Reader(root).fixed<std::uint32_t>() == ValueCodec<LegacyList>::schema;
}

// Also accepts a LegacyList, which it returns as a root whose import has not started.
inline Result<CatalogueRoot> decode_root(Bytes bytes) {
    CatalogueRoot root;
    if (is_legacy_list(bytes)) {
        root.importing = bytes;
        return root;
    }
    KVILT_TRY_ASSIGN(decoded, ValueCodec<CatalogueRoot>::decode(bytes));
    if (has_zero(decoded.garbage) || decoded.first_generation >> 63 != 0) return damaged_catalogue();
    return decoded;
}

inline Result<LegacyList> decode_legacy_list(const CatalogueRoot& root) {
    if (root.importing.empty()) return LegacyList();
    KVILT_TRY_ASSIGN(list, ValueCodec<LegacyList>::decode(root.importing));
    if (has_zero(list.dropped)) return damaged_catalogue();
    return list;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
