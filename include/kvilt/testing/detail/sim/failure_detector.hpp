// The failure detector of a simulated node. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/ring/gossip/failure_detector.hpp>
#include <kvilt/testing/detail/sim/network.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <functional>
#include <iterator>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// By default, the detector is perfect: exactly the nodes that are down are dead, and those for which `is_suspect`
// returns true are suspect. After use(), it defers to another detector. While marked as mistaken, it answers at random.
// Not thread-safe.
class SimulatedFailureDetector final : public ring::FailureDetector {
public:
    SimulatedFailureDetector(const Network& links, std::function<bool(NodeId)> is_suspect,
                             std::function<bool(NodeId)> is_full, std::uint64_t seed)
        : links_(links), is_suspect_(std::move(is_suspect)), is_full_(std::move(is_full)), random_(seed) {}

    // `other` must stay alive until stop_faults() is called.
    void use(const ring::FailureDetector& other) noexcept { other_ = &other; }
    void set_mistaken(bool mistaken) noexcept { mistaken_ = mistaken; }
    // Makes the detector perfect again.
    void stop_faults() noexcept {
        mistaken_ = false;
        other_ = nullptr;
    }

    Liveness liveness(NodeId node) const override {
        constexpr Liveness answers[] = {Liveness::alive, Liveness::suspect, Liveness::dead};
        if (mistaken_) return answers[random_.below(std::size(answers))];
        if (other_ != nullptr) return other_->liveness(node);
        if (links_.down(node)) return Liveness::dead;
        return is_suspect_(node) ? Liveness::suspect : Liveness::alive;
    }
    bool may_be_full(NodeId node) const override { return is_full_(node); }

private:
    const Network& links_;
    std::function<bool(NodeId)> is_suspect_, is_full_;
    mutable DeterministicRandom random_;
    const ring::FailureDetector* other_ = nullptr;
    bool mistaken_ = false;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
