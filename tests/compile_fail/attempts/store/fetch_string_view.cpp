// expect: does not own its bytes
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../types.hpp"

void attempt(kvilt::presets::Dynamo& r) { auto f = r.fetch<std::string_view>("k").value(); }
