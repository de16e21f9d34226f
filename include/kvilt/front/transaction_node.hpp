// What the maps of a transaction forward their calls to, in the place of the store's engine or router.
#pragma once

#include <kvilt/cluster/shards/optimistic_commit.hpp>
#include <kvilt/front/transaction_scan.hpp>
#include <kvilt/front/write_set.hpp>

#include <optional>
#include <span>
#include <utility>

namespace kvilt {

// Reads from a snapshot, which it takes at the first read, and from its own writes. Keeps all writes until commit().
// For one thread; destroy it before `Node`. It has the calls of a node that collections use, and ignores their
// WriteOptions.
template <class Node>
class TransactionNode {
public:
    // The one snapshot of the transaction, with the writes that it had made when the mark was taken.
    using SnapshotMark = WriteSet::Reader;
    using ScanCursor = TransactionScan<Node, typename Node::ScanCursor, false>;

    explicit TransactionNode(Node& node) : commit_(node) {}

    const Node* store() const noexcept { return &commit_.node(); }

    // Writes everything, unless another commit has changed what was read here. Returns whether it did. Must be the last
    // call if it returns true or an error.
    Result<bool> commit(const WriteOptions& options) {
        if (writes_.empty()) return true; // what was read was there at the moment of the snapshot
        KVILT_TRY_ASSIGN(batch, writes_.batch());
        for (const auto& fence : fences_.fences()) batch.require(*fence);
        Result<bool> committed = commit_.commit(batch, reads_, options, read_until_);
        if (!committed && committed.error() == Errc::conflict && !batch.check_fences()) return false;
        return committed;
    }

    // The transaction runs again if the fence does not hold at its commit.
    void require(const Fence& fence) { fences_.require(fence); }

    // See OptimisticCommit. Call it before the first read.
    void hold_back_writers(engine::LeaseClock::duration expected) { commit_.hold_back_writers(expected); }

    // ---- calls of a node

    Result<void> put(Bytes key, Bytes value, const WriteOptions& = {}) {
        writes_.write(key, value);
        return {};
    }
    Result<void> erase(Bytes key, const WriteOptions& = {}) {
        writes_.write(key, std::nullopt);
        return {};
    }
    Result<void> apply(const Batch& batch, const WriteOptions& = {}) { return writes_.apply(batch); }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions& = {}) {
        const engine::ExpectedValue one{key, expected};
        KVILT_TRY_ASSIGN(same, engine::all_present(*this, std::span(&one, 1)));
        if (same) writes_.write(key, desired);
        return same;
    }

    SnapshotMark take_snapshot() const { return SnapshotMark(writes_); }
    void release_snapshot(const SnapshotMark&) const noexcept {}

    // The bytes are valid until `use` returns, which must not write the same key.
    template <class Use>
    Result<bool> view(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        if (const WriteSet::Write* const own = own_write(key, at)) {
            if (own->value) use(Bytes(*own->value));
            return own->value.has_value();
        }
        reads_.add(key);
        return commit_.node().view(key, commit_.snapshot(), std::forward<Use>(use));
    }

    ScanCursor scan(Range range, const std::optional<SnapshotMark>& at, MapRows rows = MapRows::shown) const {
        return open_scan<ScanCursor>(commit_.snapshot(), at, {.rows = rows}, std::move(range));
    }

    // For tables, whose queries ask one shard.
    std::size_t shard_count() const noexcept
        requires cluster::sharded<Node>
    {
        return commit_.node().shard_count();
    }
    std::size_t shard_index(Bytes key) const
        requires cluster::sharded<Node>
    {
        return commit_.node().shard_index(key);
    }
    auto scan_shard(std::size_t shard, Range range, const std::optional<SnapshotMark>& at) const
        requires cluster::sharded<Node>
    {
        return open_shard_scan(commit_.snapshot(), at, shard, std::move(range));
    }

protected:
    const WriteSet::Write* own_write(Bytes key, const std::optional<SnapshotMark>& at) const {
        return writes_.find(key, at ? at->at() : writes_.last());
    }

    template <class Scan>
    Scan open_scan(const typename Node::SnapshotMark& stored, const std::optional<SnapshotMark>& own,
                   const engine::ReadSet::Place& place, Range range) const {
        return Scan({&commit_.node(), stored, &writes_, own ? *own : take_snapshot()}, reads_, place, std::move(range));
    }
    auto open_shard_scan(const typename Node::SnapshotMark& stored, const std::optional<SnapshotMark>& own,
                         std::size_t shard, Range range) const {
        using Scan = TransactionScan<Node, decltype(commit_.node().scan_shard(shard, range, stored)), true>;
        return open_scan<Scan>(stored, own, {.shard = shard}, std::move(range));
    }

    mutable cluster::OptimisticCommit<Node> commit_; // changed by reads, as the other members are
    mutable engine::ReadSet reads_{};
    mutable WriteSet writes_{};
    Batch fences_{};                            // has no records
    mutable Deadline read_until_ = no_deadline; // when the first value that was read expires
};

// What a transaction has. If values may expire, <kvilt/expiry.hpp> chooses another one.
template <class Node>
struct TransactionNodeOf {
    using type = TransactionNode<Node>;
};

// The same call as those for engines and routers.
template <class Node>
Result<bool> apply_if(TransactionNode<Node>& node, std::span<const engine::ExpectedValue> expected, const Batch& batch,
                      const WriteOptions& options) {
    KVILT_TRY_ASSIGN(same, engine::all_present(node, expected));
    if (same) KVILT_TRY(node.apply(batch, options));
    return same;
}

} // namespace kvilt
