// flags: -DKVILT_WITH_LZ4 -llz4
// A logger appends a few readings to a compressed Database and flushes, as a checkpoint does, once a minute for five
// days. It holds a few megabytes, so it must keep working and must start again under the usual limit of 1,024 open
// files.
#include <kvilt/database.hpp>

#include "small_disks.hpp"
#include <sys/resource.h>

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    mount_small_disk(directory, 8'192); // in memory, only to make the syncs fast
    const rlimit limit{1'024, 1'024};
    expect(::setrlimit(RLIMIT_NOFILE, &limit) == 0, "a limit", "none");
    const kvilt::DatabaseOptions options{.compression = kvilt::compression::Kind::lz4};
    std::string trouble;
    {
        auto db = expect(kvilt::Database::open(directory / "store", options), "a store");
        for (int minute = 0; minute < 7'200 && trouble.empty(); ++minute) {
            kvilt::Result<void> done;
            for (int n = 0; n < 60 && done; ++n)
                done = db.put(std::to_string(1'000'000 + 60 * minute + n), "21.5 degrees");
            if (done) done = db.flush();
            if (!done)
                trouble = "in minute " + std::to_string(minute) + ", with " + std::to_string(db.stats().sstables) +
                          " SSTables of " + std::to_string(db.stats().sstable_bytes) +
                          " bytes in all: " + done.error().message();
        }
    }
    auto db = expect(kvilt::Database::open(directory / "store", options), "a restart after: " + trouble);
    if (trouble.empty()) return 0;
    int minutes = 0;
    while (minutes < 100 && db.put(std::to_string(2'000'000 + minutes), "21.5 degrees") && db.flush()) ++minutes;
    const bool compacts = db.compact().ok();
    expect(false, "five days without an error",
           trouble + "; after a restart, " + std::to_string(minutes) + " of 100 flushes work, and compact() " +
               (compacts ? "leaves " + std::to_string(db.stats().sstables) + " SSTables" : "fails"));
}
