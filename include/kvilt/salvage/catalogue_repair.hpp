// Makes the catalogue of maps and tables agree with the rows that a salvage has copied.
// docs/formats/maps.md
#pragma once

#include <kvilt/collections/catalogue.hpp>
#include <kvilt/front/scan_range.hpp>
#include <kvilt/salvage/report.hpp>

#include <optional>
#include <string>

namespace kvilt::salvaging {

// Two things must hold afterwards:
//   1. No index is complete whose entries, or whose table's rows, may be lost or stale.
//   2. No new collection gets the number of rows that the catalogue does not know, or it would adopt them.
class CatalogueRepair {
public:
    // Call it for each record that is copied.
    void observe(const Record& record) {
        if (!is_row_key(record.key)) return;
        if (record.key == map_catalogue_key) {
            stored = record.cell.value;
            return;
        }
        const Bytes marker = record.key.starts_with(table_marker) ? table_marker : row_marker;
        highest_number_ = std::max(highest_number_, number_in(record.key.substr(marker.size())));
    }

    // Whether there are rows without a catalogue.
    bool lost() const noexcept { return !stored && highest_number_ != 0; }

    // Returns the catalogue to write, if the copied one will not do. Adds the names of collections to the report.
    Result<std::optional<std::string>> repair(SalvageReport& report) const {
        collections::CatalogueList list;
        if (stored) {
            KVILT_TRY_ASSIGN(decoded, decode_value<collections::CatalogueList>(*stored));
            list = std::move(decoded);
        }
        list.numbers = std::max(list.numbers, highest_number_);
        if (list.numbers == 0) return std::nullopt;
        for (collections::CatalogueEntry& entry : list.entries) {
            bool affected = false;
            for (SalvageLoss& loss : report.losses) {
                const bool in_rows = overlap(loss.keys, collections::rows_of(entry));
                if (in_rows) loss.collections.push_back(entry.name);
                affected = affected || in_rows || loss.keys.contains(map_catalogue_key);
                for (const collections::CatalogueIndex& index : entry.indexes)
                    affected = affected || overlap(loss.keys, collections::row_prefix(index.number, table_marker));
            }
            if (!affected || entry.indexes.empty()) continue;
            report.reindexed_tables.push_back(entry.name);
            for (collections::CatalogueIndex& index : entry.indexes) {
                list.dropped.push_back(std::exchange(index.number, ++list.numbers));
                index.complete = false;
            }
        }
        return std::string(Bytes(ValueBytes<collections::CatalogueList>(list)));
    }

    std::optional<std::string> stored{}; // the value of map_catalogue_key

private:
    // The inverse of collections::row_prefix(). 0 for the numbers that are hashes of names, which no counter reaches.
    static std::uint64_t number_in(Bytes key) noexcept {
        constexpr unsigned one_byte_max = 0xf7;
        const unsigned first = key.empty() ? 0 : static_cast<unsigned char>(key.front());
        if (first <= one_byte_max) return first;
        std::uint64_t number = 0;
        for (const char byte : key.substr(1, first - one_byte_max))
            number = number << 8 | static_cast<unsigned char>(byte);
        return number >> 63 == 0 ? number : 0;
    }

    static bool overlap(const Range& keys, const std::string& rows) {
        return keys.before_end(rows) && (keys.from <= rows || keys.from.starts_with(rows));
    }

    std::uint64_t highest_number_ = 0; // of a collection or index that has rows
};

} // namespace kvilt::salvaging
