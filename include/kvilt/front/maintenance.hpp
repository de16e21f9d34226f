// The calls that only the owner of a backend has. Includes no engine.
// docs/design/backend.md
#pragma once

#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/front/backend_access.hpp>

#include <cstdint>
#include <string>

namespace kvilt {

/// Upkeep and closing, for Store, RemoteStore and Database.
///
/// A call that the backend cannot support does not compile, and the diagnostic says why.
///
/// @retval Errc::closed The store was closed or moved from.
template <class Derived>
class Maintenance {
public:
    /// Writes the content of the memtables to SSTables, which also empties the write-ahead log.
    [[nodiscard]] Result<void> flush() {
        static_assert(offers(Capability::tables), "kvilt: this store has no SSTables to flush to: add table::Lsm.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(Capability::tables)) return detail::BackendAccess::backend(self()).flush();
    }

    /// Rewrites all data without overwritten and erased records. Without SSTables, writers wait until it has finished.
    [[nodiscard]] Result<void> compact() {
        static_assert(offers(Capability::embedded),
                      "kvilt: the data of this store is on servers, so compact it with their own tools.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(Capability::embedded)) return detail::BackendAccess::backend(self()).compact();
    }

    /// Writes a copy of the store as of one moment to `directory`, which must be empty or absent. The copy opens as a
    /// store of the same composition.
    [[nodiscard]] Result<void> checkpoint(const std::string& directory) {
        static_assert(offers(Capability::checkpoints),
                      "kvilt: only a store with files and without replicas has checkpoints: see <kvilt/backup.hpp> for "
                      "a ring, and <kvilt/copy.hpp> for any store.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(Capability::checkpoints))
            return detail::BackendAccess::backend(self()).checkpoint(directory);
    }

    /// Reads all files of the store and verifies their checksums.
    ///
    /// @return The number of bytes read.
    /// @retval Errc::corruption A file is damaged.
    [[nodiscard]] Result<std::uint64_t> verify() const {
        static_assert(offers(Capability::files), "kvilt: this store keeps no files here, so it has none to verify.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(Capability::files)) return detail::BackendAccess::backend(self()).verify();
    }

    /// Makes a store writable again that has become read-only. Remove the cause first.
    ///
    /// After a failed write or sync, it writes to new files what is in memory and may not be durable. After a flush, a
    /// compaction or log cleaning has met damage, it runs verify().
    ///
    /// @retval Errc::corruption The damage is still there: restore a backup, or see <kvilt/salvage.hpp>.
    [[nodiscard]] Result<void> resume() {
        static_assert(offers(Capability::files),
                      "kvilt: this store keeps no files here, so no failed write makes it read-only.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(Capability::files)) return detail::BackendAccess::backend(self()).resume();
    }

    /// Makes every acknowledged write durable, and releases files, locks and connections, even if it returns an error.
    ///
    /// Every later call fails with Errc::closed, also through maps, scans and other handles; an uncommitted bulk load
    /// is dropped. A store that is destroyed without close() keeps what is in its write-ahead log.
    ///
    /// @retval Errc::invalid_argument A callback of this store has called it. The store stays open:
    /// docs/reference/threads.md.
    [[nodiscard]] Result<void> close() {
        KVILT_TRY(detail::BackendAccess::check(self()));
        KVILT_TRY(detail::check_may_close(detail::BackendAccess::backend(self())));
        return detail::BackendAccess::close(self());
    }

private:
    Derived& self() noexcept { return static_cast<Derived&>(*this); }
    const Derived& self() const noexcept { return static_cast<const Derived&>(*this); }
    static constexpr bool offers(Capability wanted) { return detail::BackendIn<Derived>::provides.has(wanted); }
};

} // namespace kvilt
