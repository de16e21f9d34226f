// expect: kvilt: a bulk load cannot write the files of a custom table policy.
#include <kvilt/bulk_load.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/custom.hpp>

#include "../../unit/table/archetype.hpp"

using namespace table_archetype;

void load(assemble<Archetype<>>& store) { BulkLoad refused(store); }
