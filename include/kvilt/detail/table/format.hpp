// SSTable file names, the properties section, the footer, and checksum seeds.
// docs/formats/table.md
//
//   blocks | zeros to 64 | filter | index | properties | footer
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/table/encoding/filter.hpp>
#include <kvilt/table/compression.hpp>
#include <kvilt/table/concept.hpp>

#include <cstdio>
#include <new>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// For example "table-000012". A number with more than six digits is written in full.
KVILT_DECL std::string table_name(std::uint64_t number);

KVILT_DECL std::string table_path(const TableContext& context, std::uint64_t number);

// An SSTable's name carries this suffix until a durable manifest lists the file. If a complete file without the suffix
// is missing from the manifest, then either the file is obsolete or the manifest has lost an edit.
inline constexpr const char* new_table_suffix = ".new";

// Removes an SSTable that this process has written or opened, under whichever of its two names it has.
KVILT_DECL void remove_table(const TableContext& context, std::uint64_t number) noexcept;

// Removes the files with this number that are recognizably SSTables of this store.
KVILT_DECL void remove_leftover_table(const TableContext& context, std::uint64_t number);

struct TableFileOptions {
    // The target block size, from 512 bytes to 256 KiB. 0 selects 4 KiB, or 16 KiB with compression. A larger record
    // gets a block of its own.
    std::size_t block_bytes = 0;
    const char* suffix = "";                                 // appended to the file name
    compression::Kind compression = compression::Kind::none; // for compression::Selectable

    static constexpr std::size_t block_bytes_min = 512;
    static constexpr std::size_t block_bytes_max = std::size_t{256} << 10;
};

// Version 2 adds groups of prefix-compressed entries. A file without them has version 1, which older releases can read.
inline constexpr std::uint32_t version_without_groups = 1;
inline constexpr std::uint32_t version_with_groups = 2;

inline constexpr std::size_t filter_alignment = 64;

// Checksums are seeded with the store, the file and the offset, so that misplaced data fails verification.
inline std::uint64_t seed(std::uint64_t identity, std::uint64_t number, std::uint64_t offset) noexcept {
    return mix(mix(identity, number), offset);
}

// The fixed-size footer at the end of the file:
//   "kvilttbl" | u32 version | u8 filter | u8 compression | u8 single version | u8 0 | u64 number | u64 identity
//   | u64 data bytes | u64 filter bytes | u64 index bytes | u64 properties bytes
//   | u64 filter checksum | u64 index checksum | u64 properties checksum | u64 checksum
struct Footer {
    std::uint32_t format_version = version_without_groups;
    filter::detail::Kind filter = filter::detail::Kind::none;
    compression::Kind compression = compression::Kind::none;
    bool single_version = true; // no key has more than one record
    std::uint64_t number = 0;
    std::uint64_t identity = 0;
    std::uint64_t data_bytes = 0;
    std::uint64_t filter_bytes = 0;
    std::uint64_t index_bytes = 0;
    std::uint64_t properties_bytes = 0;
    std::uint64_t filter_checksum = 0;
    std::uint64_t index_checksum = 0;
    std::uint64_t properties_checksum = 0;

    static constexpr std::size_t bytes = 96;
    static constexpr Bytes magic = "kvilttbl";

    bool has_groups() const noexcept { return format_version == version_with_groups; }
    bool is_supported() const noexcept { return format_version == version_without_groups || has_groups(); }

    std::uint64_t filter_offset() const noexcept { return round_up(data_bytes, filter_alignment); }
    std::uint64_t index_offset() const noexcept { return filter_offset() + filter_bytes; }
    std::uint64_t properties_offset() const noexcept { return index_offset() + index_bytes; }
    std::uint64_t footer_offset() const noexcept { return properties_offset() + properties_bytes; }
    std::uint64_t seed(std::uint64_t offset) const noexcept { return sstable::seed(identity, number, offset); }

    KVILT_DECL void append_to(std::string& to) const;

    // Decodes the footer from `from`, the last `bytes` bytes of a file whose size is `file_bytes`. On failure, returns
    // a description of the corruption.
    static std::expected<Footer, const char*> read(Bytes from, std::uint64_t file_bytes) noexcept;
};

inline std::expected<Footer, const char*> Footer::read(Bytes from, std::uint64_t file_bytes) noexcept {
    coding::Reader reader(from);
    if (from.size() != bytes || reader.bytes(magic.size()) != magic)
        return std::unexpected("the footer is missing: the file is truncated or is not an SSTable");
    if (coding::load<std::uint64_t>(from.data() + bytes - 8) != checksum64(from.substr(0, bytes - 8), 0))
        return std::unexpected("the footer's checksum does not match");
    Footer footer;
    footer.format_version = reader.fixed<std::uint32_t>();
    if (!footer.is_supported()) return footer; // other versions may lay out the rest differently
    const auto filter = reader.fixed<std::uint8_t>();
    const auto compression = reader.fixed<std::uint8_t>();
    const auto single_version = reader.fixed<std::uint8_t>();
    if (filter >= filter::detail::kinds || compression >= compression::kinds || single_version > 1 ||
        reader.fixed<std::uint8_t>() != 0)
        return std::unexpected("the footer is malformed");
    footer.filter = static_cast<filter::detail::Kind>(filter);
    footer.compression = static_cast<compression::Kind>(compression);
    footer.single_version = single_version == 1;
    for (std::uint64_t* field :
         {&footer.number, &footer.identity, &footer.data_bytes, &footer.filter_bytes, &footer.index_bytes,
          &footer.properties_bytes, &footer.filter_checksum, &footer.index_checksum, &footer.properties_checksum})
        *field = reader.fixed<std::uint64_t>();
    for (const std::uint64_t part :
         {footer.data_bytes, footer.filter_bytes, footer.index_bytes, footer.properties_bytes})
        if (part > file_bytes || part % 8 != 0) return std::unexpected("the sizes in the footer are invalid");
    if (footer.data_bytes == 0 || footer.filter_bytes % filter_alignment != 0 ||
        footer.footer_offset() + bytes != file_bytes)
        return std::unexpected("the sizes in the footer do not add up to the file size");
    return footer;
}

// A summary of the file's records, which must match the file's entry in the manifest.
//   u64 entries | u64 tombstones | u64 lowest sequence | u64 highest sequence | u32 first key bytes
//   | u32 last key bytes | first key | last key | zeros to 8
struct Properties {
    std::uint64_t entries = 0;
    std::uint64_t tombstones = 0;
    Sequence sequence_lowest = sequence_max;
    Sequence sequence_highest = 0;
    std::string key_first{};
    std::string key_last{};

    KVILT_DECL std::string encode() const;

    KVILT_DECL static std::optional<Properties> decode(Bytes from);

    // Builds the manifest entry for this file, leaving the level and run unset.
    KVILT_DECL TableFile table_file(std::uint64_t number, std::uint64_t bytes) const;
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/format.ipp>
#endif
