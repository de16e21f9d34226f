// Merges all readable data of one engine, yielding the newest version of each key.
#pragma once

#include <kvilt/detail/salvage/log_scanner.hpp>

#include <algorithm>
#include <functional>
#include <memory>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// The version with the highest sequence number wins. That rule depends on neither SSTable levels nor WAL order, so it
// works even without a manifest.
class ShardReader {
public:
    // `cleaned` means that the store has no SSTables.
    ShardReader(FileSystem& files, Inventory inventory, compression::Codecs decompressor, bool cleaned)
        : files_(&files), inventory_(std::move(inventory)), decompressor_(decompressor), cleaned_(cleaned) {}

    // Calls `use` for each live key, in ascending order. May be called only once.
    KVILT_DECL Result<void> run(const std::function<Result<void>(const Record&)>& use);

    // Set by run().
    std::vector<SalvageLoss> losses{};
    std::vector<CommitPart> parts{};
    Sequence highest = 0; // the highest known sequence number

private:
    struct Source {
        std::optional<TableScanner> table{}; // empty for the WAL
        std::vector<Record> records{};
        std::size_t at = 0;
    };
    using Heap = std::vector<std::unique_ptr<Source>>;

    KVILT_DECL static bool before(const Record& a, const Record& b) noexcept;
    KVILT_DECL static bool later(const std::unique_ptr<Source>& a, const std::unique_ptr<Source>& b) noexcept;

    KVILT_DECL std::optional<TableFile> find_listed(std::uint64_t number) const;

    // Returns the sequence number up to which the WAL was flushed, and checks whether the manifest has lost its last
    // edits. The manifest itself looks complete in that case, but an SSTable that it does not list can reveal the loss,
    // because an SSTable gets its final name only after an edit has listed it. Such an SSTable is either newer than the
    // manifest, or has replaced a listed file that is now missing.
    KVILT_DECL Result<Sequence> check_manifest();

    KVILT_DECL Result<Sequence> highest_in(TableScanner::Table table) const;

    KVILT_DECL RangeTombstonesPtr erased_ranges(std::vector<RangeTombstone> all);

    KVILT_DECL std::vector<TableScanner::Table> live_tables() const;

    KVILT_DECL Result<Heap> open_sources(std::vector<Record> of_log);

    KVILT_DECL Result<void> refill(Source& source);

    FileSystem* files_;
    Inventory inventory_;
    compression::Codecs decompressor_;
    bool cleaned_;
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/shard_reader.ipp>
#endif
