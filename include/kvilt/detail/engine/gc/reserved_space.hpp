// Disk space set aside for when the device fills up. It lets a store erase keys and reclaim their space, and lets a
// ring change its membership.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/engine/policies.hpp>
#include <kvilt/detail/engine/store_directory.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace kvilt::engine {

// The purpose of a new segment, which determines how much of the reserve it may use. Puts may use none. Erases may use
// a quarter for their tombstones. The cleaner may use all of it, because it must copy a segment before freeing it.
enum class ReservedSpaceUse : std::uint8_t { puts, erases, copies };

// While this object exists, a ring's engines accept metadata writes even if their devices are full or damaged.
class ReserveAccess {
public:
    explicit ReserveAccess(std::shared_ptr<ReserveUsers> users) noexcept : users_(std::move(users)) { ++*users_; }
    ReserveAccess(const ReserveAccess&) = delete;
    ReserveAccess& operator=(const ReserveAccess&) = delete;
    ~ReserveAccess() { --*users_; }

private:
    std::shared_ptr<ReserveUsers> users_;
};

// Manages `ballast`, a file whose only purpose is to occupy space. If a crash leaves the file behind, the next open
// reuses it. The caller holds the writer lock, except when calling bytes().
template <ThreadsTag Threads>
class ReservedSpace {
public:
    std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }

    // Ensures that the file's size is between `bytes` and twice `bytes`, or does nothing if `bytes` is 0. Returns
    // Errc::full if the device has no room. Other errors are ignored, and the store runs without a reserve.
    template <class Log>
    Result<void> reserve(std::size_t bytes, const StoreDirectory& disk, Log& log) {
        if (bytes <= this->bytes() && (bytes == 0 || this->bytes() / 2 <= bytes)) return {};
        auto kept = resize(bytes, disk);
        if (kept || kept.error() != Errc::full) return {};
        remove_spares(log);
        kept = resize(bytes, disk);
        if constexpr (requires { log.drop_history(); })
            while (!kept && kept.error() == Errc::full && log.drop_history()) kept = resize(bytes, disk);
        return kept;
    }

    // Adopts the file left by a killed process. It may be smaller than the size that reserve() would choose.
    void adopt(const StoreDirectory& disk) {
        if (!detail::check_replaceable(*disk.environment.files, path(disk))) return;
        if (const auto file = disk.environment.files->open(path(disk), OpenMode::read))
            bytes_.store(static_cast<std::size_t>((*file)->size().value_or(0)), std::memory_order_relaxed);
    }

    // Shrinks the reserve to `bytes` and deletes the log's spare files.
    template <class Log>
    void shrink(std::size_t bytes, const StoreDirectory& disk, Log& log) {
        remove_spares(log);
        shrink(bytes, disk);
    }

    // Shrinks the reserve to `bytes`.
    void shrink(std::size_t bytes, const StoreDirectory& disk) {
        if (bytes != 0) {
            if (bytes < this->bytes()) static_cast<void>(resize(bytes, disk));
            return;
        }
        bytes_.store(0, std::memory_order_relaxed);
        static_cast<void>(detail::remove_own(*disk.environment.files, path(disk)));
    }

private:
    static std::string path(const StoreDirectory& disk) { return disk.directory + "/ballast"; }

    template <class Log>
    static void remove_spares(Log& log) {
        log.limit_spare_bytes(0);
        log.remove_freed();
    }

    [[gnu::noinline]] Result<void> resize(std::size_t bytes, const StoreDirectory& disk) {
        FileSystem& files = *disk.environment.files;
        KVILT_TRY_ASSIGN(exists, files.exists(path(disk)));
        if (exists) KVILT_TRY(detail::check_replaceable(files, path(disk)));
        KVILT_TRY_ASSIGN(file, files.open(path(disk), exists ? OpenMode::write : OpenMode::create));
        KVILT_TRY(file->reserve(bytes));
        KVILT_TRY(file->resize(bytes));
        bytes_.store(bytes, std::memory_order_relaxed);
        return {};
    }

    typename Threads::template Atomic<std::size_t> bytes_{0};
};

KVILT_PRECOMPILED(ReservedSpace<threads::One>);
KVILT_PRECOMPILED(ReservedSpace<threads::Many>);

} // namespace kvilt::engine
