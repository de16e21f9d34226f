// Definitions for sort_records.hpp.
#pragma once

#include <kvilt/detail/table/sort_records.hpp>

namespace kvilt::inline KVILT_ABI::table::detail {

KVILT_DECL SortedRecords sort_records(std::vector<const LogRecord*>& records) {
    const auto descends = [](const LogRecord* a, const LogRecord* b) { return a->key() > b->key(); };
    const bool in_order = std::adjacent_find(records.begin(), records.end(), descends) == records.end();
    if (!in_order) {
        // The 16 bytes after the common prefix decide most comparisons, which avoids dereferencing the records.
        struct Head {
            std::uint64_t first;
            std::uint64_t second;
            const LogRecord* record;
        };
        std::size_t skip = records.front()->key().size();
        for (const LogRecord* record : records)
            skip = std::min(skip, sstable::common_prefix(records.front()->key(), record->key()));
        std::vector<Head> heads;
        heads.reserve(records.size());
        for (const LogRecord* record : records) {
            const Bytes key = record->key().substr(skip);
            heads.push_back({coding::head(key), key.size() > 8 ? coding::head(key.substr(8)) : 0, record});
        }
        std::sort(heads.begin(), heads.end(), [](const Head& a, const Head& b) {
            if (a.first != b.first) return a.first < b.first;
            if (a.second != b.second) return a.second < b.second;
            const int order = a.record->key().compare(b.record->key());
            return order != 0 ? order < 0 : a.record < b.record;
        });
        std::transform(heads.begin(), heads.end(), records.begin(), [](const Head& head) { return head.record; });
    }
    const LogRecord* duplicate = nullptr;
    const auto same = [&](const LogRecord* a, const LogRecord* b) {
        if (a->key() != b->key()) return false;
        if (duplicate == nullptr && a->value() != b->value()) duplicate = a;
        return true;
    };
    const auto kept = std::unique(records.rbegin(), records.rend(), same);
    records.erase(records.begin(), kept.base());
    return {in_order, duplicate};
}

} // namespace kvilt::inline KVILT_ABI::table::detail
