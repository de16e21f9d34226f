// A running hash of a simulation's events, which is identical on every compiler and machine. See
// docs/design/testing.md.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <initializer_list>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// To check that a simulation is deterministic, run a seed twice and compare the hashes.
class EventHash {
public:
    // The caller chooses the numbering of `kind`.
    void add(std::uint64_t time_us, std::uint64_t kind, std::initializer_list<std::uint64_t> numbers = {},
             Bytes bytes = {}) noexcept {
        mix_in(time_us);
        mix_in(kind);
        mix_in(numbers.size());
        for (const std::uint64_t number : numbers) mix_in(number);
        mix_in(checksum64(bytes, bytes.size()));
        ++events_;
    }

    std::uint64_t value() const noexcept { return value_; }
    std::uint64_t events() const noexcept { return events_; }

private:
    void mix_in(std::uint64_t number) noexcept { value_ = mix(value_, mix(number)); }

    std::uint64_t value_ = 0;
    std::uint64_t events_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
