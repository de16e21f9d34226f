// A service is killed in the middle of a put, which has reached one disk of three. The cost of its restart must depend
// on the recent writes, not on the size of the store.
#include "three_disks.hpp"

using namespace three_disks;
using Notes = kvilt::Map<int, std::string>;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    in_child([&] {
        auto db = open_mirrored(directory).value();
        fill_archive(db, 96);
        db.compact().value();
        db.close().value();
    });
    in_child([&] {
        auto db = open_mirrored(directory).value();
        auto notes = Notes::open(db, "notes").value();
        notes.put(1, "kept").value();
        wait_until_quiet();
        hook = [](int, Call call, std::size_t) {
            static std::atomic<int> writes = 0;
            if (call == Call::write && ++writes == 2) std::_Exit(0);
            return 0;
        };
        (void)notes.put(2, "in flight");
        std::_Exit(0);
    });
    auto db = expect(open_mirrored(directory), "the mirror to open");
    const long long by_open = read_bytes.exchange(0); // includes the preallocated WALs
    auto notes = expect(Notes::open(db, "notes"), "the map to open");
    expect(notes.get(1).value() == "kept" && notes.put(3, "new").ok(), "a working store", "a failure");
    const long long before_service = read_bytes;
    wait_until_quiet();
    expect(by_open < (256 << 20) && read_bytes < (48 << 20), "a restart that leaves 96 MiB of old data alone",
           mib(by_open) + " read by open(), " + mib(before_service) + " before the first put returned, and " +
               mib(read_bytes - before_service) + " afterwards");
}
