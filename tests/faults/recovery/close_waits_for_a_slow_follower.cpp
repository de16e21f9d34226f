// The disk of a follower that is far behind turns slow. close() must leave its catch-up to the next run.
#include <kvilt/ring/presets.hpp>

#include "three_disks.hpp"

using namespace three_disks;

static std::atomic<std::size_t> slow_bytes = 0;
static constexpr std::size_t bytes_max = 4 << 20;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    auto db = open_mirrored(directory).value();
    kvilt::cluster_of(db).value().stop(kvilt::NodeId{2}).value();
    fill_archive(db, 20);
    db.close().value();
    db = open_mirrored(directory).value();
    hook = [](int disk, Call, std::size_t bytes) {
        if (disk == 2 && (slow_bytes += bytes) < bytes_max) sleep_ms(300);
        return 0;
    };
    (void)db.close();
    expect(slow_bytes < bytes_max, "close() to copy little", std::to_string(slow_bytes) + " bytes");
}
