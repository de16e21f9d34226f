// Finds and opens the nodes of a ring, and decides whether enough of them are readable.
// docs/decisions/0092-read-a-ring-from-its-files.md
#pragma once

#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/detail/ring/placement/member_table.hpp>

#include "store.hpp"
#include <map>
#include <optional>

namespace tool {

struct RingNode {
    kvilt::NodeId id{};
    std::string directory{};
    std::unique_ptr<Store> store{};                // null if none of the node's data may be used
    std::string problem{};                         // why some or all of its data is unreadable
    std::map<std::string, std::string> metadata{}; // by name; see docs/formats/stamps.md
    std::optional<kvilt::detail::ring::RingRecord> record{};
    // In a ring with leaders, the ranges (first, second] of this node's writes that a later leader does not have.
    std::vector<std::pair<kvilt::detail::ring::Position, kvilt::detail::ring::Position>> overruled{};

    kvilt::Bytes metadata_of(const std::string& name) const {
        const auto found = metadata.find(name);
        return found == metadata.end() ? kvilt::Bytes() : found->second;
    }
    std::string name() const { return "node " + std::to_string(id.number); }
};

class RingNodes {
public:
    // Succeeds even if nodes are unreadable. `identity` is from the ring's manifest, or 0 if that is lost.
    static kvilt::Result<RingNodes> open(const Source& source, const Formats& formats, std::uint64_t identity);

    std::map<std::uint32_t, RingNode>& all() noexcept { return nodes_; }
    std::size_t copies() const noexcept { return copies_; }

    // Returns false for data that a node has kept after its shard moved away. `shard` is from the stored key.
    bool holds(const RingNode& node, kvilt::ShardId shard, kvilt::Bytes key) const;

    // Warns about unreadable nodes. Fails if they may hold the only replicas of an acknowledged write.
    kvilt::Result<void> check_enough();
    // Fails with `why`, or only warns if the user accepts stale data.
    kvilt::Result<void> refuse_stale(const std::string& why);

private:
    kvilt::Result<RingNode> open_node(const std::string& directory) const;
    kvilt::Result<void> add_given(const std::string& directory);
    kvilt::Result<void> add_members(std::size_t initial_nodes);
    kvilt::Result<void> check_identities();
    void find_overruled(const std::string& group);
    void warn(const std::string& text);

    Source source_{};
    std::uint64_t identity_ = 0;
    std::map<std::uint32_t, RingNode> nodes_{};
    kvilt::detail::ring::MemberTable table_{};
    std::size_t copies_ = 0;
    std::size_t written_ = 1; // the number of replicas that have each acknowledged write
    std::vector<std::string> warnings_{};
};

} // namespace tool
