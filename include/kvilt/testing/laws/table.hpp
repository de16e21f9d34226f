// Conformance tests for table (SSTable) policies.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/testing/detail/laws/table_harness.hpp>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

// Runs one random step of a history and then checks the tables.
template <class Harness>
std::string table_step(Harness& harness, TestRandom& random) {
    std::string wrong;
    switch (random.below(12)) {
    case 0:
        harness.take_snapshot();
        break;
    case 1:
        harness.drop_snapshot();
        break;
    case 2:
        wrong = harness.open();
        break;
    case 3:
        if (random.one_in(3)) wrong = harness.compact(true);
        break;
    case 4:
    case 5:
    case 6:
    case 7:
        harness.write(1 + random.below(150), random.below(60));
        wrong = harness.flush();
        break;
    default:
        wrong = harness.compact(false);
    }
    if (wrong.empty() && random.one_in(2)) wrong = harness.check_ahead();
    if (wrong.empty()) wrong = harness.inspect();
    return wrong;
}

template <class Harness>
std::string table_end(Harness& harness, const std::string& link_directory) {
    harness.drop_snapshots();
    harness.skip_sequences();
    harness.write(50, 20);
    std::string wrong = harness.flush();
    if (wrong.empty()) wrong = harness.compact(true);
    if (wrong.empty()) wrong = harness.inspect_settled();
    if (wrong.empty()) wrong = harness.compare();
    if (wrong.empty()) wrong = harness.compare_linked(link_directory);
    if (wrong.empty()) wrong = harness.check_sizes();
    if (wrong.empty()) wrong = harness.check_damage();
    harness.erase_all();
    if (wrong.empty()) wrong = harness.flush();
    if (wrong.empty()) wrong = harness.compare();
    if (wrong.empty()) wrong = harness.compact(true);
    if (wrong.empty()) wrong = harness.inspect_settled();
    if (wrong.empty()) wrong = harness.inspect();
    return wrong;
}

} // namespace detail

/// Checks the table policy `T` with a random sequence of flushes, compactions, abandoned compactions and reopens.
///
/// Lookups and cursors must return the records that were written, with keys, stamps and values of many sizes, at every
/// snapshot, and must not disturb each other. A read of a damaged file must fail or be correct. No file may be leaked,
/// and data that no reader can see must eventually be removed. The check uses each of the TableExtensions that the
/// policy declares. It runs on one thread, so it cannot tell whether a reader is thread-safe.
///
/// @param context The environment and directory of the SSTables. The directory must be empty and otherwise unused.
/// @param options The configuration to test. Use small sizes to get many files and levels.
/// @param link_directory A second empty directory on the same file system, for testing hard links.
/// @param seed Seeds the random operations.
/// @param steps The number of random operations.
/// @return An empty string on success; otherwise the violated law and the seed.
template <kvilt::detail::CheckedTable T, ThreadsTag Threads = threads::One>
std::string check_table(const TableContext& context, const typename T::Options& options,
                        const std::string& link_directory, std::uint64_t seed, std::size_t steps = 100) {
    detail::TableHarness<T, Threads> harness(context, options, seed, 150);
    detail::TestRandom random(mix(seed));
    std::string wrong = harness.open();
    for (std::size_t step = 0; wrong.empty() && step < steps; ++step) {
        wrong = detail::table_step(harness, random);
        if (wrong.empty() && step % 4 == 3) wrong = harness.compare();
    }
    if (wrong.empty()) wrong = detail::table_end(harness, link_directory);
    if (wrong.empty()) return wrong;
    return std::string(T::name) + ": " + wrong + " (seed " + std::to_string(seed) + ")";
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
