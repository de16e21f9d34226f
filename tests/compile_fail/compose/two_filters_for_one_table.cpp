// expect: kvilt: table::Lsm was given two arguments of the same kind
#include <kvilt/table/filter_none.hpp>
#include <kvilt/table/lsm.hpp>

using namespace kvilt;

using Refused = table::Lsm<filter::Locator, filter::None>;
