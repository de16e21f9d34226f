// expect: on_disk
// A store in memory has no directory, so only open() without a directory exists.
#include <kvilt/store.hpp>

using namespace kvilt;

auto refused() { return Store<>::open("directory"); }
