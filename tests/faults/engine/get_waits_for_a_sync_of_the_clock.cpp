// A service keeps one token with a TTL in memory and only reads. Its disk is busy, so a sync takes a long time.
// Reads "usually wait for nothing", so they must go on while a sync hangs, and must not make one themselves.
#include <kvilt/database.hpp>

#include "case.hpp"
#include <atomic>
#include <sys/syscall.h>
#include <thread>
#include <unistd.h>

using namespace std::chrono_literals;
std::atomic<bool> is_busy;
std::atomic<long> reads, stalls;

// A sync lasts until ten more reads have finished, or for five seconds.
int slow_sync(int file) {
    const long before = reads;
    for (int waits = 0; is_busy && reads < before + 10; std::this_thread::sleep_for(10ms))
        if (++waits == 500 && ++stalls) break;
    return static_cast<int>(::syscall(SYS_fdatasync, file));
}
extern "C" int fdatasync(int file) { return slow_sync(file); }
extern "C" int fsync(int file) { return slow_sync(file); }

int main(int argc, char** argv) {
    auto db = expect(kvilt::Database::open(scratch(argc, argv)), "a store");
    expect(db.put("token", "k3x", {.expires_in = 1h}), "a put");
    expect(db.put("user/ann", "has no TTL"), "a put");
    is_busy = true;
    const auto end = std::chrono::steady_clock::now() + 25s;
    const auto repeat = [&](auto read) {
        return std::thread([&, read] {
            for (; stalls == 0 && std::chrono::steady_clock::now() < end; ++reads, std::this_thread::sleep_for(2ms))
                read();
            is_busy = false;
        });
    };
    auto getter = repeat([&] { expect(db.get("token"), "a get"); });
    auto scanner = repeat([&] { expect(db.cursor(kvilt::prefix("user/")).first(), "a scan"); });
    getter.join(), scanner.join();
    expect(stalls == 0, "gets and scans that continue during a slow sync",
           "both reading threads stopped for the whole sync");
}
