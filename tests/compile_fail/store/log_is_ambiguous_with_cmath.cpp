// expect: is ambiguous
// A file that uses unqualified names from both kvilt and <cmath> must write std::log. See docs/reference/errors.md.
#include <kvilt/log/none.hpp>

#include <cmath>

using namespace kvilt;

double refused(double x) { return log(x); }
