// Disk 2 of a mirror was unplugged for a while. After work on the machine it is back, but disk 0 is dead and the cable
// of disk 1 is loose. The operator rebuilds the dead disk, as health() says, and then fixes the cable. Disk 1 has the
// only copy of the synced writes, so the store must refuse the rebuild, use that disk, or leave it alone and report it.
#include <kvilt/ring/presets.hpp>

#include "case.hpp"
#include "openers.hpp"
#include <thread>

int main(int argc, char** argv) {
    namespace fs = std::filesystem;
    const auto directory = scratch(argc, argv);
    open_mirrored(directory).value().close().value();
    fs::rename(directory / "disk2", directory / "unplugged");
    {
        auto db = open_mirrored(directory).value();
        db.put("order", "paid", {.sync = true}).value();
        (void)db.close();
    }
    fs::rename(directory / "unplugged", directory / "disk2");
    fs::rename(directory / "disk1", directory / "unplugged");
    fs::remove_all(directory / "disk0");
    auto db = open_mirrored(directory);
    if (!db) return 0;
    auto disks = kvilt::cluster_of(*db).value();
    if (!disks.rebuild(kvilt::NodeId{0}).ok()) return 0;
    fs::rename(directory / "unplugged", directory / "disk1");
    for (int second = 0; !disks.health().empty(); ++second) {
        if (second == 30) return 0;
        std::this_thread::sleep_for(std::chrono::seconds(1));
    }
    expect(db->get("order").value() == "paid", "a synced write on an intact disk to be kept",
           "that disk rolled back, the write gone, and an empty health()");
}
