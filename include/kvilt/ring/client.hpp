// Clients of a replicated store, with support for consistency levels, causal contexts and siblings.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/front/writes.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// The result of `fetch()`: all concurrent values (siblings) of a key, and the context needed to replace them.
template <class Value>
struct Fetched {
    /// The concurrent values, or an empty list if the key is absent.
    std::vector<Value> values{};

    /// An opaque causal context. Pass it to a put or erase of the same key to replace all of `values`. It is empty
    /// under conflict policies that do not use contexts.
    std::string context{};

    /// The number of replicas that answered.
    std::size_t replies = 0;
    /// The number of stale replicas that read repair updated.
    std::size_t repaired = 0;
};

namespace detail {

// Sends requests through the coordinator on node `via`.
template <class Ring>
struct RingRequests {
    static constexpr bool is_shareable = true; // between threads, if the ring is
    using PutOptions = RingPutOptions<typename Ring::Conflict>;

    Result<WriteSummary> put(Bytes key, Bytes value, const PutOptions& options) const {
        KVILT_TRY(cluster.check());
        return cluster->put(key, value, options, via);
    }
    Result<WriteSummary> erase(Bytes key, const RingWriteOptions& options) const {
        KVILT_TRY(cluster.check());
        return cluster->erase(key, options, via);
    }
    template <ring::ReadFor purpose = ring::ReadFor::value, class Use>
    Result<void> read(Bytes key, ConsistencyLevel level, Use use) const {
        KVILT_TRY(cluster.check());
        return cluster->template read<purpose>(key, level, via, std::move(use));
    }

    const BackendRef<ring::Cluster<Ring>>& ring() const noexcept { return cluster; }

    BackendRef<ring::Cluster<Ring>> cluster;
    NodeId via;
};

// The Backend of a RingClient or Session. It supports only single-key operations, which it delegates to `Requests`.
template <class Ring, class Requests>
struct ClientBackend {
    using Cluster = ring::Cluster<Ring>;
    using Conflict = typename Ring::Conflict;
    using ReadPoint = NoReadPoint;
    using PutOptions = RingPutOptions<Conflict>;
    using EraseOptions = RingWriteOptions;
    using WriteResult = Result<WriteSummary>;
    static constexpr Capabilities provides = Cluster::provides -
                                             Capabilities{Capability::conditional_writes,
                                                          ext::Trait::schema_checks,
                                                          Capability::batches,
                                                          ext::Trait::conditional_batches,
                                                          Capability::range_erase,
                                                          ext::Trait::deadlines,
                                                          Capability::snapshots,
                                                          Capability::transactions,
                                                          ext::Trait::partition_commits,
                                                          Capability::ordered_keys,
                                                          Capability::scans,
                                                          Capability::sharded,
                                                          Capability::syncs,
                                                          Capability::sstables,
                                                          ext::Trait::embedded,
                                                          ext::Trait::files} -
                                             Capabilities{Capability::threads_many}.when(!Requests::is_shareable);

    static constexpr bool offers(ConsistencyLevel level) noexcept { return Cluster::offers(level); }

    template <class Options>
    WriteResult write(Bytes key, std::optional<Bytes> value, Always, const Options& options) const {
        if (value) return requests.put(key, *value, detail::as_ring_options<PutOptions>(options));
        return requests.erase(key, detail::as_ring_options<EraseOptions>(options));
    }

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        Result<bool> used = false;
        const auto use_record = [&](Bytes value) { use(Record{.key = key, .cell = {.value = value}}); };
        KVILT_TRY(requests.read(key, at.level, [&](const std::optional<Cell>& cell, const auto&) {
            if (cell) used = ring::use_value<Conflict>(*cell, use_record);
        }));
        return used;
    }

    // If `summary` is not null, it receives the number of replicas that answered and the number that were repaired.
    template <class Use>
    Result<std::string> read_siblings(Bytes key, ReadAt<ReadPoint> at, Use&& use,
                                      ring::ReadSummary* summary = nullptr) const {
        std::string context;
        KVILT_TRY(requests.read(key, at.level, [&](const std::optional<Cell>& cell, const auto& replies) {
            if (summary != nullptr) *summary = replies;
            if (!cell) return;
            context = ring::context_of<Conflict>(key, *cell);
            ring::for_each_sibling<Conflict>(*cell, use);
        }));
        return context;
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires HasDeadlines<Conflict>
    {
        RemainingTtl left;
        KVILT_TRY(requests.read(key, at.level, [&](const std::optional<Cell>& cell, const auto&) {
            left = ring::remaining_ttl<Conflict>(cell, requests.ring()->now());
        }));
        return left;
    }

    Result<void> sync() const { return requests.ring()->sync(); } // for an update() that writes nothing
    const auto& ttl_state() const { return requests.ring()->ttl_state(); }
    std::shared_ptr<void>& collections_in_use() const { return requests.ring()->collections_in_use(); }

    // Lets this object be used like a pointer. Generic code dereferences the backend because stores hold theirs by
    // pointer, whereas a client holds its backend by value.
    const ClientBackend& operator*() const noexcept { return *this; }

    Requests requests;
};

} // namespace detail

/// The operations shared by RingClient and Session: the single-key operations of Reads and Writes, plus fetch().
///
/// A write returns a WriteSummary on success, and can fail with the following errors:
///
/// - `Errc::unavailable`: too few replicas are reachable. Nothing was written.
/// - `Errc::outcome_unknown`: too few replicas confirmed the write. It may have taken effect, or may still do so.
/// - `Errc::conflict`: the conflict policy rejected the write because its context is stale or missing.
/// - `Errc::siblings`: the key would have more concurrent values than conflict::VectorClock allows.
/// - `Errc::clock_ahead`: the write's timestamp is too far ahead of the replicas' clocks.
/// - `Errc::invalid_argument`: the key, value, context or options are not valid for this store.
/// - `Errc::io`, `Errc::full`, `Errc::corruption` or `Errc::read_only`: the replicas could not store the write.
/// - `Errc::closed`: the store has been closed.
template <class Ring, class Requests>
class RingCalls : public Reads<RingCalls<Ring, Requests>>, public Writes<RingCalls<Ring, Requests>> {
public:
    /// The options of `put()`, which include a TTL if the conflict policy supports one.
    using PutOptions = detail::RingPutOptions<typename Ring::Conflict>;
    /// The options of `erase()`.
    using EraseOptions = detail::RingWriteOptions;
    /// The result of `put()`, which reports how many replicas have the write.
    using WriteResult = Result<WriteSummary>;

    /// Reads all concurrent values (siblings) of `key`, together with the context for a write that replaces them.
    ///
    /// If the conflict policy has a merge function, the result contains the single merged value.
    ///
    /// @tparam Value The type to decode each value as.
    /// @retval Errc::unavailable Too few replicas answered for `options.level`, or, in a Session, the reachable
    ///   replicas are all older than data that the session has already seen.
    /// @retval Errc::invalid_argument The replication policy does not support `options.level`, or the key has the
    ///   prefix reserved for maps and tables.
    /// @retval Errc::incompatible A value cannot be decoded as `Value`.
    /// @retval Errc::corruption Every replica that answered has damaged data.
    /// @retval Errc::io In a ring with leaders, a system call failed on the node that served the read.
    /// @retval Errc::closed The store has been closed.
    template <class Value = std::string>
    [[nodiscard]] Result<Fetched<Value>> fetch(KeyView key, const ReadOptions& options = {}) const {
        static_cast<void>(detail::NeedsOwnBytes<Value>());
        Fetched<Value> fetched;
        Result<void> result;
        const auto add = [&](Bytes bytes) {
            auto decoded = decode_value<Value>(bytes);
            if (decoded.ok())
                fetched.values.push_back(std::move(*decoded));
            else
                result = std::unexpected(std::move(decoded).error());
        };
        KVILT_TRY(detail::check_no_row_key(key));
        detail::ring::ReadSummary summary;
        KVILT_TRY_ASSIGN(context, backend_.read_siblings(key, {.level = options.level}, add, &summary));
        KVILT_TRY(result);
        fetched.context = std::move(context);
        fetched.replies = summary.replies;
        fetched.repaired = summary.repaired;
        return fetched;
    }

protected:
    /// Creates a client that sends its operations through `requests`.
    explicit RingCalls(Requests requests) : backend_{std::move(requests)} {
        static_assert(ext::Backend<detail::ClientBackend<Ring, Requests>>);
    }

private:
    friend struct detail::BackendAccess;

    Result<void> check_usable() const { return backend_.requests.ring().check(); }

    detail::ClientBackend<Ring, Requests> backend_;
};

/// A client that sends its requests through one particular coordinator, returned by `store.via(node)`.
///
/// The store's own coordinator can reach every running node, whereas a node that acts as coordinator is subject to
/// network partitions. This makes RingClient useful for testing partitions, and for choosing a site with
/// replication::MultiLeader.
///
/// A client is copyable and as thread-safe as the store. It may outlive the store, in which case its operations fail
/// with `Errc::closed`.
template <class Ring>
class RingClient : public RingCalls<Ring, detail::RingRequests<Ring>> {
public:
    /// Creates a client whose requests are coordinated by node `via`. Use `store.via(node)` instead of calling this.
    RingClient(detail::BackendRef<detail::ring::Cluster<Ring>> cluster, NodeId via)
        : RingCalls<Ring, detail::RingRequests<Ring>>({std::move(cluster), via}) {}
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
