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
    // The one snapshot of the transaction, with what it had written before the scan with this number began.
    struct SnapshotMark {
        std::uint64_t scan = 0;
    };
    using ScanCursor = TransactionScan<typename Node::ScanCursor>;

    explicit TransactionNode(Node& node) : commit_(node) {}

    const Node* store() const noexcept { return &commit_.node(); }

    // Writes everything, unless another commit has changed what was read here. Returns whether it did. Must be the last
    // call if it returns true or an error.
    Result<bool> commit(const WriteOptions& options) {
        if (writes_.empty()) return true; // what was read was there at the moment of the snapshot
        return commit_.commit(writes_.batch(), reads_, options);
    }

    // ---- calls of a node

    Result<void> put(Bytes key, Bytes value, const WriteOptions& = {}) {
        writes_.write(key, value);
        return {};
    }
    Result<void> erase(Bytes key, const WriteOptions& = {}) {
        writes_.write(key, std::nullopt);
        return {};
    }
    Result<void> apply(const Batch& batch, const WriteOptions& = {}) {
        KVILT_TRY(batch.check());
        batch.for_each([this](const LogRecord& record) {
            writes_.write(record.key(), record.kind() == Kind::put ? std::optional(record.value()) : std::nullopt);
        });
        return {};
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions& = {}) {
        const engine::ExpectedValue one{key, expected};
        KVILT_TRY_ASSIGN(same, engine::all_present(*this, std::span(&one, 1)));
        if (same) writes_.write(key, desired);
        return same;
    }

    SnapshotMark take_snapshot() const noexcept { return {writes_.begin_scan()}; }
    void release_snapshot(const SnapshotMark&) const noexcept {}

    // The bytes are valid until `use` returns, which must not write the same key.
    template <class Use>
    Result<bool> view(Bytes key, std::optional<SnapshotMark> at, Use&& use) const {
        const WriteSet::Write* own = writes_.find(key);
        if (at) own = WriteSet::visible(own, at->scan);
        if (own != nullptr) {
            if (own->value) use(Bytes(*own->value));
            return own->value.has_value();
        }
        reads_.add(key);
        return commit_.node().view(key, commit_.snapshot(), std::forward<Use>(use));
    }

    // Scans show what was written before this call, so a mark must come from just before.
    ScanCursor scan(Range range, std::optional<SnapshotMark>, MapRows rows = MapRows::shown) const {
        auto stored = commit_.node().scan(range, commit_.snapshot(), rows);
        return ScanCursor(std::move(stored), reads_, writes_, {.rows = rows}, std::move(range));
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
    auto scan_shard(std::size_t shard, Range range, std::optional<SnapshotMark>) const
        requires cluster::sharded<Node>
    {
        auto stored = commit_.node().shards()[shard]->scan(range, commit_.snapshot()[shard]);
        return TransactionScan(std::move(stored), reads_, writes_, {.shard = shard}, std::move(range));
    }

protected:
    mutable cluster::OptimisticCommit<Node> commit_; // changed by reads, as the next two are
    mutable engine::ReadSet reads_{};
    mutable WriteSet writes_{};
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
