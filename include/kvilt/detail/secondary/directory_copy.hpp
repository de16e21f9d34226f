// Copies the manifest and the write-ahead log (WAL) of one directory while another process writes to it. FrozenFiles
// calls the steps in order, and explains why the result is consistent.
#pragma once

#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/engine/manifest.hpp>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::secondary {

// The first `bytes` of a file, in private memory.
struct FileCopy {
    explicit FileCopy(std::size_t capacity) : memory(capacity) {}

    detail::ZeroedPages memory;
    std::size_t bytes = 0;
};

// Exactly one of the two fields is set.
struct CapturedFile {
    std::shared_ptr<FileCopy> copy{};
    std::shared_ptr<File> table{}; // an SSTable never changes, and stays readable after the writer deletes it
};

// Describes the frames that one pass over the WAL found for the first time.
struct NewFrames {
    bool any = false;
    bool change_catalogue = false;
    std::vector<Frame> frames{}; // only from follow_log(), in commit order
};

// Every step keeps its results, so repeating it reads only the edits, SSTables and frames that are new.
class DirectoryCopy {
public:
    DirectoryCopy(FileSystem& files, std::string path) : files_(&files), path_(std::move(path)) {}

    const std::string& path() const noexcept { return path_; }
    std::uint64_t identity() const noexcept { return state_.identity; }

    KVILT_DECL Result<void> read_manifest();
    // Skips a missing SSTable. If the manifest turns out to be unchanged, recovery reports the file as lost.
    KVILT_DECL Result<void> open_tables();

    // If the shards' manifests, read before and unchanged afterwards, list part of a bulk load, this finds its marker.
    KVILT_DECL Result<void> read_load_marker();
    Result<NewFrames> copy_log() { return read_log(segments_); }

    // Looks for frames after those that copy_log() found, without adding them to the copy.
    KVILT_DECL Result<NewFrames> probe_log() const;
    // Returns true if neither CURRENT nor the manifest has changed since read_manifest().
    KVILT_DECL Result<bool> manifest_unchanged() const;

    // Completes the copy, and adds its files to `to` under their paths. Only the const functions and follow_log() may
    // be called afterwards.
    KVILT_DECL Result<void> finish(std::map<std::string, CapturedFile>& to);

    // Returns the frames that have been added since finish() or the previous call. Their memory is writable, and lives
    // as long as this object.
    KVILT_DECL Result<NewFrames> follow_log();
    // Returns true if the TTL clock's file has not changed since finish().
    KVILT_DECL Result<bool> clock_unchanged() const;

private:
    struct Segment {
        std::string name{};
        std::optional<FileHeader> header{}; // empty if the file is being created or its header is damaged
        std::size_t capacity = 0;
        std::uint32_t end = FileHeader::bytes;     // the end of the last valid frame
        std::uint32_t settled = FileHeader::bytes; // `end`, or the start of a sync mark that the writer may overwrite
        std::shared_ptr<FileCopy> copy{};
    };

    // Returns the bytes [offset, end) of a file, or an empty string if the file does not exist.
    KVILT_DECL Result<std::string> read_file(const std::string& name, std::size_t offset = 0,
                                             std::size_t end = Bytes::npos) const;
    KVILT_DECL Result<std::string> read_manifest_file(std::size_t offset, std::size_t end = Bytes::npos) const;
    // Returns true if CURRENT still names the file that manifest_ was read from.
    KVILT_DECL Result<bool> is_same_manifest() const;

    // Calls visit(name, file, header) for each WAL file that holds a live segment or has no valid header.
    template <class Visit>
    Result<void> visit_log_files(Visit visit) const;

    KVILT_DECL Result<NewFrames> read_log(std::vector<Segment>& segments) const;
    KVILT_DECL Result<void> read_frames(const File& file, Segment& segment, std::size_t limit, NewFrames& found) const;

    // Returns true if valid frames follow the end of the copy, although the writer has not continued from that end.
    KVILT_DECL Result<bool> has_gap(const File& file, const Segment& segment) const;
    // Copies the whole file if it looks damaged, so that recovery can tell corruption from a torn tail.
    KVILT_DECL Result<void> copy_if_damaged(Segment& segment) const;

    FileSystem* files_;
    std::string path_;
    std::string current_{};     // the contents of CURRENT
    std::string manifest_{};    // the contents of the manifest
    std::uint32_t applied_ = 0; // the end of the last edit in state_, or 0 if the manifest could not be parsed
    engine::ManifestState state_{};
    std::map<std::uint64_t, std::shared_ptr<File>> tables_{};
    std::vector<Segment> segments_{};
    std::string load_marker_{}; // empty if kvilt 0.37 or earlier wrote it, and then ignored
    std::string clock_{};       // the contents of CLOCK
    bool is_finished_ = false;
    std::vector<std::shared_ptr<FileCopy>> followed_{}; // the memory of the frames from follow_log()
};

} // namespace kvilt::inline KVILT_ABI::detail::secondary

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/secondary/directory_copy.ipp>
#endif
