// The messages that the nodes of a ring exchange.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/error.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/reflection/enumerators.hpp>

#include <memory>
#include <optional>
#include <span>

namespace kvilt::inline KVILT_ABI {

namespace detail {

struct SchemaCheck;

} // namespace detail

namespace ext {

/// The operation that a Message requests.
///
/// Each enumerator lists the Message fields that it uses in addition to `shard` and `key`, and the contents of the
/// reply.
///
/// The kinds from `group_status` to `apply_catch_up` occur only in rings with leaders. In these messages, `shard`
/// identifies a replica group, and `term` and `leader` name the leader that the sender follows. The `context` of the
/// reply holds the receiver's status in the group.
///
/// `read_members` and `adopt_members` change the membership. The receiver must not have seen their
/// `new_fence_epoch` before.
enum class MessageKind : std::uint8_t {
    /// Answers the request identified by `operation`, with either a result or an `error`. In an error reply,
    /// `fence_epoch` is the replying node's, and `context` holds a timestamp later than that of any tombstone the node
    /// has dropped.
    reply,
    /// Reads one key. The reply carries the `cell`, if the receiver has one.
    read,
    /// Merges `cell` into the receiver's copy. If `hinted_for` names another node, the cell is stored as a hint
    /// instead.
    write,
    /// Asks the receiver to build a cell from `write_kind`, `context`, `deadline` and the value in `payload`, and to
    /// merge it. The reply carries the merged `cell`. This request is not idempotent: a duplicate would create a second
    /// cell.
    update,
    /// Reads one page of a scan, of about `page_bytes` bytes. `key` is the first key, or the exclusive upper bound of a
    /// reverse scan. The reply carries the cells in `payload`, and sets `has_more` if cells follow.
    /// Without leaders, the page stops at the key in `context`, unless that is empty.
    read_page,
    /// Fetches digests for anti-entropy. `payload` lists nodes on the level `tree_level` of the Merkle
    /// tree, and `context` lists the shards to compare (empty means all shards that both nodes hold). The reply
    /// carries the digests in `payload`.
    digests,
    /// Lists the keys under the Merkle tree leaves in `payload`; `context` selects shards as for `digests`. The reply
    /// carries the keys and the digests of their cells in `payload`.
    ///
    /// With `page_bytes`, it instead copies a page of the cells of these shards, from `shard` and `key` on. If the
    /// reply sets `has_more`, its `shard` and `key` start the next page.
    keys,
    /// Merges the cells in `payload`, and requests the receiver's cells for the keys listed in `context`. The reply
    /// carries the requested cells in `payload`. If it would be too large, it omits the last `page_bytes` keys.
    exchange,
    /// Lists a shard's tombstones. The reply carries their keys and digests in `payload` and sets
    /// `latest_time`. With `page_bytes`, it lists about that many bytes from an index, instead of scanning the shard.
    list_tombstones,
    /// Asks which of the tombstones in `payload` (keys and digests) the receiver also stores durably. The reply lists
    /// them in `payload`. With `sync_deferred`, they need not be durable yet.
    confirm_tombstones,
    /// Moves the receiver to `new_fence_epoch`, after which it rejects messages from earlier epochs. The
    /// receiver also advances its clock past the timestamps in `context`. The reply sets `has_hints`, and its
    /// `context` is a timestamp later than any tombstone purged so far.
    fence,
    /// Drops the tombstones in `payload`. Every replica must already have confirmed them through `confirm_tombstones`.
    /// All nodes had entered `new_fence_epoch` before the confirmations were collected.
    drop_tombstones,
    /// Requests the receiver's status in the replica group, and does nothing else. If the request specifies a term, the
    /// status reflects only the receiver's durable writes.
    group_status,
    /// Requests a vote in a leader election. `context` is the candidate's log position.
    request_vote,
    /// Tells the receiver that it has won a majority of the votes and is now the leader.
    begin_term,
    /// Replicates `cell` to a follower. `context` holds the preceding log position; the cell's stamp holds its own.
    append_write,
    /// Fetches from the leader the data that a follower is missing. `context` is the follower's status, and `payload`
    /// is its latest request, if it has made one. The reply carries a part of the missing data in `payload`.
    read_catch_up,
    /// Delivers the missing data in `payload` to a follower. The `payload` of the reply is its next request, if any.
    apply_catch_up,
    /// Fetches the receiver's member table. The reply uses these fields:
    ///
    /// - `payload` is the member table.
    /// - `received_version` and `has_hints` describe the receiver.
    /// - `context` has the same meaning as in a `fence` reply.
    read_members,
    /// Installs the member table in `payload`. The table takes effect with `new_fence_epoch`. `context` has
    /// the same meaning as in a `fence` request.
    adopt_members,
    /// Makes the state of the TTL clock in `payload` durable, unless the receiver has a later one.
    save_clock,
    /// Asks the receiver to make room for a write to `key` of `page_bytes` bytes and of the kind `write_kind`. It
    /// stores nothing.
    make_room,
};

/// Returns the name of the enumerator, such as `"read_page"`.
constexpr std::string_view name_of(MessageKind kind) noexcept { return detail::reflection::enumerator_name(kind); }

/// A request or reply between two nodes. MessageKind describes which fields each request uses.
///
/// A message does not own the bytes that it refers to, so a receiver that keeps them must copy them.
struct Message {
    MessageKind kind = MessageKind::reply; ///< The requested operation, or `reply`.
    NodeId from{};                         ///< The sender.
    NodeId to{};                           ///< The receiver.
    NodeId hinted_for = no_node;           ///< For hinted handoff, the replica that the write is meant for.
    NodeId leader = no_node;               ///< The leader of the replica group in `term`.
    /// The version of the sender's placement. A node rejects requests whose version differs from its own.
    PlacementVersion placement_version = 0;
    /// The sender's fence epoch. A ring starts a new epoch before a purge, rebuild or membership change, and a node
    /// that has entered the new epoch rejects requests from earlier ones.
    std::uint64_t fence_epoch = 0;
    std::uint64_t operation = 0;       ///< Identifies the sender's operation; the reply echoes it.
    std::uint64_t term = 0;            ///< The election term of the replica group, or 0 for none.
    std::uint64_t new_fence_epoch = 0; ///< The epoch that a fence or a membership change begins.
    /// The version of the latest shard moves whose data the replying node has received in full.
    std::uint64_t received_version = 0;
    std::uint64_t latest_time = 0;           ///< The greatest timestamp among the tombstones in a reply.
    Deadline deadline = no_deadline;         ///< The time at which the value of an `update` expires.
    ShardId shard = 0;                       ///< The shard that the request applies to.
    std::uint32_t page_bytes = 0;            ///< The size at which `read_page` ends its page; see also `make_room`.
    std::uint8_t tree_level = 0;             ///< The level of the Merkle tree that `digests` asks for.
    RecordKind write_kind = RecordKind::put; ///< Whether an `update` is a put or a deletion.
    bool reverse = false;                    ///< Whether `read_page` scans in descending key order.
    bool sync = false;                       ///< Whether the write must be durable before the receiver replies.
    /// In a request, allows the receiver to reply before it has synced the write. In a reply, says that the write is
    /// not known to be durable, either for that reason or because the disk has failed. In an `append_write`, it instead
    /// says that a majority has the write, so the receiver may delay the system call for it.
    bool sync_deferred = false;
    /// Asks the receiver to reply `is_busy` rather than wait for its disk, because another node can take the request.
    bool only_if_ready = false;
    /// Asks the receiver of an update to change nothing, and to reply once the update would not wait for its disk. An
    /// `append_write` with this flag carries no write, and only makes the receiver record what is committed.
    bool dry_run = false;
    /// Lets the receiver store the write in the space that it reserves for a full disk.
    bool uses_reserve = false;
    /// Set in an error reply if the receiver did not execute the request because it is overloaded.
    bool is_busy = false;
    bool has_more = false;  ///< Whether more cells follow the page in a reply.
    bool has_hints = false; ///< Whether the replying node stores hints.
    /// Whether an `update` or `append_write` is a multi-key commit. Its `payload` then holds the records of a Batch,
    /// and the `context` of an `update` holds the condition that the leader must check.
    bool is_commit = false;
    std::optional<Errc> error{}; ///< Set in a reply if the request failed.
    Bytes key{};                 ///< The key that the request applies to.
    std::optional<Cell> cell{};  ///< The version of the key that is being written or returned.
    Bytes context{};             ///< Encoded metadata whose meaning depends on `kind`.
    Bytes payload{};             ///< Encoded data whose meaning depends on `kind`.
    /// The schema versions that must be current when a leader orders an `update`. They exist only in this process.
    /// The pointers are weak, because a message that outlives its call must not keep a map or table open.
    std::span<const std::weak_ptr<const detail::SchemaCheck>> schema_checks{};

    /// Estimates the size of the message on the wire, in bytes.
    std::size_t bytes() const noexcept {
        constexpr std::size_t head = 48;
        return head + key.size() + context.size() + payload.size() +
               (cell ? cell->stamp.size() + cell->value.size() : 0);
    }
};

/// Returns an empty reply addressed to the sender of `request`, with the request's operation, shard, key and placement
/// version.
inline Message reply_to(const Message& request) noexcept {
    return {.from = request.to,
            .to = request.from,
            .placement_version = request.placement_version,
            .operation = request.operation,
            .shard = request.shard,
            .key = request.key};
}

/// Returns the reply of a node that is too busy to execute `request`.
inline Message busy_reply_to(const Message& request) noexcept {
    Message reply = reply_to(request);
    reply.is_busy = true;
    reply.error = Errc::unavailable;
    reply.payload = "the node is waiting for its disk";
    return reply;
}

/// A callback that receives the reply to a request.
class ReplySink {
public:
    ReplySink() = default;
    ReplySink(const ReplySink&) = delete;
    ReplySink& operator=(const ReplySink&) = delete;

    /// Delivers the reply. `message` is valid only during the call.
    virtual void reply(const Message& message) = 0;

protected:
    ~ReplySink() = default;
};

} // namespace ext

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
