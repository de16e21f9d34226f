// Copies everything readable of a damaged store into a new directory. <kvilt/kvilt.hpp> does not include this.
//
//     const auto report = kvilt::salvage<Shop>("shop", "shop.salvaged").value();
//     std::cerr << report.to_string();
//
// docs/guides/salvage.md
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/salvage/salvager.hpp>
#include <kvilt/store.hpp>

#include <string>

namespace kvilt {

namespace salvaging {

// Instantiated first, so that these messages are the first compiler errors.
template <class S>
consteval bool can_be_salvaged() {
    static_assert(!S::template has<Capability::replicated>,
                  "kvilt: salvage() is for stores without replicas; a ring replaces a damaged node from the other "
                  "replicas, with cluster().repair() or cluster().rebuild().");
    static_assert(collections::on_disk<S>, "kvilt: salvage() reads the files of a store, and this store has none.");
    return true;
}

template <class S>
Result<Layout> layout_of(const typename S::Options& options) {
    using C = typename S::Composition;
    using P = engine::EnginePolicies<typename C::MemTable, typename C::Log, typename C::Table, typename C::Conflict>;
    KVILT_TRY(C::validate(options));
    Layout layout{.formats = detail::engine_options<C, P>(options).formats,
                  .decompressor = Decompressor::of<compression::None>(),
                  .allows_ttl = S::template has<Capability::expires>};
    if constexpr (P::tables) layout.decompressor = Decompressor::of<typename C::Table::Compression>();
    if constexpr (S::template has<Capability::sharded>) {
        const typename C::Partition::Map map(options.partition);
        for (const NodeSpec& node : map.nodes()) layout.shard_directories.push_back(node.directory);
        layout.catalogue_shard = map.owner(map.shard_of(map_catalogue_key)).number;
    }
    return layout;
}

} // namespace salvaging

/// Copies everything readable of the damaged store in `from` to a new store in `to`, and reports what is lost.
///
/// Copies only records whose checksums are valid, and never writes to `from`. Works without a manifest, and skips
/// sectors that the device cannot read. Maps, tables and TTLs remain usable; indexes that may disagree with their rows
/// are built again by the next Table::open(). Where the newest version of a key is lost, the new store has the newest
/// readable one, so read SalvageReport::losses before you use it.
///
/// The new store opens as an `S` and is durable on return. It has a new identity, so it needs a new directory for its
/// backups, and subscribers of its change feed must start again. All its shards are below `to`.
///
/// Reads all files once, and holds the WAL of one shard in memory. For a store without SSTables that is all its data.
/// This is not a ring's repair(), which restores a damaged node from its replicas without loss.
///
/// @tparam S The type of the store.
/// @param from The directory of the damaged store.
/// @param to Must be empty or absent. After an error it does not open as a store: remove it before you try again.
/// @param store_options The options that the store is opened with. Only `.partition` matters.
/// @param options The environment, and where to find a lost catalogue.
/// @retval Errc::locked The store is open for writing. Close it first.
/// @retval Errc::not_found `from` holds no files of a store.
/// @retval Errc::exists `to` is not empty.
/// @retval Errc::invalid_argument `to` is inside `from`.
/// @retval Errc::incompatible Another composition or a later version wrote `from`, it has TTLs and `S` has none, or it
///         is a backup.
template <class S>
[[nodiscard]] Result<SalvageReport> salvage(const std::string& from, const std::string& to,
                                            const typename S::Options& store_options = {},
                                            const SalvageOptions& options = {}) {
    static_assert(salvaging::can_be_salvaged<S>());
    KVILT_TRY_ASSIGN(layout, salvaging::layout_of<S>(store_options));
    return salvaging::Salvager(std::move(layout), options).run(from, to);
}

} // namespace kvilt
