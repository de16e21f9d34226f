// The three disks of a mirror have the same size and the same data, so they fill up together. As on one disk, the
// service must still be able to read, and to get out of trouble by erasing data.
#include "small_disks.hpp"
#include "three_disks.hpp"

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    for (const char* disk : {"disk0", "disk1", "disk2"}) mount_small_disk(directory / disk, 64);
    auto db = expect(open_mirrored(directory), "a mirror");
    auto logs = kvilt::Map<int, std::string>::open(db, "logs").value();
    int stored = 0;
    while (logs.put(stored, std::string(4000, 'x')).ok()) ++stored;
    for (int attempt = 0; attempt < 3; ++attempt) (void)logs.put(stored, std::string(4000, 'x'));

    const auto soon = [&](const std::string& what, auto call) {
        for (int attempt = 0;; ++attempt, three_disks::sleep_ms(1000)) {
            const auto done = call();
            if (done.ok()) return;
            expect(attempt < 10, what + " after " + std::to_string(stored) + " puts have filled the disks",
                   done.error().message());
        }
    };
    soon("a get to work", [&] { return logs.get(0); });
    soon("clear() to work", [&] { return logs.clear(); });
    for (int key = 0; key < stored / 2; ++key)
        soon("room for new data", [&] { return logs.put(-key, std::string(4000, 'y')); });
}
