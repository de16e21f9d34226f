// Definitions for file_parts.hpp.
#pragma once

#include <kvilt/detail/table/file_parts.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL std::unexpected<Error> FileParts::corruption(std::uint64_t offset, const char* why) const {
    return failure(Errc::corruption, "read SSTable",
                   path + ": at offset " + std::to_string(offset) + ": " + why + damage_cure);
}

KVILT_DECL std::unexpected<Error> FileParts::corruption(const char* why) const {
    return failure(Errc::corruption, "read SSTable", path + ": " + why + damage_cure);
}

KVILT_DECL Result<BlockTrailer> FileParts::check_stored(std::size_t block, Bytes stored) const {
    const BlockHandle handle = index.handle(block);
    const BlockTrailer trailer = BlockTrailer::read(stored);
    if (const char* why = trailer.check(stored, footer.seed(handle.offset))) return corruption(handle.offset, why);
    if (trailer.count != handle.count || trailer.skip != handle.skip)
        return corruption(handle.offset, "the block does not match the index");
    if (trailer.compression != compression::Kind::none && trailer.compression != footer.compression)
        return corruption(handle.offset, "the block's compression type does not match the footer");
    return trailer;
}

KVILT_DECL Result<void> FileParts::check_sections(Bytes tail, std::uint64_t from) {
    KVILT_TRY(check_padding(tail, from));
    const Bytes filter_bytes = tail.substr(footer.filter_offset() - from, footer.filter_bytes);
    KVILT_TRY(check_filter(checksum64(filter_bytes, footer.seed(footer.filter_offset()))));
    return check_index(tail, from);
}

KVILT_DECL Result<void> FileParts::check_padding(Bytes bytes, std::uint64_t from) const {
    if (zeros(bytes.substr(footer.data_bytes - from, footer.filter_offset() - footer.data_bytes))) return {};
    return corruption("the padding before the filter is not zero");
}

KVILT_DECL Result<void> FileParts::check_filter(std::uint64_t checksum) const {
    if (checksum == footer.filter_checksum) return {};
    return corruption(footer.filter_offset(), "the filter's checksum does not match");
}

KVILT_DECL Result<void> FileParts::check_index(Bytes tail, std::uint64_t from) {
    const auto part = [&](std::uint64_t offset, std::uint64_t length) { return tail.substr(offset - from, length); };
    const auto matches = [&](std::uint64_t offset, std::uint64_t length, std::uint64_t checksum) {
        return checksum64(part(offset, length), footer.seed(offset)) == checksum;
    };
    if (!matches(footer.index_offset(), footer.index_bytes, footer.index_checksum))
        return corruption(footer.index_offset(), "the index's checksum does not match");
    if (!matches(footer.properties_offset(), footer.properties_bytes, footer.properties_checksum))
        return corruption(footer.properties_offset(), "the checksum of the properties block does not match");
    if (const char* why = index.open(part(footer.index_offset(), footer.index_bytes), footer.data_bytes,
                                     footer.compression != compression::Kind::none))
        return corruption(footer.index_offset(), why);
    return {};
}

KVILT_DECL Result<void> FileParts::check_footer(const TableContext& context, const TableFile& file,
                                                bool readable) const {
    const auto refuse = [&](std::string why) {
        return failure(Errc::incompatible, "open SSTable", path + ": " + std::move(why));
    };
    if (!footer.is_supported())
        return refuse("the file has format version " + std::to_string(footer.format_version) +
                      ", but this build of kvilt reads versions 1 to " + std::to_string(version_with_groups) +
                      ": open the store with the kvilt release that wrote it");
    if (footer.identity != context.identity) return refuse("the file belongs to another store");
    if (footer.number != file.number)
        return corruption("the file is a different SSTable of this store that has been renamed");
    if (!readable)
        return refuse(std::string("the file is compressed with ") + std::string(name_of(footer.compression)) +
                      ": for a Database, " + detail::how_to_link(footer.compression) +
                      "; a Store needs that compression policy, or the option table.codecs");
    return {};
}

KVILT_DECL Result<void> FileParts::check_properties(Bytes properties_bytes, const TableFile& file) const {
    const auto properties = Properties::decode(properties_bytes);
    if (!properties) return corruption(footer.properties_offset(), "the properties block is malformed");
    TableFile stored = properties->table_file(file.number, file.bytes);
    stored.level = file.level;
    stored.run = file.run;
    stored.deadlines = file.deadlines;
    stored.erased_until = file.erased_until;
    return stored == file ? Result<void>() : corruption("the properties block does not match the manifest");
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
