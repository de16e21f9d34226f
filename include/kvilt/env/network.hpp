// The transport between the nodes of a ring. Within one process, sending a message is a function call; the simulator
// also delays, duplicates and drops messages.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/env/message.hpp>

namespace kvilt::inline KVILT_ABI::ext {

/// The receiving side of a node: a Network delivers the node's requests to it.
class Endpoint {
public:
    Endpoint() = default;
    Endpoint(const Endpoint&) = delete;
    Endpoint& operator=(const Endpoint&) = delete;

    /// Executes `request` and sends at most one reply to `sink`, either during the call or later. The request is valid
    /// only during the call.
    virtual void receive(const Message& request, ReplySink& sink) = 0;

protected:
    ~Endpoint() = default;
};

/// Carries messages between the nodes of a ring.
///
/// Requests and replies may be lost, duplicated or reordered, and may even arrive after the receiver has restarted. The
/// one exception is MessageKind::update, which is not idempotent and must never be duplicated. A network must be
/// thread-safe whenever its endpoints are.
class Network {
public:
    Network() = default;
    Network(const Network&) = delete;
    Network& operator=(const Network&) = delete;
    virtual ~Network() = default;

    /// Sends `request` to the node `request.to`.
    ///
    /// A synchronous network delivers the request during the call and passes the reply to `sink`. An asynchronous
    /// network must not keep `sink`; the sender matches a later reply to its request by Message::operation.
    ///
    /// @return false if the network knows that no reply will arrive.
    virtual bool send(const Message& request, ReplySink& sink) = 0;

    /// Returns whether requests to several nodes can be in progress at the same time. Writes then let all replicas sync
    /// concurrently, which takes an additional message. The default is false.
    virtual bool is_concurrent() const { return false; }

    /// Returns whether a message from `from` would reach `to`, as far as the network knows. The answer is only a
    /// routing hint; correctness never depends on it.
    virtual bool reachable(NodeId from, NodeId to) const = 0;
    /// Returns whether `a` and `b` can reach each other in both directions.
    virtual bool connected(NodeId a, NodeId b) const { return reachable(a, b) && reachable(b, a); }
};

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
