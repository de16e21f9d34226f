// The network between nodes in one process: sending a message is a function call.
#pragma once

#include <kvilt/env/network.hpp>

#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Links can be cut and healed, for tests and failure drills. Thread-safe, except that grow() and attach() need
// exclusive access. Endpoints must outlive the last message.
class InProcessNetwork final : public Network {
public:
    explicit InProcessNetwork(std::size_t nodes)
        : endpoints_(nodes), cut_(std::make_unique<std::atomic<bool>[]>(nodes * nodes)) {}

    std::size_t size() const noexcept { return endpoints_.size(); }
    // Makes room for more nodes.
    void grow(std::size_t nodes) {
        auto cut = std::make_unique<std::atomic<bool>[]>(nodes * nodes);
        for (std::size_t from = 0; from < size(); ++from)
            for (std::size_t to = 0; to < size(); ++to) cut[from * nodes + to] = cut_[from * size() + to].load();
        cut_ = std::move(cut);
        endpoints_.resize(nodes);
    }
    void attach(NodeId node, Endpoint& endpoint) noexcept { endpoints_[node.number] = &endpoint; }

    bool send(const Message& request, ReplySink& sink) override {
        if (connected(request.from, request.to)) [[likely]] {
            endpoints_[request.to.number]->receive(request, sink);
            return true;
        }
        if (!reachable(request.from, request.to)) return false;
        DiscardReply discard;
        endpoints_[request.to.number]->receive(request, discard);
        return false;
    }

    // Call this before the first message, if the endpoints queue the requests that would wait.
    void set_concurrent() noexcept { is_concurrent_ = true; }
    bool is_concurrent() const override { return is_concurrent_; }

    bool reachable(NodeId from, NodeId to) const override {
        return !cut_[link_index(from, to)].load(std::memory_order_relaxed);
    }
    bool connected(NodeId a, NodeId b) const override {
        return cuts_.load(std::memory_order_relaxed) == 0 || (reachable(a, b) && reachable(b, a));
    }

    bool any_cut() const noexcept { return cuts_.load(std::memory_order_relaxed) != 0; }

    // Cuts one direction only: messages from `from` to `to`.
    void cut(NodeId from, NodeId to) noexcept {
        if (!cut_[link_index(from, to)].exchange(true)) cuts_.fetch_add(1);
    }
    void heal(NodeId from, NodeId to) noexcept { heal(link_index(from, to)); }
    void heal_all() noexcept {
        for (std::size_t at = 0; at < endpoints_.size() * endpoints_.size(); ++at) heal(at);
    }

private:
    // Used when only the return link is cut: the receiver executes the request, but its reply is lost.
    struct DiscardReply final : ReplySink {
        void reply(const Message&) override {}
    };

    std::size_t link_index(NodeId from, NodeId to) const noexcept {
        return from.number * endpoints_.size() + to.number;
    }
    void heal(std::size_t link_index) noexcept {
        if (cut_[link_index].exchange(false)) cuts_.fetch_sub(1);
    }

    std::vector<Endpoint*> endpoints_;
    bool is_concurrent_ = false;
    std::unique_ptr<std::atomic<bool>[]> cut_;
    std::atomic<std::size_t> cuts_{0}; // the number of links currently cut
};

} // namespace kvilt::inline KVILT_ABI::detail
