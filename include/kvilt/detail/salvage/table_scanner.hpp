// Finds the intact blocks of an SSTable, even if its index, footer or other blocks are damaged.
// docs/formats/table.md
#pragma once

#include <kvilt/detail/salvage/damaged_file.hpp>
#include <kvilt/detail/table/block.hpp>
#include <kvilt/detail/table/format.hpp>
#include <kvilt/salvage/report.hpp>

#include <deque>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// A block ends with a trailer that holds its size, and its checksum is valid only at its original offset in its
// original file. The scanner therefore needs no index: it tries every multiple of eight as the end of a block. The file
// is open only during a call, because a store may have more files than a process can keep open.
class TableScanner {
public:
    struct Table {
        std::string path{};
        std::uint64_t number = 0;
        std::optional<TableFile> listed{}; // as the manifest describes it
    };

    KVILT_DECL TableScanner(FileSystem& files, Table table, std::uint64_t identity, compression::Codecs decompressor);

    // Fills `records` from the next intact blocks, and adds any skipped ranges to `losses`. The records stay valid
    // until the next call. An empty `records` marks the end of the file, after which next() must not be called again.
    KVILT_DECL Result<void> next(std::vector<Record>& records, std::vector<SalvageLoss>& losses);

private:
    using Trailer = sstable::BlockTrailer;

    KVILT_DECL Result<void> read_footer(const DamagedFile& file);

    // `before` holds the file's bytes up to searched_ + 8. Reads the block that ends there, if there is one.
    KVILT_DECL Result<void> try_block(const DamagedFile& file, Bytes before, std::vector<Record>& records,
                                      std::vector<SalvageLoss>& losses);

    KVILT_DECL Result<bool> unpack(const Trailer& trailer, std::string& block) const;

    KVILT_DECL bool complete() const;

    KVILT_DECL void add_loss(std::vector<SalvageLoss>& losses, std::optional<std::string> to) const;

    FileSystem* files_;
    Table table_;
    std::uint64_t identity_;
    compression::Codecs decompressor_;
    std::optional<sstable::Footer> footer_{};
    std::uint64_t searched_ = 0;       // all blocks that end at or before this offset have been found
    std::uint64_t taken_ = 0;          // the end of the last intact block
    std::string lost_from_{};          // the smallest key whose newest version may be in a later block
    std::deque<std::string> bodies_{}; // backs the current records
    std::deque<std::string> keys_{};   // their keys, where these were prefix-compressed
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/table_scanner.ipp>
#endif
