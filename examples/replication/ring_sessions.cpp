// Web sessions with a TTL, replicated on three nodes so that they stay available while one node is down.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include "../expect.hpp"
#include <thread>

using namespace kvilt;
using namespace std::chrono_literals;

using Sessions = assemble<partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

int main() {
    Sessions sessions{{.partition = {.nodes = 3}}};
    sessions.put("ann", "token 1", {.expires_in = 30min}).value();
    sessions.put("bob", "token 2", {.expires_in = 100ms}).value();
    std::this_thread::sleep_for(100ms);

    sessions.cluster().stop(NodeId{2}).value();
    expect(sessions.get("ann").value() == "token 1", "a live session is readable with one node down");
    expect(*sessions.ttl("ann").value() <= 30min, "its TTL is at most 30 minutes");
    expect(!sessions.get("bob").value(), "the short session has expired");

    sessions.cluster().rebuild(NodeId{2}).value(); // an in-memory node loses its data when it stops
    const RepairReport report = sessions.cluster().repair().value();
    expect(report.purged_keys == 1, "repair purges the expired session");
}
