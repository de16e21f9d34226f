// The network of a simulated ring. It carries the nodes' real messages, and delays, drops or duplicates them as a
// NetworkModel dictates. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/protocol/owned_message.hpp>
#include <kvilt/env/network.hpp>
#include <kvilt/testing/detail/sim/event_hash.hpp>
#include <kvilt/testing/detail/sim/network.hpp>

#include <functional>
#include <memory>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

using ring::OwnedMessage;

// A node that serves requests and also receives the replies to its own requests.
class RingEndpoint : public Endpoint {
public:
    virtual void receive_reply(const Message& reply) = 0;

protected:
    ~RingEndpoint() = default;
};

// This network reports every node as reachable. It delivers a MessageKind::update at most once, as env/network.hpp
// requires, but may deliver any other message twice. The network, the queue, the model and the endpoints must all
// outlive the network's scheduled events. Not thread-safe.
class RingNetwork final : public kvilt::ext::Network {
public:
    // The action that a fault injection hook chooses for a message as it is sent.
    enum class Fate : std::uint8_t {
        send,
        drop,
        duplicate,   // deliver twice, even if the message is an update
        acknowledge, // the receiver acknowledges without doing anything
    };
    using Tamper = std::function<Fate(OwnedMessage&)>;

    RingNetwork(EventQueue& queue, NetworkModel& model) : links_(queue, model), endpoints_(model.nodes()) {}

    void attach(NodeId node, RingEndpoint& endpoint) noexcept { endpoints_[node.number] = &endpoint; }
    void tamper(Tamper tamper) { tamper_ = std::move(tamper); }

    bool send(const Message& request, ReplySink&) override {
        post(request);
        return true;
    }
    bool reachable(NodeId, NodeId) const override { return true; }
    bool is_concurrent() const override { return true; }

    // The sink for receivers that reply asynchronously.
    ReplySink& reply_sink() noexcept { return reply_sink_; }

    detail::Network& links() noexcept { return links_; }
    EventHash& hash() noexcept { return hash_; }
    std::uint64_t delivered() const noexcept { return delivered_; }
    std::uint64_t storage_errors() const noexcept { return storage_errors_; }

private:
    using Shared = std::shared_ptr<OwnedMessage>;

    struct PostReply final : ReplySink {
        explicit PostReply(RingNetwork& of) : network(of) {}
        void reply(const Message& message) override { network.post(message); }
        RingNetwork& network;
    };

    void post(const Message& message) {
        auto kept = std::make_shared<OwnedMessage>(message);
        const Fate fate = tamper_ ? tamper_(*kept) : Fate::send;
        if (fate == Fate::drop) return;
        const bool once = message.kind == MessageKind::update && fate != Fate::duplicate;
        const NodeId from = message.from;
        const NodeId to = message.to;
        const auto arrive = [this, kept, fate, once, arrived = std::make_shared<bool>(false)] {
            if (!std::exchange(*arrived, true) || !once) deliver(kept->message(), fate);
        };
        links_.send(from, to, arrive);
        if (fate == Fate::duplicate) links_.send(from, to, arrive);
    }

    void deliver(const Message& message, Fate fate) {
        ++delivered_;
        storage_errors_ += message.error && ring::is_storage_failure(*message.error);
        add_to_hash(message);
        RingEndpoint* const endpoint = endpoints_[message.to.number];
        if (message.kind == MessageKind::reply) return endpoint->receive_reply(message);
        if (fate == Fate::acknowledge) {
            Message done = reply_to(message);
            done.payload = message.payload;
            return post(done);
        }
        endpoint->receive(message, reply_sink_);
    }

    void add_to_hash(const Message& message) {
        const std::uint64_t cell =
            message.cell ? checksum64(message.cell->value, checksum64(message.cell->stamp, 1)) : 0;
        hash_.add(links_.queue().now_us(), static_cast<std::uint64_t>(message.kind),
                  {message.from.number, message.to.number, message.operation, message.fence_epoch, message.term,
                   message.new_fence_epoch, message.received_version, message.latest_time,
                   static_cast<std::uint64_t>(message.error.value_or(Errc{})), cell,
                   checksum64(message.payload, checksum64(message.context, 1))},
                  message.key);
    }

    detail::Network links_;
    PostReply reply_sink_{*this};
    std::vector<RingEndpoint*> endpoints_;
    Tamper tamper_{};
    EventHash hash_{};
    std::uint64_t delivered_ = 0;
    std::uint64_t storage_errors_ = 0; // delivered replies that report one
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
