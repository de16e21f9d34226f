// Writes one SSTable.
// docs/formats/table.md
#pragma once

#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/table/block_builder.hpp>
#include <kvilt/detail/table/direct_writer.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/detail/table/index.hpp>

#include <algorithm>
#include <bit>
#include <cstring>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Appends to a file in aligned chunks of 2 MiB, the size of a huge page. Some file systems cache each write in
// contiguous memory, which they can then map as a huge page
// (docs/decisions/0022-write-sstables-in-2-mib-chunks-to-get-huge-pages.md). The destructor deletes an unfinished file.
class OutputFile {
public:
    static constexpr std::size_t write_bytes = 2_MiB; // the last write may be smaller

    OutputFile(FileSystem& files, std::string path, std::unique_ptr<File> file)
        : files_(&files), path_(std::move(path)), file_(std::move(file)) {}
    OutputFile(OutputFile&&) noexcept = default;
    OutputFile& operator=(OutputFile&&) = delete;
    KVILT_DECL ~OutputFile();

    std::uint64_t bytes() const noexcept { return written_ + waiting_; }

    // Writes smaller chunks, to save memory. Must precede all other calls.
    void limit_buffer(std::size_t bytes) noexcept {
        chunk_bytes_ = std::bit_floor(std::clamp(bytes, 16_KiB, write_bytes));
    }

    // Full chunks bypass the page cache until end_direct_io() is called, unless they are too small to be worth a wait
    // for the device.
    void use_direct_io(DirectWriter& writer) noexcept {
        if (chunk_bytes_ >= 256_KiB) direct_ = &writer;
    }
    KVILT_DECL Result<void> end_direct_io();

    Result<void> append(Bytes bytes) {
        // After a crash, is_table() recognizes the file by the end of its first block, or by a chunk of the full size.
        if (bytes.size() > chunk_bytes_ && this->bytes() == 0) limit_buffer(std::bit_ceil(bytes.size()));
        while (!bytes.empty()) {
            const std::size_t count = std::min(bytes.size(), chunk_bytes_ - waiting_);
            make_room(waiting_ + count);
            std::memcpy(buffer() + waiting_, bytes.data(), count);
            waiting_ += count;
            bytes.remove_prefix(count);
            if (waiting_ == chunk_bytes_) KVILT_TRY(flush());
        }
        return {};
    }

    Result<void> pad_to(std::size_t alignment) {
        return append(std::string(round_up(bytes(), alignment) - bytes(), '\0'));
    }

    // Syncs and closes the file. If `unsynced` is not null, the open file is moved there instead, for the caller to
    // sync.
    KVILT_DECL Result<void> finish(std::unique_ptr<File>* unsynced);

private:
    char* buffer() noexcept { return pages_.data(); }
    // The buffer grows on demand, because most SSTables are small. A full-size one is mapped, which aligns it for
    // direct I/O. Aligned blocks from glibc would fragment its heaps.
    KVILT_DECL void make_room(std::size_t bytes);

    KVILT_DECL Result<void> flush();

    FileSystem* files_;
    std::string path_;
    std::unique_ptr<File> file_;  // null when finished
    detail::ZeroedPages pages_{}; // the write buffer
    std::size_t waiting_ = 0;     // bytes buffered
    std::size_t chunk_bytes_ = write_bytes;
    std::uint64_t written_ = 0;
    DirectWriter* direct_ = nullptr;
};

// Writes an SSTable from records in ascending key order, newest first within a key. Destroying the builder before
// finish() deletes the file. After an error, the builder must be destroyed. Not thread-safe.
template <filter::detail::FilterPolicy Filter, CompressionPolicy Compression>
class TableBuilder {
public:
    using FilterBuilder = typename Filter::Builder;

    // Returns Errc::exists if a file with this number already exists. File numbers are never reused.
    static Result<TableBuilder> create(const TableContext& context, std::uint64_t number,
                                       const TableFileOptions& options = {}) {
        const compression::Kind kind =
            std::same_as<Compression, compression::Selectable> ? options.compression : Compression::kind;
        const std::size_t block_bytes = options.block_bytes != 0 ? options.block_bytes : default_block_bytes(kind);
        if (block_bytes < TableFileOptions::block_bytes_min || block_bytes > TableFileOptions::block_bytes_max)
            return failure(Errc::invalid_option, "create SSTable",
                           "block_bytes is " + std::to_string(block_bytes) + "; it must be between 512 and 262144");
        std::string path = table_path(context, number) + options.suffix;
        KVILT_TRY_ASSIGN(file, context.environment.files->open(path, OpenMode::create));
        return TableBuilder(context, number, block_bytes, kind,
                            {*context.environment.files, std::move(path), std::move(file)});
    }

    // Copies the record into the file. Returns Errc::invalid_argument if it is out of order or exceeds a size limit.
    Result<void> add(const Record& record) {
        const int order = properties_.entries == 0
                              ? 1
                              : compare_keys(record.key, block_.empty() ? Bytes(key_last_) : block_.key_last());
        KVILT_TRY(check(record, order));
        const BlockBuilder::SizedRecord sized(record);
        if (!block_.fits(sized)) KVILT_TRY(write_block());
        if (block_.empty() && index_.blocks() > 0)
            separator_ = record.key.substr(0, common_prefix(key_last_, record.key) + 1);
        const std::uint64_t address = address_ + block_.add(sized, order != 0);
        if (order != 0) {
            filter_.add(hash_key(record.key), address / entry_unit);
        } else {
            single_version_ = false;
        }
        count(record);
        return {};
    }

    void limit_buffer(std::size_t bytes) noexcept { output_.limit_buffer(bytes); }

    // Writes the data blocks with direct I/O, for files that will not be read soon. The filter and the index still go
    // through the page cache, because every lookup needs them.
    void use_direct_io(DirectWriter& writer) noexcept { output_.use_direct_io(writer); }

    // After finish(), the filter builder can be passed to the next file's reuse(), which avoids reallocating its
    // memory.
    FilterBuilder take_filter() {
        FilterBuilder used;
        if constexpr (requires { used.clear(); }) {
            used = std::move(filter_);
            used.clear();
        }
        return used;
    }
    void reuse(FilterBuilder used) { filter_ = std::move(used); }

    std::uint64_t number() const noexcept { return number_; }
    // The file size so far, excluding the filter and the index.
    std::uint64_t bytes() const noexcept { return output_.bytes() + block_.entries_bytes(); }
    std::uint64_t entries() const noexcept { return properties_.entries; }

    // Completes and syncs the file, which must contain at least one record. The caller syncs the directory. The level
    // and run in the result are 0. If `unsynced` is not null, the open file is moved there and the caller must sync it
    // too.
    Result<TableFile> finish(std::unique_ptr<File>* unsynced = nullptr);

private:
    static constexpr std::size_t default_block_bytes(compression::Kind kind) noexcept {
        return kind == compression::Kind::none ? 4_KiB : 16_KiB;
    }
    // Compression is a choice of space over speed, so it gets longer groups. See BlockBuilder.
    static constexpr std::size_t key_bytes_per_entry(compression::Kind kind) noexcept {
        return kind == compression::Kind::none ? 16 : 12;
    }

    TableBuilder(const TableContext& context, std::uint64_t number, std::size_t block_bytes, compression::Kind kind,
                 OutputFile output)
        : identity_(context.identity), number_(number), kind_(kind),
          codecs_(&detail::codecs_of<Compression>(context.codecs)), output_(std::move(output)),
          block_(block_bytes, key_bytes_per_entry(kind)) {}

    // `order` is the result of comparing the record's key with the previous key.
    [[KVILT_ALWAYS_INLINE]] Result<void> check(const Record& record, int order) const {
        const Cell& cell = record.cell;
        if (record.key.size() > key_bytes_max + key_prefix_bytes_max || cell.value.size() > value_bytes_max ||
            cell.stamp.size() > stamp_bytes_max || record.sequence > sequence_max)
            return failure(Errc::invalid_argument, "build SSTable",
                           "a key, value, stamp or sequence number exceeds its limit");
        if (order < 0 || (order == 0 && record.sequence >= sequence_last_))
            return failure(Errc::invalid_argument, "build SSTable",
                           "records must be added in ascending key order, and newest first within a key");
        return {};
    }

    void count(const Record& record) {
        if (properties_.entries++ == 0) properties_.key_first = record.key;
        properties_.tombstones += record.cell.kind == RecordKind::tombstone ? 1 : 0;
        properties_.sequence_lowest = std::min(properties_.sequence_lowest, record.sequence);
        properties_.sequence_highest = std::max(properties_.sequence_highest, record.sequence);
        sequence_last_ = record.sequence;
    }

    std::uint64_t seed_here() const noexcept { return seed(identity_, number_, output_.bytes()); }

    Result<void> write_block();

    // Appends a section and returns its checksum, for the footer.
    Result<std::uint64_t> append(Bytes section) {
        const std::uint64_t checksum = checksum64(section, seed_here());
        KVILT_TRY(output_.append(section));
        return checksum;
    }

    std::uint64_t identity_;
    std::uint64_t number_;
    compression::Kind kind_;
    const compression::Codecs* codecs_;
    OutputFile output_;
    BlockBuilder block_;
    IndexBuilder index_;
    FilterBuilder filter_;
    Properties properties_;
    std::uint64_t address_ = 0; // the current block's uncompressed offset
    std::string separator_;     // the current block's index key
    std::string packed_;
    std::string key_last_; // the last key of the previous block
    Sequence sequence_last_ = 0;
    bool single_version_ = true;
};

template <filter::detail::FilterPolicy Filter, CompressionPolicy Compression>
Result<void> TableBuilder<Filter, Compression>::write_block() {
    const std::uint64_t offset = output_.bytes();
    if (offset >= file_bytes_max) return failure(Errc::full, "build SSTable", "an SSTable cannot exceed 8 TiB");
    key_last_ = block_.key_last();
    BlockTrailer trailer;
    std::string* stored = &block_.finish(trailer);
    if (kind_ != compression::Kind::none) {
        const std::size_t worth = trailer.body_bytes - trailer.body_bytes / 8;
        if ((*codecs_)[kind_].compress(*stored, packed_) && packed_.size() <= worth) {
            trailer.compression = kind_;
            trailer.payload_bytes = packed_.size();
            stored = &packed_;
        }
    }
    stored->resize(BlockTrailer::padded(trailer.payload_bytes, trailer.body_bytes) + BlockTrailer::bytes);
    trailer.write(stored->data(), stored->size(), seed_here());
    KVILT_TRY(output_.append(*stored));
    index_.add({offset, trailer.count, trailer.skip}, address_, separator_);
    address_ += trailer.body_bytes + BlockTrailer::bytes;
    block_.clear();
    return {};
}

template <filter::detail::FilterPolicy Filter, CompressionPolicy Compression>
Result<TableFile> TableBuilder<Filter, Compression>::finish(std::unique_ptr<File>* unsynced) {
    if (properties_.entries == 0)
        return failure(Errc::invalid_argument, "build SSTable", "an SSTable must contain at least one record");
    KVILT_TRY(write_block());
    Footer footer;
    footer.format_version = block_.used_groups() ? version_with_groups : version_without_groups;
    footer.compression = kind_;
    footer.single_version = single_version_;
    footer.number = number_;
    footer.identity = identity_;
    footer.data_bytes = output_.bytes();
    KVILT_TRY(output_.end_direct_io());
    KVILT_TRY(output_.pad_to(filter_alignment));
    const filter::detail::BuiltFilter built = filter_.finish();
    footer.filter = built.kind;
    footer.filter_bytes = built.bytes.size();
    KVILT_TRY_ASSIGN(filter_checksum, append(built.bytes));
    detail::discard_pages(built.bytes.data(), built.bytes.size()); // see PagedArray
    footer.filter_checksum = filter_checksum;
    const std::string index = index_.finish(kind_ != compression::Kind::none);
    if (index.empty()) return failure(Errc::full, "build SSTable", "the index keys of an SSTable cannot exceed 4 GiB");
    footer.index_bytes = index.size();
    KVILT_TRY_ASSIGN(index_checksum, append(index));
    footer.index_checksum = index_checksum;
    properties_.key_last = key_last_;
    const std::string properties = properties_.encode();
    footer.properties_bytes = properties.size();
    KVILT_TRY_ASSIGN(properties_checksum, append(properties));
    footer.properties_checksum = properties_checksum;
    std::string end;
    footer.append_to(end);
    KVILT_TRY(output_.append(end));
    const std::uint64_t bytes = output_.bytes();
    KVILT_TRY(output_.finish(unsynced));
    return properties_.table_file(number_, bytes);
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/builder.ipp>
#endif
