// The membership protocol as a failure detector for coordinators.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/ring/gossip/failure_detector.hpp>
#include <kvilt/detail/ring/gossip/swim_protocol.hpp>

#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Each node sends a small, constant number of packets per interval, regardless of cluster size. Thread-safe under
// threads::Many; no call waits for the network.
template <ThreadsTag Threads = threads::One>
class Swim final : public FailureDetector {
public:
    Swim(NodeId self, const SwimOptions& options, std::uint64_t seed, std::uint64_t now_us)
        : protocol_(self, options, seed, now_us) {}

    Liveness liveness(NodeId node) const override {
        return use([&](const SwimProtocol& protocol) { return liveness_of(protocol.state(node).status); });
    }

    // Returns act(protocol), called under the mutex. Send any output packets only after the call has returned.
    template <class Act>
    decltype(auto) use(Act act) {
        const std::lock_guard lock(mutex_);
        return act(protocol_);
    }
    template <class Act>
    decltype(auto) use(Act act) const {
        const std::lock_guard lock(mutex_);
        return act(std::as_const(protocol_));
    }

private:
    SwimProtocol protocol_;
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable typename Threads::Mutex mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
