// Definitions for catalogue_repair.hpp.
#pragma once

#include <kvilt/detail/salvage/catalogue_repair.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

KVILT_DECL Result<void> CatalogueRepair::observe(const Record& record) {
    was_lost_ |= record.key.starts_with(collections::lost_key_prefix);
    if (record.key.starts_with(collections::replica_key_prefix)) marks_.emplace(record.key, record.cell.value);
    if (collections::is_catalogue_key(record.key)) return add_missing(record);
    if (!is_row_key(record.key)) return {};
    const Bytes key = without_local_index(record.key); // such an entry continues like the key of its row
    const Bytes marker = key.starts_with(table_marker) ? table_marker : row_marker;
    if (const std::uint64_t number = number_in(key.substr(std::min(key.size(), marker.size()))))
        numbers_.insert(number);
    return {};
}

KVILT_DECL Result<void> CatalogueRepair::add_missing(const Record& record) {
    if (record.key.starts_with(collections::entry_key_prefix)) {
        KVILT_TRY(collections::check_writable(record.cell.value));
        KVILT_TRY_ASSIGN(entry, collections::decode_entry(record.cell.value));
        add_entry(std::move(entry));
    } else if (record.key.starts_with(sequence_key_prefix)) {
        std::string& mark = marks_[std::string(record.key)];
        if (mark < record.cell.value) mark = record.cell.value;
    } else if (record.key == map_catalogue_key) {
        KVILT_TRY(collections::check_writable(record.cell.value));
        KVILT_TRY_ASSIGN(root, collections::decode_root(record.cell.value));
        if (std::exchange(has_root_, true)) return {};
        root_ = {.dropping = root.dropping, .garbage = root.garbage, .first_generation = root.first_generation};
    }
    return {};
}

KVILT_DECL void CatalogueRepair::add_entry(collections::CatalogueEntry entry) {
    const auto [known, is_new] = entries_.emplace(entry.name, entry);
    if (!is_new && known->second.generation < entry.generation) known->second = std::move(entry);
}

KVILT_DECL void CatalogueRepair::add_numbers(std::set<std::uint64_t>& to, const collections::CatalogueEntry& entry) {
    to.insert({entry.number, entry.staging});
    to.insert(entry.garbage.begin(), entry.garbage.end());
    for (const collections::CatalogueIndex& index : entry.indexes) to.insert(index.number);
}

KVILT_DECL Result<void> CatalogueRepair::restore(Bytes copy, std::size_t shard, bool is_sharded,
                                                 const SalvageReport& report) {
    std::map<Bytes, Bytes> newest;
    std::set<Bytes> survivors; // the keys of entries of which the store has some version
    for (const auto& [key, value] : collections::CatalogueCopy::decode(copy)) {
        newest[key] = value;
        if (value.empty() || !key.starts_with(collections::entry_key_prefix)) continue;
        KVILT_TRY_ASSIGN(entry, collections::decode_entry(value));
        add_numbers(former_numbers_, entry);
        if (entries_.contains(entry.name)) survivors.insert(key);
    }
    // An entry from the lost end of the WAL may describe rows that were lost with it, so the surviving version is the
    // better one. That does not hold with shards, where the rows are synced first, and later rows may survive.
    const auto may_have_lost = [&](Bytes key) {
        return std::any_of(report.losses.begin(), report.losses.end(), [&](const SalvageLoss& loss) {
            return loss.shard == shard && loss.kind != SalvageLoss::Kind::manifest && loss.keys.contains(key) &&
                   (loss.last_commit != sequence_max || is_sharded || !survivors.contains(key));
        });
    };
    for (const auto& [key, value] : newest) {
        const bool is_missing = key.starts_with(collections::entry_key_prefix) && !survivors.contains(key);
        if (!value.empty() && (is_missing || may_have_lost(key)))
            KVILT_TRY(observe({.key = key, .cell = {.value = value}}));
    }
    return {};
}

KVILT_DECL bool CatalogueRepair::touches_catalogue(const SalvageLoss& loss) {
    return loss.keys.contains(map_catalogue_key) || overlap(loss.keys, std::string(collections::entry_key_prefix));
}

KVILT_DECL bool CatalogueRepair::lost(const SalvageReport& report) const {
    std::set<std::uint64_t> known = former_numbers_;
    known.insert(root_.garbage.begin(), root_.garbage.end());
    for (const auto& [name, entry] : entries_) add_numbers(known, entry);
    // Without a manifest, the rows of dropped collections may reappear. That is no sign of a lost entry.
    const auto explains = [&](const SalvageLoss& loss) {
        return touches_catalogue(loss) && (loss.kind != SalvageLoss::Kind::manifest || entries_.empty());
    };
    return !std::includes(known.begin(), known.end(), numbers_.begin(), numbers_.end()) &&
           (was_lost_ || std::any_of(report.losses.begin(), report.losses.end(), explains));
}

KVILT_DECL std::map<std::string, std::string> CatalogueRepair::repair(SalvageReport& report, bool marks_lost) const {
    constexpr std::uint64_t leap = collections::salvage_leap;
    if (entries_.empty() && numbers_.empty()) return {};
    std::map<std::string, std::string> pairs = marks_;
    if (marks_lost) pairs.emplace(collections::catalogue_key(collections::lost_key_prefix, ""), "lost");
    collections::CatalogueRoot root = root_;
    root.first_generation += leap;
    std::map<std::uint64_t, std::uint64_t> generations; // the latest under which each set of rows has a name
    for (const auto& [name, entry] : entries_)
        if (!entry.kind.empty()) generations[entry.number] = std::max(generations[entry.number], entry.generation);
    for (auto [name, entry] : entries_) {
        if (!entry.kind.empty() && entry.generation < generations[entry.number]) // it was renamed
            entry = {.name = name, .number = entry.number, .generation = entry.generation};
        if (entry.kind.empty() && !entry.garbage.empty()) root.dropping.push_back(name);
        const std::string key = collections::catalogue_key(collections::entry_key_prefix, name);
        if (!entry.kind.empty() && is_affected(entry, key, report) && !entry.indexes.empty()) {
            report.reindexed_tables.push_back(name);
            for (collections::CatalogueIndex& index : entry.indexes) index.state = collections::IndexState::disabled;
        }
        entry.cancel_upgrade();
        entry.generation += leap;
        root.names.push_back(name);
        pairs.emplace(key, collections::encode_entry(entry));
    }
    pairs.emplace(map_catalogue_key, ValueBytes<collections::CatalogueRoot>(root));
    return pairs;
}

KVILT_DECL bool CatalogueRepair::is_affected(const collections::CatalogueEntry& entry, Bytes key,
                                             SalvageReport& report) const {
    bool affected = was_lost_; // an entry from an older copy says nothing about the state of its indexes
    for (SalvageLoss& loss : report.losses) {
        const bool in_rows = overlap(loss.keys, collections::rows_of(entry));
        if (in_rows) loss.collections.push_back(entry.name);
        affected = affected || in_rows || loss.keys.contains(key) || loss.keys.contains(map_catalogue_key);
        if (entry.staging != 0) affected = affected || overlap(loss.keys, collections::row_prefix(entry.staging));
        for (const collections::CatalogueIndex& index : entry.indexes)
            affected = affected || overlap(loss.keys, collections::entries_of_index(entry, index));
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

} // namespace kvilt::inline KVILT_ABI::detail::salvage
