// The operations of the front end, what each needs from a backend, and the reasons why a front end may lack one.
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
    {"`scan`", {Capability::ordered_keys, Capability::ordered_placement}},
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

inline constexpr Reason read_only{'a', "A snapshot is read-only."};
inline constexpr Reason in_transaction{
    'b', "A transaction is already running, and its commit is synced as a whole, with `{.sync = true}`."};
inline constexpr Reason no_common_order{
    'c', "The nodes of a ring share no order of commits, so no read or write of several keys is atomic."};
inline constexpr Reason no_arbiter{
    'd', "No node sees all writes of a key first. To detect a concurrent write, put with the context of `fetch()`."};
inline constexpr Reason no_ttl_policy{
    'e', "The conflict policy keeps no deadlines. `conflict::ExpiringLastWriteWins` does."};
inline constexpr Reason one_key_at_a_time{
    'f', "The second store gets one key at a time, so a write of several keys would not be atomic there."};
inline constexpr Reason client_of_keys{
    'g', "A client chooses a coordinator, or remembers versions, for single keys. For the rest, call its store."};
inline constexpr Reason hashed_servers{
    'h', "Redis hashes keys to servers and keeps no older versions. `apply` takes a `remote::TaggedBatch` instead."};
inline constexpr Reason volatile_servers{'i', "Whether Redis syncs is a setting of its servers, not of a request."};
inline constexpr Reason no_leader_condition{
    'j', "The leader orders writes but evaluates no condition. To detect a concurrent write, use `conflict::Version`."};

// A front end lacks `operation` for this reason.
struct Hole {
    Operation operation;
    const Reason& reason;
};

} // namespace conformance
