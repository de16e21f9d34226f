// Definitions for shard_reader.hpp.
#pragma once

#include <kvilt/detail/salvage/shard_reader.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

KVILT_DECL Result<void> ShardReader::run(const std::function<Result<void>(const Record&)>& use) {
    KVILT_TRY_ASSIGN(flushed, check_manifest());
    LogScanner log(*files_, inventory_, cleaned_ ? 0 : flushed, cleaned_);
    KVILT_TRY(log.run());
    losses.insert(losses.end(), log.losses.begin(), log.losses.end());
    parts = std::move(log.parts);
    highest = std::max(flushed, inventory_.manifest.sequence);
    const RangeTombstonesPtr erased = erased_ranges(std::move(log.range_tombstones));
    KVILT_TRY_ASSIGN(heap, open_sources(std::move(log.records)));
    std::optional<std::string> previous;
    while (!heap.empty()) {
        std::pop_heap(heap.begin(), heap.end(), later);
        Source& source = *heap.back();
        const Record& record = source.records[source.at];
        highest = std::max(highest, record.sequence);
        if (!previous || *previous != record.key) {
            previous = record.key;
            const bool hidden = erased != nullptr && erased->hides(record.key, record.sequence, sequence_max);
            if (record.cell.kind == RecordKind::put && !hidden) KVILT_TRY(use(record));
        }
        if (++source.at == source.records.size()) KVILT_TRY(refill(source));
        if (source.records.empty())
            heap.pop_back();
        else
            std::push_heap(heap.begin(), heap.end(), later);
    }
    return {};
}

KVILT_DECL bool ShardReader::before(const Record& a, const Record& b) noexcept {
    const int order = a.key.compare(b.key);
    return order != 0 ? order < 0 : a.sequence > b.sequence;
}

KVILT_DECL bool ShardReader::later(const std::unique_ptr<Source>& a, const std::unique_ptr<Source>& b) noexcept {
    return before(b->records[b->at], a->records[a->at]);
}

KVILT_DECL std::optional<TableFile> ShardReader::find_listed(std::uint64_t number) const {
    for (const TableFile& file : inventory_.manifest.tables)
        if (file.number == number) return file;
    return std::nullopt;
}

KVILT_DECL Result<Sequence> ShardReader::check_manifest() {
    const engine::ManifestState& manifest = inventory_.manifest;
    const bool listed_missing = std::any_of(manifest.tables.begin(), manifest.tables.end(),
                                            [&](const auto& file) { return !inventory_.tables.contains(file.number); });
    Sequence flushed = manifest.sequence;
    for (const auto& [number, path] : inventory_.tables) {
        if (path.ends_with(sstable::new_table_suffix) || find_listed(number)) continue;
        KVILT_TRY_ASSIGN(newest, highest_in({path, number}));
        if (newest > manifest.sequence || listed_missing) inventory_.lists_all_files = false;
        flushed = std::max(flushed, newest);
    }
    if (!inventory_.lists_all_files)
        losses.push_back({.kind = SalvageLoss::Kind::manifest, .file = inventory_.directory});
    return flushed;
}

KVILT_DECL Result<Sequence> ShardReader::highest_in(TableScanner::Table table) const {
    TableScanner scanner(*files_, std::move(table), inventory_.manifest.identity, decompressor_);
    std::vector<Record> records;
    std::vector<SalvageLoss> ignored;
    Sequence newest = 0;
    do {
        KVILT_TRY(scanner.next(records, ignored));
        for (const Record& record : records) newest = std::max(newest, record.sequence);
    } while (!records.empty());
    return newest;
}

KVILT_DECL RangeTombstonesPtr ShardReader::erased_ranges(std::vector<RangeTombstone> all) {
    all.insert(all.end(), inventory_.manifest.range_tombstones.begin(), inventory_.manifest.range_tombstones.end());
    std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) { return a.sequence < b.sequence; });
    all.erase(std::unique(all.begin(), all.end()), all.end());
    if (!all.empty()) highest = std::max(highest, all.back().sequence);
    return set_of_recovered(std::move(all));
}

KVILT_DECL std::vector<TableScanner::Table> ShardReader::live_tables() const {
    std::vector<TableScanner::Table> live;
    for (const auto& [number, path] : inventory_.tables)
        if (auto listed = find_listed(number); listed || !inventory_.lists_all_files)
            live.push_back({path, number, std::move(listed)});
    if (inventory_.lists_all_files)
        for (const TableFile& file : inventory_.manifest.tables)
            if (!inventory_.tables.contains(file.number))
                live.push_back(
                    {detail::join_path(inventory_.directory, sstable::table_name(file.number)), file.number, file});
    return live;
}

KVILT_DECL Result<ShardReader::Heap> ShardReader::open_sources(std::vector<Record> of_log) {
    Heap heap;
    std::sort(of_log.begin(), of_log.end(), before);
    if (!of_log.empty()) heap.emplace_back(std::make_unique<Source>())->records = std::move(of_log);
    for (TableScanner::Table& table : live_tables()) {
        auto source = std::make_unique<Source>();
        source->table.emplace(*files_, std::move(table), inventory_.manifest.identity, decompressor_);
        KVILT_TRY(refill(*source));
        if (!source->records.empty()) heap.push_back(std::move(source));
    }
    std::make_heap(heap.begin(), heap.end(), later);
    return heap;
}

KVILT_DECL Result<void> ShardReader::refill(Source& source) {
    source.at = 0;
    source.records.clear();
    return source.table ? source.table->next(source.records, losses) : Result<void>();
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
