// The backup directory is copied to another disk by a program that does not keep hard links, such as Explorer, Finder,
// cp -r or rsync -a. One byte of the newest backup is damaged on the way. If verify() passes, restore() must work.
#include <kvilt/backup.hpp>
#include <kvilt/database.hpp>

#include "case.hpp"
#include <fstream>

namespace fs = std::filesystem;

int main(int argc, char** argv) {
    const fs::path root = scratch(argc, argv);
    auto db = expect(kvilt::Database::open(root / "db"), "a store");
    for (int n = 0; n < 5000; ++n) expect(db.put(std::to_string(n), std::string(100, 'v')), "a put");
    expect(db.compact(), "a compaction");
    for (const char* day : {"monday", "tuesday"}) {
        expect(db.put("day", day), "a put");
        expect(kvilt::Backups(root / "backups").add(db), "a backup");
    }
    fs::copy(root / "backups", root / "offsite", fs::copy_options::recursive);

    fs::path largest;
    for (const auto& entry : fs::directory_iterator(root / "offsite/000002"))
        if (largest.empty() || entry.file_size() > fs::file_size(largest)) largest = entry.path();
    {
        std::fstream file(largest, std::ios::in | std::ios::out | std::ios::binary);
        const auto middle = static_cast<std::streamoff>(fs::file_size(largest) / 2);
        const char flipped = static_cast<char>(~file.seekg(middle).get());
        file.seekp(middle).put(flipped);
    }

    kvilt::Backups offsite(root / "offsite");
    if (!offsite.verify().ok()) return 0;
    expect(offsite.restore(root / "restored"), "a backup that verify() has passed to be restorable");
}
