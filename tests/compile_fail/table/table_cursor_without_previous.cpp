// expect: kvilt: a table policy's Cursor needs `Result<void> previous()`.
#include <kvilt/store.hpp>
#include <kvilt/table/custom.hpp>

#include "../../unit/table/archetype.hpp"

using namespace table_archetype;

using Refused = Store<memtable::Art<>, kvilt::log::None, Archetype<Without::previous>>;
