// Tells a simulated node which other nodes it suspects to be down.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/ring/protocol/phi_accrual.hpp>
#include <kvilt/testing/sim/network.hpp>
#include <kvilt/testing/sim/random.hpp>

#include <optional>

namespace kvilt::sim {

// It normally suspects exactly the nodes that are down. After use_heartbeats() it suspects the nodes whose heartbeats
// are overdue, after use() those that another detector suspects. While it is mistaken it answers at random. For one
// thread.
class SimulatedFailureDetector final : public cluster::FailureDetector {
public:
    SimulatedFailureDetector(const Network& links, std::uint64_t seed) : links_(links), random_(seed) {}

    void use_heartbeats(std::size_t nodes, const Clock& clock, const cluster::PhiOptions& options) {
        phi_.emplace(nodes, clock, options);
    }
    void heard(NodeId from) {
        if (phi_) phi_->heard(from);
    }
    // `other` must outlive the faults.
    void use(const cluster::FailureDetector& other) noexcept { other_ = &other; }
    void set_mistaken(bool mistaken) noexcept { mistaken_ = mistaken; }
    // From now on it suspects exactly the nodes that are down.
    void stop_faults() noexcept {
        mistaken_ = false;
        phi_.reset();
        other_ = nullptr;
    }

    bool suspects(NodeId node) const override {
        if (mistaken_) return random_.below(2) == 0;
        if (other_ != nullptr) return other_->suspects(node);
        return phi_ ? phi_->suspects(node) : links_.down(node);
    }

private:
    const Network& links_;
    mutable DeterministicRandom random_;
    std::optional<cluster::PhiAccrual<>> phi_{};
    const cluster::FailureDetector* other_ = nullptr;
    bool mistaken_ = false;
};

} // namespace kvilt::sim
