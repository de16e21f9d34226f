// Runs kvilt's code for macOS on Linux. This file supplies the calls that only macOS has, and gives others the
// behaviour that its manual pages describe. It also runs the forms of compiler.hpp that use no builtins.
#define DOCTEST_CONFIG_IMPLEMENT_WITH_MAIN
#include <sys/types.h>
#include <sys/vfs.h>

#define F_PREALLOCATE 42
#define F_FULLFSYNC 51
#define F_ALLOCATEALL 4
#define F_PEOFPOSMODE 3
struct fstore_t {
    unsigned fst_flags;
    int fst_posmode;
    off_t fst_offset, fst_length, fst_bytesalloc;
};

#include <kvilt/database.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/testing/laws/file_system.hpp>

#include <doctest/doctest.h>

#include "../unit/env/temporary_directory.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

struct {
    std::atomic<int> full_sync_error{0}, preallocate_error{0}, full_syncs{0}, plain_syncs{0};
    std::atomic<off_t> preallocated{0};
} kernel;

int fail(int code) { return errno = code, -1; }

FileSystem& files = *Environment::system().files;

} // namespace

extern "C" {
int __real_fcntl(int, int, void*);
int __real_fsync(int);
int __real_unlinkat(int, const char*, int);
ssize_t __real_pread(int, void*, size_t, off_t);

int __wrap_fcntl(int file, int command, void* argument) {
    if (command == F_FULLFSYNC)
        return ++kernel.full_syncs, kernel.full_sync_error != 0 ? fail(kernel.full_sync_error) : 0;
    if (command != F_PREALLOCATE) return __real_fcntl(file, command, argument);
    if (kernel.preallocate_error != 0) return fail(kernel.preallocate_error);
    kernel.preallocated += static_cast<fstore_t*>(argument)->fst_length;
    return 0;
}
int __wrap_fstatfs(int, struct statfs* status) {
    status->f_bsize = 4096;
    status->f_blocks = status->f_bavail = (std::uint64_t{1} << 32) + 1;
    return 0;
}
int __wrap_fsync(int file) { return ++kernel.plain_syncs, __real_fsync(file); }
int __wrap_unlinkat(int directory, const char* name, int flags) {
    return __real_unlinkat(directory, name, flags) == 0 ? 0 : fail(errno == EISDIR ? EPERM : errno);
}
ssize_t __wrap_pread(int file, void* to, size_t count, off_t offset) {
    return count > INT_MAX ? fail(EINVAL) : __real_pread(file, to, count, offset);
}

int sysctlbyname(const char* name, void* value, size_t* bytes, void*, size_t) {
    const std::uint64_t answer = name == Bytes("hw.memsize") ? 8_GiB : 77;
    std::memcpy(value, &answer, *bytes = sizeof answer);
    return 0;
}

// The second of two modules has a copy of the beacon, after some other data.
std::uint32_t _dyld_image_count() { return 2; }
const void* _dyld_get_image_header(std::uint32_t index) { return index == 0 ? nullptr : &kernel; }
const char* getsectiondata(const void*, const char*, const char*, unsigned long* bytes) {
    static constinit detail::Process other{};
    constexpr detail::Beacon own = detail::ThisModule::initial_beacon;
    static constexpr struct {
        std::uint64_t before[5];
        detail::Beacon beacon;
    } image{{}, {{own.signature[0], own.signature[1], own.signature[2]}, &other, own.thread}};
    *bytes = sizeof image;
    return reinterpret_cast<const char*>(&image);
}
}

TEST_CASE("the file system obeys the laws where unlink() says EPERM for a directory") {
    const TemporaryDirectory place;
    CHECK(laws::check_file_system(files, place.path()) == "");
    Database::open(place / "db").value().put("key", "value").value();
    destroy(place / "db").value();
    CHECK(files.list(place.path()).value().empty());
}

TEST_CASE("the free space of a volume does not wrap at 16 TiB") { CHECK(files.free_bytes(".") == 16'384_GiB + 4_KiB); }

// https://github.com/etcd-io/etcd/issues/1822
TEST_CASE("a synced write flushes the cache of the drive") {
    const TemporaryDirectory place;
    auto db = Database::open(place.path()).value();
    kernel.full_syncs = kernel.plain_syncs = 0;
    db.put("key", "value", {.sync = true}).value();
    CHECK(kernel.full_syncs > 0);
    CHECK(kernel.plain_syncs == 0);
}

// https://github.com/libuv/libuv/issues/1579, https://github.com/bitcoin/bitcoin/pull/26534
TEST_CASE("only a drive without F_FULLFSYNC falls back to fsync()") {
    const TemporaryDirectory place;
    const auto file = files.open(place / "file", OpenMode::create).value();
    for (const int code : {ENOTSUP, ENOTTY, EINVAL, EIO, ENOSPC}) {
        kernel.full_sync_error = code;
        kernel.plain_syncs = 0;
        const bool falls_back = code != EIO && code != ENOSPC;
        CHECK(file->sync().has_value() == falls_back);
        CHECK(files.sync_directory(place.path()).has_value() == falls_back);
        CHECK(kernel.plain_syncs == 2 * falls_back);
    }
    kernel.full_sync_error = 0;
}

// https://github.com/realm/realm-core/issues/3005
TEST_CASE("preallocation asks only for the missing space and survives a refusal") {
    const TemporaryDirectory place;
    const auto file = files.open(place / "file", OpenMode::create).value();
    kernel.preallocated = 0;
    for (const std::uint64_t bytes : {1_MiB, 3_MiB, 2_MiB}) file->reserve(bytes).value();
    CHECK(kernel.preallocated == 3_MiB);
    kernel.preallocate_error = EINVAL;
    file->reserve(4_MiB).value();
    kernel.preallocate_error = ENOSPC;
    CHECK(file->reserve(5_MiB).error() == Errc::full);
    CHECK(file->size().value() == 4_MiB);
    kernel.preallocate_error = 0;
}

TEST_CASE("a read of more than 2 GiB is split") {
    const TemporaryDirectory place;
    const auto file = files.open(place / "file", OpenMode::create).value();
    file->write_at(0, "short").value();
    const detail::ZeroedPages buffer(3_GiB);
    CHECK(file->read_at(0, buffer.data(), buffer.bytes()).value() == 5);
}

TEST_CASE("the system's settings and modules are found") {
    CHECK(files.memory_limit_bytes() == 8_GiB);
    CHECK(Environment::system().clock->boot_id() != 0);
    CHECK(&detail::Process::current() != &detail::ThisModule::process);
}

TEST_CASE("threads use a database through flushes and compactions") {
    const TemporaryDirectory place;
    auto db = Database::open(place.path(), {.memtable_bytes_max = 64_KiB}).value();
    const auto key_of = [](int n) { return std::to_string(n * 7919 % 2000); };
    for (int half = 0; half < 2; ++half)
        std::thread([&] {
            for (int n = half; n < 2000; n += 2) db.put(key_of(n), std::string(200, 'v') + key_of(n)).value();
        }).join();
    db.compact().value();
    db.close().value();
    db = Database::open(place.path()).value();
    std::string previous;
    int count = 0;
    for (const auto& [key, value] : db.scan(all())) {
        count += previous < key && value == std::string(200, 'v').append(key);
        previous = key;
    }
    CHECK(count == 2000);
}

TEST_CASE_TEMPLATE("the overflow checks agree with the builtins", Product, std::int32_t, std::int64_t, std::uint64_t) {
    constexpr std::int64_t edges[] = {INT64_MIN, INT64_MIN + 1, INT32_MIN, -65536,     -2,       -1, 0, 1,
                                      2,         32768,         INT32_MAX, UINT32_MAX, INT64_MAX};
    for (const std::int64_t a : edges)
        for (const std::int64_t b : edges) {
            const auto check_product = [](auto left, auto right) {
                Product ours = 0, theirs = 0;
                const bool overflows = __builtin_mul_overflow(left, right, &theirs);
                CHECK(detail::product_overflows(left, right, ours) == overflows);
                CHECK((overflows || ours == theirs));
            };
            check_product(a, b);
            check_product(static_cast<std::uint64_t>(a), b);
            Product sum = 0;
            CHECK(detail::sum_overflows(static_cast<Product>(a), static_cast<Product>(b), sum) ==
                  __builtin_add_overflow(static_cast<Product>(a), static_cast<Product>(b), &sum));
        }
}
