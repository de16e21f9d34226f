// User profiles on a five-node ring, with three replicas per key and last-write-wins conflict resolution. Shows
// consistency levels, hinted handoff, sessions and repair.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/session.hpp>

#include "../expect.hpp"
#include <filesystem>

using namespace kvilt;

using Profiles = Store<memtable::Art<>, log::Written, table::Lsm<>, partition::Slots<>, replication::Quorum<3, 2, 2>,
                       conflict::LastWriteWins<>>;

int main() {
    std::filesystem::remove_all("profiles"); // left over from an earlier run
    Profiles::Options options;
    options.partition.nodes = {{.rack = "a", .site = "north"}, // set .directory to give a node its own disk
                               {.rack = "b", .site = "north"},
                               {.rack = "a", .site = "south"},
                               {.rack = "b", .site = "south"},
                               {.capacity = 2, .rack = "c", .site = "south"}};
    Profiles profiles = Profiles::open("profiles", options).value();

    const auto written = profiles.put("ann", "likes eggs").value();
    expect(written.replicas == 3, "the write reached three replicas");
    const auto replicas = profiles.cluster().owners("ann");
    profiles.cluster().stop(replicas[0]).value();
    expect(profiles.get("ann").value() == "likes eggs", "a quorum read succeeds with one replica down");
    profiles.put("ann", "likes milk").value();
    expect(profiles.get("ann", level::all).error() == Errc::unavailable, "a read that needs all replicas fails");

    profiles.cluster().start(replicas[0]).value(); // hinted handoff delivers the writes that the node missed
    expect(profiles.cluster().differences().value() == 0, "the restarted node has caught up");
    expect(profiles.get("ann", level::all).value() == "likes milk", "all replicas return the new value");

    Session ann(profiles);                           // tracks the versions that this client has seen
    ann.put("ann", "likes jam", level::one).value(); // returns once one replica has the write
    expect(ann.get("ann", level::one).value() == "likes jam", "a session reads its own writes at any level");

    profiles.erase("ann").value();
    expect(profiles.cluster().repair().value().purged_keys == 1, "repair purges a tombstone once every replica has it");
    expect(!profiles.get("ann").value(), "the erased value does not reappear");
}
