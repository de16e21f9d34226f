// The read point of a ring with leaders: a snapshot of each group that has been read.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/ring/commit/leader_reads.hpp>
#include <kvilt/detail/ring/quorum/page_operation.hpp>

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A ring with a single shard takes its snapshot at once, and any thread may then read it. On a partitioned ring, each
// group is added by its first read, so the groups are not consistent with each other. Only a query or a transaction
// has such a snapshot, on one thread. Must be destroyed before the cluster.
template <class Ring>
class RingSnapshot {
public:
    explicit RingSnapshot(const Cluster<Ring>& cluster) : cluster_(cluster), nodes_(cluster.nodes_) {
        if constexpr (Ring::commits_any_keys) (void)add_group_of(0); // the reads report the error
    }

    // Fails if a snapshot could not be taken.
    Result<void> status() const { return error_ ? std::unexpected(*error_) : Result<void>(); }

    // Returns the position of the key's group, or nothing if that group has not been read.
    std::optional<Position> position_of(Bytes key) const {
        const typename Gate::Pass pass(nodes_.gate());
        const Part* const part = find(nodes_.placement().shard_of(key));
        return part != nullptr ? std::optional(part->group->position()) : std::nullopt;
    }

    // Copies the key's cell, unless it has none, or it is erased or has expired. Returns the time of the snapshot.
    Result<Deadline> read(Bytes key, CellBuffer& found) {
        for (;;) {
            typename Gate::Pass pass(nodes_.gate());
            const ShardId shard = nodes_.placement().shard_of(key);
            const Part* const part = find(shard);
            if (part == nullptr) {
                pass.end();
                KVILT_TRY(add_group_of(shard));
                continue;
            }
            Deadline hidden = 0;
            const auto read = [&](const auto& store, const auto& snapshot) -> Result<void> {
                KVILT_TRY(store.read_at(snapshot, shard, key, [&](const Cell& cell) {
                    if (is_visible(cell, *part, hidden)) found.assign(cell);
                }));
                return {};
            };
            KVILT_TRY(part->group->read(nodes_, read));
            KVILT_TRY(nodes_.persist_clock(hidden));
            return part->time;
        }
    }

    // These two are for scans. has() and read_page() require a gate pass, and add_group_of() forbids one.
    bool has(ShardId shard) const { return find(shard) != nullptr; }
    Result<void> add_group_of(ShardId shard) {
        KVILT_TRY(status());
        auto taken = LeaderReads<Ring>(cluster_).take_snapshot(shard);
        if (!taken) return std::unexpected(error_.emplace(std::move(taken).error()));
        // After the pins, so that no replica has dropped a cell that is live at this time.
        parts_.push_back({std::move(*taken), cluster_.now()});
        return {};
    }

    // Returns the visible entries among about `bytes` bytes of the shard's `keys`, each as encode(cell). Lowers
    // `first_deadline`, unless it is null, to their earliest deadline.
    Result<KeyPage> read_page(ShardId shard, const Range& keys, bool reverse, std::size_t bytes,
                              Deadline* first_deadline, std::string (*encode)(const Cell&)) const {
        const Part& part = *find(shard);
        KeyPage page;
        Deadline hidden = 0;
        KVILT_TRY(part.group->read(nodes_, [&](const auto& store, const auto& snapshot) {
            page = {};
            std::size_t seen = 0;
            return store.walk_at(snapshot, shard, keys, reverse, [&](Bytes key, const Cell& cell) {
                if (is_visible(cell, part, hidden)) {
                    page.pairs.emplace_back(key, encode(cell));
                    if (first_deadline != nullptr) *first_deadline = std::min(*first_deadline, C::deadline(cell));
                }
                seen += key.size() + cell.stamp.size() + cell.value.size();
                if (seen < bytes || (reverse && key.empty())) return true;
                page.next = reverse ? std::string(key) : std::string(key) + '\0';
                return false;
            });
        }));
        KVILT_TRY(nodes_.persist_clock(hidden));
        return page;
    }

private:
    using C = typename Ring::Conflict;
    using Gate = typename RingNodes<Ring>::Gate;

    struct Part {
        std::shared_ptr<const GroupSnapshot<Ring>> group;
        Deadline time; // stands still in a snapshot
    };

    const Part* find(ShardId shard) const noexcept {
        for (const Part& part : parts_)
            if (part.group->covers(nodes_.placement(), shard)) return &part;
        return nullptr;
    }

    // A pin hides only what had expired by the durable time. Raises `hidden` to the deadline of any other expired cell.
    static bool is_visible(const Cell& cell, const Part& part, Deadline& hidden) {
        if (C::deadline(cell) > part.time) return C::values(cell) != 0;
        hidden = std::max(hidden, C::deadline(cell));
        return false;
    }

    const Cluster<Ring>& cluster_;
    const RingNodes<Ring>& nodes_;
    std::vector<Part> parts_{};
    std::optional<Error> error_{};
};

template <class Ring>
struct RingReadPoint {
    std::shared_ptr<RingSnapshot<Ring>> snapshot{};
    Deadline* first_deadline = nullptr; // in a transaction, the earliest deadline that its scans have seen
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
