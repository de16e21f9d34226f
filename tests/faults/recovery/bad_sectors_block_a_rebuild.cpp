// One disk of a mirror is lost, and each of the others turns out to have an unreadable sector. Every key still has a
// copy, so rebuild() must need no consent to data loss.
#include <kvilt/ring/presets.hpp>

#include "case.hpp"
#include "openers.hpp"
#include <fstream>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

constexpr std::string_view bad_sector = "BAD SECTOR";

extern "C" ssize_t pread(int file, void* to, size_t bytes, off_t at) {
    const ssize_t got = ::syscall(SYS_pread64, file, to, bytes, at);
    if (got <= 0 || !std::string_view(static_cast<char*>(to), static_cast<size_t>(got)).contains(bad_sector))
        return got;
    return errno = EIO, -1;
}
extern "C" ssize_t preadv2(int, const iovec*, int, off_t, int) { return errno = EAGAIN, -1; }

int main(int argc, char** argv) {
    namespace fs = std::filesystem;
    const auto directory = scratch(argc, argv);
    const std::string value(1000, 'v');
    auto db = open_mirrored(directory).value();
    for (int key = 0; key < 1000; ++key) db.put(std::to_string(key), value).value();
    db.compact().value();
    db.close().value();
    fs::remove_all(directory / "disk0");
    for (const int disk : {1, 2})
        for (const auto& file : fs::recursive_directory_iterator(directory / ("disk" + std::to_string(disk))))
            if (file.path().filename().string().starts_with("table-") && file.file_size() > 1'000'000)
                std::fstream(file.path()).seekp(disk * 350'000) << bad_sector;

    db = open_mirrored(directory).value();
    expect(!db.verify().ok(), "the damage to be found", "no error");
    kvilt::cluster_of(db).value().rebuild(kvilt::NodeId{0}).value();
    for (int key = 0; key < 1000; ++key) expect(db.get(std::to_string(key)).value() == value, "every key", "a loss");
}
