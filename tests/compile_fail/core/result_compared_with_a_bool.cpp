// expect: kvilt: testing this result is ambiguous
#include <kvilt/core/result.hpp>

#include <optional>

using namespace kvilt;

bool refused(const Result<std::optional<int>>& found) { return found == true; }
