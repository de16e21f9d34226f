// expect: kvilt: as a condition, this result could mean either
#include <kvilt/core/result.hpp>

#include <optional>

using namespace kvilt;

bool refused(const Answer<std::optional<int>>& found) { return found == true; }
