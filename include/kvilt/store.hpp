// The public interface: Store, a key-value store that is made of six policies. Read this first.
#pragma once

#include <kvilt/compose/assemble.hpp>
#include <kvilt/compose/composition.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/detail/compose/rules.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/composed_backend.hpp>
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

namespace kvilt {

// Defined in <kvilt/ring.hpp>, which a replicated store needs.
template <class Value>
struct Fetched;
template <class Ring>
class RingClient;
template <class Ring>
class ClusterAdmin;

/// A key-value store made of six policies. It contains the code of these policies and nothing else. Move-only.
///
/// It inherits its operations from Reads, Writes and Maintenance. Its own keys are bytes, at most 64 KiB; values have
/// at most 1 GiB, and may have any type with a ValueCodec. For typed keys see <kvilt/map.hpp>, and for transactions
/// <kvilt/transaction.hpp>.
///
/// Lifetime: maps, tables, scans, snapshots and other handles stay valid when the store is moved. They may outlive it:
/// their calls then fail with Errc::closed.
///
/// Threads: with threads::Many any thread may call any member, except close(), moves and the destructor. With
/// threads::One, the store and its handles are for one thread at a time.
///
/// Errors: see docs/reference/errors.md. After a failed write to the log the store is read-only until resume()
/// succeeds.
template <MemTablePolicy MemTable = memtable::Art<>, LogPolicy Log = log::None, TablePolicy Table = table::None,
          PartitionPolicy Partition = partition::Single, ReplicationPolicy Replication = replication::None,
          ConflictPolicy Conflict = conflict::Overwrite>
class Store : compose::Rules<compose::Composition<MemTable, Log, Table, Partition, Replication, Conflict>>,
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
    using Composition = compose::Composition<MemTable, Log, Table, Partition, Replication, Conflict>;
    using Options = typename Composition::Options;
    using PutOptions = typename Chosen::Options; // WriteOptions, or what replication or the conflict policy offers
    using EraseOptions = std::conditional_t<replicated, RingWriteOptions, WriteOptions>; // without a deadline
    using PutResult = typename Chosen::Put; // Result<void>, or Result<WriteSummary> with replication
    static constexpr Capabilities provides = Composition::provides;
    static constexpr decltype(Composition::policies) policies{}; // with `auto`, clang would instantiate it eagerly
    /// Whether the store has a capability of its policies, or an operation of its backend: see docs/design/backend.md.
    template <Capability one>
    static constexpr bool has =
        std::conditional_t<(one < Capability::conditional_writes), Composition, Backend>::provides.has(one);

    // ---- opening

    // Creates a store in memory. Throws kvilt::Exception if an option is invalid; open() returns that error instead.
    explicit Store(const Options& options = {})
        requires(!on_disk)
        : backend_(make(options).value()) {}

    [[nodiscard]] static Result<Store> open(const Options& options = {})
        requires(!on_disk)
    {
        KVILT_TRY_ASSIGN(backend, make(options));
        return Store(Owner(std::move(backend)));
    }

    // Opens the store in `directory`, or creates one if there is none. `environment` must outlive the store. Errc:
    // not_found, locked, incompatible (another composition or format wrote it), corruption, invalid_option, full, io.
    [[nodiscard]] static Result<Store> open(const std::string& directory, const Options& options = {},
                                            const Environment& environment = Environment::system())
        requires on_disk
    {
        KVILT_TRY_ASSIGN(backend, make(options, directory, environment));
        return Store(Owner(std::move(backend)));
    }

    // ---- replication

    /// Returns all concurrent values of `key`, and the context to pass to the write that replaces them.
    template <class Value = std::string>
    [[nodiscard]] OwningResult<Fetched<Value>> fetch(KeyView key, const ReadOptions& options = {}) const
        requires replicated
    {
        KVILT_TRY(check_usable());
        return RingClient<typename Chosen::Ring>(detail::BackendRef<Backend>::during_call(*backend_), backend_->front())
            .template fetch<Value>(key, options);
    }

    /// Returns a client whose requests `node` coordinates. They reach only the nodes that `node` can reach.
    [[nodiscard]] auto via(NodeId node) const
        requires replicated
    {
        check_not_forked().value();
        return RingClient<typename Chosen::Ring>(backend_.ref(), node);
    }

    /// Returns the operator's interface: see which nodes own a key, stop and start nodes, repair replicas.
    [[nodiscard]] auto cluster()
        requires replicated
    {
        check_not_forked().value();
        return ClusterAdmin<typename Chosen::Ring>(backend_.ref());
    }

    // ---- statistics

    /// Returns counters and sizes. Those of a closed store are zero.
    [[nodiscard]] Stats stats() const { return backend_.get() ? backend_->stats() : Stats{.writable = false}; }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, on_disk>;

    explicit Store(Owner backend) : backend_(std::move(backend)) {}

    [[gnu::always_inline]] Result<void> check_usable() const {
        if (backend_.get() != nullptr) [[likely]]
            return {};
        return detail::store_is_closed();
    }
    [[gnu::always_inline]] Result<void> check_not_forked() const {
        if constexpr (on_disk) KVILT_TRY(backend_.creator().check_is_current());
        return check_usable();
    }

    // `where` is the directory and the environment if the composition has files, else empty.
    template <class... Where>
    static Result<std::unique_ptr<Backend>> make(const Options& options, const Where&... where) {
        KVILT_TRY(Composition::validate(options));
        auto each = detail::engine_options<Composition, EnginePolicies>(options);
        if constexpr (replicated)
            return Backend::open({std::move(each), options.partition, options.replication, options.conflict}, where...);
        else if constexpr (sharded)
            return Backend::open(std::move(each), options.partition, where...);
        else
            return Backend::open(std::move(each), where...);
    }

    Owner backend_;
};

namespace compose {
template <class Chosen>
using StoreOf = Store<typename Chosen::MemTable, typename Chosen::Log, typename Chosen::Table,
                      typename Chosen::Partition, typename Chosen::Replication, typename Chosen::Conflict>;

template <Policy... Ps>
struct Assembled<Ps...> {
    using type = StoreOf<Slots<
        Defaults<memtable::Art<>, log::None, table::None, partition::Single, replication::None, conflict::Overwrite>,
        Ps...>>;
};
} // namespace compose

using compose::explain;

} // namespace kvilt
