// Collects a ring's request latencies, errors and repair totals for metrics_of().
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/engine/monitor/call_sampler.hpp>

#include <array>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::ring {

enum class Repaired : std::uint8_t { hints, cells, bytes, nodes };

// Does nothing until enable() is called. Unlike an engine's calls, requests are slow enough to time every one.
// Thread-safe, and never waits.
class RingMonitor {
public:
    void enable() { counts_ = std::make_unique<Counts>(); } // before the ring starts

    // Pass the result of begin() to end().
    std::uint64_t begin() const noexcept { return counts_ == nullptr ? 0 : engine::steady_ns(); }
    template <class T>
    void end(StoreCall call, std::uint64_t begin_ns, const Result<T>& result) const noexcept {
        if (begin_ns != 0) [[unlikely]]
            record(call, begin_ns, result.ok() ? nullptr : &result.error());
    }

    void count(Repaired what, std::uint64_t more) const noexcept {
        if (counts_ != nullptr) counts_->repaired[static_cast<std::size_t>(what)].fetch_add(more);
    }

    // Sets the `calls` and `errors` of a Metrics or RingMetrics.
    template <class Metrics>
    void read_into(Metrics& metrics) const noexcept {
        for (std::size_t n = 0; n < metrics.calls.size(); ++n) metrics.calls[n] = counts_->calls[n].read();
        for (std::size_t n = 0; n < metrics.errors.size(); ++n) metrics.errors[n] = counts_->errors[n].load();
    }
    std::uint64_t read(Repaired what) const noexcept {
        return counts_->repaired[static_cast<std::size_t>(what)].load();
    }

private:
    using Count = std::atomic<std::uint64_t>;
    struct Counts {
        std::array<HistogramRecorder<threads::Many>, store_calls> calls{};
        std::array<Count, 256> errors{};
        std::array<Count, 4> repaired{};
    };

    [[KVILT_NOINLINE]] void record(StoreCall call, std::uint64_t begin_ns, const Error* error) const noexcept {
        counts_->calls[static_cast<std::size_t>(call)].record(engine::steady_ns() - begin_ns);
        if (error != nullptr) counts_->errors[static_cast<std::uint8_t>(error->code)].fetch_add(1);
    }

    std::unique_ptr<Counts> counts_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
