// expect: kvilt: as a condition, this result could mean either
#include <kvilt/core/result.hpp>

using namespace kvilt;

bool refused(const Answer<bool>& contains) { return contains ? true : false; }
