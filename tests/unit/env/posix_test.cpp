#include <kvilt/env/system.hpp>
#include <kvilt/testing/laws/file_system.hpp>

#include <doctest/doctest.h>

#include "temporary_directory.hpp"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

using namespace kvilt;
using namespace kvilt::testing;
namespace {

// Another process. It does one thing, reports with one byte whether that succeeded, and waits until it is killed.
class ChildProcess {
public:
    template <class Act>
    explicit ChildProcess(Act act) {
        int ends[2];
        REQUIRE(::pipe(ends) == 0);
        id_ = ::fork();
        REQUIRE(id_ != -1);
        if (id_ == 0) {
            ::prctl(PR_SET_PDEATHSIG, SIGKILL);
            auto kept = act();
            static_cast<void>(!::write(ends[1], kept ? "y" : "n", 1));
            for (;;) ::pause();
        }
        char said = '?';
        REQUIRE(::read(ends[0], &said, 1) == 1);
        succeeded_ = said == 'y';
        ::close(ends[0]);
        ::close(ends[1]);
    }
    ~ChildProcess() { kill(); }

    void kill() {
        if (id_ > 0) {
            ::kill(id_, SIGKILL);
            ::waitpid(id_, nullptr, 0);
        }
        id_ = -1;
    }
    bool succeeded() const { return succeeded_; }
    std::string id() const { return std::to_string(id_); }

private:
    pid_t id_ = -1;
    bool succeeded_ = false;
};

} // namespace

TEST_CASE("POSIX files satisfy the laws") {
    const TemporaryDirectory directory;
    MESSAGE("KVILT_SEED=", test_seed());
    CHECK(laws::check_file_system(*Environment::system().files, directory.path(), test_seed()) == "");
}

TEST_CASE("searching for data skips file system holes including reserved space") {
    const TemporaryDirectory directory;
    const std::string path = directory / "f";
    const auto file = Environment::system().files->open(path, OpenMode::create).value();
    file->reserve(1'000'000).value();
    const detail::FileDescriptor own(::open(path.c_str(), O_RDONLY));
    if (::lseek(own.number(), 0, SEEK_HOLE) != 0) {
        MESSAGE("this file system reports no holes");
        return;
    }
    CHECK(file->seek_data(0) >= 1'000'000);
    file->map(MapMode::write).value()->data()[500'000] = 'x';
    CHECK(file->seek_data(0) <= 500'000); // pages that are in memory count as data
    CHECK(file->seek_data(500'000) == 500'000);
}

TEST_CASE("reserve() allocates the space even if fallocate is unavailable") {
    const TemporaryDirectory directory;
    for (const int code : {ENOSYS, EINVAL, EOPNOTSUPP, EPERM}) {
        const auto file =
            Environment::system().files->open(directory / std::to_string(code).c_str(), OpenMode::create).value();
        ChildProcess filtered([&] {
            sock_filter steps[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
                                   BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fallocate, 0, 1),
                                   BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | static_cast<unsigned>(code)),
                                   BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
            const sock_fprog program{4, steps};
            return ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
                   ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0 && file->reserve(100'000).has_value();
        });
        CHECK(filtered.succeeded());
        CHECK(file->size().value() == 100'000);
    }
}

TEST_CASE("a sparse file is not overwritten in place") {
    const TemporaryDirectory directory;
    const auto file = Environment::system().files->open(directory / "f", OpenMode::create).value();
    file->resize(1'000'000).value();
    CHECK(!file->overwrites_in_place());
}

TEST_CASE("a lock error names the owning process and the lock is released when that process exits") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    ChildProcess other([&] { return files.lock(directory.path(), LockMode::exclusive); });
    REQUIRE(other.succeeded());
    for (const LockMode mode : {LockMode::exclusive, LockMode::shared}) {
        const auto refused = files.lock(directory.path(), mode);
        REQUIRE_FALSE(refused);
        CHECK(refused.error() == Errc::locked);
        CHECK(refused.error().message() == "lock: locked: " + directory.path() + "/LOCK is held by process " +
                                               other.id() + ": close the store in that process");
    }
    other.kill();
    CHECK(files.lock(directory.path(), LockMode::exclusive));
}

TEST_CASE("readers in two processes share a lock that excludes writers") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    static_cast<void>(files.lock(directory.path(), LockMode::exclusive).value());
    ChildProcess other([&] { return files.lock(directory.path(), LockMode::shared); });
    REQUIRE(other.succeeded());
    CHECK(files.lock(directory.path(), LockMode::shared));
    const auto refused = files.lock(directory.path(), LockMode::exclusive);
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() ==
          "lock: locked: " + directory.path() +
              "/LOCK is held by a reader in another process: close the store in that process");
    other.kill();
    CHECK(files.lock(directory.path(), LockMode::exclusive));
}

TEST_CASE("a lock stays valid after its file is deleted") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    ChildProcess other([&] { return files.lock(directory.path(), LockMode::exclusive); });
    files.remove(directory / "LOCK").value();
    CHECK_FALSE(files.lock(directory.path(), LockMode::exclusive));
    CHECK_FALSE(files.lock(directory.path(), LockMode::shared));
}

TEST_CASE("a reader needs no write permission and writes nothing") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    for (const bool used_before : {false, true}) {
        CAPTURE(used_before);
        if (used_before) static_cast<void>(files.lock(directory.path(), LockMode::exclusive).value());
        const auto names = files.list(directory.path()).value();
        REQUIRE(::chmod(directory.path().c_str(), 0555) == 0);
        const auto as_nobody = [](auto act) {
            return [act] {
                if (::getuid() == 0) static_cast<void>(!::setuid(65'534));
                return act();
            };
        };
        const ChildProcess reader(as_nobody([&] { return files.lock(directory.path(), LockMode::shared); }));
        CHECK(reader.succeeded());
        if (!used_before) {
            const ChildProcess writer(as_nobody([&] { return files.open(directory / "new", OpenMode::create); }));
            CHECK_FALSE(writer.succeeded()); // otherwise this test would prove nothing
        }
        CHECK_FALSE(files.lock(directory.path(), LockMode::exclusive));
        CHECK(files.list(directory.path()).value() == names);
        REQUIRE(::chmod(directory.path().c_str(), 0755) == 0);
    }
}

TEST_CASE("symbolic links are followed for reading but not for writing") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    files.open(directory / "target", OpenMode::create).value()->write_at(0, "safe").value();
    REQUIRE(::symlink("target", (directory / "link").c_str()) == 0);
    CHECK(files.open(directory / "link", OpenMode::read));
    CHECK_FALSE(files.open(directory / "link", OpenMode::create));
    const auto refused = files.open(directory / "link", OpenMode::write);
    REQUIRE_FALSE(refused);
    CHECK(refused.error().code == Errc::io);
    CHECK(refused.error().subject ==
          directory / "link: kvilt does not write through symbolic links: use the link's target instead");
    REQUIRE(::symlink("target", (directory / "LOCK").c_str()) == 0);
    CHECK_FALSE(files.lock(directory.path(), LockMode::exclusive));
    CHECK(files.open(directory / "target", OpenMode::read).value()->size().value() == 4);
}

TEST_CASE("a FIFO in place of a file is rejected immediately") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    REQUIRE(::mkfifo((directory / "pipe").c_str(), 0600) == 0);
    CHECK_FALSE(files.open(directory / "pipe", OpenMode::read));
    CHECK_FALSE(files.open(directory / "pipe", OpenMode::write));
}

TEST_CASE("reserved space is allocated on disk even for holes in the file") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    const auto file = files.open(directory / "f", OpenMode::create).value();
    const auto taken_bytes = [&] {
        struct stat status{};
        REQUIRE(::stat((directory / "f").c_str(), &status) == 0);
        return static_cast<std::uint64_t>(status.st_blocks) * 512;
    };
    file->resize(1_MiB).value();
    CHECK(taken_bytes() < 64_KiB);
    file->reserve(512_KiB).value();
    CHECK(taken_bytes() >= 512_KiB);
    file->reserve(2_MiB).value();
    CHECK(taken_bytes() >= 2_MiB);
    CHECK_FALSE(file->reserve(std::uint64_t{1} << 62)); // larger than any file can be
    CHECK(file->size().value() == 2_MiB);
}

TEST_CASE("a partial write is continued") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    const auto write = [&](rlim_t file_bytes_max) {
        return [&files, path = directory / "f", file_bytes_max] {
            ::signal(SIGXFSZ, SIG_IGN);
            const rlimit limit{file_bytes_max, file_bytes_max};
            if (::setrlimit(RLIMIT_FSIZE, &limit) != 0) std::abort();
            static_cast<void>(files.remove(path));
            auto written = files.open(path, OpenMode::create).value()->write_at(0, std::string(2'000, 'a'));
            return written || written.error().os_code != EFBIG; // the rest was tried at the correct offset
        };
    };
    CHECK(ChildProcess(write(2'000)).succeeded());
    CHECK_FALSE(ChildProcess(write(1'000)).succeeded());
    CHECK(files.open(directory / "f", OpenMode::read).value()->size().value() == 1'000);
}

TEST_CASE("a program with closed standard streams never prints into the store's files") {
    const TemporaryDirectory directory;
    const ChildProcess daemon([&] {
        for (const int stream : {0, 1, 2}) ::close(stream);
        kvilt::detail::PosixFileSystem files;
        const auto lock = files.lock(directory.path(), LockMode::exclusive).value();
        const auto file = files.open(directory / "f", OpenMode::create).value();
        for (const int stream : {0, 1, 2})
            if (::write(stream, "printed", 7) != -1) return false;
        return file->size().value() == 0;
    });
    CHECK(daemon.succeeded());
}

TEST_CASE("system errors have an error code and a message that suggests a fix") {
    const auto refusal = [](int os_code) { return detail::os_failure("write", "/data/f", os_code).error(); };
    CHECK(refusal(ENOSPC) == Errc::full);
    CHECK(refusal(EDQUOT) == Errc::full);
    CHECK(refusal(ENOENT) == Errc::not_found);
    CHECK(refusal(EEXIST) == Errc::exists);
    CHECK(refusal(EIO) == Errc::io);
    CHECK(refusal(ENOSPC).message() == "write: no space: /data/f: free some disk space (No space left on device)");
    CHECK(refusal(EIO).message() == "write: input/output error: /data/f (Input/output error)");
    CHECK(refusal(EMFILE).message().find("ulimit -n") != std::string::npos);
    CHECK(refusal(ENFILE).message().contains("fs.file-max"));
    CHECK(refusal(ENOMEM).message().contains("vm.max_map_count"));
    CHECK(refusal(EROFS).message().contains("remount"));
}

TEST_CASE("a closed file rejects all calls and closes only once") {
    const TemporaryDirectory directory;
    kvilt::detail::PosixFileSystem files;
    const auto file = files.open(directory / "f", OpenMode::create).value();
    file->close().value();
    CHECK(file->close());
    CHECK_FALSE(file->write_at(0, "x"));
    CHECK_FALSE(file->sync());
    CHECK_FALSE(file->size().ok());
}

TEST_CASE("the system clock advances and the random source varies") {
    const Environment system = Environment::system();
    const auto before = system.clock->monotonic_time();
    system.clock->sleep_for(2ms);
    CHECK(system.clock->monotonic_time() - before >= 2ms);
    CHECK(system.clock->wall_time() > WallTime(1'700'000'000s));
    CHECK(system.clock->boot_id() == kvilt::detail::PosixClock().boot_id());
    CHECK(system.random->next() != system.random->next());
    CHECK(Environment::system().files == system.files);
}

TEST_CASE("will_need is passed to the kernel only if a page is not in memory") {
    if (kvilt::detail::has_system_call_filter()) {
        MESSAGE("skipped: mincore() is not used under a seccomp filter");
        return;
    }
    const auto page_bytes = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
    for (const std::size_t pages : std::initializer_list<std::size_t>{1, 2, 63, 64, 65, 100})
        for (const std::size_t missing : {std::size_t{0}, pages / 2, pages - 1}) {
            CAPTURE(pages);
            CAPTURE(missing);
            const std::size_t bytes = pages * page_bytes;
            void* at = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
            REQUIRE(at != MAP_FAILED);
            const kvilt::detail::PosixMapping mapping(static_cast<char*>(at), bytes,
                                                      MapMode::read); // unmaps it
            ::madvise(at, bytes, MADV_NOHUGEPAGE);
            const auto touch = [&](std::size_t page) { mapping.data()[page * page_bytes] = 'x'; };
            for (std::size_t page = 0; page < pages; ++page)
                if (page != missing) touch(page);
            CHECK(mapping.advise(Mapping::Advice::will_need, 10, bytes - 20));
            touch(missing);
            CHECK_FALSE(mapping.advise(Mapping::Advice::will_need, 10, bytes - 20));
        }
}
