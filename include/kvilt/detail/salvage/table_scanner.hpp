// Finds the intact blocks of an SSTable, whatever has happened to its index, its footer and its other blocks.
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

namespace kvilt::salvaging {

// A compression policy as a value, so that the rest of salvage is no template.
struct Decompressor {
    bool (*reads)(compression::Kind) noexcept = nullptr;
    bool (*decompress)(compression::Kind, Bytes, char*, std::size_t) = nullptr;

    template <compression::CompressionPolicy C>
    static Decompressor of() noexcept {
        return {&compression::reads<C>, &compression::decompress<C>};
    }
};

// A block ends with a trailer that gives its size, and its checksum is valid only at its own offset of its own file. So
// the scanner tries every multiple of eight as the end of a block, and needs no index. The file is open only during a
// call, because a store may have more files than a process may open.
class TableScanner {
public:
    struct Table {
        std::string path{};
        std::uint64_t number = 0;
        std::optional<TableFile> listed{}; // as the manifest describes it
    };

    KVILT_DECL TableScanner(FileSystem& files, Table table, std::uint64_t identity, Decompressor decompressor);

    // Fills `records` from the next intact blocks. The records stay valid until the next call. At the end of the
    // file they are empty, and it must not be called again. Adds to `losses` what it had to skip.
    KVILT_DECL Result<void> next(std::vector<Record>& records, std::vector<SalvageLoss>& losses);

private:
    using Trailer = table_file::BlockTrailer;

    KVILT_DECL Result<void> read_footer(const DamagedFile& file);

    // `before` are bytes of the file that end at searched_ + 8. Takes the block that ends there, if there is one.
    KVILT_DECL Result<void> try_block(const DamagedFile& file, Bytes before, std::vector<Record>& records,
                                      std::vector<SalvageLoss>& losses);

    KVILT_DECL Result<bool> unpack(const Trailer& trailer, std::string& block) const;

    KVILT_DECL bool complete() const;

    KVILT_DECL void add_loss(std::vector<SalvageLoss>& losses, std::optional<std::string> to) const;

    FileSystem* files_;
    Table table_;
    std::uint64_t identity_;
    Decompressor decompressor_;
    std::optional<table_file::Footer> footer_{};
    std::uint64_t searched_ = 0;       // no further block ends at or before this offset
    std::uint64_t taken_ = 0;          // the end of the last intact block
    std::string lost_from_{};          // the least key whose newest version may be in a later block
    std::deque<std::string> bodies_{}; // of the current records
};

} // namespace kvilt::salvaging

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/table_scanner.ipp>
#endif
