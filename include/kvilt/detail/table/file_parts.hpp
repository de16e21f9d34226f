// The path, footer and index of an open SSTable, shared by all read policies.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/detail/table/index.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

/// How a cursor reads blocks. With `fill`, a mapped block is verified only on its first read. `bypass` leaves the block
/// cache unchanged and yields private copies of blocks, verified after copying. Code that writes the records to another
/// file must use `bypass`.
enum class CacheUse : std::uint8_t { fill, bypass };

} // namespace kvilt::inline KVILT_ABI::detail::sstable

namespace kvilt::inline KVILT_ABI::detail::sstable {

struct FileParts {
    std::string path{};
    Footer footer{};
    IndexView index{};

    KVILT_DECL std::unexpected<Error> corruption(std::uint64_t offset, const char* why) const;
    KVILT_DECL std::unexpected<Error> corruption(const char* why) const;

    // Verifies a stored block's checksum and trailer, but not the structure of its body.
    KVILT_DECL Result<BlockTrailer> check_stored(std::size_t block, Bytes stored) const;

    // Reads and verifies the footer. The file must belong to this store and have the size recorded in the manifest.
    template <class Blocks>
    Result<void> open(const TableContext& context, const TableFile& file, const compression::Codecs& codecs,
                      Blocks& blocks) {
        path = table_path(context, file.number);
        auto opened = blocks.open(context, path);
        if (!opened.ok() && opened.error() == Errc::not_found) opened = blocks.open(context, path + new_table_suffix);
        KVILT_TRY_ASSIGN(bytes, std::move(opened));
        if (bytes != file.bytes || bytes < Footer::bytes)
            return corruption("the file size does not match the manifest");
        KVILT_TRY_ASSIGN(end, blocks.tail(path, bytes - Footer::bytes));
        const auto read = Footer::read(end, bytes);
        if (!read) return corruption(read.error());
        footer = *read;
        return check_footer(context, file, codecs.has(footer.compression));
    }

    // Reads and verifies the filter, index and properties, and checks the properties against `file`. Returns the
    // filter's bytes, which stay valid for the lifetime of `blocks`.
    template <class Blocks>
    Result<Bytes> load(const TableFile& file, Blocks& blocks) {
        const std::uint64_t from = footer.data_bytes / filter_alignment * filter_alignment;
        KVILT_TRY_ASSIGN(tail, blocks.tail(path, from));
        KVILT_TRY(check_sections(tail, from));
        KVILT_TRY(check_properties(tail.substr(footer.properties_offset() - from, footer.properties_bytes), file));
        return tail.substr(footer.filter_offset() - from, footer.filter_bytes);
    }

    // Like load(), for a caller that verifies the filter itself.
    template <class Blocks>
    Result<void> load_index(const TableFile& file, Blocks& blocks) {
        KVILT_TRY_ASSIGN(tail, blocks.tail(path, footer.index_offset()));
        KVILT_TRY(check_index(tail, footer.index_offset()));
        return check_properties(tail.substr(footer.index_bytes, footer.properties_bytes), file);
    }

    // Verifies the checksums of the filter, index and properties, and opens the index. `tail` holds the file's contents
    // from offset `from` to the end.
    KVILT_DECL Result<void> check_sections(Bytes tail, std::uint64_t from);

    // Checks the padding before the filter, which must lie within `bytes`. `bytes` starts at file offset `from`.
    KVILT_DECL Result<void> check_padding(Bytes bytes, std::uint64_t from) const;

    // Compares the checksum that was computed over the filter with the footer.
    KVILT_DECL Result<void> check_filter(std::uint64_t checksum) const;

private:
    KVILT_DECL Result<void> check_index(Bytes tail, std::uint64_t from);

    KVILT_DECL Result<void> check_footer(const TableContext& context, const TableFile& file, bool readable) const;

    KVILT_DECL Result<void> check_properties(Bytes properties_bytes, const TableFile& file) const;
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/file_parts.ipp>
#endif
