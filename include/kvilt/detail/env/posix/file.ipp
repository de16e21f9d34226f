// Definitions for file.hpp.
#pragma once

#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/env/posix/file.hpp>

#ifdef KVILT_LINUX
#include <sys/ioctl.h>
#include <sys/vfs.h>
#endif

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL bool within_file_size_limit(std::uint64_t bytes) noexcept {
#ifdef KVILT_LINUX // which sends SIGXFSZ to the calling thread, and fails the call with EFBIG
    if (ThreadState::current().blocks_signals) return true;
#endif
    rlimit limit{};
    return ::getrlimit(RLIMIT_FSIZE, &limit) == -1 || limit.rlim_cur == RLIM_INFINITY || bytes <= limit.rlim_cur;
}

KVILT_DECL FileDescriptor::FileDescriptor(int number) noexcept : number_(number) {
    if (number < 0 || number > STDERR_FILENO) return;
    number_ = ::fcntl(number, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    const int why = errno;
    ::close(number);
    errno = why;
}

KVILT_DECL FileDescriptor::~FileDescriptor() {
    if (number_ != -1) ::close(number_);
}

KVILT_DECL Result<std::size_t> PosixFile::read_at(std::uint64_t offset, char* to, std::size_t count) const {
    if (contents_ != nullptr) return read_contents(offset, to, count);
    std::size_t done = 0;
    while (done < count) {
        const ssize_t got = detail::retry_interrupted([&] {
            return ::pread(fd(), to + done, std::min(count - done, transfer_bytes_max),
                           static_cast<off_t>(offset + done));
        });
        if (got == -1) return failed("read");
        if (got == 0) break;
        done += static_cast<std::size_t>(got);
    }
    return done;
}

KVILT_DECL std::size_t PosixFile::read_cached_at(std::uint64_t offset, char* to, std::size_t count) const noexcept {
    if (contents_ != nullptr) return contents_->copy_resident(offset, to, count);
#if defined(KVILT_LINUX) && defined(RWF_NOWAIT)
    const iovec buffer{to, count};
    if (const ssize_t got = ::preadv2(fd(), &buffer, 1, static_cast<off_t>(offset), RWF_NOWAIT); got > 0)
        return static_cast<std::size_t>(got);
#endif
    return 0;
}

KVILT_DECL Result<void> PosixFile::write_at(std::uint64_t offset, Bytes bytes) {
    while (!bytes.empty()) {
        if (!detail::within_file_size_limit(offset + 1)) return failed("write", EFBIG);
        const ssize_t put = detail::retry_interrupted([&] {
            return ::pwrite(fd(), bytes.data(), std::min(bytes.size(), transfer_bytes_max), static_cast<off_t>(offset));
        });
        if (put == -1) return failed("write");
        offset += static_cast<std::uint64_t>(put);
        bytes.remove_prefix(static_cast<std::size_t>(put));
    }
    return {};
}

KVILT_DECL Result<void> PosixFile::sync() {
    if (mapping_ != nullptr) {
        if (detail::retry_interrupted([&] { return ::msync(mapping_->data(), mapping_->bytes(), MS_SYNC); }) == -1)
            return failed("sync");
        return {};
    }
    if (detail::retry_interrupted([&] { return detail::sync_data(fd()); }) == -1) return failed("sync");
    if (detail::link_count(fd()) == 0) return detail::removed_while_open("sync", path_);
    return {};
}

KVILT_DECL bool PosixFile::overwrites_in_place() const noexcept {
#ifdef KVILT_LINUX
    // These constants come from <linux/magic.h> and <linux/fs.h>, whose macros would leak into users' programs.
    constexpr long ext4 = 0xef53;
    constexpr long tmpfs = 0x0102'1994;
    constexpr long overlay = 0x794c'7630;
    constexpr long ext4_extents_flag = 0x8'0000;
    struct statfs disk{};
    struct stat status{};
    if (::fstatfs(fd(), &disk) == -1 || ::fstat(fd(), &status) == -1) return false;
    if (status.st_blocks * 512 < status.st_size) return false;
    if (disk.f_type == ext4 || disk.f_type == tmpfs) return true;
    // An overlay hides the type of the file system below it, but passes on FS_IOC_GETFLAGS.
    long flags = 0;
    return disk.f_type == overlay && ::ioctl(fd(), _IOR('f', 1, long), &flags) == 0 && (flags & ext4_extents_flag) != 0;
#else
    return false;
#endif
}

KVILT_DECL bool PosixFile::release_descriptor(const Mapping& mapping) noexcept {
    // On the file systems that pass this test, msync() is fdatasync() of the mapped range.
    if (!overwrites_in_place()) return false;
    mapping_ = &mapping;
    descriptor_ = {};
    leave_budget();
    return true;
}

KVILT_DECL bool PosixFile::keep_open() noexcept {
    rlimit limit{};
    if (is_in_budget_ || !descriptor_ || ::getrlimit(RLIMIT_NOFILE, &limit) == -1) return true;
    is_in_budget_ = true;
    if (Process::current().kept_descriptors.fetch_add(1) < limit.rlim_cur / 4) return true;
    leave_budget();
    if ((::fcntl(fd(), F_GETFL) & O_ACCMODE) != O_RDONLY) return false;
    KVILT_TRY_BLOCK {
        auto mapping = map(MapMode::read);
        if (!mapping) return false;
        contents_.reset(static_cast<const PosixMapping*>(mapping->release()));
    }
    KVILT_CATCH(const std::bad_alloc&) { return false; }
    contents_->advise(Mapping::Advice::random, 0, contents_->bytes());
    descriptor_ = {};
    return true;
}

KVILT_DECL void PosixFile::leave_budget() noexcept {
    if (std::exchange(is_in_budget_, false)) Process::current().kept_descriptors.fetch_sub(1);
}

// Page faults would read one page at a time, so this requests the whole range, and reads ahead of sequential reads.
KVILT_DECL Result<std::size_t> PosixFile::read_contents(std::uint64_t offset, char* to, std::size_t count) const {
    constexpr std::size_t window_bytes = 128_KiB;
    if (offset >= contents_->bytes()) return 0;
    const Bytes bytes = contents_->view().substr(offset, count);
    const std::uint64_t end = offset + bytes.size();
    const bool is_sequential = offset - last_read_end_.exchange(end, std::memory_order_relaxed) < 4_KiB;
    const bool reads_ahead = is_sequential && offset / window_bytes != end / window_bytes;
    contents_->advise(Mapping::Advice::will_need, offset, bytes.size() + (reads_ahead ? 2 * window_bytes : 0));
    if (!contents_->load(offset, bytes.size())) return failed("read", EIO);
    return bytes.copy(to, count);
}

KVILT_DECL Result<std::uint64_t> PosixFile::size() const {
    if (contents_ != nullptr) return contents_->bytes();
    struct stat status{};
    if (::fstat(fd(), &status) == -1) return failed("size");
    return static_cast<std::uint64_t>(status.st_size);
}

KVILT_DECL Result<void> PosixFile::resize(std::uint64_t bytes) {
    KVILT_TRY_ASSIGN(before, size());
    if (bytes > before && !detail::within_file_size_limit(bytes)) return failed("resize", EFBIG);
    if (detail::retry_interrupted([&] { return ::ftruncate(fd(), static_cast<off_t>(bytes)); }) == -1)
        return failed("resize");
    return {};
}

KVILT_DECL Result<void> PosixFile::reserve(std::uint64_t bytes) {
    if (bytes == 0) return {};
    KVILT_TRY_ASSIGN(before, size());
    if (bytes > before && !detail::within_file_size_limit(bytes)) return failed("reserve", EFBIG);
    int returned = -1;
    int attempts = 0;
    do returned = detail::allocate(fd(), static_cast<off_t>(bytes));
    while (returned == -1 && errno == EINTR && ++attempts < 4);
    if (returned == 0) return {};
    // File systems, emulators and seccomp filters each have their own way to say that the call is unavailable.
    bool is_unavailable = false;
    for (const int code : {EOPNOTSUPP, ENOTSUP, ENOTTY, ENOSYS, EINVAL, EPERM, EACCES}) is_unavailable |= errno == code;
    auto outcome = is_unavailable || errno == EINTR ? write_zeros(before, bytes) : Result<void>(failed("reserve"));
    // Releases the space that was allocated before the error.
    if (!outcome && before < bytes) static_cast<void>(resize(before));
    return outcome;
}

KVILT_DECL Result<std::unique_ptr<Mapping>> PosixFile::map(MapMode mode) {
    if (contents_ != nullptr && mode == MapMode::read) return std::unique_ptr<Mapping>(new PosixMapping(contents_));
    KVILT_TRY_ASSIGN(bytes, size());
    if (bytes == 0) return std::unique_ptr<Mapping>(new PosixMapping(nullptr, 0, mode));
    const int protection = mode == MapMode::read ? PROT_READ : PROT_READ | PROT_WRITE;
    void* at = ::mmap(nullptr, bytes, protection, mode == MapMode::copy ? MAP_PRIVATE : MAP_SHARED, fd(), 0);
    if (at == MAP_FAILED) return failed("map");
    return std::unique_ptr<Mapping>(new PosixMapping(static_cast<char*>(at), bytes, mode));
}

KVILT_DECL Result<void> PosixFile::close() {
    leave_budget();
    contents_.reset();
    if (descriptor_ && descriptor_.close() == -1 && errno != EINTR) return failed("close");
    return {};
}

KVILT_DECL std::unexpected<Error> PosixFile::failed(const char* operation, int os_code) const {
    return detail::os_failure(operation, path_, os_code);
}

KVILT_DECL Result<void> PosixFile::write_zeros(std::uint64_t from, std::uint64_t to) {
    const std::string zeros(256_KiB, '\0');
    while (from < to) {
        const Bytes some{zeros.data(), std::min<std::uint64_t>(zeros.size(), to - from)};
        KVILT_TRY(write_at(from, some));
        from += some.size();
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail
