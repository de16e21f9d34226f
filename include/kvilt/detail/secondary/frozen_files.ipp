// Definitions for frozen_files.hpp.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/secondary/frozen_files.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::secondary {

// All mappings of a file share its copy. Recovery changes only the links between records, which no checksum covers.
class CopyMapping final : public Mapping {
public:
    explicit CopyMapping(std::shared_ptr<FileCopy> copy) : copy_(std::move(copy)) {}

    char* data() const noexcept override { return copy_->memory.data(); }
    std::size_t bytes() const noexcept override { return copy_->bytes; }
    bool advise(Advice, std::size_t, std::size_t) const noexcept override { return false; }

private:
    std::shared_ptr<FileCopy> copy_;
};

class FrozenFile final : public File {
public:
    FrozenFile(CapturedFile file, std::string path) : file_(std::move(file)), path_(std::move(path)) {}

    Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override {
        if (file_.table != nullptr) return file_.table->read_at(offset, to, count);
        const Bytes contents(file_.copy->memory.data(), file_.copy->bytes);
        return contents.copy(to, count, std::min<std::size_t>(offset, contents.size()));
    }
    std::size_t read_cached_at(std::uint64_t offset, char* to, std::size_t count) const noexcept override {
        return file_.table != nullptr ? file_.table->read_cached_at(offset, to, count) : 0;
    }
    Result<std::uint64_t> size() const override {
        if (file_.table != nullptr) return file_.table->size();
        return file_.copy->bytes;
    }
    Result<std::unique_ptr<Mapping>> map(MapMode mode) override {
        if (mode == MapMode::write) return FrozenFiles::refuse(path_);
        if (file_.table != nullptr) return file_.table->map(mode);
        return std::unique_ptr<Mapping>(new CopyMapping(file_.copy));
    }
    Result<void> close() override { return {}; }

    Result<void> write_at(std::uint64_t, Bytes) override { return FrozenFiles::refuse(path_); }
    Result<void> sync() override { return FrozenFiles::refuse(path_); }
    Result<void> resize(std::uint64_t) override { return FrozenFiles::refuse(path_); }
    Result<void> reserve(std::uint64_t) override { return FrozenFiles::refuse(path_); }

private:
    CapturedFile file_;
    std::string path_;
};

KVILT_DECL Result<std::unique_ptr<FrozenFiles>> FrozenFiles::take(FileSystem& live,
                                                                  const std::vector<std::string>& directories) {
    constexpr int attempts_max = 1'000;
    std::unique_ptr<FrozenFiles> frozen(new FrozenFiles(std::make_shared<Shared>(Shared{live})));
    Shared& shared = *frozen->shared_;
    for (const std::string& path : directories) shared.directories.emplace_back(live, path);
    for (int attempts = 0; attempts < attempts_max; ++attempts) {
        const Result<bool> copied = frozen->attempt();
        if (!copied.value_or(true)) continue;
        KVILT_TRY_ASSIGN(unchanged, frozen->manifests_unchanged());
        if (!unchanged) continue; // any error may have been caused by the change
        if (!copied.ok()) return std::unexpected(copied.error());
        for (DirectoryCopy& directory : shared.directories) KVILT_TRY(directory.finish(shared.files));
        return frozen;
    }
    return failure(Errc::unavailable, "read a live store",
                   directories.front() + " changes its files faster than they can be read: try again, or give the "
                                         "writer a larger memtable");
}

KVILT_DECL Result<bool> FrozenFiles::attempt() {
    std::vector<DirectoryCopy>& directories = shared_->directories;
    Result<void> read; // all are read even after an error, because manifests_unchanged() compares all of them
    for (DirectoryCopy& directory : directories)
        if (auto one = directory.read_manifest(); read) read = std::move(one);
    KVILT_TRY(std::move(read));
    bool catalogue_changed = false;
    for (DirectoryCopy& directory : directories) {
        KVILT_TRY(directory.open_tables());
        KVILT_TRY_ASSIGN(copied, directory.copy_log());
        catalogue_changed |= copied.change_catalogue;
    }
    if (directories.size() == 1) return true;
    KVILT_TRY(directories.front().read_load_marker());
    for (const DirectoryCopy& directory : directories) {
        if (catalogue_changed) break;
        KVILT_TRY_ASSIGN(later, directory.probe_log());
        catalogue_changed = later.change_catalogue;
    }
    return !catalogue_changed;
}

KVILT_DECL Result<bool> FrozenFiles::manifests_unchanged() const {
    for (const DirectoryCopy& directory : shared_->directories) {
        KVILT_TRY_ASSIGN(unchanged, directory.manifest_unchanged());
        if (!unchanged) return false;
    }
    return true;
}

KVILT_DECL Result<bool> FrozenFiles::is_current() const {
    for (const DirectoryCopy& directory : shared_->directories) {
        KVILT_TRY_ASSIGN(later, directory.probe_log());
        if (later.any) return false;
    }
    return manifests_unchanged(); // last, because a flush may have removed the new frames before the probe
}

KVILT_DECL Result<FrozenFiles::Progress> FrozenFiles::catch_up(detail::FunctionRef<bool(Bytes)> apply) {
    if (shared_->directories.size() > 1) { // the parts of a cross-shard batch would have to be matched
        KVILT_TRY_ASSIGN(current, is_current());
        return current ? Progress::none : Progress::needs_new_copy;
    }
    if (std::exchange(has_lost_commits_, true)) return Progress::needs_new_copy;
    DirectoryCopy& directory = shared_->directories.front();
    KVILT_TRY_ASSIGN(found, directory.follow_log());
    KVILT_TRY_ASSIGN(same_files, directory.manifest_unchanged()); // afterwards, as in is_current()
    KVILT_TRY_ASSIGN(same_clock, found.any ? directory.clock_unchanged() : true);
    if (!same_files || !same_clock || found.change_catalogue) return Progress::needs_new_copy;
    for (const Frame& frame : found.frames)
        if (frame.kind != FrameKind::seal && (frame.kind != FrameKind::records || !apply(frame.records)))
            return Progress::needs_new_copy;
    has_lost_commits_ = false;
    return found.any ? Progress::applied : Progress::none;
}

KVILT_DECL bool FrozenFiles::is_frozen(const std::string& path) const {
    const auto holds_it = [&](const DirectoryCopy& one) { return one.path() == detail::directory_of(path); };
    if (std::none_of(shared_->directories.begin(), shared_->directories.end(), holds_it)) return false;
    for (const char* start :
         {"CURRENT", "KVILT-LOADING", "CLOCK", "HISTORY", "history-", "log-", "manifest-", "table-"})
        if (detail::file_name_of(path).starts_with(start)) return true;
    return false;
}

KVILT_DECL Result<std::unique_ptr<File>> FrozenFiles::open(const std::string& path, OpenMode mode) {
    if (mode != OpenMode::read) return refuse(path);
    if (!is_frozen(path)) return shared_->live.open(path, mode);
    const auto found = shared_->files.find(path);
    if (found == shared_->files.end()) return failure(Errc::not_found, "open", path, detail::os::not_found);
    return std::unique_ptr<File>(new FrozenFile(found->second, path));
}

KVILT_DECL Result<bool> FrozenFiles::exists(const std::string& path) const {
    if (!is_frozen(path)) return shared_->live.exists(path);
    return shared_->files.contains(path);
}

KVILT_DECL Result<std::vector<std::string>> FrozenFiles::list(const std::string& directory) const {
    if (!is_frozen(detail::join_path(directory, "CURRENT"))) return shared_->live.list(directory);
    std::vector<std::string> names;
    for (const auto& [path, file] : shared_->files)
        if (detail::directory_of(path) == directory) names.emplace_back(detail::file_name_of(path));
    return names;
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>> FrozenFiles::lock(const std::string& directory, LockMode mode) {
    if (mode != LockMode::shared || !is_frozen(detail::join_path(directory, "CURRENT"))) return refuse(directory);
    return std::make_unique<DirectoryLock>();
}

KVILT_DECL Result<std::unique_ptr<FileSystem>> FrozenFiles::open_directory(const std::string&) const {
    return std::unique_ptr<FileSystem>(new FrozenFiles(shared_));
}

KVILT_DECL std::unexpected<Error> FrozenFiles::refuse(const std::string& path) {
    return failure(Errc::read_only, "write", path + " belongs to a store that is open as a secondary");
}

} // namespace kvilt::inline KVILT_ABI::detail::secondary
