// Stands between a ring's network and its nodes, to cause faults in the middle of a request and to plant bugs.
#pragma once

#include <kvilt/detail/ring/protocol/owned_message.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <deque>
#include <functional>
#include <memory>

namespace commits {

// Must outlive the ring's last message.
class FaultyLinks {
public:
    // May change the request. Called before the node receives it.
    std::function<void(kvilt::detail::ring::OwnedMessage&)> before{};
    std::function<void(const kvilt::ext::Message&)> after{};
    unsigned loss_percent = 0; // of the requests, and again of the replies

    explicit FaultyLinks(kvilt::testing::sim::detail::DeterministicRandom& random) : random_(random) {}

    // Call again after a node has joined.
    template <class Cluster>
    void install(Cluster& cluster) {
        for (kvilt::NodeId node{0}; node.number < cluster.nodes().slot_count(); ++node.number)
            cluster.network().attach(node, links_.emplace_back(*this, cluster.node_slot(node)));
    }

    // Delivers a request that has been held back, or a copy of an earlier one. Its reply is lost.
    void deliver_late() {
        if (late_.empty()) return;
        std::swap(late_[random_.below(late_.size())], late_.back());
        const Late late = std::move(late_.back());
        late_.pop_back();
        kvilt::detail::ring::IgnoredReplies ignored;
        late.node->receive(late.request->message(), ignored);
    }
    void forget_late() { late_.clear(); }

private:
    struct Late {
        kvilt::ext::Endpoint* node;
        std::shared_ptr<kvilt::detail::ring::OwnedMessage> request;
    };

    struct Link final : kvilt::ext::Endpoint {
        Link(FaultyLinks& of, kvilt::ext::Endpoint& to) : links(of), node(to) {}
        void receive(const kvilt::ext::Message& request, kvilt::ext::ReplySink& sink) override {
            links.pass(request, sink, node);
        }

        FaultyLinks& links;
        kvilt::ext::Endpoint& node;
    };

    void pass(const kvilt::ext::Message& sent, kvilt::ext::ReplySink& sink, kvilt::ext::Endpoint& node) {
        const auto request = std::make_shared<kvilt::detail::ring::OwnedMessage>(sent);
        if (before) before(*request);
        const auto is_lost = [this] { return loss_percent != 0 && random_.below(100) < loss_percent; };
        // A late update would be a commit that the model does not know of.
        const bool may_be_late =
            sent.kind >= kvilt::ext::MessageKind::request_vote && sent.kind <= kvilt::ext::MessageKind::apply_catch_up;
        if (may_be_late && is_lost()) late_.push_back({&node, request});
        if (is_lost()) return;
        kvilt::detail::ring::IgnoredReplies ignored;
        node.receive(request->message(), is_lost() ? ignored : sink);
        if (after) after(request->message());
    }

    kvilt::testing::sim::detail::DeterministicRandom& random_;
    std::deque<Link> links_{};
    std::vector<Late> late_{};
};

} // namespace commits
