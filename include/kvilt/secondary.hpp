// open_secondary(), which reads a store while another process writes to it.
// docs/guides/processes.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/path.hpp>
#include <kvilt/database.hpp>
#include <kvilt/detail/secondary/secondary_backend.hpp>
#include <kvilt/env/system.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// @cond

namespace detail::secondary {

// Returns `wanted` if the store has it, and otherwise a capability that every secondary has.
template <class S>
consteval Capability if_provided(Capability wanted) {
    return detail::BackendIn<S>::provides.has(wanted) ? wanted : Capability::snapshots;
}

// Opens a secondary. open(environment) returns a Result of the read-only store, which must convert to a Handle.
template <class Handle, class Open>
Result<Handle> start(Primary primary, Open open) {
    using Access = detail::BackendAccess;
    const auto erase = [](Handle&& store) {
        const auto kept = std::make_shared<Handle>(std::move(store));
        return std::shared_ptr<detail::AnyOwner>(kept, &Access::backend(*kept).owner());
    };
    // A handle can only be constructed from a store, so the first generation's handle is reused for the secondary.
    std::optional<Handle> handle;
    primary.open = [&](const Environment& frozen) -> Result<std::shared_ptr<detail::AnyOwner>> {
        KVILT_TRY_ASSIGN(store, open(frozen));
        return erase(std::move(handle.emplace(std::move(store))));
    };
    KVILT_TRY_ASSIGN(first, primary.open_generation(nullptr));
    primary.open = [open, erase](const Environment& frozen) -> Result<std::shared_ptr<detail::AnyOwner>> {
        KVILT_TRY_ASSIGN(store, open(frozen));
        return erase(std::move(store));
    };
    SecondaryBackend::Start state{std::move(primary), std::move(first)};
    Access::adopt(*handle, detail::make_erased<detail::BackendIn<Handle>, SecondaryBackend>(state));
    return std::move(*handle);
}

} // namespace detail::secondary

/// @endcond

/// The type that open_secondary() returns for a store of type `S`: a BasicDatabase that can read everything `S` can.
template <class S>
using SecondaryOf = BasicDatabase<
    detail::secondary::if_provided<S>(Capability::ordered_keys), detail::secondary::if_provided<S>(Capability::scans),
    detail::secondary::if_provided<S>(Capability::durable), detail::secondary::if_provided<S>(Capability::threads_many),
    detail::secondary::if_provided<S>(Capability::expires), Capability::snapshots, Capability::conditional_writes,
    Capability::batches>;

/// Opens the Database in `directory` for reading, even if another process has it open for writing.
///
/// The result is a *secondary*, similar to RocksDB's secondary instance. It takes no lock and writes no file, so it
/// never delays a writer. It contains every commit that had been acknowledged when the call began, and no partial
/// commit. It keeps that state until you call Maintenance::refresh(). Writes fail with Errc::read_only.
///
/// The call copies the write-ahead log (WAL) into memory and replays it, so its time and memory grow with the writer's
/// memtables. The SSTables that the writer deletes keep their disk space
/// until the secondary is refreshed or closed. See docs/guides/processes.md.
///
/// @tparam S Do not specify this.
/// @tparam Libraries The compression libraries that the secondary can use; see compression::Linked.
/// @param directory The directory that holds the store's files.
/// @param options The options of the database. `read_only`, `create`, `error_if_exists`, `lock_timeout` and the options
///     of the change feed are ignored. `on_event` receives EventKind::opened for each new state.
/// @retval Errc::not_found No store exists in `directory`.
/// @retval Errc::incompatible The files were written with different policies or by a newer version of kvilt, or are
///     compressed with an algorithm that this build does not link.
/// @retval Errc::corruption A file is damaged or missing. The activity of a writer never causes this error.
/// @retval Errc::unavailable The writer flushed, compacted or reopened the store during each of 1,000 attempts.
/// @retval Errc::invalid_option An option is out of range.
/// @retval Errc::io A file operation failed.
template <std::same_as<Database> S = Database, class Libraries = compression::Linked>
[[nodiscard]] Result<S> open_secondary(const Path& directory, DatabaseOptions options = {}) {
    const Environment environment = options.environment != nullptr ? *options.environment : Environment::system();
    const std::string path = environment.files->absolute(directory);
    options.read_only = true;
    options.error_if_exists = false;
    return detail::secondary::start<S>({environment, {path}}, [path, options](const Environment& frozen) {
        DatabaseOptions chosen = options;
        chosen.environment = &frozen;
        return S::template open<Libraries>(path, chosen);
    });
}

/// Opens a store of type `S` as a secondary: `kvilt::open_secondary<MyStore>("bank")`.
///
/// This overload behaves like the one for Database. With log::Buffered or log::None, it sees only the commits that have
/// reached a file. In a sharded store, a cross-shard batch is visible completely or not at all. However, if separate
/// commits go to different shards while the call is running, the secondary may see a later one without an earlier one.
///
/// @tparam S The writer's type of store. It must be on disk and must not be replicated.
/// @tparam Handle The type of the result. Pass Database if `S` has all the capabilities of a Database.
/// @param directory The directory that holds the store's files.
/// @param options The store's options. `partition` must match the writer's. `read_only`, `create`,
///     `error_if_exists` and `lock_timeout` are ignored.
/// @param environment The file system, clock and executor to use. These must outlive the secondary.
/// @retval other The errors of the overload for Database: Errc::not_found, Errc::incompatible, Errc::corruption,
///     Errc::unavailable, Errc::invalid_option, Errc::io.
template <class S, class Handle = SecondaryOf<S>>
[[nodiscard]] Result<Handle> open_secondary(const Path& directory, typename S::Options options = {},
                                            const Environment& environment = Environment::system()) {
    constexpr bool on_disk = ext::Provides<detail::BackendIn<S>, Capability::durable> ||
                             ext::Provides<detail::BackendIn<S>, Capability::sstables>;
    constexpr bool local = on_disk && !ext::Provides<detail::BackendIn<S>, Capability::replicated>;
    static_assert(local, "kvilt: open_secondary() needs an on-disk store without replication, because it reads the "
                         "files of a single writer.");
    if constexpr (local) {
        FileSystem& files = *environment.files;
        const std::string path = files.absolute(directory);
        options.read_only = true;
        options.error_if_exists = false;
        KVILT_TRY(S::Composition::validate(options));
        detail::secondary::Primary primary{environment, {path}};
        if constexpr (ext::Provides<detail::BackendIn<S>, Capability::sharded>) {
            const typename S::Composition::Partition::Map map(options.partition, 1);
            for (const auto& node : map.nodes()) {
                const std::string shard =
                    detail::join_path(path, "shard-" + std::to_string(primary.directories.size() - 1));
                primary.directories.push_back(node.directory.empty() ? shard : files.absolute(node.directory));
            }
        }
        return detail::secondary::start<Handle>(
            std::move(primary), [path, options](const Environment& frozen) { return S::open(path, options, frozen); });
    } else {
        std::unreachable();
    }
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
