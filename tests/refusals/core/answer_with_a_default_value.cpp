// expect: kvilt: value_or() of this result replaces an error
#include <kvilt/core/result.hpp>

bool refused(const kvilt::Answer<std::optional<int>>& stock) { return stock.value_or(0) == 0; }
