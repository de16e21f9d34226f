// What all nodes of a ring do together: begin a new generation (see RingIdentity), close, and end without that.
#pragma once

#include <kvilt/detail/ring/in_parallel.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/detail/ring/ring_nodes.hpp>

#include <memory>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// Tells every running node the present generations.
template <class Ring>
Result<void> share_generations(const RingNodes<Ring>& nodes, const RingIdentity<typename Ring::P>& identity) {
    return nodes.each([&](NodeId node, Member<Ring>& member) { return identity.save(node, member.engine()); });
}

// Begins a generation of every running node, or of `one`, and tells all nodes. Goes on after an error, and returns the
// first one.
template <class Ring>
Result<void> begin_generation(const RingNodes<Ring>& nodes, RingIdentity<typename Ring::P>& identity,
                              Executor* executor, NodeId one) {
    std::vector<NodeId> begun;
    Result<void> first = nodes.each([&](NodeId node, Member<Ring>& member) -> Result<void> {
        if (one != no_node && one != node) return {};
        KVILT_TRY(identity.write_generation(node, member.engine()));
        begun.push_back(node);
        return {};
    });
    std::vector<Result<void>> durable = in_parallel(executor, begun.size(), [&](std::size_t number) {
        Result<void> done = failure(Errc::unavailable, "begin generation", "the node is down");
        nodes.slot(begun[number]).with([&](Member<Ring>& member) { done = member.metadata().make_durable(); });
        return done;
    });
    for (std::size_t number = 0; number < begun.size(); ++number)
        if (durable[number])
            identity.publish_generation(begun[number]);
        else if (first)
            first = std::move(durable[number]);
    KVILT_TRY(first);
    return share_generations(nodes, identity);
}

// Closes all nodes that are running. Goes on after an error, and returns the first one.
template <class Ring>
Result<void> close_nodes(const RingNodes<Ring>& nodes, Executor* executor) {
    std::vector<std::unique_ptr<Member<Ring>>> members;
    for (const auto& slot : nodes.slots())
        if (auto member = slot->detach()) members.push_back(std::move(member));
    const auto close = [&](std::size_t number) { return members[number]->close(); };
    for (Result<void>& closed : in_parallel(executor, members.size(), close)) KVILT_TRY(std::move(closed));
    return {};
}

// For a ring that is destroyed without close(). Takes no longer than a write to each node.
template <class Ring>
void end_nodes(const RingNodes<Ring>& nodes, const Clock& clock) noexcept {
    for (const auto& slot : nodes.slots()) {
        const std::unique_ptr<Member<Ring>> member = slot->detach();
        if (member == nullptr) continue;
        KVILT_TRY_BLOCK { (void)member->metadata().mark_ended(clock); } // if it fails, the node is compared with others
        KVILT_CATCH(...) {}
    }
}

} // namespace kvilt::cluster
