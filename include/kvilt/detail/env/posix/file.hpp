// An open POSIX file.
#pragma once

#include <kvilt/detail/env/os_error.hpp>
#include <kvilt/detail/env/posix/calls.hpp>
#include <kvilt/detail/env/posix/mapping.hpp>

#include <atomic>
#include <fcntl.h>
#include <limits>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

namespace kvilt::inline KVILT_ABI::detail {

// Retries a system call on EINTR.
template <class Call>
auto retry_interrupted(Call call) {
    auto returned = call();
    while (returned == -1 && errno == EINTR) returned = call();
    return returned;
}

// Whether RLIMIT_FSIZE allows a file of this length. We check in advance because the kernel kills a process with
// SIGXFSZ if it starts a write beyond the limit or extends a file past it.
KVILT_DECL bool within_file_size_limit(std::uint64_t bytes) noexcept;

// Owns a file descriptor, or -1 for none. It never holds descriptors 0 to 2: if a program has closed its standard
// streams, the kernel reuses their numbers, and printed text would end up in our file.
class FileDescriptor {
public:
    FileDescriptor() = default;
    KVILT_DECL explicit FileDescriptor(int number) noexcept;
    FileDescriptor(FileDescriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
    FileDescriptor& operator=(FileDescriptor&& other) noexcept {
        std::swap(number_, other.number_);
        return *this;
    }
    KVILT_DECL ~FileDescriptor();

    int number() const noexcept { return number_; }
    explicit operator bool() const noexcept { return number_ != -1; }
    // Not retried on EINTR: the descriptor is already closed, and another thread may have reused it.
    int close() noexcept { return ::close(release()); }
    int release() noexcept { return std::exchange(number_, -1); } // the caller now owns the descriptor

private:
    int number_ = -1;
};

// Thread-safe, except for close(), release_descriptor() and keep_open(). Handles short reads, short writes and EINTR.
class PosixFile final : public File {
public:
    // `path` is for error messages.
    PosixFile(FileDescriptor descriptor, std::string path)
        : descriptor_(std::move(descriptor)), path_(std::move(path)) {}
    ~PosixFile() override { leave_budget(); }

    KVILT_DECL Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override;

    KVILT_DECL std::size_t read_cached_at(std::uint64_t offset, char* to, std::size_t count) const noexcept override;

    KVILT_DECL Result<void> write_at(std::uint64_t offset, Bytes bytes) override;

    // Falls back to a buffered write if the file system does not support direct I/O or rejects this write.
    Result<void> write_direct(std::uint64_t offset, Bytes bytes) override {
#ifdef KVILT_LINUX
        const int flags = ::fcntl(fd(), F_GETFL);
        if (flags != -1 && within_file_size_limit(offset + bytes.size()) &&
            ::fcntl(fd(), F_SETFL, flags | O_DIRECT) != -1) {
            const ssize_t put = retry_interrupted(
                [&] { return ::pwrite(fd(), bytes.data(), bytes.size(), static_cast<off_t>(offset)); });
            if (::fcntl(fd(), F_SETFL, flags) == -1) return failed("write");
            if (put > 0) {
                offset += static_cast<std::uint64_t>(put);
                bytes.remove_prefix(static_cast<std::size_t>(put));
            }
        }
#endif
        return write_at(offset, bytes);
    }

    // On Linux, fdatasync() also flushes the file's length and any pages modified through shared mappings.
    KVILT_DECL Result<void> sync() override;

    void start_writeback([[maybe_unused]] std::uint64_t offset,
                         [[maybe_unused]] std::uint64_t count) const noexcept override {
#ifdef KVILT_LINUX
        (void)::sync_file_range(fd(), static_cast<off_t>(offset), static_cast<off_t>(count), SYNC_FILE_RANGE_WRITE);
#endif
    }

    void drop_cache([[maybe_unused]] std::uint64_t offset) const noexcept override {
#ifdef KVILT_LINUX
        (void)::posix_fadvise(fd(), static_cast<off_t>(offset), 0, POSIX_FADV_DONTNEED);
#endif
    }

    // Space that was reserved but never written also counts as a hole. lseek() is safe here because no other call uses
    // the descriptor's file offset.
    std::uint64_t seek_data([[maybe_unused]] std::uint64_t offset) const noexcept override {
#ifdef KVILT_LINUX // on APFS, SEEK_DATA has skipped data that was not yet on the disk
        const off_t found = ::lseek(fd(), static_cast<off_t>(offset), SEEK_DATA);
        if (found != -1) return static_cast<std::uint64_t>(found);
        if (errno == ENXIO) return std::numeric_limits<std::uint64_t>::max();
#endif
        return offset;
    }

    bool has_other_links() const noexcept override { return link_count(fd()) > 1; }

    // Trusts only ext4 and tmpfs. On XFS, even a plain `cp` shares the file's blocks, and it may run at any time.
    KVILT_DECL bool overwrites_in_place() const noexcept override;

    // A mapping keeps the open file description alive. msync() therefore reports the same writeback errors as a sync of
    // the descriptor, and unlike opening the file again, it needs no free descriptor and no permission.
    KVILT_DECL bool release_descriptor(const Mapping& mapping) noexcept override;

    // docs/decisions/0113-share-one-budget-of-file-descriptors.md
    KVILT_DECL bool keep_open() noexcept override;

    KVILT_DECL Result<std::uint64_t> size() const override;

    KVILT_DECL Result<void> resize(std::uint64_t bytes) override;

    // Also allocates any holes below the current length. On error, the length is unchanged. If fallocate() is
    // unavailable, or signals interrupt it several times, it falls back to writing zeros. Some file systems undo the
    // whole allocation on each interruption, so with a profiler's frequent signals, retrying might never succeed.
    KVILT_DECL Result<void> reserve(std::uint64_t bytes) override;

    KVILT_DECL Result<std::unique_ptr<Mapping>> map(MapMode mode) override;

    KVILT_DECL Result<void> close() override;

private:
    int fd() const noexcept { return descriptor_.number(); }
    KVILT_DECL std::unexpected<Error> failed(const char* operation, int os_code) const;
    std::unexpected<Error> failed(const char* operation) const { return failed(operation, errno); }

    KVILT_DECL Result<void> write_zeros(std::uint64_t from, std::uint64_t to);

    KVILT_DECL void leave_budget() noexcept;
    KVILT_DECL Result<std::size_t> read_contents(std::uint64_t offset, char* to, std::size_t count) const;

    FileDescriptor descriptor_;
    bool is_in_budget_ = false; // counted in Process::kept_descriptors
    std::string path_;
    const Mapping* mapping_ = nullptr;                    // stands in for the descriptor after release_descriptor()
    std::shared_ptr<const PosixMapping> contents_{};      // stands in for it if keep_open() found the budget used up
    mutable std::atomic<std::uint64_t> last_read_end_{0}; // in contents_
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/file.ipp>
#endif
