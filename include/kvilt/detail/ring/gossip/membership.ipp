// Definitions for membership.hpp.
#pragma once

#include <kvilt/detail/ring/gossip/membership.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL Membership::Membership(NodeId self, const SwimOptions& options) : options_(options), self_(self) {
    member(self) = {0, PeerStatus::alive};
}

KVILT_DECL PeerState Membership::state(NodeId node) const noexcept {
    return node.number < members_.size() ? members_[node.number] : PeerState{};
}

KVILT_DECL std::uint64_t Membership::digest() const noexcept {
    std::uint64_t digest = 0;
    for (std::size_t node = 0; node < members_.size(); ++node)
        if (const PeerState& state = members_[node]; state.status != PeerStatus::unknown)
            digest = mix(digest ^ node, state.incarnation << 3 | static_cast<std::uint8_t>(state.status));
    return digest;
}

KVILT_DECL void Membership::assume(NodeId node, GossipRandom& random) {
    if (state(node).status == PeerStatus::unknown) set_state(node, {0, PeerStatus::alive}, random);
}

KVILT_DECL void Membership::declare_self(PeerStatus status) {
    PeerState& own = member(self_);
    own = {std::min(own.incarnation + 1, incarnation_max), status};
    announce_self();
}

KVILT_DECL bool Membership::learn(const PeerUpdate& update, const MergeContext& at, bool is_news) {
    if (update.node == self_) return refute(update.state);
    const PeerState known = state(update.node);
    if (update.state < known) return false;
    const auto suspicion = std::ranges::find(suspicions_, update.node, &Suspicion::node);
    if (update.state == known) {
        if (suspicion != suspicions_.end() && suspicion->confirm(update.by, options_)) news_.add(update);
        return false;
    }
    if (suspicion != suspicions_.end()) suspicions_.erase(suspicion);
    if (update.state.status == PeerStatus::suspect) suspicions_.emplace_back(update.node, update.by, at.now_us);
    set_state(update.node, update.state, at.random);
    if (update.state.status != known.status) at.changes.push_back({update.node, update.state});
    if (is_news) news_.add(update);
    return false;
}

KVILT_DECL bool Membership::learn_from_list(PeerUpdate update, const MergeContext& at) {
    const PeerState known = state(update.node);
    if (update.state.status == PeerStatus::dead && known.is_running()) update.state.status = PeerStatus::suspect;
    return learn(update, at, known.status != PeerStatus::unknown || update.node == update.by);
}

KVILT_DECL void Membership::suspect(NodeId node, const MergeContext& at) {
    if (state(node).is_running()) learn({node, {state(node).incarnation, PeerStatus::suspect}, self_}, at);
}

KVILT_DECL void Membership::expire_suspicions(const MergeContext& at) {
    for (std::size_t n = 0; n < suspicions_.size();) {
        const NodeId node = suspicions_[n].node();
        if (at.now_us < suspicions_[n].end_us(options_, running_))
            ++n;
        else // removes the suspicion
            learn({node, {state(node).incarnation, PeerStatus::dead}, self_}, at);
    }
}

KVILT_DECL std::uint64_t Membership::next_suspicion_end_us() const noexcept {
    std::uint64_t next_us = std::numeric_limits<std::uint64_t>::max();
    for (const Suspicion& suspicion : suspicions_) next_us = std::min(next_us, suspicion.end_us(options_, running_));
    return next_us;
}

KVILT_DECL void Membership::extend_suspicions(std::uint64_t us, std::uint64_t now_us) noexcept {
    for (Suspicion& suspicion : suspicions_) suspicion.prolong(us, now_us);
}

KVILT_DECL PeerState& Membership::member(NodeId node) {
    if (node.number >= members_.size()) members_.resize(node.number + 1);
    return members_[node.number];
}

KVILT_DECL void Membership::set_state(NodeId node, const PeerState& state, GossipRandom& random) {
    PeerState& known = member(node);
    if (known.status == PeerStatus::unknown) order_.add(node, random);
    running_ = running_ - known.is_running() + state.is_running();
    known = state;
}

KVILT_DECL bool Membership::refute(const PeerState& claim) {
    PeerState& own = member(self_);
    if (claim <= own || claim.incarnation == incarnation_max) return false;
    own.incarnation = claim.incarnation + 1;
    announce_self();
    return claim.status != PeerStatus::alive;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
