// Definitions for file_parts.hpp.
#pragma once

#include <kvilt/detail/table/file_parts.hpp>

namespace kvilt::table_file {

KVILT_DECL std::unexpected<Error> FileParts::damaged(std::uint64_t offset, const char* why) const {
    return failure(Errc::corruption, "read table",
                   path + ": at offset " + std::to_string(offset) + ": " + why + damage_cure);
}

KVILT_DECL std::unexpected<Error> FileParts::damaged(const char* why) const {
    return failure(Errc::corruption, "read table", path + ": " + why + damage_cure);
}

KVILT_DECL Result<BlockTrailer> FileParts::check_stored(std::size_t block, Bytes stored) const {
    const BlockPlace place = index.place(block);
    const BlockTrailer trailer = BlockTrailer::read(stored);
    if (const char* why = trailer.defect(stored, footer.seed(place.offset))) return damaged(place.offset, why);
    if (trailer.count != place.count || trailer.skip != place.skip)
        return damaged(place.offset, "the block does not match the index");
    if (trailer.compression != compression::Kind::none && trailer.compression != footer.compression)
        return damaged(place.offset, "the block's compression differs from that of the file");
    return trailer;
}

KVILT_DECL Result<void> FileParts::check_sections(Bytes tail, std::uint64_t from) {
    const auto part = [&](std::uint64_t offset, std::uint64_t length) { return tail.substr(offset - from, length); };
    const auto matches = [&](std::uint64_t offset, std::uint64_t length, std::uint64_t checksum) {
        return checksum64(part(offset, length), footer.seed(offset)) == checksum;
    };
    if (!zeros(part(footer.data_bytes, footer.filter_offset() - footer.data_bytes)))
        return damaged("padding before its filter is not zero");
    if (!matches(footer.filter_offset(), footer.filter_bytes, footer.filter_checksum))
        return damaged(footer.filter_offset(), "the checksum of its filter does not match");
    if (!matches(footer.index_offset(), footer.index_bytes, footer.index_checksum))
        return damaged(footer.index_offset(), "the checksum of its index does not match");
    if (!matches(footer.properties_offset(), footer.properties_bytes, footer.properties_checksum))
        return damaged(footer.properties_offset(), "the checksum of its properties does not match");
    if (const char* why = index.open(part(footer.index_offset(), footer.index_bytes), footer.data_bytes,
                                     footer.compression != compression::Kind::none))
        return damaged(footer.index_offset(), why);
    return {};
}

KVILT_DECL Result<void> FileParts::check_footer(const TableContext& context, const TableFile& file,
                                                bool readable) const {
    const auto refuse = [&](std::string why) {
        return failure(Errc::incompatible, "open table", path + ": " + std::move(why));
    };
    if (footer.format_version != version)
        return refuse("is of format version " + std::to_string(footer.format_version) + ", this library reads " +
                      std::to_string(version) + ": open it with the library that wrote it");
    if (footer.identity != context.identity) return refuse("belongs to another store: open that one");
    if (footer.number != file.number) return damaged("it is another file of this store, which was renamed");
    if (!readable)
        return refuse(std::string("is compressed with ") + std::string(name_of(footer.compression)) +
                      ": open the store with that compression");
    return {};
}

KVILT_DECL Result<void> FileParts::check_properties(Bytes properties_bytes, const TableFile& file) const {
    const auto properties = Properties::decode(properties_bytes);
    if (!properties) return damaged(footer.properties_offset(), "its properties are malformed");
    TableFile stored = properties->table_file(file.number, file.bytes);
    stored.level = file.level;
    stored.run = file.run;
    stored.deadlines = file.deadlines;
    stored.erased_until = file.erased_until;
    return stored == file ? Result<void>() : damaged("its properties differ from those in the manifest");
}

} // namespace kvilt::table_file
