// Disk space set aside for when the device fills up. It lets a store erase keys and reclaim their space, and lets a
// ring node record its metadata.
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/process/process.hpp>
#include <kvilt/detail/engine/policies.hpp>
#include <kvilt/detail/engine/store_directory.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The purpose of a new segment, which determines how much of the reserve it may use. Puts may use none. Erases may use
// a quarter for their tombstones. The cleaner may use all of it, because it must copy a segment before freeing it.
enum class ReservedSpaceUse : std::uint8_t { puts, erases, copies };

// While this object exists, the cells that the current thread stores on a ring node may use the reserve.
class ReserveScope {
public:
    enum Use : std::uint8_t { none, like_erases, whole };

    explicit ReserveScope(Use use = whole) noexcept : outer_(std::exchange(current_, use)) {}
    ReserveScope(const ReserveScope&) = delete;
    ReserveScope& operator=(const ReserveScope&) = delete;
    ~ReserveScope() { current_ = outer_; }

    static Use current() noexcept { return static_cast<Use>(ThreadState::current().reserve_use); }

private:
    std::uint8_t& current_ = ThreadState::current().reserve_use;
    std::uint8_t outer_;
};

// Manages `ballast`, a file whose only purpose is to occupy space. The file outlives the process, so that the store can
// open on a full disk. The caller holds the writer lock, except when calling bytes().
class ReservedSpace {
public:
    // The size of a reserve that lets a store with `data_bytes` of data open and erase keys.
    KVILT_DECL static std::size_t bytes_for_erases(std::size_t data_bytes) noexcept;

    // The size of the file, or 0 if this process has not used it yet.
    std::size_t bytes() const noexcept { return bytes_.load(std::memory_order_relaxed); }

    // Ensures that the file's size is between `bytes` and twice `bytes`, or does nothing if `bytes` is 0. Returns
    // Errc::full if the device has no room. Other errors are ignored, and the store runs without a reserve.
    // With `has_history`, it deletes archived WAL segments to make room.
    template <bool has_history, class Log>
    Result<void> reserve(std::size_t bytes, const StoreDirectory& disk, Log& log) {
        if (bytes <= this->bytes() && (bytes == 0 || this->bytes() / 2 <= bytes)) return {};
        auto kept = resize(bytes, disk);
        if (kept || kept.error() != Errc::full) return {};
        remove_spares(log);
        kept = resize(bytes, disk);
        if constexpr (has_history)
            while (!kept && kept.error() == Errc::full && log.drop_history()) kept = resize(bytes, disk);
        return kept;
    }

    // Grows the reserve toward `bytes`, as far as the disk allows.
    KVILT_DECL void refill(std::size_t bytes, const StoreDirectory& disk);

    // Adopts the file left by an earlier process. It may be smaller than the size that reserve() would choose.
    KVILT_DECL void adopt(const StoreDirectory& disk);

    // Shrinks the reserve to `bytes` and deletes the log's spare files.
    template <class Log>
    void shrink(std::size_t bytes, const StoreDirectory& disk, Log& log) {
        remove_spares(log);
        shrink(bytes, disk);
    }

    // Shrinks the reserve to `bytes`.
    KVILT_DECL void shrink(std::size_t bytes, const StoreDirectory& disk);

    // Retries a Manifest::rewrite() that had no room, and lends it the reserve. Needs the maintainer lock too.
    KVILT_DECL Result<void> rewrite_manifest(const ManifestState& next, StoreDirectory& disk);

    template <class Log>
    static void remove_spares(Log& log) {
        log.limit_spare_bytes(0);
        log.remove_freed();
    }

private:
    std::string path(const StoreDirectory& disk) const { return detail::join_path(disk.directory, name_); }

    // Switches to the file's second name if `error` says that the user has a file with the first.
    KVILT_DECL bool change_name(const Error& error) noexcept;

    KVILT_DECL Result<void> resize(std::size_t bytes, const StoreDirectory& disk);

    std::atomic<std::size_t> bytes_{0};
    const char* name_ = "ballast";
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/space/reserved_space.ipp>
#endif
