// The maintenance operations that are available only to the owner of a backend. Does not include the engine.
// docs/design/backend.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/path.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/front/backend_access.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI {

/// The maintenance and shutdown operations that Store, RemoteStore and Database inherit.
///
/// Calling an operation that the store's policies do not support is a compile-time error.
template <class Derived>
class Maintenance {
public:
    /// Flushes the memtables to SSTables and waits for the flush to finish. This also empties the write-ahead log
    /// (WAL).
    ///
    /// @retval Errc::read_only The store was opened read-only, or an earlier write failed. See resume().
    /// @retval Errc::full There is not enough disk space for the new SSTables.
    /// @retval Errc::io A file operation failed.
    /// @retval Errc::corruption A record in the WAL is damaged.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> flush() {
        static_assert(ext::Provides<Derived, Capability::sstables>,
                      "kvilt: this store has no SSTables to flush to: add table::Lsm.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (ext::Provides<Derived, Capability::sstables>)
            return detail::BackendAccess::backend(self()).flush();
    }

    /// Rewrites all data to reclaim the space of overwritten, erased and expired records, and waits for it to finish.
    ///
    /// With table::Lsm, this flushes the memtables and merges all SSTables into one sorted run. Without SSTables, it
    /// cleans every log segment, and writers are blocked in the meantime. Data that a snapshot can still see is kept.
    ///
    /// If the disk has no room for the merge, a store with a WAL rewrites one SSTable at a
    /// time instead. This reclaims the same records, but leaves the sorted runs separate and blocks writers.
    ///
    /// @retval Errc::read_only The store was opened read-only, or an earlier failure has stopped writes. See resume().
    /// @retval Errc::full There is not enough space for the rewritten data.
    /// @retval Errc::io A file operation failed.
    /// @retval Errc::corruption An input file is damaged. The store becomes read-only.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> compact() {
        static_assert(offers(ext::Trait::embedded),
                      "kvilt: a remote store cannot be compacted from the client. Use the server's own tools.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(ext::Trait::embedded)) return detail::BackendAccess::backend(self()).compact();
    }

    /// Reclaims the space of the overwritten, erased and expired records in `range`, and waits for it to finish.
    ///
    /// With table::Lsm, this flushes the memtables if they affect the range, and finishes any compaction that is
    /// already running. It then reads the range and rewrites only those SSTables that hold an obsolete record in it.
    /// An SSTable is rewritten as a whole, so `file_bytes_max` bounds the cost per sorted run for a small range. The
    /// runs are not merged. Data that a snapshot, scan or cursor can still see is kept.
    ///
    /// The call is the same as compact() if the range is all(), or if the store has no SSTables, because a log is not
    /// ordered by key. If the disk is too full, it reclaims space outside the range as well.
    ///
    /// @retval Errc::read_only The store was opened read-only, or an earlier failure has stopped writes. See resume().
    /// @retval Errc::full There is not enough space for the rewritten data.
    /// @retval Errc::io A file operation failed.
    /// @retval Errc::corruption An input file is damaged. The store becomes read-only.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> compact(const Range& range) {
        if constexpr (offers(ext::Trait::embedded)) {
            KVILT_TRY(detail::BackendAccess::check(self()));
            if (range.empty()) return {};
            if (!range.from.empty() || range.to) return detail::BackendAccess::backend(self()).compact_range(range);
        }
        return compact();
    }

    /// Estimates how many bytes the store's own keys in `range` take, with their values, without scanning them.
    ///
    /// The estimate covers the SSTables, after compression, and the memtables. Overwritten, erased and expired records
    /// may count until they are compacted. On a ring, the replicas on all running nodes count, unless their files
    /// cannot be read. Maps and tables are not included; they have their own approximate_size().
    ///
    /// The call reads the indexes of at most two SSTables per sorted run, reads data blocks only where the range spans
    /// no more than two of them, and samples the memtables.
    ///
    /// @retval Errc::invalid_argument This is a Database that wraps a remote store.
    /// @retval Errc::io An SSTable could not be read.
    /// @retval Errc::corruption An SSTable is damaged.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::uint64_t> approximate_size(const Range& range = all()) const {
        KVILT_TRY(detail::BackendAccess::check(self()));
        const auto& backend = detail::BackendAccess::backend(self());
        const Range before_rows = detail::remainder(range, detail::Direction::backward, detail::row_marker);
        const Range after_rows = detail::remainder(range, detail::Direction::forward, detail::rows_end);
        KVILT_TRY_ASSIGN(before, detail::approximate_size(backend, before_rows));
        KVILT_TRY_ASSIGN(after, detail::approximate_size(backend, after_rows));
        return before + after;
    }

    /// Writes a consistent point-in-time copy of the store to `directory`, which must be empty or not yet exist.
    ///
    /// The checkpoint can be opened as an independent store with the same policies. With table::Lsm, the memtables are
    /// flushed first and the SSTables are hard-linked, or copied if linking fails. The rest of the WAL is copied.
    /// Other threads can keep writing, and the store may be read-only or have a full disk.
    ///
    /// @retval Errc::exists `directory` is not empty.
    /// @retval Errc::invalid_argument This is a Database that wraps a remote or replicated store.
    /// @retval Errc::full There is not enough disk space.
    /// @retval Errc::io A file operation failed.
    /// @retval Errc::corruption A file of the store is damaged.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> checkpoint(const Path& directory) {
        static_assert(ext::Provides<Derived, Capability::checkpoints>,
                      "kvilt: checkpoint() needs an on-disk store without replication. Use <kvilt/backup.hpp> for a "
                      "ring, or <kvilt/copy.hpp> for any store.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (ext::Provides<Derived, Capability::checkpoints>)
            return detail::BackendAccess::backend(self()).checkpoint(directory);
    }

    /// Reads the manifest, the WAL and all SSTables in full, and verifies their checksums.
    ///
    /// @return The number of bytes verified.
    /// @retval Errc::corruption A file is damaged.
    /// @retval Errc::not_found A file has been deleted.
    /// @retval Errc::io A file could not be read.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::uint64_t> verify() const {
        static_assert(offers(ext::Trait::files), "kvilt: this store has no local files to verify.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(ext::Trait::files)) return detail::BackendAccess::backend(self()).verify();
    }

    /// Makes the store writable again after a failure has made it read-only. Fix the cause of the failure first.
    ///
    /// After a failed write or sync, resume() writes the in-memory copy of any data that may not be durable to new
    /// files. If a flush, a compaction or log cleaning found corrupt data, resume() runs verify(). If the call fails,
    /// the store stays read-only. After a full disk, an unreplicated store with a WAL resumes by itself.
    ///
    /// @retval Errc::full The disk is still full.
    /// @retval Errc::io File operations are still failing.
    /// @retval Errc::corruption A file is still damaged. Restore a backup or use salvage().
    /// @retval Errc::read_only The store was opened read-only.
    /// @retval Errc::not_found The store's files were deleted while it was open.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> resume() {
        static_assert(offers(ext::Trait::files), "kvilt: this store has no local files, so it never needs resume().");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(ext::Trait::files)) return detail::BackendAccess::backend(self()).resume();
    }

    /// Advances a secondary to the writer's current state, like RocksDB's `TryCatchUpWithPrimary()`.
    ///
    /// Later reads, including those of maps and tables that are already open, see every commit that had been
    /// acknowledged when the call began. Existing scans, snapshots and transactions keep their earlier state. The call
    /// does not block readers. If the store has changed, it costs as much as open_secondary(); otherwise it only reads
    /// the ends of a few files. After an error, the secondary keeps its previous state.
    ///
    /// @return true if the state was replaced; false if the store's files have not changed, or if this Database is not
    ///     a secondary and is therefore always current.
    /// @retval Errc::incompatible The directory now holds a different store.
    /// @retval Errc::closed The store is closed.
    /// @retval other The errors of open_secondary(): Errc::not_found, Errc::corruption, Errc::unavailable, Errc::io.
    [[nodiscard]] Result<bool> refresh() {
        static_assert(offers(ext::Trait::type_erased),
                      "kvilt: only a secondary needs refresh(). To read a store while another process writes to it, "
                      "use kvilt::open_secondary() from <kvilt/secondary.hpp>.");
        KVILT_TRY(detail::BackendAccess::check(self()));
        if constexpr (offers(ext::Trait::type_erased)) return detail::BackendAccess::backend(self()).owner().refresh();
    }

    /// Makes all acknowledged writes durable, then releases the store's files, locks and connections.
    ///
    /// The store is closed even if the call returns an error, unless that error is Errc::invalid_argument. Later
    /// operations fail with Errc::closed, including operations on maps, scans and other handles, and any uncommitted
    /// bulk load is discarded. If a store is destroyed without close(), the contents of its WAL are recovered by the
    /// next open().
    ///
    /// A Database may be closed while other threads use it: their calls finish or fail with Errc::closed. If several
    /// threads close it, all of them wait until it is closed. Any other store needs exclusive access.
    ///
    /// @retval Errc::invalid_argument close() was called from one of this store's callbacks or transactions. The store
    ///     stays open. See docs/reference/threads.md.
    /// @retval Errc::io The final writes could not be made durable, or a disk of a ring is hung.
    /// @retval Errc::full The disk filled up during the final writes.
    /// @retval Errc::read_only An earlier failure had made the store read-only.
    /// @retval Errc::not_found The store's files were deleted while it was open.
    /// @retval Errc::closed The store was already closed.
    [[nodiscard]] Result<void> close() {
        Result<void> closed = close_if_open();
        if constexpr (offers(ext::Trait::type_erased))
            if (!closed && closed.error() == Errc::closed)
                if (const auto backend = detail::BackendAccess::ref(self()); backend.has_backend())
                    detail::gate_of(*backend)->wait_until_finished();
        return closed;
    }

private:
    Result<void> close_if_open() {
        KVILT_TRY(detail::BackendAccess::check(self()));
        KVILT_TRY(detail::check_may_close(detail::BackendAccess::backend(self())));
        return detail::BackendAccess::close(self());
    }

    Derived& self() noexcept { return static_cast<Derived&>(*this); }
    const Derived& self() const noexcept { return static_cast<const Derived&>(*this); }
    static constexpr bool offers(ext::Trait wanted) { return detail::BackendIn<Derived>::provides.has(wanted); }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
