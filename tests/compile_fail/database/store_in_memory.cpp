// expect: kvilt: this database needs a write-ahead log
#include <kvilt/database/handle.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

Database refused(Store<>& store) { return std::move(store); }
