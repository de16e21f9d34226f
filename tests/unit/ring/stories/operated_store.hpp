// Implements OperatedRing with a real store.
#pragma once

#include <kvilt/ring.hpp>

#include "operated_ring.hpp"

namespace ring_stories {

template <class Store>
class OperatedStore final : public OperatedRing {
public:
    explicit OperatedStore(Store store) : store_(std::move(store)) {}

    Result<std::string> read(const std::string& key) override {
        KVILT_TRY_ASSIGN(fetched, store_.fetch(key));
        std::string siblings;
        for (const std::string& value : fetched.values) siblings += value;
        return siblings;
    }
    Result<WriteSummary> put(const std::string& key, const std::string& value, bool sync,
                             [[maybe_unused]] Duration ttl) override {
        if constexpr (Store::template has<Capability::expires>)
            if (ttl != forever) return store_.put(key, value, {.expires_in = ttl, .sync = sync});
        return store_.put(key, value, {.sync = sync});
    }
    Result<WriteSummary> erase(const std::string& key) override { return store_.erase(key, {.sync = true}); }
    Result<void> flush() override {
        if constexpr (Store::template has<Capability::sstables>) return store_.flush();
        return {};
    }
    Result<void> close() override { return store_.close(); }

    std::vector<HealthProblem> health() override { return store_.cluster().health(); }
    std::vector<NodeStatus> nodes() override { return store_.cluster().nodes(); }
    std::vector<NodeId> owners(const std::string& key) override { return store_.cluster().owners(key); }
    Result<std::uint64_t> differences() override { return store_.cluster().differences(); }
    Result<void> crash(NodeId node) override { return store_.cluster().faults().crash(node); }
    Result<void> stop(NodeId node) override { return store_.cluster().stop(node); }
    Result<void> start(NodeId node) override { return store_.cluster().start(node); }
    Result<RebuildReport> rebuild(NodeId node, DataLoss loss) override { return store_.cluster().rebuild(node, loss); }
    MaintainReport maintain(const MaintainOptions& options) override { return store_.cluster().maintain(options); }
    Result<std::uint64_t> scrub() override { return store_.cluster().scrub(); }
    Result<MoveReport> join([[maybe_unused]] const NodeSpec& spec) override {
        if constexpr (members_can_change) return store_.cluster().join(spec);
        return failure(Errc::invalid_argument, "join", "the members are fixed");
    }
    Result<RebuildReport> replace([[maybe_unused]] NodeId node, [[maybe_unused]] const NodeSpec& spec) override {
        if constexpr (members_can_change) return store_.cluster().replace(node, spec);
        return failure(Errc::invalid_argument, "replace", "the members are fixed");
    }
    Result<MoveReport> leave([[maybe_unused]] NodeId node) override {
        if constexpr (members_can_change) return store_.cluster().leave(node);
        return failure(Errc::invalid_argument, "leave", "the members are fixed");
    }
    kvilt::detail::ring::RingCore& core() override { return kvilt::detail::BackendAccess::backend(store_).nodes(); }

private:
    static constexpr bool members_can_change =
        kvilt::detail::ring::members_can_change<typename kvilt::detail::BackendIn<Store>::Ring>;

    Store store_;
};

// The files are small, because the stories read all of them after each step.
template <class Store>
Result<std::unique_ptr<OperatedRing>> open_ring(const Setup& setup, const Environment& environment) {
    typename Store::Options options;
    options.partition.nodes = setup.nodes;
    if (setup.retains_little) {
        if constexpr (kvilt::detail::BackendIn<Store>::Ring::has_leader)
            options.replication.log_bytes_min = options.replication.catch_up_page_bytes = 300;
        else
            options.replication.hint_bytes_max = 0;
    }
    options.log.segment_bytes_min = 8_KiB;
    if (!setup.has_reserve) options.log.spare_bytes_max = 0;
    if constexpr (Store::template has<Capability::sstables>) options.table.block_bytes = 512;
    KVILT_TRY_ASSIGN(store, Store::open("/ring", options, environment));
    return std::make_unique<OperatedStore<Store>>(std::move(store));
}

} // namespace ring_stories
