// Tables: named collections of structs in a store, with a key of several members, and queries for ranges of it.
// The folder table/ has something else: the table slot of a store.
// docs/guides/maps.md
#pragma once

#include <kvilt/collections/table.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace kvilt {

// The names of all tables of a store, sorted.
template <class S>
[[nodiscard]] OwningResult<std::vector<std::string>> table_names(S& store) {
    static_cast<void>(collections::CanHoldCollections<S>());
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    // The tables of a ring of kvilt 0.6.0, or of its copy, are in no directory.
    std::vector<std::string> unlisted;
    if constexpr (S::template has<Capability::ordered_keys>) {
        auto& backend = detail::BackendAccess::backend(store);
        const Bytes first = collections::ring_entry_key_prefix;
        const std::size_t shard = collections::shard_index(backend, collections::catalogue_key(first, ""));
        auto rows = collections::shard_cursor(backend, shard, prefix(first));
        while (rows.next())
            unlisted.emplace_back(rows.key().substr(first.size(), rows.key().size() - first.size() - 2));
        KVILT_TRY(rows.status());
    }
    return catalogue.names("table", std::move(unlisted));
}

// Gives a table another name. Open tables stay valid. Errc: not_found, exists; incompatible on Redis and
// through a DualStore, which cannot change both names atomically.
template <class S>
[[nodiscard]] Result<void> rename_table(S& store, std::string_view from, std::string_view to) {
    return collections::rename(store, "table", from, to);
}

// Erases a table with all its rows. Returns whether there was one with this name. Errc::locked: first destroy all
// objects of the table, and their batches. If the process dies meanwhile the name is gone, and the next call that drops
// a table or map erases the remaining rows. It erases one after the other, so clear() a large table first.
template <class S>
[[nodiscard]] Answer<bool> drop_table(S& store, std::string_view name) {
    static_assert(S::template has<Capability::ordered_keys>,
                  "kvilt: this store keeps its keys in no order, so it cannot find the rows of one table. Erase them "
                  "one by one, or use memtable::Art or remote::Etcd.");
    return collections::drop(store, "table", name);
}

} // namespace kvilt
