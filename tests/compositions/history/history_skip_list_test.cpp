// Runs the random history on stores with skip lists and SSTables.
#include <kvilt/kvilt.hpp>

#include "history.hpp"

using namespace kvilt;

TEST_CASE("a skip list with unfiltered SSTables and a block cache matches std::map") {
    history::check<Store<memtable::SkipList<>, log::Mapped, table::Lsm<filter::None, reads::Cached>>>(
        {.memtable = {.bytes_max = 64_KiB, .entries_max = 40},
         .log = {.segment_bytes_min = 4_KiB},
         .table = {.file_bytes_max = 4_KiB, .level_bytes_base = 16_KiB}});
}
