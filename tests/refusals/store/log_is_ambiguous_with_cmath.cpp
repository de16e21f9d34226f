// expect: is ambiguous
// Documented in docs/reference/errors.md: if a file uses the names of both kvilt and <cmath> without a prefix, it must
// write std::log.
#include <kvilt/log/none.hpp>

#include <cmath>

using namespace kvilt;

double refused(double x) { return log(x); }
