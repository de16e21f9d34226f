// Anti-entropy: two nodes compare the shards that both replicate, and exchange the cells that differ.
#pragma once

#include <kvilt/detail/ring/node/replica_comparer.hpp>
#include <kvilt/detail/ring/operations/sequential_operation.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// One part of a repair: the shards to compare with one peer.
struct RepairLeg {
    NodeId peer{};
    std::vector<ShardId> shards{}; // ascending
    bool only_receives = false;    // this node has few of the cells, so it copies them all instead of comparing
    bool is_empty = false;         // it has none, and no request can reach it
};

// Descends both nodes' Merkle trees where the digests differ, compares the keys in the leaves that it reaches, and
// exchanges the cells that differ, so traffic is proportional to the divergence. Afterwards both nodes have the join of
// what they had at the start. May run concurrently with writes and other repairs. With `compares_only`, it only counts
// the differing keys.
template <class P, class Coordinator>
class RepairOperation : public SequentialOperation<Coordinator> {
public:
    RepairOperation(Coordinator& coordinator, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer, NodeId peer,
                    bool compares_only = false)
        : SequentialOperation<Coordinator>(coordinator, "repair"), replica_store_(replica_store), comparer_(comparer),
          compares_only_(compares_only), leg_{peer, coordinator.placement().common(coordinator.self(), peer)} {}

    // Compares only the listed shards, with one peer at a time. `moves_version` identifies the moves through which this
    // node is receiving shards: see NodeMembers. Unless it is 0, the node sends no cells.
    RepairOperation(Coordinator& coordinator, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer,
                    std::vector<RepairLeg> legs, std::uint64_t moves_version)
        : SequentialOperation<Coordinator>(coordinator, "receive shards"), replica_store_(replica_store),
          comparer_(comparer), compares_only_(false), legs_(std::move(legs)), moves_version_(moves_version) {}
    // Exchanges the cells of the given keys, without comparing anything.
    RepairOperation(Coordinator& coordinator, ReplicaStore<P>& replica_store, ReplicaComparer<P>& comparer, NodeId peer,
                    std::vector<RepairKey> to_send, std::vector<RepairKey> to_request)
        : RepairOperation(coordinator, replica_store, comparer, peer) {
        to_send_ = std::move(to_send);
        to_request_ = std::move(to_request);
        phase_ = Phase::exchange;
    }

    std::uint64_t moves_version() const noexcept { return moves_version_; }

    RepairTotals totals() const noexcept override { return {this->bytes(), cells_, differing_}; }

private:
    static constexpr std::size_t cells_per_message = 64;
    static constexpr std::size_t bytes_per_message = 256 * 1024;

    enum class Phase : std::uint8_t { compare, list, exchange, copy };

    Result<void> send_next() override {
        switch (phase_) {
        case Phase::compare:
            return compare();
        case Phase::list:
            return list();
        case Phase::exchange:
            return exchange();
        case Phase::copy:
            this->ask(leg_.peer, {.kind = MessageKind::keys,
                                  .shard = next_.first,
                                  .page_bytes = bytes_per_message,
                                  .key = next_.second,
                                  .context = encoded_shards_});
        }
        return {};
    }

    Result<void> handle_reply(const Message& reply) override {
        switch (phase_) {
        case Phase::compare:
            return on_digests(reply);
        case Phase::list:
            return on_key_digests(reply);
        case Phase::exchange:
            if (reply.page_bytes > requested_) return malformed();
            to_request_.resize(to_request_.size() - requested_ + reply.page_bytes);
            return on_cells(reply);
        case Phase::copy:
            next_ = RepairKey(reply.shard, reply.key);
            if (!reply.has_more) phase_ = Phase::list;
            return on_cells(reply);
        }
        return {};
    }

    // ---- find the leaves that differ

    Result<void> compare() {
        if (level_ == 0 && !leg_.shards.empty()) nodes_ = {0};
        if (nodes_.empty()) {
            phase_ = Phase::list;
            return {};
        }
        const std::string nodes = payload::encode_numbers(nodes_);
        KVILT_TRY_ASSIGN(digests, comparer_.digests(leg_.shards, level_, nodes));
        digests_ = payload::decode_numbers<std::uint64_t>(digests);
        this->ask(leg_.peer,
                  {.kind = MessageKind::digests, .tree_level = level_, .context = encoded_shards_, .payload = nodes});
        return {};
    }

    Result<void> on_digests(const Message& reply) {
        const auto theirs = payload::decode_numbers<std::uint64_t>(reply.payload);
        if (theirs.size() != nodes_.size()) return malformed();
        const SharedDigestTree tree(replica_store_.tree(), leg_.shards);
        std::vector<std::uint32_t> below;
        for (std::size_t at = 0; at < nodes_.size(); ++at) {
            const std::uint32_t node = nodes_[at];
            if (theirs[at] == digests_[at]) continue;
            if (tree.is_leaf_level(level_)) {
                leaves_.push_back(node);
                continue;
            }
            const std::size_t begin = node * tree.fan;
            const std::size_t end = std::min(begin + tree.fan, tree.width(level_ + 1));
            for (std::size_t child = begin; child < end; ++child) below.push_back(static_cast<std::uint32_t>(child));
        }
        nodes_ = std::move(below);
        ++level_;
        return {};
    }

    // ---- find the keys that differ in those leaves

    Result<void> list() {
        if (listed_ == leaves_.size()) {
            begin_next_leg();
            return {};
        }
        const std::size_t end = std::min(listed_ + leaves_per_message_, leaves_.size());
        asked_leaves_.assign(leaves_.begin() + static_cast<std::ptrdiff_t>(listed_),
                             leaves_.begin() + static_cast<std::ptrdiff_t>(end));
        listed_ = end;
        const std::string leaves = payload::encode_numbers(asked_leaves_);
        this->ask(leg_.peer, {.kind = MessageKind::keys, .context = encoded_shards_, .payload = leaves});
        return {};
    }

    void begin_next_leg() {
        if (legs_.empty()) return this->finish();
        leg_ = std::move(legs_.back());
        legs_.pop_back();
        encoded_shards_ = payload::encode_numbers(leg_.shards);
        phase_ = leg_.only_receives && !leg_.shards.empty() ? Phase::copy : Phase::compare;
        next_ = {};
        level_ = 0;
        nodes_.clear();
        leaves_.clear();
        listed_ = 0;
    }

    Result<void> on_key_digests(const Message& reply) {
        KVILT_TRY_ASSIGN(ours, comparer_.key_digests(leg_.shards, asked_leaves_));
        // Each message walks its shards, so it covers a whole one if the keys fit in memory.
        leaves_per_message_ =
            std::clamp<std::size_t>(8_MiB * asked_leaves_.size() / (ours.size() + reply.payload.size() + 1), 64,
                                    std::max<std::size_t>(replica_store_.tree().leaves_per_shard(), 64));
        std::map<std::pair<ShardId, Bytes>, std::uint64_t> here;
        payload::for_each_key_digest(ours, [&](const payload::KeyDigest& key_digest) {
            here[{key_digest.shard, key_digest.key}] = key_digest.digest;
        });
        const bool read = payload::for_each_key_digest(reply.payload, [&](const payload::KeyDigest& key_digest) {
            const auto found = here.find({key_digest.shard, key_digest.key});
            if (found != here.end() && found->second == key_digest.digest)
                here.erase(found);
            else
                to_request_.push_back({key_digest.shard, std::string(key_digest.key)});
        });
        if (!read) return malformed();
        std::set<std::pair<ShardId, Bytes>> differing(to_request_.begin(), to_request_.end());
        for (const auto& [repair_key, digest] : here) {
            to_send_.emplace_back(repair_key);
            differing.insert(repair_key);
        }
        differing_ += differing.size();
        if (compares_only_) to_request_.clear();
        // A move must not depend on the room of the other replicas, because it may be what gives them room.
        if (compares_only_ || moves_version_ != 0) to_send_.clear();
        phase_ = Phase::exchange;
        return {};
    }

    // ---- exchange the cells

    Result<void> exchange() {
        if (to_request_.empty() && to_send_.empty()) {
            phase_ = Phase::list;
            return {};
        }
        std::string cells;
        for (std::size_t count = 0; !to_send_.empty() && count < cells_per_message && cells.size() < bytes_per_message;
             ++count) {
            const auto [shard, key] = std::move(to_send_.back());
            to_send_.pop_back();
            KVILT_TRY_ASSIGN(found, replica_store_.append_cell(cells, shard, key));
            cells_ += found;
        }
        std::string wanted;
        requested_ = 0;
        for (auto at = to_request_.rbegin(); at != to_request_.rend() && requested_ < cells_per_message;
             ++at, ++requested_)
            payload::append_key_digest(wanted, at->first, at->second, 0);
        this->ask(leg_.peer, {.kind = MessageKind::exchange, .context = wanted, .payload = cells});
        return {};
    }

    Result<void> on_cells(const Message& reply) {
        if (!this->has_current_placement()) // this node may have given up or split these shards
            return failure(Errc::unavailable, "repair", "the ring's membership has changed: try again");
        if (leg_.is_empty) return fill(reply.payload);
        return replica_store_.write_and_sync(false, [&]() -> Result<void> {
            Result<bool> written = true;
            const bool read = payload::for_each_cell(reply.payload, [&](const payload::Entry& entry) {
                if (!written.ok() || !P::Conflict::well_formed(entry.cell)) return;
                this->coordinator().adopt(P::Conflict::time(entry.cell));
                written = replica_store_.write_cold(entry.shard, entry.key, entry.cell, this->fence_epoch(),
                                                    engine::SyncBy::caller);
                cells_ += written.ok() && *written;
            });
            if (!read) return malformed();
            if (!written.ok()) return std::unexpected(std::move(written).error());
            return {};
        });
    }

    // Needs no lookups, and no sync until the node is complete.
    Result<void> fill(Bytes cells) {
        EngineBatch batch;
        Result<void> written;
        const bool read = payload::for_each_cell(cells, [&](const payload::Entry& entry) {
            if (!written || !P::Conflict::well_formed(entry.cell)) return;
            this->coordinator().adopt(P::Conflict::time(entry.cell));
            written = replica_store_.add_to_batch(batch, entry.shard, entry.key, entry.cell);
            if (written && batch.is_large()) written = write_batch(replica_store_.engine(), std::exchange(batch, {}));
            ++cells_;
        });
        KVILT_TRY(read ? written : malformed());
        return batch.count() == 0 ? Result<void>() : write_batch(replica_store_.engine(), batch);
    }

    static Result<void> malformed() { return failure(Errc::corruption, "repair", "a response is malformed"); }

    ReplicaStore<P>& replica_store_;
    ReplicaComparer<P>& comparer_;
    bool compares_only_;
    RepairLeg leg_{};               // the current leg
    std::vector<RepairLeg> legs_{}; // the remaining legs
    std::string encoded_shards_{};  // the current leg's shards, encoded; empty: all shared shards
    std::uint64_t moves_version_ = 0;
    Phase phase_ = Phase::compare;
    std::uint8_t level_ = 0;
    std::vector<std::uint32_t> nodes_{};   // tree nodes of `level_` to compare
    std::vector<std::uint64_t> digests_{}; // this node's digests of nodes_
    std::vector<std::uint32_t> leaves_{};  // leaves whose digests differ
    std::vector<std::uint32_t> asked_leaves_{};
    std::size_t listed_ = 0, leaves_per_message_ = 64;
    RepairKey next_{}; // the start of the next page of a copy
    std::vector<RepairKey> to_request_{};
    std::size_t requested_ = 0; // keys at the end of to_request_ that the latest message has asked for
    std::vector<RepairKey> to_send_{};
    std::uint64_t cells_ = 0; // sent or received
    std::uint64_t differing_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
