// Store, the key-value store that is composed of six policies. Start reading here.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/compose/assemble.hpp>
#include <kvilt/compose/composition.hpp>
#include <kvilt/compose/rules.hpp>
#include <kvilt/conflict/expiring.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/core/path.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/composed_backend.hpp>
#include <kvilt/detail/shards/each_engine.hpp>
#include <kvilt/front/batch_writer.hpp>
#include <kvilt/front/maintenance.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/ring/request_options.hpp>
#include <kvilt/table/none.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

// Defined in <kvilt/ring.hpp>, which a replicated store needs.
template <class Value>
struct Fetched;
template <class Ring>
class RingClient;
template <class Ring>
class ClusterAdmin;

/// A key-value store composed of six policies. Only the code of the chosen policies is compiled in.
///
/// Most operations are inherited: see Reads, Writes and Maintenance. Keys are byte strings of up to 64 KiB. Values can
/// have any type with a ValueCodec, and can be up to 1 GiB when encoded. For typed keys and secondary indexes, see Map
/// and Table; for transactions, see transact().
///
/// **Lifetime.** A store can be moved but not copied. Maps, tables, scans, snapshots and other handles remain valid
/// when the store is moved. They may also outlive it, in which case their operations fail with Errc::closed.
///
/// **Thread safety.** With threads::Many, all members can be called concurrently except close(), the move operations
/// and the destructor. With threads::One, only one thread at a time may use the store and its handles.
///
/// **Errors.** Operations return their errors in a Result. If a write to the write-ahead log (WAL) fails, the store
/// becomes read-only until resume() succeeds. See docs/reference/errors.md.
///
/// @tparam MemTable The in-memory index, such as memtable::Art. It also selects the threading model.
/// @tparam Log The WAL, such as log::Written, or log::None for no WAL.
/// @tparam Table The on-disk structure: table::Lsm for an LSM tree, or table::None to keep all data in memory.
/// @tparam Partition How keys are distributed over shards or nodes.
/// @tparam Replication How data is replicated between nodes. Replication requires `<kvilt/ring.hpp>`.
/// @tparam Conflict How a write is reconciled with other writes to the same key, and whether values can have a TTL.
template <detail::CheckedMemTable MemTable = memtable::Art<>, detail::CheckedLog Log = log::None,
          detail::CheckedTable Table = table::None, detail::CheckedPartition Partition = partition::Single,
          detail::CheckedReplication Replication = replication::None,
          detail::CheckedConflict Conflict = conflict::Overwrite>
class Store : compose::detail::Rules<compose::Composition<MemTable, Log, Table, Partition, Replication, Conflict>>,
              public Reads<Store<MemTable, Log, Table, Partition, Replication, Conflict>>,
              public Writes<Store<MemTable, Log, Table, Partition, Replication, Conflict>>,
              public Maintenance<Store<MemTable, Log, Table, Partition, Replication, Conflict>> {
    static constexpr bool replicated = Replication::kind != ReplicationKind::none;
    static constexpr bool sharded = Partition::provides.has(Capability::sharded);
    using Chosen = detail::ComposedBackend<MemTable, Log, Table, Partition, Replication, Conflict>;
    using EnginePolicies = typename Chosen::EnginePolicies;
    using Backend = typename detail::MonitoredBackendOf<EnginePolicies, typename Chosen::type>::type;
    static constexpr bool on_disk = EnginePolicies::on_disk;

public:
    /// The six policies, bundled with their combined options and capabilities.
    using Composition = compose::Composition<MemTable, Log, Table, Partition, Replication, Conflict>;
    /// The options of open(): store-wide settings, plus one field for the options of each policy.
    using Options = typename Composition::Options;
    /// The options of put(): WriteOptions, extended with a TTL, consistency level or context if the policies use them.
    using PutOptions = typename Chosen::Options;
    /// The options of erase(). Unlike PutOptions, they never include a TTL.
    using EraseOptions = std::conditional_t<replicated, detail::RingWriteOptions, WriteOptions>;
    /// The result of put() and erase(): `Result<WriteSummary>` with replication, otherwise `Result<void>`.
    using WriteResult = typename Chosen::Put;
    /// The names of the policies.
    static constexpr decltype(Composition::policies) policies{}; // with `auto`, clang would instantiate it eagerly

    // ---- opening

    /// Creates an empty in-memory store.
    ///
    /// @throws Exception With Errc::invalid_option if an option is out of range. Use open() to get a Result instead.
    explicit Store(const Options& options = {})
        requires(!on_disk)
        : backend_(make(options).value()) {}

    /// Creates an empty in-memory store without throwing on invalid options.
    ///
    /// @retval Errc::invalid_option An option is out of range.
    /// @retval Errc::full The initial memory could not be allocated.
    [[nodiscard]] static Result<Store> open(const Options& options = {})
        requires(!on_disk)
    {
        KVILT_TRY_ASSIGN(backend, make(options));
        return Store(Owner(std::move(backend)));
    }

    /// Opens the store in `directory`, creating it if necessary, and recovers its contents from disk.
    ///
    /// The directory stays locked until the store is closed. After a crash, recovery replays the WAL and discards any
    /// torn write at its end.
    ///
    /// @param directory The directory that holds the store's files.
    /// @param options Store-wide and per-policy settings.
    /// @param environment The file system, clock and executor to use. These must outlive the store.
    /// @retval Errc::not_found No store exists in `directory`, and `options.create` is false or `options.read_only` is
    ///     true.
    /// @retval Errc::exists The store already exists, and `options.error_if_exists` is true; or another file has a name
    ///     that the store needs.
    /// @retval Errc::locked Another store, in this process or another, still had the directory open after
    ///     `options.lock_timeout`.
    /// @retval Errc::incompatible The files were written with different policies or an unsupported format version,
    ///     or by LevelDB or RocksDB, or a destroy() of the store was interrupted. Also returned if `directory` holds
    ///     backups, or if the store keeps history for a change feed and this type would write to it without doing so.
    /// @retval Errc::corruption The manifest, the WAL or an SSTable is damaged or missing. See salvage().
    /// @retval Errc::invalid_option An option is out of range.
    /// @retval Errc::full There is not enough disk space or memory.
    /// @retval Errc::io A file operation failed.
    [[nodiscard]] static Result<Store> open(const Path& directory, const Options& options = {},
                                            const Environment& environment = Environment::system())
        requires on_disk
    {
        KVILT_TRY_ASSIGN(backend, make(options, directory, environment));
        return Store(Owner(std::move(backend)));
    }

    /// @cond
    explicit Store(...) // kvilt: call open(directory).value()
        requires on_disk
    = delete;
    template <class T>
    Store(const Result<T>&) = delete; // kvilt: open() returns a Result, so add .value()
    KVILT_REFUSE(static auto open(KVILT_ANY_ARGUMENTS),
                 "a store with a log or SSTables is opened with open(directory, options), and a store in memory with "
                 "open(options). The options can be omitted.")
    /// @endcond

    // ---- replication

    /// Returns all concurrent values (siblings) of `key` in a replicated store, together with their causal context.
    ///
    /// Pass the context to a later put() or erase() to replace exactly the values that were read. If the key is absent,
    /// the result has no values.
    ///
    /// @retval Errc::incompatible A value was stored as a type other than `Value`.
    /// @retval Errc::invalid_argument The key is reserved for maps and tables, or the store does not support the
    ///     requested consistency level.
    /// @retval Errc::unavailable Too few replicas responded.
    /// @retval Errc::corruption A stored value could not be decoded, or every replica that responded has damaged data.
    /// @retval Errc::io In a ring with leaders, a system call failed on the node that served the read.
    /// @retval Errc::closed The store is closed.
    template <class Value = std::string>
    [[nodiscard]] Result<Fetched<Value>> fetch(KeyView key, const ReadOptions& options = {}) const
        requires replicated
    {
        KVILT_TRY(check_usable());
        return RingClient<typename Chosen::Ring>(detail::BackendRef<Backend>::during_call(*backend_), backend_->front())
            .template fetch<Value>(key, options);
    }

    /// Calls `visit(Bytes key, Fetched<Value>&)` for each key in `range` of a replicated store, in no particular order.
    ///
    /// Unlike scan(), this lists keys that have siblings, and holds only one page in memory. It is not a snapshot. The
    /// visitor may write to the store but must not close it, and can return Visit::stop to end the call early.
    ///
    /// @retval other The errors of fetch(): Errc::incompatible, Errc::invalid_argument, Errc::unavailable,
    ///     Errc::corruption, Errc::io, Errc::closed.
    template <class Value = std::string, class Visitor>
    [[nodiscard]] Result<void> fetch_each(const Range& range, Visitor&& visit, const ReadOptions& options = {}) const
        requires replicated
    {
        KVILT_TRY(check_usable());
        const detail::RunningCallback running(detail::identity_of(*backend_));
        return backend_->bulk().for_each(
            range, options.level, ext::KeySpace::user, [&](const auto& row) -> Result<bool> {
                std::vector<std::string> encoded;
                Fetched<Value> fetched{.context = row.read_siblings([&](Bytes one) { encoded.emplace_back(one); })};
                for (const std::string& one : encoded) {
                    KVILT_TRY_ASSIGN(value, decode_value<Value>(one));
                    fetched.values.push_back(std::move(value));
                }
                return detail::wants_more(visit, row.key(), fetched);
            });
    }

    /// Returns a RingClient that uses `node` as the coordinator of its requests.
    ///
    /// The client can reach only the replicas that `node` can reach, which is useful for testing network partitions.
    ///
    /// @throws Exception With Errc::closed if the store is closed.
    [[nodiscard]] auto via(NodeId node) const
        requires replicated
    {
        check_usable().value();
        return RingClient<typename Chosen::Ring>(backend_.ref(), node);
    }

    /// Returns a ClusterAdmin for inspecting key placement, stopping and starting nodes, and repairing replicas.
    ///
    /// @throws Exception With Errc::closed if the store is closed.
    [[nodiscard]] auto cluster()
        requires replicated
    {
        check_usable().value();
        return ClusterAdmin<typename Chosen::Ring>(backend_.ref());
    }

    // ---- statistics

    /// Returns the store's current counters and sizes. For a closed store they are all zero, and `writable` is false.
    [[nodiscard]] Stats stats() const { return backend_.is_open() ? backend_->stats() : Stats{.writable = false}; }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, on_disk>;

    explicit Store(Owner backend) : backend_(std::move(backend)) {}

    [[KVILT_ALWAYS_INLINE]] Result<void> check_usable(detail::Access access = {}) const {
        return backend_.check(access);
    }

    // For an on-disk store, `where` is the directory and the environment. For an in-memory store, it is empty.
    template <class... Where>
    static Result<std::unique_ptr<Backend>> make(const Options& options, const Where&... where) {
        KVILT_TRY(Composition::validate(options));
        auto each = detail::engine_options<Composition, EnginePolicies>(options);
        if constexpr (replicated)
            return Backend::open({std::move(each), options.partition, options.replication, options.conflict,
                                  detail::engine::Monitored<Composition>},
                                 where...);
        else if constexpr (sharded)
            return Backend::open(std::move(each), options.partition, where...);
        else
            return Backend::open(std::move(each), where...);
    }

    Owner backend_;
};

/// @cond

namespace compose::detail {

template <class Chosen>
using StoreOf = Store<typename Chosen::MemTable, typename Chosen::Log, typename Chosen::Table,
                      typename Chosen::Partition, typename Chosen::Replication, typename Chosen::Conflict>;

template <Policy... Ps>
struct Assembled<Ps...> {
    using type = StoreOf<Slots<
        Defaults<memtable::Art<>, log::None, table::None, partition::Single, replication::None, conflict::Overwrite>,
        Ps...>>;
};

} // namespace compose::detail

/// @endcond

using compose::explain;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
