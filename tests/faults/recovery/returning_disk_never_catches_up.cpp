// A disk of a mirror was unplugged for a moment, and comes back while the service keeps writing: one byte for every 12
// that the disks deliver. The disk must catch up, so that the mirror survives the next failure.
#include "three_disks.hpp"

using namespace three_disks;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    constexpr long long archive_mib = 96;
    {
        auto db = open_mirrored(directory).value();
        fill_archive(db, archive_mib);
        db.close().value();
    }
    std::filesystem::rename(directory / "disk2", directory / "unplugged");
    auto db = expect(open_mirrored(directory), "a mirror with two disks");
    auto pages = kvilt::Map<int, std::string>::open(db, "pages").value();
    for (int key = 0; key < 300; ++key) pages.put(key, "x").value();
    wait_until_quiet();

    static std::atomic<long long> put_bytes = 0;
    read_bytes = 0;
    hook = [](int, Call call, std::size_t) { // keeps the ratio on any machine
        if (call == Call::read && read_bytes > 12 * put_bytes + (4 << 20)) sleep_ms(1);
        return 0;
    };
    std::filesystem::rename(directory / "unplugged", directory / "disk2");
    for (int idle_ms = 0, key = 0; idle_ms < 5000;) {
        expect(read_bytes < (18 * archive_mib << 20), "a disk that missed 300 puts to catch up with a store of 96 MiB",
               "no end after reading " + mib(read_bytes));
        if (12 * put_bytes >= read_bytes) {
            sleep_ms(2), idle_ms += 2;
            continue;
        }
        (void)pages.put(key++ % 16, std::string(65'536, 'p'));
        put_bytes += 65'536, idle_ms = 0;
    }
    hook = [](int disk, Call, std::size_t) { return disk == 0 ? EIO : 0; };
    for (int attempt = 0; !pages.put(0, "last", {.sync = true}).ok(); ++attempt, sleep_ms(1000))
        expect(attempt < 5, "the mirror to survive the next failure", "failing puts");
    std::_Exit(0);
}
