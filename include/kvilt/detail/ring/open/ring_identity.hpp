// Detects node directories that were swapped, belong to another ring, or were restored from an old backup.
// docs/formats/stamps.md
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/node/node_metadata.hpp>

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The identity record that each node stores. Version 0.1.0 had none.
struct RingRecord {
    std::uint64_t ring = 0; // random id, chosen when the ring was created
    std::uint32_t node = 0; // the node that owns this directory
    std::uint32_t copies = 0;
    std::uint32_t written = 0;                // minimum replica count of any acknowledged write
    std::vector<std::uint64_t> generations{}; // the latest known generation of each node
    // Whether shards of unequal size may have moved. Releases before 0.16.0 would look for them on the initial nodes,
    // so this adds a byte to the record, which they reject.
    bool moves_weighted_shards = false;

    std::string encode() const {
        std::string encoded;
        coding::append(encoded, ring);
        coding::append(encoded, node);
        coding::append(encoded, copies);
        coding::append(encoded, written);
        for (const std::uint64_t generation : generations) coding::append(encoded, generation);
        if (moves_weighted_shards) coding::append(encoded, std::uint8_t{1});
        return encoded;
    }
    // `nodes` is the minimum number of generations to expect. Nodes that joined later add more.
    static std::optional<RingRecord> decode(Bytes encoded, std::size_t nodes) {
        coding::Reader reader(encoded);
        RingRecord record{.ring = reader.fixed<std::uint64_t>(),
                          .node = reader.fixed<std::uint32_t>(),
                          .copies = reader.fixed<std::uint32_t>(),
                          .written = reader.fixed<std::uint32_t>()};
        while (reader.ok() && (record.generations.size() < nodes || reader.rest().size() > 1))
            record.generations.push_back(reader.fixed<std::uint64_t>());
        record.moves_weighted_shards = reader.rest().size() == 1;
        if (record.moves_weighted_shards && reader.fixed<std::uint8_t>() != 1) return std::nullopt;
        if (!reader.done() || record.copies == 0) return std::nullopt;
        return record;
    }
};

// A node starts a new generation when it opens, when it closes and at each repair(), and makes it durable before other
// nodes learn of it. A node whose generation is older than the others have recorded was therefore restored from a
// backup: it lacks writes that it acknowledged, and still has keys whose tombstones were purged. Not thread-safe.
class RingIdentity {
public:
    // `nodes` is the initial node count. If `replication_factor_can_change`, the ring may have been created with
    // another replication factor.
    RingIdentity(std::size_t nodes, std::size_t copies, bool replication_factor_can_change)
        : initial_nodes_(nodes), replication_factor_can_change_(replication_factor_can_change),
          current_{.copies = static_cast<std::uint32_t>(copies),
                   .written = std::numeric_limits<std::uint32_t>::max(),
                   .generations = std::vector<std::uint64_t>(nodes)},
          own_generations_(nodes) {}

    // The smallest write quorum with which any write was acknowledged. Valid after load() of all nodes.
    std::size_t written() const noexcept { return current_.written; }
    // Call before the first write with a smaller quorum, or once all earlier writes have reached all their replicas.
    void set_written(std::size_t written) noexcept { current_.written = static_cast<std::uint32_t>(written); }

    // The replication factor of a ring without a member table. Valid after load() of any node.
    std::size_t copies() const noexcept { return current_.copies; }
    void set_copies(std::size_t copies) noexcept { current_.copies = static_cast<std::uint32_t>(copies); }

    void set_moves_weighted_shards() noexcept { current_.moves_weighted_shards = true; }

    // Makes room for nodes that have joined.
    void grow(std::size_t nodes) {
        if (nodes <= own_generations_.size()) return;
        own_generations_.resize(nodes);
        current_.generations.resize(nodes);
    }

    // Returns whether the engine belongs to a node of this ring for which has_left() is true, so that its files can be
    // removed.
    Result<bool> is_left_over(NodeEngine& engine, detail::FunctionRef<bool(NodeId)> has_left) const {
        bool left_over = false;
        KVILT_TRY(NodeMetadata(engine).view(name, [&](Bytes encoded) {
            const auto stored = RingRecord::decode(encoded, initial_nodes_);
            left_over = stored && stored->ring == current_.ring && has_left(NodeId{stored->node});
        }));
        return left_over;
    }

    // Reads a node's record. Returns Errc::incompatible if the directory belongs to another node or another ring.
    Result<void> load(NodeId node, NodeEngine& engine, const std::string& directory) {
        own_generations_[node.number] = 0;
        std::optional<RingRecord> stored;
        KVILT_TRY_ASSIGN(
            there, NodeMetadata(engine).view(name, [&](Bytes encoded) { stored = RingRecord::decode(encoded, 1); }));
        if (!there) return {};
        return adopt(node, stored, directory);
    }

    // Like load(), for a record that was read from the files of a damaged node. It is empty if none has survived.
    Result<void> load_salvaged(NodeId node, Bytes encoded, const std::string& directory) {
        own_generations_[node.number] = 0;
        if (encoded.empty()) return {};
        auto stored = RingRecord::decode(encoded, 1);
        return adopt(node, stored, directory);
    }

    static Result<void> refuse_copies(const std::string& directory, std::size_t stored, std::size_t wanted) {
        return failure(Errc::incompatible, "open node",
                       directory + " belongs to a ring with replication factor " + std::to_string(stored) +
                           ", but this program uses " + std::to_string(wanted) +
                           ": only a ring with partition::Slots and replication::Quorum can change its replication "
                           "factor; open the ring with its original factor, or copy() it into a new ring");
    }

    // Fails if the node is older than the others have recorded. Call after load() of all nodes that can be opened.
    Result<void> check_current(NodeId node) const {
        if (own_generations_[node.number] >= current_.generations[node.number]) return {};
        std::size_t outdated = 0;
        for (std::size_t other = 0; other < own_generations_.size(); ++other)
            outdated += own_generations_[other] != 0 && own_generations_[other] < current_.generations[other];
        const char* const advice =
            outdated < std::max<std::size_t>(current_.copies, 2)
                ? "put its most recent directory back, or rebuild it"
                : "too many other nodes are also out of date, and they may hold the only replicas of some keys. Open "
                  "the most recent copy of the ring; if there is none, close the store and move the directories of the "
                  "running nodes out of the way";
        return failure(
            Errc::not_found, "open node",
            "node " + std::to_string(node.number) +
                " is older than the other nodes expect, as if it had been restored from a backup: " + advice);
    }

    std::uint64_t ring_id() const noexcept { return current_.ring; }
    void assign_ring_id(Random& random) {
        if (current_.ring == 0) current_.ring = random.next() | 1;
    }

    // Durably starts a new generation. The caller must then save() it on all running nodes.
    Result<void> advance_generation(NodeId node, NodeEngine& engine, std::uint64_t by = 1) {
        KVILT_TRY(write_generation(node, engine, by));
        KVILT_TRY(NodeMetadata(engine).make_durable());
        publish_generation(node);
        return {};
    }
    // write_generation() and publish_generation() are the two halves of advance_generation(). The caller must sync the
    // engine in between.
    Result<void> write_generation(NodeId node, NodeEngine& engine, std::uint64_t by = 1) {
        RingRecord record = current_;
        record.node = node.number;
        record.generations[node.number] =
            std::max(own_generations_[node.number], current_.generations[node.number]) + by;
        KVILT_TRY(engine.put_metadata(StoredKey::own(name), record.encode()));
        own_generations_[node.number] = record.generations[node.number];
        return {};
    }
    void publish_generation(NodeId node) noexcept { current_.generations[node.number] = own_generations_[node.number]; }
    // For a rebuilt node. Skips far enough ahead that no backup of the previous directory can pass as current, even if
    // the other nodes have missed some generations.
    Result<void> replace_node(NodeId node, NodeEngine& engine) {
        return advance_generation(node, engine, std::uint64_t{1} << 20);
    }

    // Records the known generations on the node, with the durability of an ordinary write.
    Result<void> save(NodeId node, NodeEngine& engine) const {
        RingRecord record = current_;
        record.node = node.number;
        return engine.put_metadata(StoredKey::own(name), record.encode());
    }

private:
    static constexpr const char* name = "ring";

    Result<void> adopt(NodeId node, std::optional<RingRecord>& stored, const std::string& directory) {
        if (!stored)
            return failure(Errc::corruption, "open node", directory + ": the ring identity record is malformed");
        if (current_.ring == 0) {
            current_.ring = stored->ring;
            ring_id_source_ = directory;
        }
        if (stored->ring != current_.ring)
            return failure(Errc::incompatible, "open node",
                           directory + " and " + ring_id_source_ +
                               " belong to different rings: list only directories of the same ring, or empty the wrong "
                               "one and rebuild its node");
        if (stored->node != node.number)
            return failure(Errc::incompatible, "open node",
                           directory + " belongs to node " + std::to_string(stored->node) + " but was given for node " +
                               std::to_string(node.number) +
                               ": mount the disks at their original paths, and list the directories in the order used "
                               "when the ring was created");
        if (stored->generations.size() < initial_nodes_) // a custom partition layout may omit the nodes
            return failure(Errc::incompatible, "open node",
                           directory + " belongs to a ring of " + std::to_string(stored->generations.size()) +
                               " nodes, but the options give " + std::to_string(initial_nodes_) +
                               ": restore the original .nodes, and add nodes with join() while the store is open");
        if (replication_factor_can_change_) current_.copies = stored->copies;
        if (stored->copies != current_.copies) return refuse_copies(directory, stored->copies, current_.copies);
        if (stored->moves_weighted_shards) set_moves_weighted_shards();
        grow(stored->generations.size());
        stored->generations.resize(own_generations_.size());
        current_.written = std::min(current_.written, stored->written);
        own_generations_[node.number] = stored->generations[node.number];
        for (std::size_t other = 0; other < own_generations_.size(); ++other)
            current_.generations[other] = std::max(current_.generations[other], stored->generations[other]);
        return {};
    }

    std::size_t initial_nodes_;
    bool replication_factor_can_change_;
    RingRecord current_;
    std::vector<std::uint64_t> own_generations_; // each node's generation according to its own record
    std::string ring_id_source_{};               // the directory from which the ring id was read
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
