// Delivers messages between simulated nodes: a NetworkModel decides their delays, and an EventQueue runs them.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/detail/sim/event_queue.hpp>
#include <kvilt/testing/detail/sim/network_model.hpp>

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// A simulated network in which a message is a function that runs at the receiver. The network schedules events on the
// queue. The network, the queue and the model must all outlive those events. Not thread-safe.
class Network {
public:
    using Message = std::function<void()>;

    Network(EventQueue& queue, NetworkModel& model) : queue_(queue), model_(model), nodes_(model.nodes()) {}
    Network(const Network&) = delete; // not movable: events refer to it
    Network& operator=(const Network&) = delete;

    // Sends a message by running `arrive` at `to` on each arrival. A message can arrive once, twice or not at all. It
    // is lost if the link is cut or the receiver is down when it arrives. If the receiver is paused, the message is
    // held until the receiver resumes. A node that is down sends nothing.
    void send(NodeId from, NodeId to, Message arrive) {
        if (nodes_[from.number].down) return;
        for (const std::uint64_t delay_us : model_.send(from, to))
            queue_.after(delay_us, [this, from, to, arrive] {
                if (model_.connected(from, to)) run(to, arrive);
            });
    }

    // Starts a timer on a node. The timer is held while the node is paused and discarded if the node restarts.
    EventQueue::Timer after(NodeId node, std::uint64_t delay_us, Message act) {
        return queue_.after(delay_us, [this, node, life = nodes_[node.number].life, act = std::move(act)] {
            if (nodes_[node.number].life == life) run(node, act);
        });
    }

    // Takes a node down. It loses both queued and arriving messages, and its pending timers never run.
    void crash(NodeId node) {
        nodes_[node.number].down = true;
        ++nodes_[node.number].life;
        nodes_[node.number].waiting.clear();
    }
    void restart(NodeId node) { nodes_[node.number].down = false; }
    bool down(NodeId node) const { return nodes_[node.number].down; }
    std::uint64_t crashes(NodeId node) const { return nodes_[node.number].life; }

    // Call this after the model resumes a paused node. Schedules the held messages, in order, at the current time.
    void wake(NodeId node) {
        std::vector<Message> waiting = std::exchange(nodes_[node.number].waiting, {});
        for (Message& message : waiting)
            queue_.after(0, [this, node, life = nodes_[node.number].life, act = std::move(message)] {
                if (nodes_[node.number].life == life) run(node, act);
            });
    }

    NetworkModel& model() noexcept { return model_; }
    EventQueue& queue() noexcept { return queue_; }

private:
    struct Node {
        bool down = false;
        std::uint64_t life = 0;
        std::vector<Message> waiting{};
    };

    void run(NodeId at, const Message& message) {
        Node& node = nodes_[at.number];
        if (node.down) return;
        if (model_.paused(at))
            node.waiting.push_back(message);
        else
            message();
    }

    EventQueue& queue_;
    NetworkModel& model_;
    std::vector<Node> nodes_;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
