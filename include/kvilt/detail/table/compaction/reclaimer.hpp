// Estimates the garbage in an LSM tree, and picks the rewrite with the highest gain per byte.
// docs/design/maintenance.md
#pragma once

#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/table/compaction/picker.hpp>

#include <optional>
#include <span>
#include <string>

namespace kvilt::inline KVILT_ABI::table::detail {

// Returns the sequence number of the oldest reader that a record with `sequence` was written for. Any newer version up
// to that number hides the record from all readers. `snapshots` is ascending.
KVILT_DECL Sequence first_reader_of(Sequence sequence, std::span<const Sequence> snapshots) noexcept;

// Garbage is a record that no reader can see. File sizes do not reveal it, and the size of a new record says nothing
// about the one that it replaces. The Reclaimer therefore samples the stored records at even byte intervals, and asks
// whether each is still visible.
//
// 1. A survey covers the whole tree with about `survey_samples` records, whatever its size. They stay in memory, so
//    that the next survey reads only new files.
// 2. In a large tree, most files have one sample or none. A file is purged only after an inspection, which samples it
//    more densely. It is inspected when a survey, a tombstone or a scan points to it, and again only on new evidence.
// 3. A record counts as garbage only if the planned job drops it, so every job makes progress.
// 4. No result of a read depends on an estimate. An unreadable record counts as live, and the error is left for the
//    read or compaction that needs it.
//
// Not thread-safe.
class Reclaimer {
public:
    // A record without its key and value.
    struct Entry {
        Sequence sequence = 0;
        std::uint64_t bytes = 0;
        Deadline deadline = no_deadline;
        bool is_tombstone = false;
    };

    // The current Version and its readers. Files are identified by their index in `files`.
    class Tree {
    public:
        std::span<const TableFile> files{};
        std::span<const RunBounds> runs{};
        std::span<const Sequence> snapshots{};
        Deadline expired_until = 0;
        const RangeTombstones* erased = nullptr; // durable, and visible to every reader

        // Reads the record at `position`, which runs from 0 to 1 over the bytes of the file.
        virtual std::optional<Entry> read_at(std::size_t file, double position, std::string& key) const = 0;
        virtual Result<bool> find(std::size_t file, Bytes key, Sequence at, Entry& found) const = 0;
        virtual std::uint64_t bytes_between(std::size_t file, Bytes from, Bytes to) const = 0;
        virtual bool single_version(std::size_t file) const = 0;

    protected:
        ~Tree() = default;
    };

    struct Garbage {
        std::uint64_t erased_bytes = 0;      // deleted, expired, or replaced by a much smaller value
        std::uint64_t overwritten_bytes = 0; // replaced by a value of similar size in a newer run
        std::uint64_t unflushed_bytes = 0;   // becomes garbage with the next flush
    };

    // Must be called for each new Version. `added_bytes` is an upper estimate of the garbage that it adds.
    void note_version(std::uint64_t added_bytes) noexcept {
        is_aligned_ = false;
        unsurveyed_bytes_ += added_bytes;
    }

    // Must be called after a flush, so that the same records do not justify another one.
    KVILT_DECL void note_flush() noexcept;

    // The garbage that the last survey found in the `files` that still exist.
    KVILT_DECL Garbage garbage(std::span<const TableFile> files);

    // Whether the last survey is unfinished, or may be far off because of new files.
    bool needs_survey() const noexcept { return is_unfinished_ || unsurveyed_bytes_ > tree_bytes_ / 32; }
    // Reads a bounded number of files, so that a flush does not have to wait long.
    KVILT_DECL void survey(const Tree& tree, const Unflushed& unflushed);

    // A much cheaper and rougher survey for open(), which reads two to four records that depend on `seed`.
    KVILT_DECL static bool is_mostly_garbage(const Tree& tree, const Unflushed& unflushed, std::uint64_t seed);

    // Inspects one file, and returns the share of it that a purge would drop if the `durable` writes count too.
    KVILT_DECL double garbage_share(const Tree& tree, std::size_t file, const Unflushed& durable);

    // Adds the work of `steps` steps of scans to the gain of each file in which `key` is garbage, and returns it in
    // bytes.
    KVILT_DECL std::uint64_t charge(const Tree& tree, Bytes key, std::uint64_t steps);

    // Plans to purge one file or to merge all runs, if that is worth its cost. A purge is planned only once.
    KVILT_DECL std::optional<CompactionPlan> pick(const Tree& tree, const LevelLimits& limits,
                                                  const ReclaimTerms& terms);
    // Lets pick() plan the purges again that have failed or were abandoned.
    KVILT_DECL void retry_purges() noexcept;

private:
    static constexpr std::uint64_t survey_samples = 256;    // a standard error of at most 3 % of the tree
    static constexpr std::uint64_t inspection_samples = 64; // and of 6 % of a file
    static constexpr unsigned files_per_call = 32;
    static constexpr std::size_t no_file = ~std::size_t{0};

    enum class Fate : std::uint8_t { live, unflushed, overwritten, erased };

    struct Sample {
        std::string key{};
        Entry entry{};
        Fate fate = Fate::live;
        std::uint64_t checked = 0; // a hash of the Version and the reader for which other files were last searched
    };

    struct File {
        std::uint64_t number = 0;
        bool overlaps = false;    // a file of another run
        std::uint64_t stride = 0; // the bytes that each sample stands for, or 0 if the file has not been sampled
        LeanVector<Sample> samples{};
        std::uint64_t covered_bytes = 0;    // by range tombstones; an upper estimate
        std::uint64_t range_tombstones = 0; // that this file keeps alive
        double shadowed_weight = 0;         // by the point tombstones of inspected files
        std::uint64_t wasted_bytes = 0;     // see charge()
        std::uint64_t evidence = 0;         // a hash of the reasons for the last inspection, or 0
        double erased_share = 0;            // these two are the result of that inspection
        double overwritten_share = 0;
        std::uint64_t purges_below = 0; // of older files that this one overlaps
        bool is_planned = false;
    };

    // Brings files_ into the order of the current Version.
    KVILT_DECL void align(std::span<const TableFile> files);
    KVILT_DECL void find_overlaps(const Tree& tree);
    KVILT_DECL void measure_range_tombstones(const Tree& tree);

    KVILT_DECL bool may_have_garbage(const Tree& tree, std::size_t file) const;
    KVILT_DECL void draw_samples(const Tree& tree, std::size_t file, std::uint64_t stride);
    KVILT_DECL void check(const Tree& tree, const Unflushed& unflushed, std::size_t file, Sample& sample) const;
    KVILT_DECL static std::uint64_t bytes_with(const File& file, Fate fate) noexcept;

    // Returns 0 if nothing suggests that the file is worth purging.
    KVILT_DECL std::uint64_t evidence_against(const Tree& tree, std::size_t file, const ReclaimTerms& terms) const;
    // Returns the share of the file's bytes that is garbage or that `unflushed` hides.
    KVILT_DECL double inspect(const Tree& tree, std::size_t file, const Unflushed* unflushed = nullptr);

    // These return the gain per byte rewritten.
    KVILT_DECL double purge_ratio(const Tree& tree, std::size_t file, const ReclaimTerms& terms) const;
    KVILT_DECL double merge_ratio(const Tree& tree, const ReclaimTerms& terms) const;

    KVILT_DECL static bool is_expired_or_covered(const Tree& tree, Bytes key, const Entry& entry) noexcept;
    KVILT_DECL static Fate fate_of(const Tree& tree, std::size_t file, Bytes key, const Entry& entry);
    // Returns the first file in [begin, end) that has a version of `key` at or below `at`, or no_file. A file that
    // cannot be read is returned with an empty `found`.
    KVILT_DECL static std::size_t search(const Tree& tree, std::size_t begin, std::size_t end, Bytes key, Sequence at,
                                         Entry& found);
    // Returns the first file of `run` that does not end before `key`.
    KVILT_DECL static std::size_t file_for(const Tree& tree, const RunBounds& run, Bytes key) noexcept;
    KVILT_DECL static double fraction_of(std::uint64_t hash) noexcept;

    LeanVector<File> files_{};
    std::uint64_t tree_bytes_ = 0;
    std::uint64_t unsurveyed_bytes_ = 0;
    std::uint64_t versions_ = 0; // seen so far
    std::uint64_t surveyed_version_ = 0;
    std::uint64_t purges_ = 0;
    Sequence measured_until_ = 0; // the newest range tombstone that File::covered_bytes includes
    bool is_aligned_ = false;
    bool is_unfinished_ = false;
    bool is_settled_ = false;  // pick() has found nothing since the last change
    bool is_depleted_ = false; // purges have removed samples that also stood for other files
};

} // namespace kvilt::inline KVILT_ABI::table::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/compaction/reclaimer.ipp>
#endif
