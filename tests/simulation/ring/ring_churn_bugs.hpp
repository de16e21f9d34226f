// Bugs that tests plant in membership changes.
#pragma once

#include "ring_churn.hpp"
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace churn {

using detail::ring::MemberTable;
using Fate = sim::detail::RingNetwork::Fate;

// ---- messages that are changed on their way

// Calls change(MemberTable&, NodeId receiver) for each table that a node is to adopt.
template <class Change>
sim::detail::RingNetwork::Tamper changed_tables(Change change) {
    return [change](sim::detail::OwnedMessage& sent) mutable {
        if (sent.message().kind != MessageKind::adopt_members) return Fate::send;
        MemberTable table = *MemberTable::decode(sent.message().payload);
        change(table, sent.message().to);
        sent.set_payload(table.encode());
        return Fate::send;
    };
}

// Gives each request of a former table the versions that its receiver expects, as if nodes did not compare them.
template <class Ring>
class MatchingVersions {
public:
    explicit MatchingVersions(PlacementVersion first) : first_(first) {}

    sim::detail::RingNetwork::Fate operator()(sim::detail::OwnedMessage& sent) {
        Message& message = sent.message();
        if (message.kind == MessageKind::adopt_members) told_[message.operation] = message.new_fence_epoch;
        if (message.kind == MessageKind::adopt_members || message.kind == MessageKind::read_members) return Fate::send;
        if (message.kind == MessageKind::reply) {
            const auto told = told_.find(message.operation);
            if (told != told_.end() && !message.error)
                known_[message.from] = Ring::Parts::Placement::version_of({.version = told->second});
            return Fate::send;
        }
        const auto known = known_.find(message.to);
        message.placement_version = std::max(message.placement_version, known == known_.end() ? first_ : known->second);
        message.fence_epoch = ~std::uint64_t{0};
        return Fate::send;
    }

private:
    PlacementVersion first_;                        // before the members change
    std::map<std::uint64_t, std::uint64_t> told_{}; // version of the table in an operation's message
    std::map<NodeId, PlacementVersion> known_{};
};

// ---- nodes that are changed between the steps of an operator

template <class State>
void restart_soon(State& state, typename State::Node& node) {
    state.network.links().crash(node.self());
    node.crash(CrashChoice::everything());
    state.power_lost(node);
}

template <class State, class Act>
void for_each_serving(State& state, Act act) {
    for (auto& node : state.nodes)
        if (node.is_serving()) act(node);
}

// In a ring with leaders: the node forgets which writes it has of the present groups from `first` on.
template <class State>
void forget_order(State& state, typename State::Node& node, detail::ring::GroupId first = 0) {
    const auto& placement = node.placement();
    auto& metadata = node.member().metadata();
    for (auto group = std::max(first, placement.begin_group()); group < placement.end_group(); ++group)
        for (const std::string& name : {detail::ring::position_record(group), detail::ring::terms_record(group)})
            state.require_success(metadata.write_own(name, {}), "forgetting");
    state.require_success(metadata.make_durable(), "forgetting");
    restart_soon(state, node);
}

} // namespace churn
