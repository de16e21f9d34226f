// Tests stores under a file size limit and under signals that interrupt system calls.
#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <optional>
#include <sys/resource.h>
#include <sys/syscall.h>

using namespace kvilt;

namespace {

// Whether a signal interrupts each fallocate of this thread, as a profiler's signals do. Some file systems then give
// back what they had reserved.
thread_local bool interrupts = false;

// Limits the size of files. Do not use CHECK during its lifetime, because doctest's report may go to a file.
class FileLimit {
public:
    explicit FileLimit(rlim_t bytes) {
        if (::getrlimit(RLIMIT_FSIZE, &before_) != 0) std::abort();
        set({bytes, before_.rlim_max});
    }
    ~FileLimit() { set(before_); }

private:
    static void set(const rlimit& limit) {
        if (::setrlimit(RLIMIT_FSIZE, &limit) != 0) std::abort();
    }
    rlimit before_{};
};

} // namespace

extern "C" int fallocate(int file, int mode, off_t offset, off_t bytes) {
    if (!interrupts) return static_cast<int>(::syscall(SYS_fallocate, file, mode, offset, bytes));
    errno = EINTR;
    return -1;
}

TEST_CASE("reserving space succeeds even when signals interrupt every system call") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    const auto file = files.open(directory / "f", OpenMode::create).value();
    file->write_at(0, "kept").value();
    interrupts = true;
    file->reserve(1'000'000).value();
    interrupts = false;
    CHECK(file->size().value() == 1'000'000);
    struct stat status{};
    REQUIRE(::stat((directory / "f").c_str(), &status) == 0);
    CHECK(status.st_blocks * 512 >= 1'000'000);
    char kept[4];
    file->read_at(0, kept, 4).value();
    CHECK(Bytes(kept, 4) == "kept");
}

TEST_CASE_TEMPLATE("a file size limit causes an error that names it and does not kill the process", S,
                   test_stores::ArtLog, test_stores::HashLog, test_stores::UnloggedTree, test_stores::Tree) {
    const TemporaryDirectory directory;
    typename S::Options options;
    options.memory_bytes_max = 24_MiB;
    std::optional<Result<S>> refused;
    {
        const FileLimit limit(0);
        refused = S::open(directory / "refused", options);
    }
    CHECK(refused->error().os_code == EFBIG);

    auto store = S::open(directory / "db", options).value();
    int written = 0;
    const auto write = [&](int count) -> Result<void> {
        for (const int end = written + count; written < end; ++written)
            KVILT_TRY(store.put(std::to_string(written), std::string(1'000, 'x')));
        return {};
    };
    Result<void> limited;
    {
        const FileLimit limit(200'000);
        limited = write(20'000);
    }
    CHECK(written > 10);
    REQUIRE_FALSE(limited);
    CHECK(limited.error().message().find("ulimit -f") != std::string::npos);
    store.resume().value();
    write(1'000).value();
    store.close().value();
    const auto again = S::open(directory / "db", options).value();
    for (int key = 0; key < written; ++key) REQUIRE(again.get(std::to_string(key)).value());
}
