// User profiles on five nodes, with three replicas of each. The later of two writes wins. The ring goes on while a node
// is down.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/session.hpp>

#include "../expect.hpp"
#include <filesystem>

using namespace kvilt;

using Profiles = Store<memtable::Art<>, log::Mapped, table::Lsm<>, partition::Slots<>, replication::Quorum<3, 2, 2>,
                       conflict::LastWriteWins<>>;

int main() {
    std::filesystem::remove_all("profiles"); // left over from an earlier run
    Profiles::Options options;
    options.partition.nodes = {{.rack = "a", .site = "north"}, // a node's .directory may be on a disk of its own
                               {.rack = "b", .site = "north"},
                               {.rack = "a", .site = "south"},
                               {.rack = "b", .site = "south"},
                               {.capacity = 2, .rack = "c", .site = "south"}};
    Profiles profiles = Profiles::open("profiles", options).value();

    const auto written = profiles.put("ann", "likes eggs").value();
    expect(written.replicas == 3, "the write is on three nodes");
    const auto replicas = profiles.cluster().owners("ann");
    profiles.cluster().stop(replicas[0]).value();
    expect(profiles.get("ann").value() == "likes eggs", "a read succeeds while one of them is down");
    profiles.put("ann", "likes milk").value();
    expect(profiles.get("ann", level::all).error() == Errc::unavailable, "a read that needs all replicas is refused");

    profiles.cluster().start(replicas[0]).value(); // the other nodes deliver the writes that it missed
    expect(profiles.cluster().differences().value() == 0, "a node that comes back gets the writes that it missed");
    expect(profiles.get("ann", level::all).value() == "likes milk", "and all replicas return the same value");

    Session ann(profiles);                           // remembers what ann has seen
    ann.put("ann", "likes jam", level::one).value(); // returns when one replica has it
    expect(ann.get("ann", level::one).value() == "likes jam", "in a session, ann sees her own writes at any level");

    profiles.erase("ann").value();
    expect(profiles.cluster().repair().value().purged_keys == 1,
           "a repair drops a tombstone as soon as every replica has it");
    expect(!profiles.get("ann").value(), "and the erased value does not come back");
}
