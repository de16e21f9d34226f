// Recovers the readable data of a damaged store into a new directory. <kvilt/kvilt.hpp> does not include this header.
//
//     const auto report = kvilt::salvage("shop", "shop.salvaged").value(); // salvage<S>() for a Store
//     std::cerr << report.to_string();
//
// docs/guides/salvage.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/path.hpp>
#include <kvilt/default_store.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/salvage/salvager.hpp>
#include <kvilt/store.hpp>

#include <concepts>
#include <string>

namespace kvilt::inline KVILT_ABI {

/// @cond

namespace detail::salvage {

// Instantiated first, so that these messages are the first compiler errors.
template <class S>
consteval bool can_be_salvaged() {
    static_assert(!detail::collections::Has<S, Capability::replicated>,
                  "kvilt: salvage() does not support replicated stores. Restore a damaged node from the other replicas "
                  "with cluster().repair() or cluster().rebuild().");
    static_assert(collections::on_disk<S>, "kvilt: salvage() reads the files of a store, and this store has none.");
    static_assert(!has_custom_tables<S>,
                  "kvilt: salvage() cannot read the files of a custom table policy. Restore a backup instead.");
    return true;
}

template <class S>
Result<Layout> layout_of(const typename S::Options& options) {
    using C = typename S::Composition;
    using P = engine::EnginePolicies<typename C::MemTable, typename C::Log, typename C::Table, typename C::Conflict>;
    KVILT_TRY(C::validate(options));
    Layout layout{.formats = detail::engine_options<C, P>(options).formats,
                  .allows_ttl = detail::collections::Has<S, Capability::expires>};
    if constexpr (P::lsm) layout.decompressor = detail::codecs_of<typename C::Table::Compression>(options.table.codecs);
    if constexpr (detail::collections::Has<S, Capability::sharded>) {
        const typename C::Partition::Map map(options.partition, 1);
        for (const NodeSpec& node : map.nodes()) layout.shard_directories.push_back(node.directory);
        layout.catalogue_shard = map.owner(map.shard_of(map_catalogue_key)).number;
    }
    return layout;
}

} // namespace detail::salvage

/// @endcond

/// Copies all readable data from the damaged store in `from` to a new store in `to`, and reports what was lost.
///
/// Only records with valid checksums are copied, and `from` is never modified. Salvage works without a manifest and
/// skips unreadable disk sectors. Maps, tables and TTLs are preserved, and any index that may no longer match its rows
/// is rebuilt by the next Table::open(). If the latest version of a key is lost, the new store gets the latest readable
/// version, so check SalvageReport::losses before using it.
///
/// The new store can be opened as an `S`, and is durable when the call returns. All of its shards are placed under
/// `to`. It has a new identity, so it needs a new backup directory, and change feed subscribers must start over.
///
/// The call reads every file once and holds one shard's write-ahead log in memory at a time. In a store without
/// SSTables, the log contains all of the shard's data. For a ring, use `cluster().repair()` instead, which restores a
/// damaged node from the other replicas without loss.
///
/// @tparam S The type of the store.
/// @param from The directory of the damaged store.
/// @param to The directory for the new store, which must be empty or not yet exist. If the call fails, delete it before
///     trying again.
/// @param store_options The options that the store is normally opened with. Only `partition` and `table.codecs` affect
/// the result.
/// @param options The environment to use, and an optional older copy of the store from which to recover the names and
///     types of its maps and tables.
/// @retval Errc::locked The store is open for writing. Close it first.
/// @retval Errc::not_found `from` contains no store files, or `options.older_copy` has no maps or tables.
/// @retval Errc::exists `to` is not empty.
/// @retval Errc::invalid_argument `to` is inside `from`.
/// @retval Errc::invalid_option `store_options` is invalid.
/// @retval Errc::incompatible `from` was written with different policies or by a newer version of kvilt, has TTLs that
///     `S` does not support, or is a backup directory.
/// @retval Errc::full There is not enough disk space for the new store.
/// @retval Errc::io The new store could not be written.
template <class S>
[[nodiscard]] Result<SalvageReport> salvage(const Path& from, const Path& to,
                                            const typename S::Options& store_options = {},
                                            const SalvageOptions& options = {}) {
    static_assert(detail::salvage::can_be_salvaged<S>());
    KVILT_TRY_ASSIGN(layout, detail::salvage::layout_of<S>(store_options));
    return detail::salvage::Salvager(std::move(layout), options).run(from, to);
}

/// Salvages a Database, like the overload for a Store.
///
/// The new store is uncompressed and has its change feed off, until DatabaseOptions say otherwise.
///
/// @tparam S Do not specify this.
/// @tparam Libraries The compression libraries for reading `from`; see compression::Linked.
/// @retval other The errors of the overload for a Store: Errc::locked, Errc::not_found, Errc::exists,
///     Errc::invalid_argument, Errc::incompatible, Errc::full, Errc::io.
template <std::same_as<Database> S = Database, class Libraries = compression::Linked>
[[nodiscard]] Result<SalvageReport> salvage(const Path& from, const Path& to, const SalvageOptions& options = {}) {
    using Real = std::conditional_t<std::same_as<S, Database>, DefaultStore, S>; // dependent, so instantiated on use
    return kvilt::salvage<Real>(from, to, kvilt::default_store_options<Libraries, Real>(), options);
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
