// expect: kvilt: salvage() cannot read the files of a custom table policy.
#include <kvilt/salvage.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/custom.hpp>

#include "../../unit/table/archetype.hpp"

using namespace table_archetype;

auto report = kvilt::salvage<assemble<Archetype<>>>("from", "to");
