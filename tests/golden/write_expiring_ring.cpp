// Wrote v14/expiring_ring/ into the working directory, when compiled with the headers of kvilt 0.14.0. It is not part
// of the build. tests/unit/ring/ttl_formats_test.cpp reads the ring.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

using namespace kvilt;

using Ring = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Slots<>,
                   replication::Quorum<3, 2, 2>, conflict::ExpiringLastWriteWins<>>;

int main() {
    const WallTime year_2100(4'102'444'800s);
    auto ring = Ring::open("expiring_ring", {.log = {.segment_bytes_min = 4096}, .partition = {.nodes = 3}}).value();
    ring.put("stays", "value").value();
    ring.put("flushed", "value", {.expires_at = year_2100}).value();
    ring.flush().value();
    ring.put("logged", "value", {.expires_at = year_2100}).value();
    ring.put("expired", "value", {.expires_in = 0s}).value();
    ring.close().value();
}
