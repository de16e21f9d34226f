// Detects node directories that were swapped, belong to another ring, or were restored from an old backup.
// docs/formats/stamps.md
#pragma once

#include <kvilt/detail/ring/open/group_histories.hpp>

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Two counters for each node of the ring: how many generations one node has begun with it running, and without it.
// Generations that it has begun alone do not count. Missing counters are zero. A node never runs without itself, so
// that counter holds the first of its own counts that the ring had not seen when it last rebuilt the node.
using PeerCounts = std::vector<std::uint64_t>;

inline bool exceeds_anywhere(const PeerCounts& counts, const PeerCounts& other) noexcept {
    for (std::size_t at = 0; at < counts.size(); ++at)
        if (counts[at] > (at < other.size() ? other[at] : 0)) return true;
    return false;
}
inline void raise_to(std::vector<std::uint64_t>& counts, const std::vector<std::uint64_t>& other) {
    counts.resize(std::max(counts.size(), other.size()));
    for (std::size_t at = 0; at < other.size(); ++at) counts[at] = std::max(counts[at], other[at]);
}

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
    std::vector<PeerCounts> peers{}; // the latest known, by node; a separate record, which older releases ignore
    GroupHistories histories{};      // from the records of the groups; not written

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

    // Decodes both records. If the first is empty, `ring` is 0.
    static Result<RingRecord> parse(Bytes identity, Bytes encoded_peers) {
        std::optional<RingRecord> record = identity.empty() ? RingRecord() : decode(identity, 1);
        if (!record) return failure(Errc::corruption, "open node", "the ring identity record is malformed");
        for (coding::Reader reader(encoded_peers); reader.ok() && !reader.done();) {
            PeerCounts& counts = record->peers.emplace_back();
            for (auto left = reader.varint(); left != 0 && reader.ok(); --left) counts.push_back(reader.varint());
        }
        return std::move(*record);
    }
    static Result<RingRecord> read(NodeEngine& engine) {
        KVILT_TRY_ASSIGN(identity, NodeMetadata(engine).read_text("ring"));
        KVILT_TRY_ASSIGN(counts, NodeMetadata(engine).read_text("peers"));
        return parse(identity, counts);
    }
    Result<void> write(NodeEngine& engine) const {
        std::string encoded;
        for (const PeerCounts& counts : peers) {
            coding::append_varint(encoded, counts.size());
            for (const std::uint64_t count : counts) coding::append_varint(encoded, count);
        }
        KVILT_TRY(engine.put_metadata(StoredKey::own("peers"), encoded));
        return engine.put_metadata(StoredKey::own("ring"), encode());
    }

    // See invariants 3 and 4 of RingIdentity.
    bool was_replaced_unseen(const RingRecord& latest) const noexcept {
        const auto count = [this](const RingRecord& in, std::size_t at) {
            return node < in.peers.size() && at < in.peers[node].size() ? in.peers[node][at] : 0;
        };
        const std::uint64_t unseen = count(latest, 2 * node + 1);
        return count(*this, 2 * node + 1) < unseen && unseen <= count(*this, 2 * node);
    }
    bool has_diverged_from(const RingRecord& other) const {
        for (std::size_t of = 0; of < std::min(peers.size(), other.peers.size()); ++of)
            if (exceeds_anywhere(peers[of], other.peers[of]) && exceeds_anywhere(other.peers[of], peers[of]))
                return true;
        return histories.has_diverged_from(other.histories);
    }
};

// A node starts a new generation when it opens, when it closes, at each repair(), and when another node comes or goes.
// Not thread-safe. docs/decisions/0119-identify-a-disk-before-writing-to-it.md
//
// 1. Only a node itself raises its generation and its PeerCounts, and it makes them durable before others learn them.
// 2. A node that is behind what the others have recorded is therefore an old copy: it lacks writes that it
//    acknowledged, and still has keys whose tombstones were purged. Its generation may catch up while those others are
//    absent, but its count of generations with them cannot.
// 3. If each of two versions of a node's PeerCounts exceeds the other somewhere, both the node and an old copy of it
//    have taken part in quorums. A leader would roll one history back, so the nodes of only one are admitted. Without
//    leaders, the histories merge and only invariant 2 applies.
// 4. A disk that has taken part in quorums unknown to the nodes that then rebuilt its node is a side of a fork as well.
// 5. A copy from the node's last generation passes these checks. GroupHistories detect the fork that it may cause.
class RingIdentity {
public:
    // `nodes` is the initial node count. If `replication_factor_can_change`, the ring may have been created with
    // another replication factor.
    RingIdentity(std::size_t nodes, std::size_t copies, bool replication_factor_can_change, bool has_leader)
        : initial_nodes_(nodes), replication_factor_can_change_(replication_factor_can_change), has_leader_(has_leader),
          current_{.copies = static_cast<std::uint32_t>(copies), .written = std::numeric_limits<std::uint32_t>::max()} {
        grow(nodes);
    }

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
        if (nodes <= own_.size()) return;
        own_.resize(nodes);
        current_.generations.resize(nodes);
        current_.peers.resize(nodes);
    }

    Result<void> check_ring(const RingRecord& stored, const std::string& directory) const {
        if (stored.ring == 0 || current_.ring == 0 || stored.ring == current_.ring) return {};
        return failure(Errc::incompatible, "open node",
                       directory + " and the rest of the store belong to different rings: list only directories of "
                                   "the same ring, or replace the wrong disk");
    }

    // Errc::incompatible: the directory belongs to another node or another ring. Errc::conflict: see invariant 3.
    Result<void> check(NodeId node, const RingRecord& stored, const std::string& directory) const {
        if (stored.ring == 0) return {};
        KVILT_TRY(check_ring(stored, directory));
        if (stored.node != node.number)
            return failure(Errc::incompatible, "open node",
                           directory + " belongs to node " + std::to_string(stored.node) + " but was given for node " +
                               std::to_string(node.number) +
                               ": mount the disks at their original paths, and list the directories in the order used "
                               "when the ring was created");
        if (stored.generations.size() < initial_nodes_) // a custom partition layout may omit the nodes
            return failure(Errc::incompatible, "open node",
                           directory + " belongs to a ring of " + std::to_string(stored.generations.size()) +
                               " nodes, but the options give " + std::to_string(initial_nodes_) +
                               ": restore the original .nodes, and add nodes with join() while the store is open");
        if (!replication_factor_can_change_ && stored.copies != current_.copies)
            return refuse_copies(directory, stored.copies, current_.copies);
        if (!(has_leader_ && stored.has_diverged_from(current_)) && !stored.was_replaced_unseen(current_)) return {};
        return refuse_fork(directory);
    }
    static Result<void> refuse_fork(const std::string& directory) {
        return failure(
            Errc::conflict, "open node",
            directory +
                " and the running nodes may each have writes that the other side lacks, because a "
                "node has lost its recent data while they were apart. To keep the history of the running nodes, "
                "rebuild() this one with DataLoss::accept. To keep its history, close the store, move their "
                "directories out of the way, and rebuild them instead");
    }

    // Adds what the node knows, if check() allows it.
    Result<void> load(NodeId node, const RingRecord& stored, const std::string& directory) {
        own_[node.number] = {};
        KVILT_TRY(check(node, stored, directory));
        if (stored.ring == 0) return {};
        current_.ring = stored.ring;
        current_.copies = stored.copies;
        current_.written = std::min(current_.written, stored.written);
        if (stored.moves_weighted_shards) set_moves_weighted_shards();
        grow(std::max(stored.generations.size(), stored.peers.size()));
        raise_to(current_.generations, stored.generations);
        for (std::size_t of = 0; of < stored.peers.size(); ++of) raise_to(current_.peers[of], stored.peers[of]);
        if (node.number < stored.generations.size()) own_[node.number].generation = stored.generations[node.number];
        if (node.number < stored.peers.size()) own_[node.number].peers = stored.peers[node.number];
        return {};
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
        if (!is_outdated(node.number)) return {};
        std::size_t outdated = 0;
        for (std::size_t other = 0; other < own_.size(); ++other)
            outdated += own_[other].generation != 0 && is_outdated(other);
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

    std::uint64_t generation(NodeId node) const { return node.number < own_.size() ? own_[node.number].generation : 0; }
    std::uint64_t ring_id() const noexcept { return current_.ring; }
    void set_ring_id(std::uint64_t ring) noexcept { current_.ring = ring; }
    void assign_ring_id(Random& random) {
        if (current_.ring == 0) current_.ring = random.next() | 1;
    }

    // Lists the peers that have run without a starting node, before its identity record stops showing that.
    Result<void> record_missed_peers(NodeId node, NodeEngine& engine) const {
        if (!has_leader_ || current_.copies != 2) return {};
        KVILT_TRY_ASSIGN(stored, RingRecord::read(engine));
        KVILT_TRY_ASSIGN(missed, NodeMetadata(engine).read_text("missed"));
        const auto without = [at = std::size_t{2} * node.number + 1](const RingRecord& in, std::size_t peer) {
            return peer < in.peers.size() && at < in.peers[peer].size() ? in.peers[peer][at] : 0;
        };
        for (std::uint32_t peer = 0; stored.ring != 0 && peer < own_.size(); ++peer)
            if (peer != node.number && without(stored, peer) < without(current_, peer)) coding::append(missed, peer);
        return missed.empty() ? Result<void>() : NodeMetadata(engine).write_own("missed", missed);
    }

    // Durably starts a new generation. The caller must then save() it on all running nodes.
    Result<void> advance_generation(NodeId node, NodeEngine& engine, std::uint64_t by = 1) {
        KVILT_TRY(record_missed_peers(node, engine));
        KVILT_TRY(write_generation(node, engine, {}, by));
        KVILT_TRY(NodeMetadata(engine).make_durable());
        publish_generation(node);
        return {};
    }
    // write_generation() and publish_generation() are the two halves of advance_generation(). The caller must sync the
    // engine in between. `running` is sorted.
    Result<void> write_generation(NodeId node, NodeEngine& engine, const std::vector<NodeId>& running = {},
                                  std::uint64_t by = 1) {
        RingRecord record = current_;
        record.node = node.number;
        std::uint64_t& generation = record.generations[node.number];
        generation = std::max(own_[node.number].generation, generation) + by;
        PeerCounts& counts = record.peers[node.number];
        counts.resize(std::max(counts.size(), 2 * own_.size()));
        for (NodeId peer{0}; running.size() > 1 && peer.number < own_.size(); ++peer.number)
            ++counts[2 * peer.number + (peer != node && !std::binary_search(running.begin(), running.end(), peer))];
        const std::uint64_t unseen = counts[2 * node.number] + 1;
        for (std::uint64_t& count : counts) count += has_leader_ ? 0 : by - 1; // with leaders, it would hide a fork
        if (by != 1) counts[2 * node.number + 1] = unseen;
        KVILT_TRY(record.write(engine));
        own_[node.number] = {generation, counts};
        return {};
    }
    void publish_generation(NodeId node) {
        current_.generations[node.number] = own_[node.number].generation;
        if (own_[node.number].peers) current_.peers[node.number] = *own_[node.number].peers;
    }
    // For a rebuilt node. Skips far enough ahead that no backup of the previous directory can pass as current, even if
    // the other nodes have missed some generations.
    Result<void> replace_node(NodeId node, NodeEngine& engine) {
        return advance_generation(node, engine, std::uint64_t{1} << 20);
    }

    // Records the known generations on the node, with the durability of an ordinary write.
    Result<void> save(NodeId node, NodeEngine& engine) const {
        KVILT_TRY(check_current(node)); // an old copy would pass as current afterwards
        RingRecord record = current_;
        record.node = node.number;
        return record.write(engine);
    }

private:
    // A node's state according to its own records.
    struct Own {
        std::uint64_t generation = 0;
        std::optional<PeerCounts> peers{};
    };

    bool is_outdated(std::size_t node) const noexcept {
        return own_[node].generation < current_.generations[node] ||
               (own_[node].peers && exceeds_anywhere(current_.peers[node], *own_[node].peers));
    }

    std::size_t initial_nodes_;
    bool replication_factor_can_change_, has_leader_;
    RingRecord current_;
    std::vector<Own> own_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
