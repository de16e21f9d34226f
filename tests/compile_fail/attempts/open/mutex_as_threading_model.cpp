// expect: the argument of a memtable is kvilt::threads::One
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { auto s = kvilt::Store<kvilt::memtable::Art<std::mutex>>::open().value(); }
