// Definitions for reserved_space.hpp.
#pragma once

#include <kvilt/detail/engine/space/reserved_space.hpp>

#include <algorithm>
#include <bit>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL std::size_t ReservedSpace::bytes_for_erases(std::size_t data_bytes) noexcept {
    const std::size_t share = std::max(data_bytes / 256, std::min<std::size_t>(data_bytes / 32, 4_MiB));
    return std::clamp<std::size_t>(std::bit_floor(share), 128_KiB, 64_MiB);
}

KVILT_DECL void ReservedSpace::refill(std::size_t bytes, const StoreDirectory& disk) {
    while (bytes > this->bytes() && bytes >= 4_KiB && !resize(bytes, disk)) bytes = bytes / 8 * 7 / 4_KiB * 4_KiB;
}

KVILT_DECL void ReservedSpace::adopt(const StoreDirectory& disk) {
    const auto own = detail::check_replaceable(*disk.environment.files, path(disk));
    if (!own && !change_name(own.error())) return;
    if (const auto file = disk.environment.files->open(path(disk), OpenMode::read))
        bytes_.store(static_cast<std::size_t>((*file)->size().value_or(0)), std::memory_order_relaxed);
}

KVILT_DECL void ReservedSpace::shrink(std::size_t bytes, const StoreDirectory& disk) {
    if (bytes == 0) {
        bytes_.store(0, std::memory_order_relaxed);
        static_cast<void>(detail::remove_own(*disk.environment.files, path(disk)));
    } else if (bytes < this->bytes()) {
        static_cast<void>(resize(bytes, disk));
    }
}

KVILT_DECL Result<void> ReservedSpace::rewrite_manifest(const ManifestState& next, StoreDirectory& disk) {
    adopt(disk);
    const std::size_t held = bytes();
    shrink(0, disk);
    auto written = disk.manifest->rewrite(next);
    refill(held, disk);
    return written;
}

KVILT_DECL bool ReservedSpace::change_name(const Error& error) noexcept {
    constexpr const char* second = "KVILT-BALLAST";
    return error == Errc::exists && Bytes(std::exchange(name_, second)) != second;
}

KVILT_DECL Result<void> ReservedSpace::resize(std::size_t bytes, const StoreDirectory& disk) {
    FileSystem& files = *disk.environment.files;
    KVILT_TRY_ASSIGN(exists, files.exists(path(disk)));
    if (exists)
        if (auto own = detail::check_replaceable(files, path(disk)); !own)
            return change_name(own.error()) ? resize(bytes, disk) : own;
    KVILT_TRY_ASSIGN(file, files.open(path(disk), exists ? OpenMode::write : OpenMode::create));
    if (bytes > this->bytes())
        if (auto allocated = file->reserve(bytes); !allocated) {
            adopt(disk);
            return allocated;
        }
    KVILT_TRY(file->resize(bytes));
    bytes_.store(bytes, std::memory_order_relaxed);
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
