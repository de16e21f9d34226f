// A disk of a mirror is not mounted after a reboot. A rebuild must not fill the file system that holds its mount point.
// minio/minio#5936
#include <kvilt/ring/presets.hpp>

#include "openers.hpp"
#include "small_disks.hpp"

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv), disk = directory / "disk1";
    mount_small_disk(disk, 64);
    open_mirrored(directory).value().put("key", "value").value();
    ::umount2(disk.c_str(), MNT_DETACH);
    for (int run = 0; run < 2; ++run) {
        auto db = open_mirrored(directory).value();
        auto disks = kvilt::cluster_of(db).value();
        expect(!disks.rebuild(kvilt::NodeId{1}).ok(), "a refusal", "a node on the parent file system");
        if (run == 0) continue;
        mount_small_disk(disk, 64);
        disks.rebuild(kvilt::NodeId{1}).value();
        ::umount2(disk.c_str(), MNT_DETACH);
        expect(!disks.rebuild(kvilt::NodeId{1}).ok(), "a refusal for a running node", "a rebuild");
        disks.replace(kvilt::NodeId{1}, {.directory = (directory / "other").string()}).value();
        disks.rebuild(kvilt::NodeId{1}).value();
        expect(db.get("key").value() == "value", "the data to be kept", "a lost key");
    }
}
