// Makes the catalogue of maps and tables agree with the rows that a salvage has copied.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/salvage/report.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

namespace kvilt::salvaging {

// Two things must hold afterwards:
//   1. No index is readable whose entries, or whose table's rows, may be lost or stale.
//   2. No new collection or index gets the number of keys that the catalogue does not know, or it would adopt them.
//      Numbers derive from generations, so all generations leap beyond those that may have been lost.
class CatalogueRepair {
public:
    // Call it for each record that is copied.
    KVILT_DECL Result<void> observe(const Record& record);

    // Takes from a record of this store or of an older copy those parts of the catalogue that are not known yet.
    KVILT_DECL Result<void> add_missing(const Record& record);

    KVILT_DECL static bool touches_catalogue(const SalvageLoss& loss);

    // Whether there are rows whose entry may have been among the losses.
    KVILT_DECL bool lost(const SalvageReport& report) const;

    // Returns the pairs to write. Adds the names of collections to the report.
    KVILT_DECL std::map<std::string, std::string> repair(SalvageReport& report) const;

private:
    KVILT_DECL static bool is_affected(const collections::CatalogueEntry& entry, Bytes key, SalvageReport& report);

    // The inverse of collections::row_prefix().
    KVILT_DECL static std::uint64_t number_in(Bytes key) noexcept;

    KVILT_DECL static bool overlap(const Range& keys, const std::string& rows);

    std::map<std::string, collections::CatalogueEntry> entries_{};
    collections::CatalogueRoot root_{}; // without names
    bool has_root_ = false;
    std::set<std::uint64_t> numbers_{}; // of the collections and indexes that have keys
};

} // namespace kvilt::salvaging

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/catalogue_repair.ipp>
#endif
