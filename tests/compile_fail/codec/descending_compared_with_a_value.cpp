// expect: deleted
#include <kvilt/codec/descending.hpp>

bool refused(kvilt::Descending<long> time) { return time < 7; }
