// The interface for messages between nodes. In one process a message is a function call; a simulation delays,
// duplicates or loses it.
#pragma once

#include <kvilt/env/message.hpp>

namespace kvilt {

// The receiver of a node's messages.
class Endpoint {
public:
    Endpoint() = default;
    Endpoint(const Endpoint&) = delete;
    Endpoint& operator=(const Endpoint&) = delete;

    // Carries out a request and replies at most once, during the call or later. The message is valid only during the
    // call.
    virtual void receive(const Message& request, ReplySink& sink) = 0;

protected:
    ~Endpoint() = default;
};

// Thread-safe if its endpoints are. A request may be lost, duplicated or reordered, and may even arrive after its
// receiver has restarted; so may a reply. Only a MessageKind::update must not be duplicated: its effect would happen
// twice.
class Network {
public:
    Network() = default;
    Network(const Network&) = delete;
    Network& operator=(const Network&) = delete;
    virtual ~Network() = default;

    // A network may deliver during the call: then it sends the reply to `sink`, and returning false means that no reply
    // will come. A network that delivers later does not keep `sink`: the sender finds the reply's operation by its
    // number.
    virtual bool send(const Message& request, ReplySink& sink) = 0;

    // Whether a message from `from` would reach `to`, as far as this network knows. Used for routing; correctness never
    // depends on it.
    virtual bool reachable(NodeId from, NodeId to) const = 0;
    // Whether both directions are reachable.
    virtual bool connected(NodeId a, NodeId b) const { return reachable(a, b) && reachable(b, a); }
};

} // namespace kvilt
