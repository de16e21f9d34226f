// The messages between nodes. A message does not own its bytes: a receiver that keeps them must copy them.
#pragma once

#include <kvilt/core/error.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/record.hpp>

#include <optional>

namespace kvilt {

// What a message asks its receiver to do. The comment of each names the fields that it uses besides shard and key, and
// what the reply carries.
enum class MessageKind : std::uint8_t {
    reply,     // The answer to any of the others, matched by `operation`: the result; or `error`, with number: the
               // receiver's fence epoch, context: a time after all tombstones that it has dropped
    read,      // Reply: cell, if the receiver has one
    write,     // cell: merged with what the receiver has, or stored as a hint if `hinted_for` names another node
    update,    // write_kind, context, payload (the value): the receiver makes a cell of them and merges it. Not
               // idempotent: a second delivery makes a second cell. Reply: cell: the one that the receiver has then
    read_page, // key: the first one, or in reverse the one after the last; number: most bytes. Reply: payload: cells;
               // number: 1 if there are more
    digests,   // number: a level of the digest tree; payload: nodes of that level; context: the shards to compare, or
               // empty for all that both nodes have. Reply: payload: their digests
    keys,      // payload: leaves of the digest tree; context: as above. Reply: payload: keys and their cells' digests
    exchange,  // payload: cells to merge; context: keys whose cells the sender wants. Reply: payload: those cells
    list_tombstones,    // Reply: payload: keys and digests of the shard's tombstones; number: their latest time
    confirm_tombstones, // payload: keys and digests. Reply: payload: those that the receiver has too, durably
    fence,              // number: the new fence epoch: the receiver refuses messages of earlier ones; context: times
                        // that its later stamps must exceed. Reply: number: hints held; context: a time after them
    drop_tombstones,    // payload: tombstones that all replicas confirmed before the fence; number: a fence epoch that
                        // every node had entered before that
    // Only in rings with leaders. `shard` stands for its group of shards, `number` is a term and `hinted_for` the
    // leader of that term. The context of each reply is the receiver's status in the group.
    group_status,   // Reply: the status alone. With a term: only writes that are durable there count
    request_vote,   // context: the position of the candidate
    begin_term,     // a majority has voted for the receiver: it leads
    append_write,   // cell; context: the position before it, and its own
    read_catch_up,  // context: the status of a follower; payload: empty, or where a page begins. Reply: payload: what
                    // the follower lacks
    apply_catch_up, // payload: what the follower lacks; context: how to apply it
    // Only in rings without leaders. `number` is a fence epoch that must be new to the receiver.
    read_members, // Reply: payload: the member table of the receiver; number: the version of the last moves by which it
                  // has received everything; hinted_for: the receiver, if it stores hints; context: as for fence
    adopt_members, // payload: a member table, which begins with this fence epoch; context: as for fence
};

constexpr const char* name_of(MessageKind kind) noexcept {
    constexpr const char* names[] = {"reply",
                                     "read",
                                     "write",
                                     "update",
                                     "read_page",
                                     "digests",
                                     "keys",
                                     "exchange",
                                     "list_tombstones",
                                     "confirm_tombstones",
                                     "fence",
                                     "drop_tombstones",
                                     "group_status",
                                     "request_vote",
                                     "begin_term",
                                     "append_write",
                                     "read_catch_up",
                                     "apply_catch_up",
                                     "read_members",
                                     "adopt_members"};
    return names[static_cast<std::size_t>(kind)];
}

// A node refuses a message whose `placement_version`, the version of the placement, differs from its own. It also
// refuses one whose `fence_epoch` is from before the last fence.
struct Message {
    MessageKind kind = MessageKind::reply;
    NodeId from{};
    NodeId to{};
    NodeId hinted_for = no_node;
    PlacementVersion placement_version = 0;
    std::uint64_t fence_epoch = 0;
    std::uint64_t operation = 0; // number of the sender's operation
    std::uint64_t number = 0;
    ShardId shard = 0;
    Kind write_kind = Kind::put;
    bool reverse = false;        // for a page
    bool sync = false;           // the write must survive power loss before the reply
    std::optional<Errc> error{}; // in a reply
    Bytes key{};
    std::optional<Cell> cell{};
    Bytes context{};
    Bytes payload{};

    // About the bytes that the message would take on a network.
    std::size_t bytes() const noexcept {
        constexpr std::size_t head = 48;
        return head + key.size() + context.size() + payload.size() +
               (cell ? cell->stamp.size() + cell->value.size() : 0);
    }
};

// An empty reply with the request's operation, shard and key.
inline Message reply_to(const Message& request) noexcept {
    return {.from = request.to,
            .to = request.from,
            .placement_version = request.placement_version,
            .operation = request.operation,
            .shard = request.shard,
            .key = request.key};
}

// Receives the reply to a request.
class ReplySink {
public:
    ReplySink() = default;
    ReplySink(const ReplySink&) = delete;
    ReplySink& operator=(const ReplySink&) = delete;

    // `message` is valid during the call only.
    virtual void reply(const Message& message) = 0;

protected:
    ~ReplySink() = default;
};

} // namespace kvilt
