// Sessions that end by themselves, on three nodes of which one may be down.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <thread>

using namespace kvilt;
using namespace std::chrono_literals;

using Sessions = assemble<partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::ExpiringLastWriteWins<>>;

int main() {
    Sessions sessions{{.partition = {.nodes = 3}}};
    sessions.put("ann", "token 1", {.expires_in = 30min}).value();
    sessions.put("bob", "token 2", {.expires_in = 100ms}).value();
    std::this_thread::sleep_for(100ms);

    sessions.cluster().stop(NodeId{2}).value();
    expect(sessions.get("ann").value() == "token 1", "a session is there for half an hour");
    expect(*sessions.ttl("ann").value() <= 30min, "but not longer");
    expect(!sessions.get("bob").value(), "the other one has ended");

    sessions.cluster().rebuild(NodeId{2}).value(); // it was only in memory
    const RepairReport report = sessions.cluster().repair().value();
    expect(report.purged_keys == 1, "a repair frees the space of what has ended");
}
