// A burst of connections uses up a server's file descriptors for a moment. Writes may fail meanwhile.
// Once the connections are closed, the store must accept writes again, as it does after a full disk.
#include <kvilt/database.hpp>

#include "small_disks.hpp"
#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>
#include <vector>

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    mount_small_disk(directory, 8'192); // in memory, only to make the syncs fast
    const rlimit limit{256, 256};
    expect(::setrlimit(RLIMIT_NOFILE, &limit) == 0, "a limit", "none");
    std::string stuck;
    for (const int restarts : {0, 1, 3})
        for (const int earlier_puts : {0, 3'000})
            for (const int spare : {0, 1}) {
                std::filesystem::remove_all(directory / "store");
                for (int run = 0; run < restarts; ++run) { // only the first run writes
                    auto db = expect(kvilt::Database::open(directory / "store"), "a store");
                    if (run == 0) expect(db.put("key", "value"), "a put");
                    expect(db.close(), "a close");
                }
                auto db = expect(kvilt::Database::open(directory / "store"), "a store");
                for (int n = 0; n < earlier_puts; ++n)
                    expect(db.put(std::to_string(n), std::string(1'000, 'x')), "a put");
                ::usleep(100'000);
                std::vector<int> connections;
                for (int one; (one = ::open("/dev/null", O_RDONLY)) >= 0;) connections.push_back(one);
                if (spare != 0) ::close(connections.back()), connections.pop_back();
                for (int n = 0, failed = 0; n < 6'000 && failed < 3; ++n)
                    failed += !db.put(std::to_string(n), std::string(1'000, 'y'), {.sync = n % 100 == 0});
                for (const int one : connections) ::close(one);
                if (const auto put = db.put("key", "value", {.sync = true}); !put)
                    stuck += "; " + std::to_string(restarts) + " restarts, " + std::to_string(earlier_puts) +
                             " puts, " + std::to_string(spare) + " free: " + put.error().message();
            }
    expect(stuck.empty(), "writes that succeed after the burst", "failures" + stuck);
}
