// Helper functions for catalogue entries and their keys.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/erase.hpp>

#include <algorithm>
#include <bit>

namespace kvilt::inline KVILT_ABI::detail::collections {

KVILT_DECL Stage CatalogueEntry::stage() const noexcept {
    Stage newest{};
    for (const CatalogueSchema& schema : schemas) newest = std::max(newest, schema.stage());
    return newest;
}

KVILT_DECL std::size_t CatalogueEntry::find_schema(std::string_view shape, std::uint32_t migration) const noexcept {
    std::size_t n = 0;
    while (n < schemas.size() && (schemas[n].shape != shape || schemas[n].migration != migration)) ++n;
    return n;
}

KVILT_DECL const CatalogueIndex* CatalogueEntry::find_index(const CatalogueIndex& wanted) const noexcept {
    for (const CatalogueIndex& index : indexes)
        if (index.is_like(wanted) && index.state != IndexState::disabled) return &index;
    return nullptr;
}

KVILT_DECL const CatalogueDefault* CatalogueEntry::find_note(std::string_view note) const noexcept {
    for (const CatalogueDefault& one : defaults)
        if (one.field == note) return &one;
    return nullptr;
}

KVILT_DECL void CatalogueEntry::add_note(const CatalogueDefault& note) {
    for (const CatalogueDefault& one : defaults)
        if (one == note) return;
    defaults.push_back(note);
}

KVILT_DECL void CatalogueEntry::add_garbage(const CatalogueIndex& index) {
    garbage.push_back(index.number);
    if (index.unique && index.state != IndexState::building) add_note({stage().first, unique_note, index.members});
}

KVILT_DECL bool CatalogueEntry::builds_unique_index() const noexcept {
    for (const CatalogueIndex& index : indexes)
        if (index.unique && index.state == IndexState::building) return true;
    return false;
}

KVILT_DECL Result<void> CatalogueEntry::check_not_reserved(const char* operation) const {
    const CatalogueDefault* const note = find_note(reserved_note);
    if (note == nullptr) return {};
    std::string why = name;
    why.append(note->value.empty() ? " was renamed to " : " was retired").append(note->shape);
    why += ", and older stores still have it: use the release that did so, or give a new collection another name";
    return failure(Errc::incompatible, operation, why);
}

KVILT_DECL void CatalogueEntry::cancel_upgrade() {
    if (std::exchange(upgrader, {}).empty()) return;
    discard_indexes([](const CatalogueIndex& index) { return index.state == IndexState::building; });
    erase_where(defaults, [](const CatalogueDefault& one) { return one.pending; });
    if (staging != 0) garbage.push_back(std::exchange(staging, 0));
}

KVILT_DECL CatalogueEntry reserved(CatalogueEntry vacant, std::string_view retired_kind, std::string_view new_name) {
    vacant.add_note({0, reserved_note, std::string(new_name), std::string(retired_kind)});
    return vacant;
}

KVILT_DECL std::string row_prefix(std::uint64_t number, Bytes marker) {
    constexpr std::uint64_t one_byte_max = 0xf7;
    std::string prefix(marker);
    auto bytes = std::uint64_t{1};
    if (number > one_byte_max) {
        bytes = (static_cast<std::uint64_t>(std::bit_width(number)) + 7) / 8;
        prefix.push_back(static_cast<char>(one_byte_max + bytes));
    }
    while (bytes-- > 0) prefix.push_back(static_cast<char>(number >> (8 * bytes)));
    return prefix;
}

KVILT_DECL std::string rows_of(const CatalogueEntry& entry) {
    return row_prefix(entry.number, entry.kind == "map" ? row_marker : table_marker);
}

inline std::string local_index_prefix(std::uint64_t number) {
    return std::string(local_index_marker) + row_prefix(number, {}).substr(1);
}

KVILT_DECL std::string entries_of_index(const CatalogueEntry& table, const CatalogueIndex& index) {
    if (!is_local_index(index.number)) return row_prefix(index.number, table_marker);
    return local_index_prefix(index.number) + rows_of(table);
}

KVILT_DECL std::vector<std::string> prefixes_of_number(std::uint64_t number) {
    std::vector<std::string> prefixes{row_prefix(number, row_marker), row_prefix(number, table_marker)};
    if (is_local_index(number)) prefixes.push_back(local_index_prefix(number));
    return prefixes;
}

KVILT_DECL std::uint64_t derive_number(const CatalogueEntry& entry, std::string_view purpose) {
    // XXH3 XORs its seed into a short input, so the generation as a seed would cancel a difference between two names.
    std::string input(purpose);
    if (entry.generation != 0 || purpose != "rows") coding::append(input, entry.generation);
    return checksum64(input, checksum64(entry.name, 0)) | std::uint64_t{1} << 63;
}

KVILT_DECL std::string catalogue_key(Bytes prefix, std::string_view name) {
    std::string key(prefix);
    key.append(name);
    append_placed_bytes(key, prefix == ring_entry_key_prefix ? prefix.size() : map_catalogue_key.size());
    return key;
}

KVILT_DECL std::string sequence_key(std::uint64_t number) {
    return catalogue_key(sequence_key_prefix, row_prefix(number, {}));
}

KVILT_DECL std::string sequence_floor_key(std::uint64_t number) { return catalogue_key(sequence_key(number), "f"); }

KVILT_DECL bool is_catalogue_key(Bytes key) noexcept {
    return is_in_catalogue(key) || key.starts_with(ring_entry_key_prefix);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
