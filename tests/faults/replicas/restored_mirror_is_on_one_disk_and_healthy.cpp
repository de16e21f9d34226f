// An operator restores a mirror's backup, and starts the service with three new disks at the usual paths. The store
// must use those disks, refuse to open, or at least report in health() that it is not mirrored.
#include <kvilt/backup.hpp>
#include <kvilt/ring/presets.hpp>

#include "case.hpp"
#include "openers.hpp"
#include <thread>

int main(int argc, char** argv) {
    namespace fs = std::filesystem;
    const auto directory = scratch(argc, argv);
    kvilt::Backups backups(directory / "backups");
    {
        auto db = open_mirrored(directory).value();
        db.put("old", "1").value();
        backups.add(db).value();
        db.close().value();
    }
    fs::remove_all(directory / "ring");
    for (const char* disk : {"disk0", "disk1", "disk2"})
        fs::remove_all(directory / disk), fs::create_directory(directory / disk);
    backups.restore(directory / "ring").value();
    {
        auto db = open_mirrored(directory);
        if (!db) return 0;
        db->put("new", "1", {.sync = true}).value();
        for (int second = 0; !kvilt::cluster_of(*db).value().health().empty(); ++second) {
            if (second == 30) return 0;
            std::this_thread::sleep_for(std::chrono::seconds(1));
        }
        db->close().value();
    }
    fs::remove_all(directory / "ring"); // one disk is lost
    auto db = expect(open_mirrored(directory), "a mirror with an empty health() to survive the loss of one disk");
    expect(db.get("old").value().has_value() && db.get("new").value().has_value(),
           "a mirror with an empty health() to survive the loss of one disk", "a store without its keys, and no error");
}
