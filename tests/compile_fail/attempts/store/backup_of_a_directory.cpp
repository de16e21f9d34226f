// expect: a store is needed here
#include <kvilt/backup.hpp>
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt() { kvilt::Backups("b").add("data").value(); }
