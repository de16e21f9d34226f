// expect: kvilt: testing this result is ambiguous
#include <kvilt/ring/presets.hpp>

using Differences = decltype(std::declval<kvilt::presets::Cassandra&>().cluster().differences());

bool refused(const Differences& differences) { return !differences; }
