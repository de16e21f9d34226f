// expect: kvilt: a database owns its store
#include <kvilt/database/handle.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

BasicDatabase<> refused(Store<>& store) { return BasicDatabase<>(store); }
