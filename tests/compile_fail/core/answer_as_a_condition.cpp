// expect: kvilt: testing this result as a bool is ambiguous
#include <kvilt/core/result.hpp>

using namespace kvilt;

bool refused(const Answer<bool>& contains) { return contains ? true : false; }
