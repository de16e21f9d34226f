// Checks whether reads of one key are regular: no read misses a write that was acknowledged before the read began. This
// is the promise of strict quorums without write-back. docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/write_history.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// An answered read must return a write that began before the read ended, and no write acknowledged before the read
// began may be newer than the one it returns. If both writes have versions, the greater version is newer, as in a
// quorum that returns the greatest version; otherwise a write is newer if it began after the other ended. So with one
// writer a read returns the last completed write or a concurrent one: Lamport, "On interprocess communication" (1986).
// With many writers and no versions this is condition MWR1 of Shao, Welch, Pierce and Lee, "Multiwriter consistency
// conditions for shared memory registers" (2011): for each single read there is an order of all writes, consistent with
// time, in which the read directly follows the write that it returns.
//
// In one respect this is stricter than linearizability: a value whose version is less than that of an acknowledged
// write must not be read, even while its own write is in flight. Otherwise it is weaker: two reads may see two writes
// in different orders, and while a write is in flight a later read may return an older value than an earlier read.
// Returns the first violation, or an empty string. Each value must be written only once. Cost: reads times writes.
KVILT_DECL std::string check_regular(const Operations& operations);

// Checks that versions order the writes as time does: no two writes have the same version, and a write that begins
// after another was acknowledged has a greater one. Otherwise the last writer may lose, even if reads are regular by
// versions. Returns a sentence or an empty string. Each value must be written only once. Cost: n log n.
KVILT_DECL std::string check_versions(const Operations& operations);

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/checkers/regular_register.ipp>
#endif
