// The store that a reading command is applied to.
#pragma once

#include <string>
#include <vector>

namespace tool {

struct Source {
    std::string directory{};
    std::vector<std::string> nodes{}; // directories of a ring's nodes that only its program knows, in any order
    bool allow_stale = false;         // read a ring even if acknowledged writes may be missing
};

} // namespace tool
