// Maps: named collections in a store, each with types of its own.
// docs/guides/maps.md
#pragma once

#include <kvilt/collections/map.hpp>
#include <kvilt/detail/collections/schema/rename_and_drop.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace kvilt {

// The names of all maps of a store, sorted.
template <class S>
[[nodiscard]] OwningResult<std::vector<std::string>> map_names(S& store) {
    static_cast<void>(collections::CanHoldCollections<S>());
    KVILT_TRY_ASSIGN(catalogue, collections::catalogue_of(store));
    return catalogue.names("map");
}

// Gives a map another name. Open maps stay valid. Errc: not_found, exists; incompatible on Redis and
// through a DualStore, which cannot change both names atomically.
template <class S>
[[nodiscard]] Result<void> rename_map(S& store, std::string_view from, std::string_view to) {
    return collections::rename(store, "map", from, to);
}

// Erases a map with all its pairs. Returns whether there was one with this name. Errc::locked: first destroy all
// objects of the map, and their batches. If the process dies meanwhile the name is gone, and the next call that drops a
// map or table erases the remaining pairs. It erases one after the other, so clear() a large map first.
template <class S>
[[nodiscard]] Answer<bool> drop_map(S& store, std::string_view name) {
    static_assert(S::template has<Capability::ordered_keys>,
                  "kvilt: this store keeps its keys in no order, so it cannot find the pairs of one map. Erase them "
                  "one by one, or use memtable::Art or remote::Etcd.");
    return collections::drop(store, "map", name);
}

} // namespace kvilt
