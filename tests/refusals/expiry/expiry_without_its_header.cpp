// expect: kvilt: a store with TTLs needs an additional header
#include <kvilt/conflict/expiring.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

assemble<conflict::Expiring> refused;
