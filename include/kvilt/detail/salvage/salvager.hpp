// Salvages all shards of a store, given only the formats of its files.
// docs/decisions/0056-salvage-merges-by-sequence.md
#pragma once

#include <kvilt/detail/engine/expiry/expiry_clock.hpp>
#include <kvilt/detail/salvage/catalogue_repair.hpp>
#include <kvilt/detail/salvage/shard_reader.hpp>
#include <kvilt/detail/salvage/shard_writer.hpp>
#include <kvilt/detail/shards/shard_opener.hpp>
#include <kvilt/env/posix.hpp>
#include <kvilt/salvage/options.hpp>

#include <deque>
#include <string>
#include <vector>

namespace kvilt {

namespace salvaging {

// The properties of a composition that salvage depends on.
struct Layout {
    engine::Formats formats{};
    std::vector<std::string> shard_directories{}; // none without shards; an empty name stands for "shard-N"
    std::size_t catalogue_shard = 0;              // holds map_catalogue_key
    Decompressor decompressor{};
    bool allows_ttl = true; // false if the composition is known, and cannot open a store that has TTLs
};

KVILT_DECL std::string format_of(const engine::Formats& formats, Bytes slot);

// Without the formats that a store gets by its use, or by the place of a shard.
KVILT_DECL engine::Formats of_composition(engine::Formats formats);

// The formats in any manifest of the store that can still be read; empty if there is none.
KVILT_DECL Result<engine::Formats> stored_formats(const Environment& environment, const std::string& directory);

class Salvager {
public:
    Salvager(Layout layout, SalvageOptions options)
        : layout_(std::move(layout)), options_(std::move(options)), files_(options_.environment.files),
          tables_(format_of(layout_.formats, "table") != "none") {}

    // Call it once. See kvilt::salvage().
    KVILT_DECL Result<SalvageReport> run(const std::string& given_from, const std::string& given_to);

private:
    bool sharded() const noexcept { return !layout_.shard_directories.empty(); }

    // Locks the original and checks everything that can be checked before the new directory is created.
    KVILT_DECL Result<std::vector<Inventory>> inspect(const std::string& from, const std::string& to);

    // Under another composition, salvage would leave out files without noticing, or write a store that nobody can open.
    KVILT_DECL Result<void> check_composition(const Inventory& found, bool root) const;

    // Called for each sign that the original has TTLs. Dropping them would make expired values permanent.
    KVILT_DECL Result<void> found_ttl(const std::string& directory);

    KVILT_DECL Result<void> copy_shard(const Inventory& original, const std::string& to);

    // Later commits may have been computed from such a part, so dropping it would not restore a consistent state
    // either.
    KVILT_DECL void report_partial_commits();

    KVILT_DECL Result<void> write_catalogue(const std::string& from);

    KVILT_DECL static bool is_catalogue_record(const Record& record) noexcept;

    // The tool cannot compute the shard of a key for every partition policy, but the catalogue was where a loss is.
    KVILT_DECL void locate_lost_catalogue();

    KVILT_DECL Result<void> read_older_catalogue();

    // The stored time keeps expired values expired if the system's clock is behind. Without it, that clock counts.
    KVILT_DECL Result<void> copy_clock(const std::string& from, const std::string& to) const;

    Layout layout_;
    SalvageOptions options_;
    FileSystem* files_;
    bool tables_;
    bool expires_ = false;
    std::unique_ptr<DirectoryLock> lock_{};
    std::deque<ShardWriter> writers_{};
    std::vector<Sequence> highest_{}; // for each shard
    std::vector<CommitPart> parts_{};
    CatalogueRepair catalogue_{};
    bool found_catalogue_shard_ = false;
    SalvageReport report_{};
};

} // namespace salvaging
} // namespace kvilt

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/salvager.ipp>
#endif
