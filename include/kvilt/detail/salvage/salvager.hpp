// Salvages all shards of a store, knowing only the formats of its files.
// docs/decisions/0056-salvage-into-a-new-store.md
#pragma once

#include <kvilt/detail/engine/expiry/expiry_clock.hpp>
#include <kvilt/detail/salvage/catalogue_repair.hpp>
#include <kvilt/detail/salvage/shard_reader.hpp>
#include <kvilt/detail/salvage/shard_writer.hpp>
#include <kvilt/detail/shards/shard_opener.hpp>
#include <kvilt/env/system.hpp>
#include <kvilt/salvage/options.hpp>

#include <deque>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// The properties of a composition that salvage depends on.
struct Layout {
    engine::Formats formats{};
    std::vector<std::string> shard_directories{}; // empty if unsharded; an empty name means "shard-N"
    std::size_t catalogue_shard = 0;              // holds map_catalogue_key
    compression::Codecs decompressor{};
    bool allows_ttl = true; // false if the composition is known and does not support TTLs
};

KVILT_DECL std::string format_of(const engine::Formats& formats, Bytes slot);

// Returns only the formats that are determined by the store's policies. Formats that depend on how the store was used,
// or on a shard's position, are removed.
KVILT_DECL engine::Formats of_composition(engine::Formats formats);

// Returns the formats from any readable manifest of the store, or an empty list if there is none.
KVILT_DECL Result<engine::Formats> stored_formats(const Environment& environment, const std::string& directory);

// Salvage
//
// Salvage copies everything that is still readable into a new store. For each shard, Inventory lists the files and
// replays what is left of the manifest, LogScanner and TableScanner extract the intact WAL frames and SSTable blocks,
// ShardReader merges them, and ShardWriter writes the result. CatalogueRepair then fixes up the maps and tables.
//
// Invariants:
//   1. The original is only read, under a shared lock, so salvage can be repeated.
//   2. A record is copied only if its frame or block passes its checksum. Checksums cover the store's identity, the
//      file number and the offset, so stale or misplaced data is never mistaken for live data.
//   3. The readable version of a key with the highest sequence number wins. If a newer version or a tombstone is lost,
//      an older value can therefore reappear.
//   4. Damage that may have cost data is reported as a SalvageLoss. An I/O error that says nothing about the data, such
//      as a missing permission, fails the salvage instead.
//   5. The new directory is marked as unfinished until its manifest is written last, so an interrupted salvage never
//      opens as a store.
class Salvager {
public:
    Salvager(Layout layout, SalvageOptions options)
        : layout_(std::move(layout)), options_(std::move(options)), files_(options_.environment.files),
          tables_(format_of(layout_.formats, "table") != "none") {}

    // May be called only once. See kvilt::salvage().
    KVILT_DECL Result<SalvageReport> run(const std::string& given_from, const std::string& given_to);

private:
    bool sharded() const noexcept { return !layout_.shard_directories.empty(); }

    // Locks the original and checks everything that can be checked before the new directory is created.
    KVILT_DECL Result<std::vector<Inventory>> inspect(const std::string& from, const std::string& to);

    // Leaves out an uncommitted bulk load. If damage hides its outcome, open() will report it in the new store.
    KVILT_DECL Result<void> drop_incomplete_load(const std::string& from, const std::string& to,
                                                 std::vector<Inventory>& originals) const;

    // With the wrong composition, salvage would silently skip files or write a store that cannot be opened.
    KVILT_DECL Result<void> check_composition(const Inventory& found, bool root) const;

    // Called on any evidence that the original store has TTLs. The new store must keep them, or values that should
    // expire would become permanent.
    KVILT_DECL Result<void> found_ttl(const std::string& directory);

    KVILT_DECL Result<void> copy_shard(const Inventory& original, const std::string& to);

    // Reports the cross-shard commits of which only some parts survive. The surviving parts are kept: later commits may
    // depend on them, so dropping them would not restore a consistent state.
    KVILT_DECL void report_partial_commits();

    KVILT_DECL Result<void> write_catalogue(const std::string& from, const std::vector<Inventory>& originals);

    KVILT_DECL static bool is_catalogue_record(const Record& record) noexcept;

    // Infers the catalogue's shard from the losses whose key range covers the catalogue. This is needed because the
    // command-line tool cannot compute a key's shard for every partition policy.
    KVILT_DECL void locate_lost_catalogue();

    KVILT_DECL Result<void> read_older_catalogue();

    // Copies the persisted TTL clock, which keeps expired values from reappearing if the system clock is behind. If it
    // is lost, the new store uses the system clock.
    KVILT_DECL Result<void> copy_clock(const std::string& from, const std::string& to) const;

    Layout layout_;
    SalvageOptions options_;
    FileSystem* files_;
    bool tables_;
    bool expires_ = false;
    std::unique_ptr<DirectoryLock> lock_{};
    std::deque<ShardWriter> writers_{};
    std::vector<Sequence> highest_{}; // the highest sequence number of each shard
    std::vector<CommitPart> parts_{};
    CatalogueRepair catalogue_{};
    bool found_catalogue_shard_ = false;
    SalvageReport report_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/salvager.ipp>
#endif
