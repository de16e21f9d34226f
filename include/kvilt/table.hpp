// Tables: named collections of structs in a store, with a key of several members, and queries for ranges of it.
// <kvilt/kvilt.hpp> does not include them. The folder table/ has something else: the table slot of a store.
// docs/recipes.md
#pragma once

#include <kvilt/collections/table.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace kvilt {

// The names of all tables of a store, sorted.
template <class S>
[[nodiscard]] OwningResult<std::vector<std::string>> table_names(S& store) {
    if constexpr (S::template has<Capability::replicated>) {
        KVILT_TRY(detail::NodeAccess::check(store));
        return collections::RingCatalogue(detail::NodeAccess::node(store)).names();
    } else {
        KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
        return catalogue.names("table");
    }
}

// Gives a table another name. Open tables stay valid. Errc: not_found, exists.
template <class S>
[[nodiscard]] Result<void> rename_table(S& store, std::string_view from, std::string_view to) {
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    return catalogue.rename("table", from, to);
}

// Erases a table with all its rows. Returns whether there was one with this name. Errc::locked: first destroy all
// objects of the table, and their batches. If the process dies meanwhile the name is gone, and the next call that drops
// a table or map erases the remaining rows. It erases one after the other, so clear() a large table first.
template <class S>
[[nodiscard]] Result<bool> drop_table(S& store, std::string_view name) {
    static_assert(S::template has<Capability::ordered_keys>,
                  "kvilt: this store keeps its keys in no order, so it cannot find the rows of one table. Erase them "
                  "one by one, or use memtable::Art or remote::Etcd.");
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    return catalogue.drop("table", name);
}

} // namespace kvilt
