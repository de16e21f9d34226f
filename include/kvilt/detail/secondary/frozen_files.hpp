// A read-only file system that shows a store as it was at one time, although another process keeps writing to it.
// docs/decisions/0077-open-a-secondary-by-recovering-a-copy-of-the-live-files.md
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/secondary/directory_copy.hpp>

#include <map>
#include <memory>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::secondary {

// The files look as if the writer had crashed, so an ordinary read-only open recovers them. Nothing is locked and
// nothing is written. take() works like the reader of a seqlock, with the manifests as the version number: it reads
// them, opens the SSTables, copies the WAL, and starts over if any manifest has changed in the meantime.
//
// Invariants:
//   1. The writer deletes, truncates or recycles a live file only after a manifest records that. If no manifest has
//      changed, the copy therefore lacks nothing, and any damage that recovery finds in it is real.
//   2. Only SSTables are ever mapped, because the writer never modifies them. Other files are read with system calls,
//      so truncating them cannot raise SIGBUS.
//   3. All manifests are read before any WAL. If a manifest covers one part of a cross-shard batch, the other parts
//      were written earlier and are in the copy. Recovery drops the batches that the copy has only in part.
//   4. A new writer that drops an incomplete batch switches that shard to a new manifest before it reuses the batch's
//      sequence numbers. A copy therefore never completes one writer's batch with the records of the next writer.
//   5. The WALs of the shards are copied one after another. take() also starts over if the catalogue changes in that
//      time, so that an index is never published without its entries, and no row precedes its schema.
//   6. A new attempt reads only what the previous attempt lacks. The time in which a change can spoil an attempt
//      therefore does not grow with the size of the WAL or of the manifest.
//
// Thread-safe. The result of open_directory() shares the files, so a store may outlive this object.
class FrozenFiles final : public FileSystem {
public:
    // Captures a store. `directories` lists absolute paths: first the store's directory, then those of its shards.
    // `live` must outlive the result. Fails with Errc::unavailable if every attempt is spoiled.
    KVILT_DECL static Result<std::unique_ptr<FrozenFiles>> take(FileSystem& live,
                                                                const std::vector<std::string>& directories);

    std::uint64_t identity() const noexcept { return shared_->directories.front().identity(); }

    // Returns true if the writer has neither committed anything nor edited a manifest since take().
    KVILT_DECL Result<bool> is_current() const;

    enum class Progress : std::uint8_t { none, applied, needs_new_copy };
    // Passes the body of each new commit to `apply`, in order. That is possible only if the store has one directory,
    // and nothing but its rows has changed. Once this has failed, or `apply` has returned false, only a new copy can
    // catch up. The bodies live as long as this object. Not thread-safe with itself or with is_current().
    KVILT_DECL Result<Progress> catch_up(detail::FunctionRef<bool(Bytes records)> apply);

    KVILT_DECL Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override;
    KVILT_DECL Result<bool> exists(const std::string& path) const override;
    KVILT_DECL Result<std::vector<std::string>> list(const std::string& directory) const override;
    KVILT_DECL Result<std::unique_ptr<DirectoryLock>> lock(const std::string& directory, LockMode mode) override;
    KVILT_DECL Result<std::unique_ptr<FileSystem>> open_directory(const std::string& directory) const override;
    std::string absolute(const std::string& path) const override { return shared_->live.absolute(path); }
    std::optional<FileStatus> status(const std::string& path) const override { return shared_->live.status(path); }
    Result<FileId> identify(const std::string& path) const override { return shared_->live.identify(path); }
    std::uint64_t memory_limit_bytes() const override { return shared_->live.memory_limit_bytes(); }

    Result<void> remove(const std::string& path) override { return refuse(path); }
    Result<void> rename(const std::string& from, const std::string&) override { return refuse(from); }
    Result<void> link(const std::string& from, const std::string&) override { return refuse(from); }
    Result<void> create_directory(const std::string& path) override { return refuse(path); }
    Result<void> sync_directory(const std::string& path) override { return refuse(path); }

    KVILT_DECL static std::unexpected<Error> refuse(const std::string& path);

private:
    struct Shared {
        FileSystem& live;
        std::vector<DirectoryCopy> directories{};
        std::map<std::string, CapturedFile> files{}; // by path
    };

    explicit FrozenFiles(std::shared_ptr<Shared> shared) : shared_(std::move(shared)) {}

    // Returns false if the catalogue of a sharded store has changed (invariant 5).
    KVILT_DECL Result<bool> attempt();
    KVILT_DECL Result<bool> manifests_unchanged() const;
    // Returns false for the paths that are read from the live file system, such as the record of a shard's owner.
    KVILT_DECL bool is_frozen(const std::string& path) const;

    std::shared_ptr<Shared> shared_;
    bool has_lost_commits_ = false; // catch_up() has read commits that it did not apply
};

} // namespace kvilt::inline KVILT_ABI::detail::secondary

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/secondary/frozen_files.ipp>
#endif
