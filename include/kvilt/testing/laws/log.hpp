// Conformance tests for log policies. The tests for power loss are in testing/laws/log_crash.hpp.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/laws/log_harness.hpp>

namespace kvilt::inline KVILT_ABI::testing::laws {

/// @cond
// Returns options with segments so small that even a short run rotates, frees and recycles many of them.
template <LogPolicy L>
typename L::Options small_segments() {
    typename L::Options options;
    options.segment_bytes_min = 4_KiB;
    options.segment_bytes_max = 16_KiB;
    if constexpr (requires { options.spare_bytes_max; }) options.spare_bytes_max = 64_KiB;
    return options;
}

// One step of a random history: mostly appends, but also syncs, rotations, frees and preallocations. Returns false if
// the log returned an error.
template <class Harness>
bool step_log(Harness& harness, std::uint64_t draw) {
    switch (draw % 16) {
    case 0:
        return harness.sync();
    case 1:
        return harness.rotate();
    case 2:
    case 3:
        harness.free_oldest();
        return true;
    case 4:
        harness.prepare_ahead();
        return true;
    case 5:
        return harness.end_segment();
    case 6:
        harness.log().limit_spare_bytes(16_KiB);
        return harness.append();
    case 7:
        harness.remove_freed();
        return true;
    default:
        return harness.append();
    }
}
/// @endcond

/// Checks the log policy `L` with a random sequence of appends, syncs, rotations and reopens.
///
/// - Committed records can be read back in commit order, both immediately and after reopening, whether or not the log
///   was sealed.
/// - Freed segments never reappear, even when their files are recycled.
/// - Segment numbers only increase.
///
/// `directory` must exist in `environment` and be empty. See check_log_crashes() for behavior on power loss and I/O
/// errors.
///
/// @return An empty string on success; otherwise the violated law and the seed.
template <detail::CheckedLog L>
std::string check_log(const Environment& environment, const std::string& directory, std::uint64_t seed = 1) {
    const detail::LogContext context{.environment = environment, .directory = directory, .identity = mix(seed)};
    detail::LogHarness<L> harness(context, small_segments<L>(), seed);
    harness.like_engine = true;
    if (std::string violation = harness.recover(0, 0); !violation.empty()) return violation;
    detail::SegmentNumber highest = 0;
    for (std::uint64_t step = 0; step < 600; ++step) {
        const std::uint64_t draw = mix(seed, step);
        const detail::SegmentNumber before = harness.log().active();
        if (!step_log(harness, draw >> 8)) return harness.says("a call fails: " + harness.error->message());
        const detail::SegmentNumber active = harness.log().active();
        if (active != 0 && active != before && active <= highest) return harness.says("a segment number is used twice");
        highest = std::max(highest, active);
        if (harness.log().synced() > harness.log().end()) return harness.says("synced() is ahead of end()");
        if (draw % 8 == 0)
            if (std::string violation = harness.check_segments(); !violation.empty()) return violation;
        if (harness.durable && draw % 64 == 1) {
            const bool sealed = draw % 128 == 1;
            if (sealed && !harness.seal()) return harness.says("seal fails: " + harness.error->message());
            harness.close();
            const std::uint64_t least =
                sealed || harness.survives_process ? harness.model.committed : harness.model.synced;
            const std::uint64_t most = harness.model.committed;
            if (std::string violation = harness.recover(std::max(least, harness.model.first), most); !violation.empty())
                return violation;
            highest = harness.log().next_number() - 1; // recovery may reuse a segment number that no file ever had
            if (sealed && harness.scan.bytes_cut > 0) return harness.says("recovery truncated a sealed log");
            if (auto checked = harness.log().verify(); !checked.ok())
                return harness.says("verify fails: " + checked.error().message());
        }
    }
    return harness.check_segments();
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
