// The calls of a ring's clients and operator behind one interface, so that the stories are compiled only once.
#pragma once

#include <kvilt/detail/ring/control/ring_core.hpp>
#include <kvilt/env/environment.hpp>
#include <kvilt/partition/topology.hpp>
#include <kvilt/replication/maintain_options.hpp>
#include <kvilt/ring/node_status.hpp>
#include <kvilt/ring/reports.hpp>

#include <memory>

namespace ring_stories {

using namespace kvilt;

class OperatedRing {
public:
    virtual ~OperatedRing() = default;
    virtual Result<std::string> read(const std::string& key) = 0; // all siblings, concatenated
    virtual Result<WriteSummary> put(const std::string& key, const std::string& value, bool sync,
                                     Duration ttl = forever) = 0;
    virtual Result<WriteSummary> erase(const std::string& key) = 0; // synced
    virtual Result<void> flush() = 0;
    virtual Result<void> close() = 0;

    virtual std::vector<HealthProblem> health() = 0;
    virtual std::vector<NodeStatus> nodes() = 0;
    virtual std::vector<NodeId> owners(const std::string& key) = 0;
    virtual Result<std::uint64_t> differences() = 0;
    virtual Result<void> crash(NodeId node) = 0;
    virtual Result<void> stop(NodeId node) = 0;
    virtual Result<void> start(NodeId node) = 0;
    virtual Result<RebuildReport> rebuild(NodeId node, DataLoss loss) = 0;
    virtual MaintainReport maintain(const MaintainOptions& options) = 0;
    virtual Result<std::uint64_t> scrub() = 0;
    virtual Result<MoveReport> join(const NodeSpec& spec) = 0;
    virtual Result<RebuildReport> replace(NodeId node, const NodeSpec& spec) = 0;
    virtual Result<MoveReport> leave(NodeId node) = 0;
    virtual kvilt::detail::ring::RingCore& core() = 0;
};

struct Setup {
    NodeList nodes;
    bool retains_little = false; // no hints, a short key log and small pages
    bool has_reserve = false;
};

// Defined in operated_store.hpp.
template <class Store>
Result<std::unique_ptr<OperatedRing>> open_ring(const Setup& setup, const Environment& environment);

// What a ring promises for a write at its standard level.
enum class Promises {
    quorum,       // to keep it unless the operator accepts its loss
    one_copy,     // to keep it unless its only disk is lost
    once_on_both, // to keep it once both replicas have it
};

struct Subject {
    const char* name;
    Result<std::unique_ptr<OperatedRing>> (*open)(const Setup&, const Environment&);
    Promises promises = Promises::quorum;
};

} // namespace ring_stories
