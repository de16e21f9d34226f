// Base class for operations that send requests to several nodes concurrently and match each reply to its request.
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/ring/isolation/client_request.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>

#include <algorithm>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

enum class Purpose : std::uint8_t {
    poll_voters, // who leads, and which replica has the latest position?
    request_vote,
    begin_term,
    request, // the read or write itself
    confirm, // does the node accept the leader's term, and does it have the write?
    append_write,
    read_catch_up,
    apply_catch_up,
    record_commit,
    recover_vote, // in which terms may this node have voted before it lost its disk?
    restore_vote, // sent by a node to itself, so that it does not vote again in that term
};

struct SentRequest {
    std::uint64_t tag = 0;
    NodeId node = no_node;
    Purpose purpose = Purpose::request;
    std::uint64_t round = 0; // interpreted by the derived class
};

struct OwnedBytes {
    std::string context{};
    std::string payload{};
};

struct OutgoingRequest {
    Message message;
    OwnedBytes owned;
    SentRequest sent;
};

// ask() only queues a request. The queue is flushed when the current call ends, so that calls do not recurse on a
// network that delivers synchronously within send().
template <class Coordinator_>
class ParallelOperation : public Operation {
public:
    using Coordinator = Coordinator_;

    explicit ParallelOperation(Coordinator& coordinator)
        : Operation(coordinator.next_operation()), coordinator_(coordinator),
          placement_version_(coordinator.placement().placement_version()), fence_epoch_(coordinator.fence_epoch()) {
        outbox_.reserve(2);
        unanswered_.reserve(4);
    }

    void start() final {
        begin();
        send_all();
    }

    void reply(const Message& message) final {
        coordinator_.learn_from(message);
        const auto sent = remove_sent(message.operation, message.from);
        if (!sent) return;
        count_bytes(message, message.from);
        std::optional<GroupStatus> status;
        if (!message.error) status = GroupStatus::decode(message.context);
        if (status)
            handle_reply(*sent, message, *status);
        else
            handle_refusal(*sent, message.error.value_or(Errc::corruption), message.payload);
        send_all();
    }

    // Gives up on the requests to nodes that the operation can do without.
    void hedge() final {
        std::vector<SentRequest> given_up;
        for (const SentRequest& sent : unanswered_)
            if (gives_up_on(sent)) given_up.push_back(sent);
        for (const SentRequest& sent : given_up)
            if (remove_sent(sent.tag, sent.node)) handle_loss(sent);
        send_all();
        if (unanswered_.empty()) expire();
    }

    // Treats all unanswered requests as lost.
    void retry() final {
        const auto open = std::exchange(unanswered_, {});
        for (const SentRequest& sent : open) handle_loss(sent);
        send_all();
    }

    // Pauses only between the pages of a catch-up, and not while others wait for this operation.
    void run_part(std::uint64_t bytes) final {
        const bool has_started = std::exchange(pause_at_, bytes_ + std::max<std::uint64_t>(bytes, 1)) != never_pauses;
        has_started ? send_all() : start();
        if (!done() && outbox_.empty()) retry();
        if (!done() && outbox_.empty()) expire();
    }

    std::uint64_t bytes() const noexcept { return bytes_; } // message bytes exchanged with other nodes

protected:
    virtual void begin() = 0;
    virtual void handle_reply(const SentRequest& sent, const Message& reply, const GroupStatus& status) = 0;
    virtual void handle_refusal(const SentRequest& sent, Errc code, Bytes why) = 0;
    virtual void handle_loss(const SentRequest& sent) = 0;
    virtual bool gives_up_on(const SentRequest& sent) const = 0;
    // Called when the operation is not done, and only nodes that may_take_long() can still reply.
    virtual void on_stalled() = 0;

    // The bytes that `message` refers to must outlive the operation. If its context or payload do not, pass them in
    // `owned`.
    void ask(NodeId node, Purpose purpose, std::uint64_t round, Message message, OwnedBytes owned = {}) {
        const SentRequest sent{tag(++asked_ % phases), node, purpose, round};
        message.operation = sent.tag;
        message.placement_version = placement_version_;
        message.fence_epoch = fence_epoch_;
        outbox_.push_back({message, std::move(owned), sent});
        unanswered_.push_back(sent);
    }

    bool waits_for(Purpose purpose, std::uint64_t round) const noexcept {
        for (const SentRequest& sent : unanswered_)
            if (sent.purpose == purpose && sent.round == round) return true;
        return false;
    }

    bool waits_for_any() const noexcept { return !unanswered_.empty(); }
    // A node with a full disk answers only after it has reclaimed space.
    bool may_take_long(NodeId node) const { return coordinator_.suspects(node) || coordinator_.may_be_full(node); }

    Coordinator& coordinator() const noexcept { return coordinator_; }

    // Whether this operation runs in a process in which nodes queue the requests that would wait.
    bool has_queues() const noexcept { return coordinator_.lag_observer() != nullptr; }

    // Locks `mutex` until end_turn() or the end of the operation. Without queues, the turn also ends when there is
    // nothing left to send. An operation holds at most one such lock, so operations cannot deadlock. Turns only avoid
    // wasted work, so an operation continues without the lock if its owner appears to be stuck.
    void take_turn(typename Coordinator::Mutex& mutex) {
        if (turn_.mutex() == &mutex) return;
        turn_ = {};
        sending_turn_ = {};
        if constexpr (std::is_same_v<typename Coordinator::Mutex, std::timed_mutex>) {
            if (has_queues()) {
                turn_ = std::unique_lock(mutex, std::try_to_lock);
                if (!turn_) (void)turn_.try_lock_for(1s);
                return;
            }
        }
        turn_ = std::unique_lock(mutex);
    }
    // Like take_turn(), for the whole of a catch-up session. With queues, the lock is
    // kept across take_turn(), and never bypassed. Returns false if a client's request times out first.
    bool take_session_turn(typename Coordinator::Mutex& mutex) {
        if constexpr (std::is_same_v<typename Coordinator::Mutex, std::timed_mutex>) {
            if (has_queues()) {
                turn_ = {};
                sending_turn_ = {};
                if (session_turn_) return true;
                ClientRequest* const client = ClientRequest::current();
                session_turn_ = std::unique_lock(mutex, std::defer_lock);
                while (!session_turn_.try_lock_for(20ms))
                    if (client != nullptr && steady_us() >= client->deadline_us()) return false;
                return true;
            }
        }
        take_turn(mutex);
        return true;
    }
    void end_turn() noexcept {
        turn_ = {};
        session_turn_ = {};
    }
    void end_turn_in_group() noexcept { turn_ = {}; }
    void end_turn_after_sending() noexcept { sending_turn_ = std::move(turn_); }

    // Returns whether there has been a fence since the operation started.
    bool is_fenced() const noexcept { return coordinator_.fence_epoch() > fence_epoch_; }
    // Makes later requests carry the latest fence epoch. Earlier replies must no longer be counted.
    void enter_latest_fence_epoch() noexcept { fence_epoch_ = coordinator_.fence_epoch(); }

    // Returns whether the membership has changed since the operation chose its replicas.
    bool is_outdated() const noexcept { return coordinator_.placement().placement_version() != placement_version_; }
    // Call before the operation chooses replicas from the placement.
    void enter_latest_placement() noexcept { placement_version_ = coordinator_.placement().placement_version(); }

    // Returns false if no reply will come.
    virtual bool send(Message& message, NodeId to) { return coordinator_.send(message, to, *this); }

private:
    void count_bytes(const Message& message, NodeId other) noexcept {
        if (other != coordinator_.self()) bytes_ += message.bytes();
    }

    std::optional<SentRequest> remove_sent(std::uint64_t tag, NodeId from) {
        for (auto at = unanswered_.begin(); at != unanswered_.end(); ++at) {
            if (at->tag != tag || at->node != from) continue;
            const SentRequest sent = *at;
            unanswered_.erase(at);
            return sent;
        }
        return std::nullopt;
    }

    void send_all() {
        if (std::exchange(sending_, true)) return;
        while (refill_outbox()) {
            if (bytes_ >= pause_at_ && outbox_.front().sent.purpose == Purpose::read_catch_up && !turn_ && !done())
                break;
            OutgoingRequest outgoing = std::move(outbox_.front());
            outbox_.erase(outbox_.begin());
            if (!outgoing.owned.context.empty()) outgoing.message.context = outgoing.owned.context;
            if (!outgoing.owned.payload.empty()) outgoing.message.payload = outgoing.owned.payload;
            count_bytes(outgoing.message, outgoing.sent.node);
            if (send(outgoing.message, outgoing.sent.node)) continue;
            if (const auto sent = remove_sent(outgoing.sent.tag, outgoing.sent.node)) handle_loss(*sent);
        }
        sending_ = false;
        sending_turn_ = {};
        if (done() || !has_queues()) end_turn();
    }

    // Returns true if there is something to send.
    bool refill_outbox() {
        if (!outbox_.empty() || done() || !(has_queues() || unanswered_.empty())) return !outbox_.empty();
        sending_turn_ = {};
        const auto is_delayed = [this](const SentRequest& sent) { return may_take_long(sent.node); };
        if (std::all_of(unanswered_.begin(), unanswered_.end(), is_delayed)) on_stalled();
        return !outbox_.empty();
    }

    void finished() final { end_turn(); }

    Coordinator& coordinator_;
    PlacementVersion placement_version_;
    std::uint64_t fence_epoch_;
    std::uint32_t asked_ = 0;
    LeanVector<OutgoingRequest> outbox_{};
    std::vector<SentRequest> unanswered_{};
    bool sending_ = false;
    static constexpr std::uint64_t never_pauses = ~std::uint64_t{0};
    std::uint64_t bytes_ = 0, pause_at_ = never_pauses;
    std::unique_lock<typename Coordinator::Mutex> turn_{};
    std::unique_lock<typename Coordinator::Mutex> sending_turn_{};
    std::unique_lock<typename Coordinator::Mutex> session_turn_{}; // locked before turn_
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
