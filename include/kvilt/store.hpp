// The public interface: Store, a key-value store that is made of six policies. Read this first.
#pragma once

#include <kvilt/compose/assemble.hpp>
#include <kvilt/compose/composition.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/detail/compose/rules.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/composed_backend.hpp>
#include <kvilt/detail/front/erase_range.hpp>
#include <kvilt/front/batch_writer.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/single.hpp>
#include <kvilt/replication/none.hpp>
#include <kvilt/ring/request_options.hpp>
#include <kvilt/table/none.hpp>

#include <initializer_list>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// Defined in <kvilt/ring.hpp>, which a replicated store needs.
template <class Value>
struct Fetched;
template <class Ring>
class RingClient;
template <class Ring>
class ClusterAdmin;

// A key-value store made of six policies. It contains the code of these policies and nothing else. Move-only.
// Keys have at most 64 KiB, values at most 1 GiB; both may contain any bytes. Codecs convert other types (typed/).
// Lifetime: calls keep no references to their arguments. Maps, tables, scans, snapshots and other handles stay valid
// when the store is moved. They may outlive it: their calls then fail with Errc::closed.
// Threads: with threads::Many any thread may call any member, except close(), moves and the destructor.
// Errors: see docs/errors.md. After a failed write to the log the store is read-only until resume() succeeds.
// Collections with a name and types of their own: see <kvilt/map.hpp>. Transactions: see <kvilt/transaction.hpp>.
template <MemTablePolicy MemTable = memtable::Art<>, LogPolicy Log = log::None, TablePolicy Table = table::None,
          PartitionPolicy Partition = partition::Single, ReplicationPolicy Replication = replication::None,
          ConflictPolicy Conflict = conflict::Overwrite>
class Store : compose::Rules<compose::Composition<MemTable, Log, Table, Partition, Replication, Conflict>>,
              public detail::RangeErase<Store<MemTable, Log, Table, Partition, Replication, Conflict>> {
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
    using PutResult = typename Chosen::Put;    // Result<void>, or Result<WriteSummary> with replication
    using ScanOptions = typename Chosen::Scan; // RingReadOptions with replication, else no options
    static constexpr Capabilities provides = Composition::provides;
    static constexpr decltype(Composition::policies) policies{}; // with `auto`, clang would instantiate it eagerly
    template <Capability one>
    static constexpr bool has = provides.has(one);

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

    // ---- writing

    // Writes `value` under `key`. {.sync = true}: it is on the device when put() returns. With replication, Errc:
    // unavailable if nothing was written, unknown if the write may have happened or may still happen.
    template <class Key, class Value>
    [[nodiscard]] PutResult put(const Key& key, const Value& value, const PutOptions& options = {}) {
        const KeyView bytes(key);
        KVILT_TRY(check_writable(bytes));
        return backend_->write(bytes, Bytes(ValueBytes<Value>(value)), Always(), options);
    }

    // Removes `key` and its value. Erasing an absent key succeeds. For many keys: erase_range().
    template <class Key>
    [[nodiscard]] PutResult erase(const Key& key, const EraseOptions& options = {}) {
        const KeyView bytes(key);
        KVILT_TRY(check_writable(bytes));
        return backend_->write(bytes, std::nullopt, Always(), options);
    }

    // Writes everything in the batch or nothing, even if the process crashes and if the keys are in several shards.
    [[nodiscard]] Result<void> apply(const Batch& batch, const WriteOptions& options = {})
        requires(!replicated)
    {
        KVILT_TRY(check_not_forked());
        KVILT_TRY(batch.check_rows(backend_.get()));
        return backend_->commit(batch, Always(), options);
    }

    // Writes `value` if `key` is absent. Returns whether it wrote.
    template <class Key, class Value>
    [[nodiscard]] Answer<bool> put_if_absent(const Key& key, const Value& value, const PutOptions& options = {})
        requires(!replicated)
    {
        const KeyView bytes(key);
        KVILT_TRY(check_writable(bytes));
        return backend_->write(bytes, Bytes(ValueBytes<Value>(value)), Equals(), options);
    }

    // Writes `desired` if the present value has the same bytes as `expected`. Returns whether it wrote.
    template <class Key, class Expected, class Value>
    [[nodiscard]] Answer<bool> compare_and_set(const Key& key, const Expected& expected, const Value& desired,
                                               const PutOptions& options = {})
        requires(!replicated)
    {
        const KeyView bytes(key);
        KVILT_TRY(check_writable(bytes));
        return detail::compare_encodings(expected, [&](Bytes present) {
            return backend_->write(bytes, Bytes(ValueBytes<Value>(desired)), Equals{present}, options);
        });
    }

    // ---- reading

    // Returns the value, or an empty optional if the key is absent. Errc::incompatible: it was put as another type.
    // As a std::string, any value is returned as its stored bytes.
    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key) const {
        const KeyView bytes(key);
        KVILT_TRY(check_readable(bytes));
        return read_value<Value>(*backend_, bytes, {});
    }

    // Returns what get() returns for each key, in order, but faster. To read keys as of one moment, use a snapshot.
    template <class Value = std::string, class Key>
    [[nodiscard]] OwningResult<std::vector<std::optional<Value>>> get_many(std::span<const Key> keys) const {
        KVILT_TRY(check_usable());
        return read_values<Value>(*backend_, keys);
    }
    template <class Value = std::string, class Key>
    [[nodiscard]] OwningResult<std::vector<std::optional<Value>>> get_many(std::initializer_list<Key> keys) const {
        return get_many<Value>(std::span<const Key>(keys.begin(), keys.size()));
    }

    // Calls use(Bytes) with the value in place, without a copy, and returns false if the key is absent. The bytes are
    // valid until `use` returns, which may write to this store, but must not close or destroy it.
    template <class Key, class Use>
    [[nodiscard]] Answer<bool> view(const Key& key, Use&& use) const {
        const KeyView bytes(key);
        KVILT_TRY(check_readable(bytes));
        return detail::view_value(*backend_, bytes, {}, std::forward<Use>(use));
    }

    // The same for many keys: calls use(n, Bytes) with the value of keys[n], in order, and leaves out absent keys.
    template <class Key, class Use>
    [[nodiscard]] Result<void> view_many(std::span<const Key> keys, Use&& use) const {
        KVILT_TRY(check_usable());
        return view_values(*backend_, keys, use);
    }

    /// Returns the remaining TTL of `key`. Costs one point lookup, and needs <kvilt/expiry.hpp>.
    ///
    /// @return `forever` if the value has no TTL; an empty optional if the key is absent or has expired.
    template <class Key>
    [[nodiscard]] Answer<std::optional<std::chrono::microseconds>> ttl(const Key& key) const
        requires(has<Capability::expires>)
    {
        const KeyView bytes(key);
        KVILT_TRY(check_not_forked());
        KVILT_TRY(check_no_row_key(bytes));
        return backend_->ttl(bytes, {});
    }

    // Returns the pairs of `range` in key order, as of now: for (auto [key, value] : store.scan(prefix("a"))) ...
    // scan(range).reverse() begins with the last pair. An error during the loop throws kvilt::Exception. With
    // replication, the scan reads page by page from the replicas, each page as of its own moment, at the level in
    // `options`.
    template <class Key = Bytes, class Value = Bytes>
    [[nodiscard]] auto scan(Range range, const ScanOptions& options = Chosen::newest) const
        requires(has<Capability::ordered_keys>) && (has<Capability::ordered_placement>)
    {
        check_usable().value();
        return detail::make_scan_range<Key, Value>(backend_.lifetime(), [&] {
            return backend_->cursor(std::move(range), Chosen::read_at(options), KeySpace::user);
        });
    }

    template <class Key = Bytes, class Value = Bytes, ConsistencyLevel L>
    [[nodiscard]] auto scan(Range range, LevelTag<L>) const
        requires replicated && (Replication::template offers<L>)
    {
        return scan<Key, Value>(std::move(range), ScanOptions{.level = L});
    }

    // Calls visit(key, value) for each pair, until it returns Visit::stop; it may return nothing. Returns errors.
    template <class Key = Bytes, class Value = Bytes, class Visitor>
    [[nodiscard]] Result<void> scan(Range range, Visitor&& visit, const ScanOptions& options = Chosen::newest) const
        requires(has<Capability::ordered_keys>) && (has<Capability::ordered_placement>) &&
                (!std::is_convertible_v<Visitor, ScanOptions> && !requires { std::remove_cvref_t<Visitor>::value; })
    {
        KVILT_TRY(check_usable());
        return scan<Key, Value>(std::move(range), options).for_each(std::forward<Visitor>(visit));
    }

    // Returns the store as of now, for reading. Throws kvilt::Exception after close().
    [[nodiscard]] auto snapshot() const
        requires(has<Capability::snapshots>) && (!replicated)
    {
        check_usable().value();
        return Snapshot < Backend,
               has<Capability::ordered_keys> && has < Capability::ordered_placement >> (backend_.ref());
    }

    // ---- replication

    // Reads at the given consistency level. A level given as a tag is checked by the compiler: get(key, level::quorum).
    // Errc::invalid_argument: the replication policy does not offer this level. It never answers at a weaker one.
    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key, const RingReadOptions& options) const
        requires replicated
    {
        KVILT_TRY(check_usable());
        return front().template get<Value>(key, options);
    }
    template <class Value = std::string, class Key, ConsistencyLevel L>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key, LevelTag<L>) const
        requires replicated && (Replication::template offers<L>)
    {
        return get<Value>(key, RingReadOptions{L});
    }

    template <class Key, class Value, ConsistencyLevel L>
    [[nodiscard]] PutResult put(const Key& key, const Value& value, LevelTag<L>)
        requires replicated && (Replication::template offers<L>)
    {
        return put(key, value, PutOptions{.level = L});
    }

    // Returns all concurrent values of `key`, and the context to pass to the write that replaces them.
    template <class Value = std::string, class Key>
    [[nodiscard]] OwningResult<Fetched<Value>> fetch(const Key& key, const RingReadOptions& options = {}) const
        requires replicated
    {
        KVILT_TRY(check_usable());
        return front().template fetch<Value>(key, options);
    }

    // Returns a client whose requests `node` coordinates. They reach only the nodes that `node` can reach.
    [[nodiscard]] auto via(NodeId node) const
        requires replicated
    {
        check_not_forked().value();
        return RingClient<typename Chosen::Ring>(backend_.ref(), node);
    }

    // Returns the operator's interface: see which nodes own a key, stop and start nodes, repair replicas.
    [[nodiscard]] auto cluster()
        requires replicated
    {
        check_not_forked().value();
        return ClusterAdmin<typename Chosen::Ring>(backend_.ref());
    }

    // ---- maintenance

    // Returns when every acknowledged write is on the device and so survives power loss.
    [[nodiscard]] Result<void> sync()
        requires(has<Capability::syncs>)
    {
        KVILT_TRY(check_not_forked());
        return backend_->sync();
    }

    // Writes the content of the memtables to tables, which also empties the log.
    [[nodiscard]] Result<void> flush()
        requires(has<Capability::tables>)
    {
        KVILT_TRY(check_not_forked());
        return backend_->flush();
    }

    // Rewrites all data without overwritten and erased records. Without tables, writers wait until it has finished.
    [[nodiscard]] Result<void> compact() {
        KVILT_TRY(check_not_forked());
        return backend_->compact();
    }

    // Writes a copy of the store as of one moment to `directory`, which must be empty or absent. The copy opens as a
    // store of the same composition.
    [[nodiscard]] Result<void> checkpoint(const std::string& directory)
        requires(on_disk && !replicated)
    {
        KVILT_TRY(check_not_forked());
        return backend_->checkpoint(directory);
    }

    // Reads all files of the store and verifies their checksums. Returns the number of bytes that it read.
    [[nodiscard]] Result<std::uint64_t> verify() const
        requires on_disk
    {
        KVILT_TRY(check_not_forked());
        return backend_->verify();
    }

    /// Makes a store writable again that has become read-only. Remove the cause first.
    ///
    /// After a failed write or sync, it writes to new files what is in memory and may not be durable. After a flush, a
    /// compaction or log cleaning has met damage, it runs verify().
    ///
    /// @retval Errc::corruption The damage is still there: restore a backup, or see <kvilt/salvage.hpp>.
    [[nodiscard]] Result<void> resume()
        requires on_disk
    {
        KVILT_TRY(check_not_forked());
        return backend_->resume();
    }

    [[nodiscard]] Stats stats() const { return backend_.get() ? backend_->stats() : Stats{.writable = false}; }

    // Makes every acknowledged write durable, closes the files and unlocks the directory, also if it returns an error.
    // Every later call fails with Errc::closed, also through maps, scans and other handles; an uncommitted bulk load
    // is dropped. A store that is destroyed without close() keeps what is in its log.
    // Errc::invalid_argument: a callback of this store has called it, and the store stays open: see docs/threads.md.
    [[nodiscard]] Result<void> close() {
        KVILT_TRY(check_not_forked());
        KVILT_TRY(detail::check_may_close(*backend_));
        return backend_.close();
    }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, on_disk>;

    explicit Store(Owner backend) : backend_(std::move(backend)) {}

    auto front() const
        requires replicated
    {
        return RingClient<typename Chosen::Ring>(detail::BackendRef<Backend>::during_call(*backend_),
                                                 backend_->front());
    }

    Result<void> check_usable() const {
        if (backend_.get() != nullptr) [[likely]]
            return {};
        return failure(Errc::closed, "use store", "the store was closed or moved from; open it again");
    }
    Result<void> check_readable(Bytes key) const { return backend_.get() ? check_no_row_key(key) : check_usable(); }
    [[gnu::always_inline]] Result<void> check_writable(Bytes key) const {
        KVILT_TRY(check_not_forked());
        return check_no_row_key(key);
    }
    // For calls that write or that wait for a thread: a forked child must not make them.
    Result<void> check_not_forked() const {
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
