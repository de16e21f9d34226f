// expect: kvilt: testing this result as a bool is ambiguous
#include <kvilt/core/result.hpp>

#include <optional>

using namespace kvilt;

bool refused(const Answer<std::optional<int>>& found) { return found == true; }
