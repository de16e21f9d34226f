// Iterates over row keys, for callers that change the rows in many commits.
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/core/process/brief_scan.hpp>

#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Calls visit(keys) with chunks of the keys that have the prefix `first` and whose value satisfies select(). The cursor
// is closed while visit() runs, because an open cursor would delay the reclamation of overwritten data.
// select() must not run user code: see BriefScan.
template <class Backend, class Select, class Visitor>
Result<void> visit_chunks(Backend& backend, const std::string& first, Select select, Visitor visit) {
    constexpr std::size_t rows_max = 1'000;
    for (std::size_t shard = 0; shard < collections::shard_count(backend); ++shard) {
        Range rest = prefix(first);
        for (std::size_t seen = rows_max; seen == rows_max;) {
            std::vector<std::string> keys;
            {
                std::optional<detail::BriefScan> brief; // so that etcd's driver knows the leases of these rows
                if (collections::is_remote(backend) && !collections::in_transaction(backend)) brief.emplace();
                auto rows = collections::shard_cursor(backend, shard, rest);
                for (seen = 0; seen < rows_max && rows.next(); ++seen) {
                    rest.from = rows.key();
                    if (select(rows.value())) keys.push_back(rest.from);
                }
                KVILT_TRY(rows.status());
            }
            rest.from.push_back('\0');
            KVILT_TRY(visit(keys));
        }
    }
    return {};
}

inline constexpr auto every_row = [](Bytes) { return true; };

} // namespace kvilt::inline KVILT_ABI::detail::collections
