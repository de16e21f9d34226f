// Definitions for catalogue_repair.hpp.
#pragma once

#include <kvilt/detail/salvage/catalogue_repair.hpp>

namespace kvilt::salvaging {

KVILT_DECL Result<void> CatalogueRepair::observe(const Record& record) {
    if (collections::is_catalogue_key(record.key)) return add_missing(record);
    if (!is_row_key(record.key)) return {};
    const Bytes marker = record.key.starts_with(table_marker) ? table_marker : row_marker;
    if (const std::uint64_t number = number_in(record.key.substr(marker.size()))) numbers_.insert(number);
    return {};
}

KVILT_DECL Result<void> CatalogueRepair::add_missing(const Record& record) {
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

KVILT_DECL bool CatalogueRepair::touches_catalogue(const SalvageLoss& loss) {
    return loss.keys.contains(map_catalogue_key) || overlap(loss.keys, std::string(collections::entry_key_prefix));
}

KVILT_DECL bool CatalogueRepair::lost(const SalvageReport& report) const {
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

KVILT_DECL std::map<std::string, std::string> CatalogueRepair::repair(SalvageReport& report) const {
    constexpr std::uint64_t leap = std::uint64_t{1} << 32;
    std::map<std::string, std::string> pairs;
    if (entries_.empty() && numbers_.empty()) return pairs;
    collections::CatalogueRoot root = root_;
    root.first_generation += leap;
    for (auto [name, entry] : entries_) {
        const std::string key = collections::catalogue_key(collections::entry_key_prefix, name);
        if (!entry.kind.empty() && is_affected(entry, key, report) && !entry.indexes.empty()) {
            report.reindexed_tables.push_back(name);
            for (collections::CatalogueIndex& index : entry.indexes) index.state = collections::IndexState::disabled;
        }
        entry.cancel_upgrade();
        entry.generation += leap;
        root.names.push_back(name);
        pairs.emplace(key, ValueBytes<collections::CatalogueEntry>(entry));
    }
    pairs.emplace(map_catalogue_key, ValueBytes<collections::CatalogueRoot>(root));
    return pairs;
}

KVILT_DECL bool CatalogueRepair::is_affected(const collections::CatalogueEntry& entry, Bytes key,
                                             SalvageReport& report) {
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

KVILT_DECL std::uint64_t CatalogueRepair::number_in(Bytes key) noexcept {
    constexpr unsigned one_byte_max = 0xf7;
    const unsigned first = key.empty() ? 0 : static_cast<unsigned char>(key.front());
    if (first <= one_byte_max) return first;
    std::uint64_t number = 0;
    for (const char byte : key.substr(1, first - one_byte_max)) number = number << 8 | static_cast<unsigned char>(byte);
    return number;
}

KVILT_DECL bool CatalogueRepair::overlap(const Range& keys, const std::string& rows) {
    return keys.before_end(rows) && (keys.from <= rows || keys.from.starts_with(rows));
}

} // namespace kvilt::salvaging
