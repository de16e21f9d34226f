// The metadata of an open table file: its path, footer and index. All ways to read blocks use it.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/detail/table/index.hpp>

namespace kvilt::reads {

/// How a cursor gets its blocks. Whoever writes the records to another file must use `bypass`: it leaves the block
/// cache as it is, and yields only private copies of blocks that were verified after they were copied. With `fill`,
/// a mapped block is verified at its first read only.
enum class CacheUse : std::uint8_t { fill, bypass };

} // namespace kvilt::reads

namespace kvilt::table_file {

struct FileParts {
    std::string path{};
    Footer footer{};
    IndexView index{};

    std::unexpected<Error> damaged(std::uint64_t offset, const char* why) const {
        return failure(Errc::corruption, "read table",
                       path + ": at offset " + std::to_string(offset) + ": " + why + damage_cure);
    }
    std::unexpected<Error> damaged(const char* why) const {
        return failure(Errc::corruption, "read table", path + ": " + why + damage_cure);
    }

    // Checks a stored block, except its body.
    Result<BlockTrailer> check_stored(std::size_t block, Bytes stored) const {
        const BlockPlace place = index.place(block);
        const BlockTrailer trailer = BlockTrailer::read(stored);
        if (const char* why = trailer.defect(stored, footer.seed(place.offset))) return damaged(place.offset, why);
        if (trailer.count != place.count || trailer.skip != place.skip)
            return damaged(place.offset, "the block does not match the index");
        if (trailer.compression != compression::Kind::none && trailer.compression != footer.compression)
            return damaged(place.offset, "the block's compression differs from that of the file");
        return trailer;
    }

    // Reads and checks the footer: the file must have the length that the manifest says, and belong to this store.
    // `reads` says which compression can be read.
    template <class Blocks>
    Result<void> open(const TableContext& context, const TableFile& file, bool (*reads)(compression::Kind) noexcept,
                      Blocks& blocks) {
        path = table_path(context, file.number);
        auto opened = blocks.open(context, path);
        if (!opened && opened.error() == Errc::not_found) opened = blocks.open(context, path + new_table_suffix);
        KVILT_TRY_ASSIGN(bytes, std::move(opened));
        if (bytes != file.bytes || bytes < Footer::bytes)
            return damaged("its length differs from that in the manifest");
        KVILT_TRY_ASSIGN(end, blocks.tail(path, bytes - Footer::bytes));
        const auto read = Footer::read(end, bytes);
        if (!read) return damaged(read.error());
        footer = *read;
        return check_footer(context, file, reads(footer.compression));
    }

    // Reads and checks filter, index and properties, and compares them with `file`. Returns the bytes of the filter,
    // which are valid as long as `blocks`.
    template <class Blocks>
    Result<Bytes> load(const TableFile& file, Blocks& blocks) {
        const std::uint64_t from = footer.data_bytes / filter_alignment * filter_alignment;
        KVILT_TRY_ASSIGN(tail, blocks.tail(path, from));
        KVILT_TRY(check_sections(tail, from));
        KVILT_TRY(check_properties(tail.substr(footer.properties_offset() - from, footer.properties_bytes), file));
        return tail.substr(footer.filter_offset() - from, footer.filter_bytes);
    }

    // Verifies the checksums of filter, index and properties, and opens the index. `tail` is the file from `from` on.
    Result<void> check_sections(Bytes tail, std::uint64_t from) {
        const auto part = [&](std::uint64_t offset, std::uint64_t length) {
            return tail.substr(offset - from, length);
        };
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

private:
    Result<void> check_footer(const TableContext& context, const TableFile& file, bool readable) const {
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

    Result<void> check_properties(Bytes properties_bytes, const TableFile& file) const {
        const auto properties = Properties::decode(properties_bytes);
        if (!properties) return damaged(footer.properties_offset(), "its properties are malformed");
        TableFile stored = properties->table_file(file.number, file.bytes);
        stored.level = file.level;
        stored.run = file.run;
        stored.deadlines = file.deadlines;
        stored.erased_until = file.erased_until;
        return stored == file ? Result<void>() : damaged("its properties differ from those in the manifest");
    }
};

} // namespace kvilt::table_file
