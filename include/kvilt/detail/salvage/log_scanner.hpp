// Finds the intact frames of a write-ahead log (WAL), and works out which commits are missing between them.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/salvage/inventory.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// One shard's part of a cross-shard commit.
struct CommitPart {
    shards::BatchParts all{};
    SalvageLoss if_incomplete{};
};

// Unlike recovery, the scanner continues past a gap, which is safe because each frame has its own checksum. It keeps
// all segments in memory.
class LogScanner {
public:
    // Skips commits up to `flushed`, which are already in SSTables. Set `cleaned` for a log-only store, whose log is
    // reclaimed by the cleaner instead of being flushed to SSTables.
    LogScanner(FileSystem& files, const Inventory& inventory, Sequence flushed, bool cleaned)
        : files_(&files), inventory_(&inventory), flushed_(flushed), cleaned_(cleaned), last_commit_(flushed) {}

    KVILT_DECL Result<void> run();

    std::vector<Record> records{}; // in log order; they point into this object
    std::vector<RangeTombstone> range_tombstones{};
    std::vector<CommitPart> parts{};
    std::vector<SalvageLoss> losses{};

private:
    struct Segment {
        std::string path{};
        std::shared_ptr<const std::string> bytes{};
        std::vector<Frame> frames{};
        std::uint32_t previous_end = 0; // as in FileHeader
    };

    std::uint64_t identity() const noexcept { return inventory_->manifest.identity; }
    const LogState& state() const noexcept { return inventory_->manifest.log; }
    KVILT_DECL bool counts(SegmentNumber number) const noexcept;

    KVILT_DECL Result<void> load();

    KVILT_DECL Result<Segment> read_segment(const std::string& path) const;

    // A failed rotation leaves behind a second file with the same number and no frames.
    KVILT_DECL void add(SegmentNumber number, Segment segment);

    // Loads a segment file whose header is lost. The header held the segment number, which is needed to verify the
    // frames' checksums, so all likely numbers are tried. The highest is tried first, because a recycled file still
    // contains valid frames from the earlier segments that it held.
    KVILT_DECL Result<void> load_headerless(const std::string& path);

    // Returns the segments that must exist: those in the manifest, and unlisted ones that precede an existing segment.
    KVILT_DECL std::set<SegmentNumber> expected() const;

    // Returns the end of a segment according to the manifest or the next segment's header, or 0 if neither knows.
    KVILT_DECL std::size_t known_end(SegmentNumber number) const;

    KVILT_DECL void walk(SegmentNumber number, const Segment& segment);

    KVILT_DECL void take(const Frame& frame, const std::string& path);

    KVILT_DECL static SalvageLoss describe_part(const std::vector<const LogRecord*>& part, const std::string& path,
                                                std::size_t offset);

    KVILT_DECL void add_gap(const std::string& path, std::size_t offset, Bytes bytes);

    // Reports any commits up to `last` that are missing as lost in the gaps found since the last readable commit. If no
    // commit is missing, those gaps can only have held records that the log cleaner had copied there.
    KVILT_DECL void close_gaps(Sequence last);

    FileSystem* files_;
    const Inventory* inventory_;
    Sequence flushed_;
    bool cleaned_;
    Sequence last_commit_;
    std::map<SegmentNumber, Segment> segments_{};
    std::vector<std::string> unreadable_{}; // files with neither a header nor a frame
    std::vector<SalvageLoss> gaps_{};       // since the last readable commit
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/log_scanner.ipp>
#endif
