// Reconciles the catalogue of maps and tables with the rows that salvage has copied.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/catalogue_copy.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/salvage/report.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// Invariants after the repair:
//   1. An index is disabled if any of its entries, or any rows of its table, may be lost or stale.
//   2. No new collection or index can get a number that orphaned keys still use, because it would adopt those keys.
//      Numbers are derived from generations, so every generation jumps past any that may have been lost.
//   3. No two names refer to the same rows, even if only one half of a rename was recovered.
//   4. If some rows have no entry, a marker keeps open() from creating an empty collection in their place.
class CatalogueRepair {
public:
    // Must be called for each record that is copied.
    KVILT_DECL Result<void> observe(const Record& record);

    // Adds any catalogue data in `record` that is not yet known. The record may come from an older copy of the store.
    KVILT_DECL Result<void> add_missing(const Record& record);

    // Restores the keys that `shard` may have lost from its CatalogueCopy. Call this after the last observe().
    KVILT_DECL Result<void> restore(Bytes copy, std::size_t shard, bool is_sharded, const SalvageReport& report);

    // Whether the original is itself the result of a salvage that lost catalogue entries.
    bool was_lost() const noexcept { return was_lost_; }

    KVILT_DECL static bool touches_catalogue(const SalvageLoss& loss);

    // Whether some rows have no catalogue entry, and one of the losses in `report` may have contained that entry.
    KVILT_DECL bool lost(const SalvageReport& report) const;

    // Returns the catalogue keys and values to write, and adds the names of the affected collections to the report.
    KVILT_DECL std::map<std::string, std::string> repair(SalvageReport& report, bool marks_lost) const;

private:
    KVILT_DECL static void add_numbers(std::set<std::uint64_t>& to, const collections::CatalogueEntry& entry);

    // Keeps the later generation.
    KVILT_DECL void add_entry(collections::CatalogueEntry entry);

    KVILT_DECL bool is_affected(const collections::CatalogueEntry& entry, Bytes key, SalvageReport& report) const;

    // The inverse of collections::row_prefix().
    KVILT_DECL static std::uint64_t number_in(Bytes key) noexcept;

    KVILT_DECL static bool overlap(const Range& keys, const std::string& rows);

    std::map<std::string, collections::CatalogueEntry> entries_{};
    collections::CatalogueRoot root_{}; // without names
    bool has_root_ = false;
    bool was_lost_ = false;
    std::map<std::string, std::string> marks_{}; // the id sequences and the replica marker
    std::set<std::uint64_t> former_numbers_{};   // listed by any version of an entry in the copy
    std::set<std::uint64_t> numbers_{};          // the collections and indexes that have keys
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/catalogue_repair.ipp>
#endif
