// expect: kvilt: compression::Selectable needs a block cache
#include <kvilt/table/lsm.hpp>

using namespace kvilt;

table::Lsm<compression::Selectable, reads::Mapped> refused;
