// Lists the front-end operations, the backend capabilities they require, and the reasons why a front end may lack one.
#pragma once

#include <kvilt/core/policy.hpp>

#include <array>
#include <cstddef>
#include <string_view>

namespace conformance {

using kvilt::Capability;

// The columns of the table in docs/design/backend.md.
enum class Operation {
    get,
    ttl,
    scan,
    snapshot,
    put,
    compare_and_set,
    apply,
    erase_range,
    sync,
    collections,
    transact
};

struct Column {
    std::string_view title;
    kvilt::Capabilities needs{};
    bool writes = false;
};

inline constexpr std::array<Column, 11> columns{{
    {"`get`, `contains`, `view`, `get_many`, `view_many`"},
    {"`ttl`", {Capability::expires}},
    {"`scan`", {Capability::scans}},
    {"`snapshot`", {Capability::snapshots}},
    {"`put`, `erase`", {}, true},
    {"`put_if_absent`, `compare_and_set`", {Capability::conditional_writes}, true},
    {"`apply`", {Capability::batches}, true},
    {"`erase_range`", {Capability::range_erase}, true},
    {"`sync`", {Capability::syncs}, true},
    {"`Map`, `Table`"},
    {"`transact`", {Capability::transactions}, true},
}};

// A footnote of the table.
struct Reason {
    char mark;
    std::string_view text;
};

inline constexpr Reason read_only{'a', "Snapshots and secondaries are read-only."};
inline constexpr Reason in_transaction{
    'b', "The transaction is already running. To sync its commit, pass `{.sync = true}` to `transact`."};
inline constexpr Reason no_common_order{
    'c', "These rings have no global commit order, so multi-key reads and writes are not atomic."};
inline constexpr Reason no_arbiter{
    'd', "No single node orders a key's writes. To detect a concurrent write, put with the context from `fetch()`."};
inline constexpr Reason one_key_at_a_time{
    'f', "The second store is updated one key at a time, so a multi-key write would not be atomic there."};
inline constexpr Reason client_of_keys{
    'g', "Clients and sessions handle single-key operations only. Call the store for everything else."};
inline constexpr Reason hashed_servers{
    'h', "Redis hashes keys across servers and keeps no old versions. `apply` takes a `remote::TaggedBatch`."};
inline constexpr Reason volatile_servers{'i', "Redis configures syncing per server, not per request."};
inline constexpr Reason one_partition{
    'e', "Only [within one partition key](../guides/mirrored.md#transactions-on-a-partitioned-ring)."};

// A front end lacks `operation` for this reason.
struct Hole {
    Operation operation;
    const Reason& reason;
};

} // namespace conformance
