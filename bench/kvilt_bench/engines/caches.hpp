// The engines that evict entries to stay within cache_bytes().
#pragma once

#include "../keys.hpp"
#include "all.hpp"

namespace bench {

// The number of entries that a reference cache holds. Each is charged what kvilt needs at best: its key and value, 28
// bytes of record header and padding, and 22 bytes for a hash index. List pointers and ghost entries are free, and
// there is no fragmentation.
inline std::size_t reference_cache_capacity(std::size_t budget, std::size_t value_bytes) {
    return std::max<std::size_t>(budget / (key_bytes + value_bytes + 28 + 22), 1);
}

std::vector<Candidate> kvilt_cache_candidates();
std::vector<Candidate> reference_cache_candidates();

} // namespace bench
