// Counts and intercepts the file calls on the disks of open_mirrored(). Replaces the C library's calls, so include it
// in one source file only.
#pragma once

#include <kvilt/map.hpp>

#include "case.hpp"
#include "openers.hpp"
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

namespace three_disks {

enum class Call { read, write, sync };
// Runs before a call on "disk0" to "disk9", and returns the error that the call shall have, or 0.
inline std::atomic<int (*)(int disk, Call call, std::size_t bytes)> hook = nullptr;
inline std::atomic<long long> read_bytes = 0, written_bytes = 0, syncs = 0;
inline std::atomic<bool> nothing_cached = false;

inline bool fails(int file, Call call, std::size_t bytes) {
    const auto run = hook.load();
    if (run == nullptr) return false;
    char link[40], path[4096] = {};
    std::snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (::readlink(link, path, sizeof path - 1) < 0) return false;
    const std::size_t at = std::string_view(path).rfind("/disk");
    if (at == std::string_view::npos || path[at + 5] < '0' || path[at + 5] > '9') return false;
    return (errno = run(path[at + 5] - '0', call, bytes)) != 0;
}
inline ssize_t count(std::atomic<long long>& total, ssize_t bytes) { return total += bytes > 0 ? bytes : 0, bytes; }

inline void sleep_ms(long long ms) { std::this_thread::sleep_for(std::chrono::milliseconds(ms)); }
inline std::string mib(long long bytes) { return std::to_string(bytes >> 20) + " MiB"; }

// Returns once the disks have been nearly idle for three seconds, or after a minute.
inline void wait_until_quiet() {
    long long before = -1;
    for (int quiet = 0, tick = 0; quiet < 30 && tick < 600; ++tick, sleep_ms(100)) {
        const long long now = read_bytes + written_bytes;
        quiet = now - std::exchange(before, now) < 16'384 ? quiet + 1 : 0;
    }
}

// Stores data that the story never touches again.
inline void fill_archive(kvilt::Database& db, int mebibytes) {
    auto archive = kvilt::Map<int, std::string>::open(db, "archive").value();
    for (int key = 0; key < mebibytes * 256;) {
        kvilt::Batch batch;
        for (int row = 0; row < 64; ++row) batch.in(archive).put(key++, std::string(4096, 'a')).value();
        db.apply(batch).value();
    }
    db.flush().value();
}

// Runs `work` in a process of its own. Call it before this process has threads.
template <class Work>
void in_child(Work work) {
    std::fflush(stdout);
    const pid_t child = ::fork();
    if (child == 0) work(), std::fflush(stdout), std::_Exit(0);
    int status = 0;
    ::waitpid(child, &status, 0);
    expect(status == 0, "the earlier run to end as planned", "status " + std::to_string(status));
}

} // namespace three_disks

extern "C" {
int fdatasync(int file) {
    using namespace three_disks;
    return ++syncs, fails(file, Call::sync, 0) ? -1 : static_cast<int>(::syscall(SYS_fdatasync, file));
}
int fsync(int file) {
    using namespace three_disks;
    return ++syncs, fails(file, Call::sync, 0) ? -1 : static_cast<int>(::syscall(SYS_fsync, file));
}
ssize_t pwrite(int file, const void* from, size_t bytes, off_t at) {
    using namespace three_disks;
    return fails(file, Call::write, bytes) ? -1 : count(written_bytes, ::syscall(SYS_pwrite64, file, from, bytes, at));
}
ssize_t pread(int file, void* to, size_t bytes, off_t at) {
    using namespace three_disks;
    return fails(file, Call::read, bytes) ? -1 : count(read_bytes, ::syscall(SYS_pread64, file, to, bytes, at));
}
ssize_t preadv2(int file, const iovec* to, int parts, off_t at, int flags) {
    using namespace three_disks;
    if ((flags & RWF_NOWAIT) != 0 && nothing_cached) return errno = EAGAIN, -1;
    return fails(file, Call::read, to->iov_len)
               ? -1
               : count(read_bytes, ::syscall(SYS_preadv2, file, to, parts, at, 0, flags));
}
}
