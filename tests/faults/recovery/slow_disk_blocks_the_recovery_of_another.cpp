// One disk of a mirror is failing, and takes half a second to sync. Another rejects writes for a moment, and is lost
// later. Both times it has to recover, because the slow disk cannot be avoided or replaced without it.
#include <kvilt/ring/presets.hpp>

#include "three_disks.hpp"

using namespace three_disks;
using Kind = kvilt::HealthProblem::Kind;

static std::atomic<bool> is_out = false;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    auto db = open_mirrored(directory).value();
    auto disks = kvilt::cluster_of(db).value();
    const auto wait_for = [&](Kind kind, bool is_reported) {
        for (int tick = 0; tick < 150; ++tick, sleep_ms(200)) {
            (void)db.put("key", "value", {.sync = tick % 5 == 0});
            if ((std::ranges::count(disks.health(), kind, &kvilt::HealthProblem::kind) != 0) == is_reported)
                return true;
        }
        return false;
    };
    hook = [](int disk, Call call, std::size_t) {
        if (disk == 2 && call == Call::sync) sleep_ms(500);
        return disk == 0 && is_out ? EIO : 0;
    };
    wait_for(Kind::node_slow, true);
    is_out = true;
    wait_for(Kind::node_read_only, true);
    is_out = false;
    expect(wait_for(Kind::node_read_only, false), "a disk that works again to take writes", "a read-only node");

    (void)disks.stop(kvilt::NodeId{0});
    std::filesystem::remove_all(directory / "disk0");
    disks.rebuild(kvilt::NodeId{0}).value();
    disks.replace(kvilt::NodeId{2}, {.directory = (directory / "disk3").string()}).value();
    expect(db.get("key").value() == "value", "the data to be kept", "a lost key");
}
