// Decodes the catalogue. Safe on arbitrary input.
// docs/formats/maps.md
#pragma once

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/required_flags.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// An entry or the root, without the envelope in which a later release may have added flags and extensions.
struct FlaggedRecord {
    static constexpr std::uint32_t envelope_tag = 0x67616c66;
    static constexpr std::uint64_t reserved_flag = 1; // required to write an entry with a reserved_note

    // Where it is inlined, g++ 12 wrongly warns that the bytes of a short string may be uninitialized.
    [[KVILT_NOINLINE]] explicit FlaggedRecord(Bytes stored) noexcept : body(stored) {
        coding::Reader from(stored);
        if (from.fixed<std::uint32_t>() != envelope_tag) return;
        required = {from.fixed<std::uint64_t>(), from.fixed<std::uint64_t>() & ~reserved_flag};
        body = from.length_prefixed();
    }

    detail::RequiredFlags required{};
    Bytes body;
};

// Must precede every write that is derived from this entry or root.
[[KVILT_NOINLINE]] inline Result<void> check_writable(Bytes record) {
    return FlaggedRecord(record).required.check_write("the catalogue");
}

inline std::unexpected<Error> obsolete_catalogue() {
    return failure(Errc::incompatible, "read catalogue",
                   "it has the format of kvilt 0.6: to convert it, create any new map in this store with kvilt 0.22; "
                   "for a ring, see docs/guides/older_releases.md");
}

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
        valid &= (entry.kind == "map" || entry.kind == "table") && entry.number != 0 && !entry.schemas.empty() &&
                 entry.find_note(reserved_note) == nullptr;
    for (const CatalogueSchema& schema : entry.schemas) valid &= schema.state <= SchemaState::retired;
    for (const CatalogueIndex& index : entry.indexes)
        valid &= index.state <= IndexState::disabled && index.number != 0 && entry.kind == "table";
    if (!valid) return damaged_catalogue();
    return entry;
}

inline Result<CatalogueEntry> decode_entry(Bytes bytes) {
    const FlaggedRecord record(bytes);
    KVILT_TRY(record.required.check_read("a map or table"));
    KVILT_TRY_ASSIGN(entry, ValueCodec<CatalogueEntry>::decode(record.body));
    return checked(std::move(entry));
}

// A reserved entry gets a flag, because earlier releases of kvilt would create an empty collection under its name.
inline std::string encode_entry(const CatalogueEntry& entry) {
    std::string body(ValueBytes<CatalogueEntry>{entry});
    if (entry.find_note(reserved_note) == nullptr) return body;
    KVILT_ASSERT(entry.kind.empty());
    std::string record;
    coding::append(record, FlaggedRecord::envelope_tag);
    coding::append(record, std::uint64_t{0});
    coding::append(record, FlaggedRecord::reserved_flag);
    coding::append_length_prefixed(record, body);
    return record;
}

inline Result<CatalogueRoot> decode_root(Bytes bytes) {
    constexpr std::uint32_t obsolete_tag = 0xf63a0aa3;
    if (coding::Reader(bytes).fixed<std::uint32_t>() == obsolete_tag) return obsolete_catalogue();
    const FlaggedRecord record(bytes);
    KVILT_TRY(record.required.check_read("the catalogue"));
    KVILT_TRY_ASSIGN(decoded, ValueCodec<CatalogueRoot>::decode(record.body));
    if (!decoded.importing.empty()) return obsolete_catalogue();
    if (has_zero(decoded.garbage) || decoded.first_generation >> 63 != 0) return damaged_catalogue();
    return decoded;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
