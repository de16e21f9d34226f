// Tests how much a store with mapped SSTables reads from disk when its data is not cached.
#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <atomic>
#include <chrono>
#include <fcntl.h>
#include <filesystem>
#include <string>
#include <sys/mman.h>
#include <sys/resource.h>
#include <thread>
#include <vector>

using namespace kvilt;

namespace {

using test_stores::Tree;

// The only table file of a store. Can be removed from the page cache.
class TableFileOnDisk {
public:
    explicit TableFileOnDisk(const std::string& directory) {
        for (const auto& entry : std::filesystem::directory_iterator(directory))
            if (entry.path().filename().string().starts_with("table-")) path_ = entry.path();
        file_ = ::open(path_.c_str(), O_RDONLY | O_CLOEXEC);
        REQUIRE(file_ >= 0);
        bytes_ = std::filesystem::file_size(path_);
        data_ = ::mmap(nullptr, bytes_, PROT_READ, MAP_SHARED, file_, 0);
        REQUIRE(data_ != MAP_FAILED);
    }
    TableFileOnDisk(const TableFileOnDisk&) = delete;
    TableFileOnDisk& operator=(const TableFileOnDisk&) = delete;
    ~TableFileOnDisk() {
        ::munmap(data_, bytes_);
        ::close(file_);
    }

    void drop_from_page_cache() const { REQUIRE(::posix_fadvise(file_, 0, 0, POSIX_FADV_DONTNEED) == 0); }

    std::size_t pages_in_memory() const {
        std::vector<unsigned char> pages(bytes_ / 4096 + 1);
        REQUIRE(::mincore(data_, bytes_, pages.data()) == 0);
        std::size_t count = 0;
        for (const unsigned char page : pages) count += page & 1;
        return count;
    }

private:
    std::string path_;
    int file_ = -1;
    std::size_t bytes_ = 0;
    void* data_ = nullptr;
};

std::string key_of(int number) {
    std::string key = std::to_string(number);
    return key.insert(0, 8 - key.size(), '0');
}

// Returns how many page faults of this thread have had to start a read from the device.
long major_faults() {
    rusage usage{};
    REQUIRE(::getrusage(RUSAGE_THREAD, &usage) == 0);
    return usage.ru_majflt;
}

// Reports every interval as slow, so that the test does not depend on the speed of the device.
struct SlowClock final : Clock {
    std::chrono::microseconds monotonic_time() const override { return std::chrono::microseconds(now_us += 100); }
    WallTime wall_time() const override { return Environment::system().clock->wall_time(); }
    void sleep_for(Duration duration) override { std::this_thread::sleep_for(duration); }
    mutable std::atomic<std::int64_t> now_us{0};
};

} // namespace

TEST_CASE("large values are not read from the device page by page") {
    const TemporaryDirectory directory;
    const std::string value(1_MiB, 'v');
    {
        Tree store = Tree::open(directory.path()).value();
        for (int number = 0; number < 8; ++number) store.put(key_of(number), value).value();
        store.compact().value();
        store.close().value();
    }
    const TableFileOnDisk table(directory.path());
    table.drop_from_page_cache();
    if (table.pages_in_memory() != 0) {
        MESSAGE("this file system keeps all its pages in memory: nothing is tested");
        return;
    }
    SlowClock clock;
    Environment environment = Environment::system();
    environment.clock = &clock;
    Tree store = Tree::open(directory.path(), {}, environment).value();
    const long before = major_faults();
    for (int number = 0; number < 2; ++number) CHECK((store.get(key_of(number)).value() == value));
    const auto check = [&](Bytes, Bytes found) {
        CHECK((found == value));
        return Visit::more;
    };
    store.scan(from(key_of(2)), check).value();
    CHECK(major_faults() - before <= 64); // the values have 2,048 pages
}

TEST_CASE("a lookup reads one block from the device and a scan reads ahead") {
    constexpr int keys = 40'000;
    const TemporaryDirectory directory;
    {
        Tree store = Tree::open(directory.path()).value();
        for (int number = 0; number < keys; ++number) store.put(key_of(number), std::string(100, 'v')).value();
        store.flush().value();
        store.close().value();
    }
    const TableFileOnDisk table(directory.path());
    table.drop_from_page_cache();
    if (table.pages_in_memory() != 0) {
        MESSAGE("this file system keeps all its pages in memory: nothing is tested");
        return;
    }
    Tree store = Tree::open(directory.path()).value();
    REQUIRE(store.get(key_of(1)).value().has_value()); // loads the index and the filter into memory
    const std::size_t before = table.pages_in_memory();
    constexpr int lookups = 20;
    for (int look = 0; look < lookups; ++look)
        REQUIRE(store.get(key_of(keys / 2 + look * (keys / 2 / lookups))).value().has_value());
    const std::size_t looked_up = table.pages_in_memory() - before;
    CHECK(looked_up >= lookups);
    CHECK(looked_up <=
          lookups * 5 / 2); // a block lies in two or three pages, and the pages next to them are not needed

    int steps = 0;
    constexpr int walked = 1'500; // about 46 pages
    store.scan(from(key_of(keys / 4)), [&](Bytes, Bytes) { return ++steps == walked ? Visit::stop : Visit::more; })
        .value();
    std::size_t walk = 0;
    for (int attempt = 0; attempt < 200 && walk < 80; ++attempt) {
        walk = table.pages_in_memory() - before - looked_up;
        std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    CHECK(walk >= 80);
    CHECK(walk <= 200);
}
