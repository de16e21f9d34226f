// Backups go to the root of a newly formatted disk, or to an empty folder that Finder or Explorer has shown. A restore
// treats such a directory as empty, and so should the first backup.
#include <kvilt/backup.hpp>
#include <kvilt/database.hpp>

#include "case.hpp"
#include <fstream>

int main(int argc, char** argv) {
    const auto root = scratch(argc, argv);
    auto db = expect(kvilt::Database::open(root / "db"), "a store");
    expect(db.put("key", "value"), "a put");
    std::filesystem::create_directories(root / "ext4/lost+found");
    std::filesystem::create_directories(root / "ntfs/System Volume Information");
    std::filesystem::create_directories(root / "finder");
    std::ofstream(root / "finder/.DS_Store") << "view settings";
    std::string refused;
    for (const std::string disk : {"ext4", "ntfs", "finder"})
        if (!kvilt::Backups(root / disk).add(db).ok()) refused += ' ' + disk;
    expect(refused.empty(), "a first backup on each disk", "refusals for" + refused);
}
