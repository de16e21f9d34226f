// A reserve of disk space for a full device. It lets a store without tables free space, and a ring change its nodes.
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

// Who needs space for a segment. A put must leave the whole ballast in place. An erase may use a quarter of it, for its
// tombstone. The cleaner may use all: it must copy a segment before it can free it.
enum class ReservedSpaceUse : std::uint8_t { puts, erases, copies };

// While one exists, the engines of a ring accept metadata even if their devices are full or their files damaged.
class ReserveAccess {
public:
    explicit ReserveAccess(std::shared_ptr<ReserveUsers> users) noexcept : users_(std::move(users)) { ++*users_; }
    ReserveAccess(const ReserveAccess&) = delete;
    ReserveAccess& operator=(const ReserveAccess&) = delete;
    ~ReserveAccess() { --*users_; }

private:
    std::shared_ptr<ReserveUsers> users_;
};

// The file `ballast`, which only occupies space. After a crash it may be there; the next store then takes it over. The
// caller holds the writer lock, except for bytes().
template <ThreadsTag Threads>
class ReservedSpace {
public:
    std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }

    // Makes the file at least `bytes` and at most twice as large, but leaves it alone if `bytes` is 0. Errc::full: the
    // device has no room for it. If the system refuses the file for another reason, the store goes on without.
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

    // Takes over the file of a killed process, which may be smaller than reserve() wants it.
    void adopt(const StoreDirectory& disk) {
        if (const auto file = disk.environment.files->open(path(disk), OpenMode::read))
            bytes_.store(static_cast<std::size_t>((*file)->size().value_or(0)), std::memory_order_relaxed);
    }

    // Frees what it has beyond `bytes`, and the log's spare files.
    template <class Log>
    void shrink(std::size_t bytes, const StoreDirectory& disk, Log& log) {
        remove_spares(log);
        if (bytes != 0) {
            if (bytes < this->bytes()) static_cast<void>(resize(bytes, disk));
            return;
        }
        bytes_.store(0, std::memory_order_relaxed);
        static_cast<void>(disk.environment.files->remove(path(disk))); // fails if there is none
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
