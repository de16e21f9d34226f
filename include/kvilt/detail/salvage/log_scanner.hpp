// Finds the intact frames of a write-ahead log (WAL), and the commits that are missing between them.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/salvage/inventory.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace kvilt::salvaging {

// One shard's part of a commit over several shards.
struct CommitPart {
    cluster::BatchParts all{};
    SalvageLoss if_incomplete{};
};

// Unlike recovery it continues behind a gap, since each frame has a checksum of its own. Keeps the segments in memory.
class LogScanner {
public:
    // Commits up to `flushed` are in SSTables, and are skipped. `cleaned`: the store has no SSTables.
    LogScanner(FileSystem& files, const Inventory& inventory, Sequence flushed, bool cleaned)
        : files_(&files), inventory_(&inventory), flushed_(flushed), cleaned_(cleaned), last_commit_(flushed) {}

    KVILT_DECL Result<void> run();

    std::vector<Record> records{}; // in the order of the log; they point into this object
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

    // A failed rotation leaves a second file with the same number, which has no frames.
    KVILT_DECL void add(SegmentNumber number, Segment segment);

    // The checksum of a frame depends on the number of its segment, which was in the header. So this tries all likely
    // numbers, the highest first, because a recycled file also has frames of its former segments.
    KVILT_DECL Result<void> load_headerless(const std::string& path);

    // The segments that must exist: the listed ones, and unlisted ones before the last that does exist.
    KVILT_DECL std::set<SegmentNumber> expected() const;

    // Where the manifest or the next segment says that a segment ends; 0 if neither does.
    KVILT_DECL std::size_t known_end(SegmentNumber number) const;

    KVILT_DECL void walk(SegmentNumber number, const Segment& segment);

    KVILT_DECL void take(const Frame& frame, const std::string& path);

    KVILT_DECL static SalvageLoss describe_part(const std::vector<const LogRecord*>& part, const std::string& path,
                                                std::size_t offset);

    KVILT_DECL void add_gap(const std::string& path, std::size_t offset, Bytes bytes);

    // The gaps since the last readable commit held the commits up to `last`. If there are none, they held no records at
    // all, unless the cleaner has copied some.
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

} // namespace kvilt::salvaging

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/log_scanner.ipp>
#endif
