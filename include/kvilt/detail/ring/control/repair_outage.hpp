// Lets requests wait for a node that is down only because its files are being repaired.
// docs/decisions/0086-repair-a-damaged-node-beside-its-files.md
#pragma once

#include <kvilt/detail/ring/isolation/steady_time.hpp>

#include <atomic>
#include <thread>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A key that is damaged on another replica has no quorum during the repair. The timeout counts from the start of the
// repair, so that a few such keys cannot tie up all client threads throughout a long one. Thread-safe.
class RepairOutage {
public:
    // Marks a repair. Repairs must not run concurrently.
    class [[nodiscard]] Scope {
    public:
        Scope(RepairOutage& outage, std::uint64_t timeout_us) noexcept : outage_(outage) {
            outage_.deadline_us_.store(steady_us() + timeout_us);
        }
        Scope(const Scope&) = delete;
        Scope& operator=(const Scope&) = delete;
        ~Scope() { outage_.deadline_us_.store(0); }

    private:
        RepairOutage& outage_;
    };

    // Waits for the repair in progress, if any.
    [[KVILT_NOINLINE]] void wait() const {
        for (const std::uint64_t end_us = deadline_us_.load(); steady_us() < end_us && deadline_us_.load() == end_us;)
            std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }

private:
    std::atomic<std::uint64_t> deadline_us_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
