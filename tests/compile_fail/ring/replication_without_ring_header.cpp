// expect: kvilt: a replicated store needs an additional header: #include <kvilt/ring.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/kvilt.hpp>
using namespace kvilt;

using Kv = Store<memtable::Art<>, log::Mapped, table::None, partition::Ring<>, replication::Quorum<3, 2, 2>,
                 conflict::LastWriteWins<>>;

int main() {
    Kv kv = Kv::open("data", {.partition = {.nodes = 3}}).value();
    kv.put("key", "value").value();
    return kv.get("key", level::quorum).value() ? 0 : 1;
}
