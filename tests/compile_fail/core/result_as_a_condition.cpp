// expect: kvilt: testing this result is ambiguous
#include <kvilt/core/result.hpp>

using namespace kvilt;

bool refused(const Result<bool>& contains) { return contains ? true : false; }
