// expect: kvilt: a store with values that expire needs one more header
#include <kvilt/kvilt.hpp>

using namespace kvilt;

assemble<conflict::Expiring> refused;
