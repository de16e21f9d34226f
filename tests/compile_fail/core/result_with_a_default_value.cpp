// expect: kvilt: value_or() on this result replaces an error, not a missing value
#include <kvilt/core/result.hpp>

bool refused(const kvilt::Result<std::optional<int>>& stock) { return stock.value_or(0) == 0; }
