// The failure detector of a simulated node. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/ring/protocol/failure_detector.hpp>
#include <kvilt/testing/sim/network.hpp>
#include <kvilt/testing/sim/random.hpp>

/// @cond
namespace kvilt::sim {

// By default, the detector is perfect: exactly the nodes that are down are dead. After use(), it defers to another
// detector. While marked as mistaken, it answers at random. Not thread-safe.
class SimulatedFailureDetector final : public cluster::FailureDetector {
public:
    SimulatedFailureDetector(const Network& links, std::uint64_t seed) : links_(links), random_(seed) {}

    // `other` must stay alive until stop_faults() is called.
    void use(const cluster::FailureDetector& other) noexcept { other_ = &other; }
    void set_mistaken(bool mistaken) noexcept { mistaken_ = mistaken; }
    // Makes the detector perfect again.
    void stop_faults() noexcept {
        mistaken_ = false;
        other_ = nullptr;
    }

    Liveness liveness(NodeId node) const override {
        if (other_ != nullptr && !mistaken_) return other_->liveness(node);
        const bool is_dead = mistaken_ ? random_.below(2) == 0 : links_.down(node);
        return is_dead ? Liveness::dead : Liveness::alive;
    }

private:
    const Network& links_;
    mutable DeterministicRandom random_;
    const cluster::FailureDetector* other_ = nullptr;
    bool mistaken_ = false;
};

} // namespace kvilt::sim
/// @endcond
