#include <kvilt/testing/laws/file_system.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../from_environment.hpp"

using namespace kvilt;
using namespace kvilt::testing;

namespace {

struct WindowsDisk {
    WindowsDisk() {
        files.create_directory("db").value();
        file = files.open("db/a", OpenMode::create).value();
        file->reserve(12'288).value();
        files.sync_directory("db").value();
    }
    static bool is_busy(const Result<void>& result) { return !result && result.error().os_code == EBUSY; }

    // Returns the first byte of each page.
    std::string durable() const {
        const std::string bytes = world.crash(CrashChoice::nothing_unsynced())->contents("db/a").value();
        std::string firsts;
        for (std::size_t at = 0; at < bytes.size(); at += 4096) firsts += bytes[at] == '\0' ? '0' : bytes[at];
        return firsts;
    }

    MemoryWorld world{{.rules = FileRules::windows}};
    FileSystem& files = world.files();
    std::unique_ptr<File> file;
};

} // namespace

TEST_CASE_FIXTURE(WindowsDisk, "Windows' rules obey the file system laws") {
    files.create_directory("laws").value();
    CHECK(laws::check_file_system(files, "laws", test_seed()) == "");
}

TEST_CASE_FIXTURE(WindowsDisk, "a sync covers only what was written or flushed") {
    const auto mapping = file->map(MapMode::write).value();
    mapping->data()[0] = mapping->data()[4096] = 'm';
    file->write_at(8192, "w").value();
    file->sync().value();
    CHECK(durable() == "00w");
    mapping->flush(4096, 1).value();
    CHECK(durable() == "00w");
    mapping->data()[4096] = 'n';
    file->sync().value();
    CHECK(durable() == "0mw");
    world.write_back(CrashChoice::everything());
    file->sync().value();
    CHECK(durable() == "mnw");
}

TEST_CASE_FIXTURE(WindowsDisk, "a mapped file can grow but cannot be truncated or replaced") {
    files.open("db/b", OpenMode::create).value();
    auto mapping = file->map(MapMode::read).value();
    CHECK(file->resize(20'000));
    CHECK(is_busy(file->resize(1)));
    file->close().value();
    CHECK(is_busy(files.rename("db/b", "db/a")));
    mapping.reset();
    CHECK(files.rename("db/b", "db/a"));
}

TEST_CASE_FIXTURE(WindowsDisk, "a directory stays in place while anything in it is open") {
    CHECK(files.rename("db/a", "db/b"));
    CHECK(is_busy(files.rename("db", "moved")));
    files.remove("db/b").value();
    CHECK(is_busy(files.remove("db")));
    file.reset();
    auto held = files.open_directory("db").value();
    CHECK(is_busy(files.remove("db")));
    held.reset();
    auto lock = files.lock("db", LockMode::exclusive).value();
    CHECK(is_busy(files.rename("db", "moved")));
    lock.reset();
    CHECK(files.rename("db", "moved"));
}
