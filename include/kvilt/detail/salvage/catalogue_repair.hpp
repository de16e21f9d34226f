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
    Result<void> observe(const Record& record) {
        if (collections::is_catalogue_key(record.key)) return add_missing(record);
        if (!is_row_key(record.key)) return {};
        const Bytes marker = record.key.starts_with(table_marker) ? table_marker : row_marker;
        if (const std::uint64_t number = number_in(record.key.substr(marker.size()))) numbers_.insert(number);
        return {};
    }

    // Takes from a record of this store or of an older copy those parts of the catalogue that are not known yet.
    Result<void> add_missing(const Record& record) {
        if (record.key.starts_with(collections::entry_key_prefix)) {
            KVILT_TRY_ASSIGN(entry, collections::decode_entry(record.cell.value));
            entries_.emplace(entry.name, entry);
        } else if (record.key == map_catalogue_key) {
            KVILT_TRY_ASSIGN(root, collections::decode_root(record.cell.value));
            KVILT_TRY_ASSIGN(list, collections::decode_legacy_list(root));
            for (const collections::LegacyEntry& legacy : list.entries) {
                KVILT_TRY_ASSIGN(entry, collections::import_entry(legacy));
                entries_.emplace(entry.name, entry);
            }
            if (std::exchange(has_root_, true)) return {};
            root_ = {.dropping = root.dropping, .garbage = root.garbage, .first_generation = root.first_generation};
            root_.garbage.insert(root_.garbage.end(), list.dropped.begin(), list.dropped.end());
        }
        return {};
    }

    static bool touches_catalogue(const SalvageLoss& loss) {
        return loss.keys.contains(map_catalogue_key) || overlap(loss.keys, std::string(collections::entry_key_prefix));
    }

    // Whether there are rows whose entry may have been among the losses.
    bool lost(const SalvageReport& report) const {
        std::set<std::uint64_t> unknown = numbers_;
        for (const std::uint64_t number : root_.garbage) unknown.erase(number);
        for (const auto& [name, entry] : entries_) {
            unknown.erase(entry.number);
            unknown.erase(entry.staging);
            for (const collections::CatalogueIndex& index : entry.indexes) unknown.erase(index.number);
            for (const std::uint64_t number : entry.garbage) unknown.erase(number);
        }
        return !unknown.empty() && std::any_of(report.losses.begin(), report.losses.end(), touches_catalogue);
    }

    // Returns the pairs to write. Adds the names of collections to the report.
    std::map<std::string, std::string> repair(SalvageReport& report) const {
        constexpr std::uint64_t leap = std::uint64_t{1} << 32;
        std::map<std::string, std::string> pairs;
        if (entries_.empty() && numbers_.empty()) return pairs;
        collections::CatalogueRoot root = root_;
        root.first_generation += leap;
        for (auto [name, entry] : entries_) {
            const std::string key = collections::catalogue_key(collections::entry_key_prefix, name);
            if (!entry.kind.empty() && is_affected(entry, key, report) && !entry.indexes.empty()) {
                report.reindexed_tables.push_back(name);
                for (collections::CatalogueIndex& index : entry.indexes)
                    index.state = collections::IndexState::disabled;
            }
            entry.cancel_upgrade();
            entry.generation += leap;
            root.names.push_back(name);
            pairs.emplace(key, ValueBytes<collections::CatalogueEntry>(entry));
        }
        pairs.emplace(map_catalogue_key, ValueBytes<collections::CatalogueRoot>(root));
        return pairs;
    }

private:
    static bool is_affected(const collections::CatalogueEntry& entry, Bytes key, SalvageReport& report) {
        bool affected = false;
        for (SalvageLoss& loss : report.losses) {
            const bool in_rows = overlap(loss.keys, collections::rows_of(entry));
            if (in_rows) loss.collections.push_back(entry.name);
            affected = affected || in_rows || loss.keys.contains(key) || loss.keys.contains(map_catalogue_key);
            if (entry.staging != 0) affected = affected || overlap(loss.keys, collections::row_prefix(entry.staging));
            for (const collections::CatalogueIndex& index : entry.indexes)
                affected = affected || overlap(loss.keys, collections::row_prefix(index.number, table_marker));
        }
        return affected;
    }

    // The inverse of collections::row_prefix().
    static std::uint64_t number_in(Bytes key) noexcept {
        constexpr unsigned one_byte_max = 0xf7;
        const unsigned first = key.empty() ? 0 : static_cast<unsigned char>(key.front());
        if (first <= one_byte_max) return first;
        std::uint64_t number = 0;
        for (const char byte : key.substr(1, first - one_byte_max))
            number = number << 8 | static_cast<unsigned char>(byte);
        return number;
    }

    static bool overlap(const Range& keys, const std::string& rows) {
        return keys.before_end(rows) && (keys.from <= rows || keys.from.starts_with(rows));
    }

    std::map<std::string, collections::CatalogueEntry> entries_{};
    collections::CatalogueRoot root_{}; // without names
    bool has_root_ = false;
    std::set<std::uint64_t> numbers_{}; // of the collections and indexes that have keys
};

} // namespace kvilt::salvaging
