// Three kinds of ring behind one interface, so that ring_fuzz.cpp compiles quickly.
#pragma once

#include <kvilt/backup.hpp>
#include <kvilt/detail/ring/node/node_engine.hpp>
#include <kvilt/testing/memory_world.hpp>

namespace fuzz {

enum class Kind : std::uint8_t { leaderless, mirror, pairs }; // the last has leaders and two replicas

// A call returns whether it has succeeded.
class Ring {
public:
    // The store is in /store, and its first three nodes are in disk(0) to disk(2), which are mount points. A ring of
    // pairs cannot move a node, so it has disk(3) instead of disk(0).
    static kvilt::Result<std::unique_ptr<Ring>> open(kvilt::testing::MemoryWorld& world, Kind kind);
    static std::string disk(std::size_t node) { return "/disk" + std::to_string(node); }

    // Opens the engine of one node of a closed ring, and writes the batch that `edit` returns.
    using Edit = std::function<kvilt::detail::ring::EngineBatch(const kvilt::detail::ring::NodeEngine&)>;
    static void edit_node(kvilt::testing::MemoryWorld& world, Kind kind, std::size_t node, const Edit& edit);

    virtual ~Ring() = default;
    virtual kvilt::Result<std::optional<std::string>> get(kvilt::Bytes key) = 0;
    virtual bool put(kvilt::Bytes key, kvilt::Bytes value, std::chrono::minutes ttl = {}) = 0;
    virtual bool erase(kvilt::Bytes key) = 0;
    virtual bool stop(kvilt::NodeId node) = 0;
    virtual bool replace(kvilt::NodeId node, const std::string& directory) = 0;
    virtual bool rebuild(kvilt::NodeId node) = 0;
    virtual bool maintain() = 0; // returns whether more work is due
    virtual bool repair() = 0;
    virtual bool is_healthy() = 0;
    virtual bool back_up(kvilt::Backups& to) = 0;
    virtual bool close() = 0;
};

} // namespace fuzz
