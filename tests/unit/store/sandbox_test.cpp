// Checks stores under a seccomp filter and at the limit on threads.
#include <kvilt/database.hpp>
#include <kvilt/env/system.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include "child_process.hpp"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

using namespace kvilt;
using namespace child_process;

namespace {

// Applies `action` to one system call, in all threads.
bool restrict_call(unsigned number, unsigned action) {
    sock_filter steps[] = {{BPF_LD | BPF_W | BPF_ABS, 0, 0, 0},
                           {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, number},
                           {BPF_RET | BPF_K, 0, 0, action},
                           {BPF_RET | BPF_K, 0, 0, SECCOMP_RET_ALLOW}};
    const sock_fprog program{4, steps};
    return ::prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0 &&
           ::syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_TSYNC, &program) == 0;
}

bool has_seccomp() {
    if (exited_cleanly(fork_child([] { return restrict_call(SYS_mincore, SECCOMP_RET_ALLOW); }))) return true;
    MESSAGE("skipped: seccomp is not available");
    return false;
}

// Overwrites 100 KB of data 40 times, and reads it back.
bool overwrite(Database& db) {
    const std::string value(1'000, 'v');
    for (int n = 0; n < 4'000; ++n) db.put(std::to_string(n % 100), value).value();
    int found = 0;
    for (const auto& entry : db.scan()) found += entry.second == value;
    return found == 100;
}

} // namespace

TEST_CASE("a store survives a filter that forbids mincore() even if it is installed later") {
    if (!has_seccomp()) return;
    const TemporaryDirectory directory;
    CHECK(exited_cleanly(fork_child([&] {
        auto db = Database::open(directory / "db").value();
        return restrict_call(SYS_mincore, SECCOMP_RET_KILL_PROCESS) && overwrite(db) && db.flush() && overwrite(db) &&
               db.compact() && db.close();
    })));
}

TEST_CASE("a sync needs no free descriptor, and covers the WAL segments that have none") {
    if (!has_seccomp()) return;
    for (const int variant : {0, 1, 2}) {
        const bool maps = variant >= 1, fails = variant == 2;
        const TemporaryDirectory directory;
        CHECK(exited_cleanly(fork_child([&] {
            auto db = Database::open(directory / "db", {.map_files = maps}).value();
            for (int n = 0; n < 200; ++n) db.put(std::to_string(n), std::string(1'000, 'v')).value();
            const bool has_mapped_writes = maps && Environment::system()
                                                       .files->open(directory / "db/log-000001", OpenMode::read)
                                                       .value()
                                                       ->overwrites_in_place();
            restrict_call(SYS_openat, SECCOMP_RET_ERRNO | EMFILE);
            if (fails) restrict_call(SYS_msync, SECCOMP_RET_ERRNO | EIO);
            return db.sync().has_value() == !(fails && has_mapped_writes);
        })));
    }
}

TEST_CASE("at the thread limit the writers compact and periodic work is refused") {
    if (!has_seccomp()) return;
    const TemporaryDirectory directory;
    CHECK(exited_cleanly(fork_child([&] {
        restrict_call(SYS_clone, SECCOMP_RET_ERRNO | EAGAIN);
        restrict_call(SYS_clone3, SECCOMP_RET_ERRNO | EAGAIN);
        auto db = Database::open(directory / "db", {.memtable_bytes_max = 128_KiB}).value();
        const Result<void> expiring = db.put("key", "value", {.expires_in = std::chrono::hours(1)});
        return !expiring && expiring.error().os_code == EAGAIN && overwrite(db) && db.stats().compactions != 0 &&
               db.stats().last_error.contains("thread") && db.close();
    })));
}
