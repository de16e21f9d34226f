// A store-and-forward queue has filled its disk during a network outage. Now the sender erases each message that it has
// delivered, while the producer keeps trying to add one. Recovery must not cost much more than filling did.
#include <kvilt/database.hpp>

#include "small_disks.hpp"
#include <fstream>

double bytes_written() {
    std::ifstream io("/proc/self/io");
    std::string name;
    for (double count; io >> name >> count;)
        if (name == "wchar:") return count;
    return 0;
}

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    mount_small_disk(directory, std::getenv("DISK_MIB") ? std::atoi(std::getenv("DISK_MIB")) : 128);
    auto db = expect(kvilt::Database::open(directory / "store"), "a store");
    const std::string message(200, 'm');
    const auto key = [](long n) { return std::to_string(100'000'000 + n); };
    long head = 0, tail = 0, accepted = 0;
    while (db.put(key(tail), message)) ++tail;

    const double start = std::clock(), per_put = start / tail, written = bytes_written();
    while (head < 5'000 && std::clock() - start < 5.0 * CLOCKS_PER_SEC) {
        expect(db.erase(key(head++)), "an erase on a full disk");
        if (db.put(key(tail), message)) ++tail, ++accepted;
    }
    const double per_message = (std::clock() - start) / head;
    expect(per_message < 100 * per_put, "an erase and a put for the processor time of at most 100 earlier puts",
           std::to_string(long(per_message / per_put)) + " times: " + std::to_string(long(per_message)) + " us and " +
               std::to_string(long((bytes_written() - written) / head)) + " written bytes for each of " +
               std::to_string(head) + " messages, with " + std::to_string(accepted) + " puts accepted");
}
