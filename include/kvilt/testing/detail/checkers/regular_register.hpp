// Checks regular register semantics, which strict quorums provide even without read write-back. See
// docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/write_history.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// Checks that a key behaves as a regular register: no read misses a write that was acknowledged before the read
/// started.
///
/// A successful read must return the value of a write that started before the read ended. That write must not be older
/// than any write that was acknowledged before the read started. If two writes both have versions, the higher version
/// is newer, as in a quorum read. Otherwise a write is newer if it started after the other ended.
///
/// With a single writer, a read therefore returns either the last completed write or a concurrent one (Lamport, "On
/// interprocess communication", 1986). With multiple writers and no versions, this is condition MWR1 of Shao, Welch,
/// Pierce and Lee, "Multiwriter consistency conditions for shared memory registers" (2011): for each read, there is an
/// order of all writes, consistent with real time, in which the read directly follows the write that it returns.
///
/// The check is weaker than linearizability. Two reads may see two writes in different orders, and while a write is in
/// flight, a later read may return an older value than an earlier one. It is stricter in one respect: a read must not
/// return a value with a lower version than an acknowledged write, even if that value's write is still in flight.
///
/// Each value must be written only once. The cost is proportional to the number of reads times the number of writes.
///
/// @return A description of the first violation, or an empty string.
KVILT_DECL std::string check_regular(const Operations& operations);

/// Checks that versions agree with real time: they are unique, and a write that starts after another was acknowledged
/// has a higher version.
///
/// Without this property, the last writer can lose even though check_regular() passes. Each value must be written only
/// once. Runs in O(n log n) time.
///
/// @return A description of the violation, or an empty string.
KVILT_DECL std::string check_versions(const Operations& operations);

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/regular_register.ipp>
#endif
