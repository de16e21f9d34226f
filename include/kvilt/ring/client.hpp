// The calls of a replicated store with all their options and results: consistency levels, contexts, siblings.
#pragma once

#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/front/writes.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// The result of fetch().
template <class Value>
struct Fetched {
    std::vector<Value> values{}; // the concurrent values; none if the key is absent
    std::string context{};       // pass it to the put or erase of the same key that replaces them all
    std::size_t replies = 0;     // replicas that answered
    std::size_t repaired = 0;    // replicas that got a newer version
};

namespace detail {

// Requests that the node `via` coordinates.
template <class Ring>
struct RingRequests {
    using PutOptions = RingPutOptions<typename Ring::Conflict>;

    Result<WriteSummary> put(Bytes key, Bytes value, const PutOptions& options) const {
        KVILT_TRY(cluster.check());
        return cluster->put(key, value, options, via);
    }
    Result<WriteSummary> erase(Bytes key, const RingWriteOptions& options) const {
        KVILT_TRY(cluster.check());
        return cluster->erase(key, options, via);
    }
    template <class Use>
    Result<void> read(Bytes key, ConsistencyLevel level, Use use) const {
        KVILT_TRY(cluster.check());
        return cluster->read(key, level, via, std::move(use));
    }

    const BackendRef<cluster::Cluster<Ring>>& ring() const noexcept { return cluster; }

    BackendRef<cluster::Cluster<Ring>> cluster;
    NodeId via;
};

// The Backend of a client or session: the single-key operations of its ring, which `Requests` carries out.
template <class Ring, class Requests>
struct ClientBackend {
    using Cluster = cluster::Cluster<Ring>;
    using Conflict = typename Ring::Conflict;
    using ReadPoint = NoReadPoint;
    using PutOptions = RingPutOptions<Conflict>;
    using EraseOptions = RingWriteOptions;
    using WriteResult = Result<WriteSummary>;
    static constexpr Capabilities provides =
        Cluster::provides -
        Capabilities{Capability::ordered_keys, Capability::ordered_placement, Capability::sharded, Capability::syncs,
                     Capability::tables,       Capability::embedded,          Capability::files};

    static constexpr bool offers(ConsistencyLevel level) noexcept { return Cluster::offers(level); }

    template <class Options>
    WriteResult write(Bytes key, std::optional<Bytes> value, Always, const Options& options) const {
        if (value) return requests.put(key, *value, as_ring_options<PutOptions>(options));
        return requests.erase(key, as_ring_options<EraseOptions>(options));
    }

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        Result<bool> used = false;
        const auto use_record = [&](Bytes value) { use(Record{.key = key, .cell = {.value = value}}); };
        KVILT_TRY(requests.read(key, at.level, [&](const std::optional<Cell>& cell, const auto&) {
            if (cell) used = cluster::use_value<Conflict>(*cell, use_record);
        }));
        return used;
    }

    // `summary` gets the number of replicas that have answered and that were repaired.
    template <class Use>
    Result<std::string> read_siblings(Bytes key, ReadAt<ReadPoint> at, Use&& use,
                                      cluster::ReadSummary* summary = nullptr) const {
        std::string context;
        KVILT_TRY(requests.read(key, at.level, [&](const std::optional<Cell>& cell, const auto& replies) {
            if (summary != nullptr) *summary = replies;
            if (!cell) return;
            context = cluster::context_of<Conflict>(key, *cell);
            cluster::for_each_sibling<Conflict>(*cell, use);
        }));
        return context;
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const
        requires has_deadlines<Conflict>
    {
        RemainingTtl left;
        KVILT_TRY(requests.read(key, at.level, [&](const std::optional<Cell>& cell, const auto&) {
            if (cell && Conflict::values(*cell) != 0)
                left = Conflict::ttl(Conflict::deadline(*cell), requests.ring()->front_coordinator().wall_us());
        }));
        return left;
    }

    std::shared_ptr<void>& collections_in_use() const { return requests.ring()->collections_in_use(); }

    // A client holds its backend by value, where a store holds a pointer.
    const ClientBackend& operator*() const noexcept { return *this; }

    Requests requests;
};

} // namespace detail

/// The operations of a RingClient or Session: those of Reads and Writes for single keys, and fetch().
template <class Ring, class Requests>
class RingCalls : public Reads<RingCalls<Ring, Requests>>, public Writes<RingCalls<Ring, Requests>> {
public:
    using PutOptions = RingPutOptions<typename Ring::Conflict>;
    using EraseOptions = RingWriteOptions;
    using PutResult = Result<WriteSummary>;

    /// Returns all concurrent values of `key`, and the context for the write that replaces them.
    template <class Value = std::string>
    [[nodiscard]] OwningResult<Fetched<Value>> fetch(KeyView key, const ReadOptions& options = {}) const {
        Fetched<Value> fetched;
        Result<void> result;
        const auto add = [&](Bytes bytes) {
            auto decoded = decode_value<Value>(bytes);
            if (decoded)
                fetched.values.push_back(std::move(*decoded));
            else
                result = std::unexpected(std::move(decoded).error());
        };
        KVILT_TRY(check_no_row_key(key));
        cluster::ReadSummary summary;
        KVILT_TRY_ASSIGN(context, backend_.read_siblings(key, {.level = options.level}, add, &summary));
        KVILT_TRY(result);
        fetched.context = std::move(context);
        fetched.replies = summary.replies;
        fetched.repaired = summary.repaired;
        return fetched;
    }

protected:
    explicit RingCalls(Requests requests) : backend_{std::move(requests)} {
        static_assert(Backend<detail::ClientBackend<Ring, Requests>>);
    }

private:
    friend struct detail::BackendAccess;

    Result<void> check_usable() const { return backend_.requests.ring().check(); }
    Result<void> check_not_forked() const { return check_usable(); }

    detail::ClientBackend<Ring, Requests> backend_;
};

// The client of a coordinator: either the store's own one, which reaches every node, or the node `via`, which reaches
// those that it is not cut off from. Copyable. As thread-safe as the store. Errc::closed: the store was closed.
template <class Ring>
class RingClient : public RingCalls<Ring, detail::RingRequests<Ring>> {
public:
    RingClient(detail::BackendRef<cluster::Cluster<Ring>> cluster, NodeId via)
        : RingCalls<Ring, detail::RingRequests<Ring>>({std::move(cluster), via}) {}
};

} // namespace kvilt
