// expect: kvilt: this policy belongs in another slot: the second policy of a Store is the log
#include <kvilt/store.hpp>

using namespace kvilt;

using Refused = Store<memtable::Art<>, table::None>;
