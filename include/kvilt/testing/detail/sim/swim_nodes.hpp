// Runs the SWIM membership protocol on many simulated nodes, over links that drop and delay packets. See
// docs/design/testing.md.
#pragma once

#include <kvilt/detail/ring/gossip/failure_detector.hpp>
#include <kvilt/detail/ring/gossip/swim_protocol.hpp>
#include <kvilt/testing/detail/sim/network.hpp>

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

struct SwimNodesOptions {
    ring::SwimOptions protocol{};
    std::uint64_t seed = 1;
    std::function<void(NodeId at, const ring::PeerChange&)> on_change{}; // called when a node's view changes
    // Inspects and may modify each packet on arrival. Returns false to drop the packet.
    std::function<bool(NodeId at, std::string& packet)> tamper{};
};

// A crashed node remembers only the list of its peers, and rejoins through them when it restarts. The network must
// outlive this object, and this object must outlive its scheduled events. Not thread-safe.
class SwimNodes {
public:
    struct Sent {
        std::uint64_t packets = 0;
        std::uint64_t bytes = 0;
    };

    SwimNodes(Network& links, SwimNodesOptions options)
        : links_(links), options_(std::move(options)), nodes_(links.model().nodes()) {}
    SwimNodes(const SwimNodes&) = delete; // events refer to it
    SwimNodes& operator=(const SwimNodes&) = delete;

    // If `contacts` is empty, the node knows all other nodes from the start.
    void start(NodeId self, std::vector<NodeId> contacts = {}) {
        if (contacts.empty())
            for (std::uint32_t node = 0; node < nodes_.size(); ++node) contacts.push_back(NodeId{node});
        Node& node = nodes_[self.number];
        node.contacts = std::move(contacts);
        begin(self, node);
    }
    void start_all() {
        for (std::uint32_t node = 0; node < nodes_.size(); ++node) start(NodeId{node});
    }
    // Stops all nodes so that the event queue can drain.
    void stop() noexcept { stopped_ = true; }

    // Calls act(protocol, now_us, output) at a node that is running, and sends the packets.
    template <class Act>
    void act(NodeId self, Act what) {
        Node& node = nodes_[self.number];
        if (node.crashes != links_.crashes(self)) begin(self, node);
        act_and_send(self, node, what);
    }

    // The reference stays valid when the node restarts.
    const ring::FailureDetector& detector(NodeId self) const { return nodes_[self.number]; }
    ring::PeerState state(NodeId at, NodeId of) const { return nodes_[at.number].protocol->state(of); }
    const Sent& sent(NodeId self) const { return nodes_[self.number].sent; }

private:
    struct Node final : ring::FailureDetector {
        Liveness liveness(NodeId of) const override { return ring::liveness_of(protocol->state(of).status); }

        std::optional<ring::SwimProtocol> protocol{};
        std::vector<NodeId> contacts{};
        std::uint64_t crashes = 0;
        EventQueue::Timer timer{};
        Sent sent{};
    };

    std::uint64_t now_us() const noexcept { return links_.queue().now_us(); }

    void begin(NodeId self, Node& node) {
        if (node.protocol) {
            node.contacts.clear();
            for (std::uint32_t other = 0; other < nodes_.size(); ++other)
                if (state(self, NodeId{other}).status != ring::PeerStatus::unknown)
                    node.contacts.push_back(NodeId{other});
        }
        node.crashes = links_.crashes(self);
        node.protocol.emplace(self, options_.protocol, mix(options_.seed, node.crashes), now_us());
        act_and_send(self, node, [&](ring::SwimProtocol& protocol, std::uint64_t at_us, ring::SwimOutput&) {
            protocol.join(node.contacts, at_us);
        });
    }

    void step(NodeId self) {
        Node& node = nodes_[self.number];
        node.timer = {};
        if (stopped_) return;
        if (links_.down(self) || links_.model().paused(self))
            return wake_at(now_us() + 1 + to_us(options_.protocol.probe_interval) / 8, self, node);
        act(self, [](ring::SwimProtocol& protocol, std::uint64_t at_us, ring::SwimOutput& output) {
            protocol.tick(at_us, output);
        });
    }

    void receive(NodeId self, std::string packet) {
        Node& node = nodes_[self.number];
        if (stopped_ || !node.protocol || (options_.tamper && !options_.tamper(self, packet))) return;
        act(self, [&](ring::SwimProtocol& protocol, std::uint64_t at_us, ring::SwimOutput& output) {
            protocol.receive(packet, at_us, output);
        });
    }

    template <class Act>
    void act_and_send(NodeId self, Node& node, Act what) {
        what(*node.protocol, now_us(), output_);
        for (ring::SwimOutput::Packet& packet : output_.packets) {
            ++node.sent.packets;
            node.sent.bytes += packet.bytes.size();
            links_.send(self, packet.to,
                        [this, to = packet.to, bytes = std::move(packet.bytes)] { receive(to, bytes); });
        }
        output_.packets.clear();
        if (options_.on_change)
            for (const ring::PeerChange& change : output_.changes) options_.on_change(self, change);
        output_.changes.clear();
        wake_at(node.protocol->next_us(), self, node);
    }

    // Schedules the node's next tick. If its timer is already set for an earlier time, that timer is kept, because
    // calling tick() when nothing is due is harmless.
    void wake_at(std::uint64_t time_us, NodeId self, Node& node) {
        if (node.timer.number != 0 && node.timer.time_us <= time_us) return;
        links_.queue().cancel(node.timer);
        node.timer = links_.queue().at(time_us, [this, self] { step(self); });
    }

    Network& links_;
    SwimNodesOptions options_;
    std::deque<Node> nodes_;
    ring::SwimOutput output_{}; // the output of the current call
    bool stopped_ = false;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
