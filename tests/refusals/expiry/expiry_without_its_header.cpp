// expect: kvilt: a store with values that expire needs one more header
#include <kvilt/conflict/expiring.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

assemble<conflict::Expiring> refused;
