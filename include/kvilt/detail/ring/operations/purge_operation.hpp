// Garbage-collects tombstones that all replicas have. This is the only way that a ring removes tombstones.
#pragma once

#include <kvilt/detail/ring/operations/sequential_operation.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// 1. The first replica of each shard lists its tombstones. Every replica confirms the ones that it also has, and makes
//    them durable. From then on, no replica sends a value that one of these tombstones hides.
// 2. Every node enters a new fence epoch, so it rejects all older requests and issues only stamps later than the
//    tombstones. The purge fails if any node holds hints.
// 3. The replicas drop the confirmed tombstones that have not changed since.
//
// If a node does not answer, the purge fails and the tombstones remain. Long stamps are pruned in the same way.
// docs/decisions/0010-purge-replicated-tombstones-after-a-fence.md
template <class Coordinator>
class PurgeOperation final : public SequentialOperation<Coordinator> {
public:
    // Purges the shards in [begin, end). Run only one purge at a time per ring. Calls hold_requests(true) before step
    // 2, and hold_requests(false) after it succeeds. Every node must have entered the fence epoch `entered`. With
    // `batch_bytes`, it reads the index of tombstones instead of all cells, and takes about that many bytes of keys.
    // A caller that passes hold_requests must also keep nodes from restarting. Step 1, which would sync for each shard,
    // then leaves that to the fence.
    explicit PurgeOperation(Coordinator& coordinator, ShardId begin = 0, ShardId end = ~ShardId{0},
                            std::function<void(bool)> hold_requests = {}, std::uint64_t entered = 0,
                            std::uint32_t batch_bytes = 0)
        : SequentialOperation<Coordinator>(coordinator, "purge tombstones"), hold_requests_(std::move(hold_requests)),
          shard_(begin), end_(std::min(end, static_cast<ShardId>(coordinator.placement().shards()))), entered_(entered),
          batch_bytes_(batch_bytes) {}

    RepairTotals totals() const noexcept override { return {this->bytes(), 0, purged_keys_}; }

private:
    enum class Phase : std::uint8_t { list, confirm, fence, drop };

    Result<void> send_next() override {
        const auto& placement = this->coordinator().placement();
        if (placement.is_moving())
            return failure(Errc::unavailable, "purge tombstones", "shards are moving between nodes: try again later");
        switch (phase_) {
        case Phase::list:
            this->ask(placement.replicas(shard_)[0],
                      {.kind = MessageKind::list_tombstones, .shard = shard_, .page_bytes = batch_bytes_});
            break;
        case Phase::confirm:
            this->ask(placement.replicas(shard_)[replica_index_], {.kind = MessageKind::confirm_tombstones,
                                                                   .shard = shard_,
                                                                   .sync_deferred = hold_requests_ != nullptr,
                                                                   .payload = key_digests_});
            break;
        case Phase::fence:
            while (node_ < placement.nodes() && !placement.is_member(NodeId{node_})) ++node_;
            if (node_ == placement.nodes())
                begin_drop();
            else
                this->ask(NodeId{node_},
                          {.kind = MessageKind::fence, .new_fence_epoch = this->fence_epoch() + 1, .context = times_});
            break;
        case Phase::drop: {
            const auto& [shard, key_digests] = confirmed_[shard_];
            this->ask(placement.replicas(shard)[replica_index_], {.kind = MessageKind::drop_tombstones,
                                                                  .new_fence_epoch = entered_,
                                                                  .shard = shard,
                                                                  .payload = key_digests});
            break;
        }
        }
        return {};
    }

    Result<void> handle_reply(const Message& reply) override {
        switch (phase_) {
        case Phase::list:
            key_digests_ = reply.payload;
            time_ = std::max(time_, reply.latest_time);
            replica_index_ = 0;
            phase_ = Phase::confirm;
            if (key_digests_.empty()) next_shard();
            break;
        case Phase::confirm:
            key_digests_ = reply.payload;
            if (++replica_index_ < this->coordinator().replication_factor() && !key_digests_.empty()) break;
            if (!key_digests_.empty()) confirmed_.emplace_back(shard_, key_digests_);
            if (batch_bytes_ != 0 && (confirmed_bytes_ += key_digests_.size()) >= batch_bytes_) end_ = shard_ + 1;
            next_shard();
            break;
        case Phase::fence:
            if (reply.has_hints)
                return failure(Errc::unavailable, "purge tombstones",
                               name_of(NodeId{node_}) + " has hints that must be delivered first");
            ++node_;
            this->coordinator().adopt(time_);
            this->coordinator().learn_fence_epoch(this->fence_epoch() + 1); // that node now rejects older epochs
            break;
        case Phase::drop:
            if (++replica_index_ < this->coordinator().replication_factor()) break;
            payload::for_each_key_digest(confirmed_[shard_].second,
                                         [this](const payload::KeyDigest&) { ++purged_keys_; });
            replica_index_ = 0;
            if (++shard_ == confirmed_.size()) this->finish();
            break;
        }
        return {};
    }

    void next_shard() {
        phase_ = ++shard_ == end_ ? Phase::fence : Phase::list;
        times_ = payload::encode_numbers(std::vector<std::uint64_t>{time_});
        if (phase_ == Phase::list) return;
        if (confirmed_.empty())
            this->finish();
        else if (hold_requests_)
            hold_requests_(true);
    }

    void begin_drop() {
        this->coordinator().adopt(time_);
        this->set_fence_epoch(this->fence_epoch() + 1);
        this->coordinator().learn_fence_epoch(this->fence_epoch());
        if (hold_requests_) hold_requests_(false);
        phase_ = Phase::drop;
        shard_ = 0;
        replica_index_ = 0;
    }

    std::function<void(bool)> hold_requests_;
    Phase phase_ = Phase::list;
    ShardId shard_; // in the last phase: an index into confirmed_
    ShardId end_;
    std::uint64_t entered_;
    std::uint32_t batch_bytes_;
    std::size_t confirmed_bytes_ = 0;
    std::size_t replica_index_ = 0;
    std::uint32_t node_ = 0;
    std::string key_digests_{};
    std::uint64_t time_ = 0; // timestamp of the newest tombstone
    std::string times_{};    // time_, encoded for fence messages
    std::vector<std::pair<ShardId, std::string>> confirmed_{};
    std::uint64_t purged_keys_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
