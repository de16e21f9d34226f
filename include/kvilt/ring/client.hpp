// The calls of a replicated store with all their options and results: consistency levels, contexts, siblings.
#pragma once

#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/ring/cluster.hpp>
#include <kvilt/front/scan_range.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// The result of fetch().
template <class Value>
struct Fetched {
    std::vector<Value> values{}; // the concurrent values; none if the key is absent
    std::string context{};       // pass it to the put or erase that replaces them all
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

    BackendRef<cluster::Cluster<Ring>> cluster;
    NodeId via;
};

} // namespace detail

// The calls of a client or session. `Requests` carries them out.
template <class Ring, class Requests>
class RingCalls {
public:
    using Conflict = typename Ring::Conflict;
    using Replication = typename Ring::Replication;
    using PutOptions = RingPutOptions<Conflict>;

    // Errc: unavailable if nothing was written; unknown if the write may have happened or may still happen; conflict if
    // the context is not that of the present version.
    template <class Key, class Value>
    [[nodiscard]] Result<WriteSummary> put(const Key& key, const Value& value, const PutOptions& options = {}) {
        const KeyView bytes(key);
        KVILT_TRY(check_no_row_key(bytes));
        return requests_.put(bytes, ValueBytes<Value>(value), options);
    }
    template <class Key, class Value, ConsistencyLevel L>
    [[nodiscard]] Result<WriteSummary> put(const Key& key, const Value& value, LevelTag<L>)
        requires(Replication::template offers<L>)
    {
        return put(key, value, {.level = L});
    }

    template <class Key>
    [[nodiscard]] Result<WriteSummary> erase(const Key& key, const RingWriteOptions& options = {}) {
        const KeyView bytes(key);
        KVILT_TRY(check_no_row_key(bytes));
        return requests_.erase(bytes, options);
    }

    // Returns an empty optional if the key is absent. Errc::siblings: there are several concurrent values, so call
    // fetch().
    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key, const RingReadOptions& options = {}) const {
        std::optional<Value> value;
        Result<void> result;
        const auto take = [&](Bytes bytes) {
            auto decoded = decode_value<Value>(bytes);
            if (decoded)
                value.emplace(std::move(*decoded));
            else
                result = std::unexpected(std::move(decoded).error());
        };
        const KeyView key_bytes(key);
        KVILT_TRY(check_no_row_key(key_bytes));
        KVILT_TRY(requests_.read(key_bytes, options.level, [&](const auto& cell, const auto&) {
            if (!cell) return;
            if (auto used = cluster::use_value<Conflict>(*cell, take); !used)
                result = std::unexpected(std::move(used).error());
        }));
        if (!result) return std::unexpected(std::move(result).error());
        return value;
    }
    template <class Value = std::string, class Key, ConsistencyLevel L>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key, LevelTag<L>) const
        requires(Replication::template offers<L>)
    {
        return get<Value>(key, {.level = L});
    }

    // Returns all concurrent values, and the context for the write that replaces them.
    template <class Value = std::string, class Key>
    [[nodiscard]] OwningResult<Fetched<Value>> fetch(const Key& key, const RingReadOptions& options = {}) const {
        Fetched<Value> fetched;
        Result<void> result;
        const auto add = [&](Bytes bytes) {
            auto decoded = decode_value<Value>(bytes);
            if (decoded)
                fetched.values.push_back(std::move(*decoded));
            else
                result = std::unexpected(std::move(decoded).error());
        };
        const KeyView key_bytes(key);
        KVILT_TRY(check_no_row_key(key_bytes));
        KVILT_TRY(requests_.read(key_bytes, options.level, [&](const auto& cell, const auto& summary) {
            fetched.replies = summary.replies;
            fetched.repaired = summary.repaired;
            if (!cell) return;
            fetched.context = Conflict::context(*cell);
            cluster::for_each_sibling<Conflict>(*cell, add);
        }));
        if (!result) return std::unexpected(std::move(result).error());
        return fetched;
    }

protected:
    explicit RingCalls(Requests requests) : requests_(std::move(requests)) {}

private:
    friend struct detail::BackendAccess; // for counters, sets and sessions

    Requests requests_;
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
