// Tells a store's files from the user's, which may share the directory and may have any name.
// docs/formats/README.md, docs/decisions/0081-recognize-files-by-their-contents.md
//
// 1. A file is deleted, truncated or replaced only if this process created it, a manifest or a backup's file list names
//    it, or origin_of() recognizes it. A name alone proves nothing, unless it starts with "KVILT-".
// 2. origin_of() recognizes every state in which a crash can leave a file: truncated, or with zeros in place of any of
//    its sectors. A file that is damaged beyond recognition is left alone.
// 3. Numbered and temporary files take another name if theirs is occupied. An operation that needs a fixed name fails.
#pragma once

#include <kvilt/env/file_system.hpp>

#include <memory>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

enum class FileKind : std::uint8_t {
    log,
    table,
    manifest,
    archive, // history-N-E
    members,
    current,
    timelines, // HISTORY
    clock,
    owner,
    lineage,
    reserved, // KVILT-CATALOGUE and the other names that start like it
    lock,
    ballast,
    probe
};

// The contents of CURRENT in a directory that must not be opened.
inline constexpr Bytes unfinished_mark = "a checkpoint that is not finished\n";
inline constexpr Bytes backup_mark = "a backup\n";

// Marks a restored ring, whose nodes are inside its directory until they can move to their own.
inline constexpr const char* restored_name = "KVILT-RESTORED";
// The last line of that file in a replica of a mirror, whose files may have come from another node.
inline std::string restored_as(std::uint32_t node) { return "node " + std::to_string(node) + "\n"; }
inline constexpr const char* rebuilding_name = "KVILT-REBUILDING";         // see ring::NodeDirectories
inline constexpr const char* moving_name = "KVILT-MOVING";                 // see ring::DirectoryMove
inline constexpr const char* directory_history_name = "KVILT-DIRECTORIES"; // see engine::DirectoryHistory
inline constexpr const char* undone_prefix = "KVILT-UNDONE-";              // see ring::UndoneFile
inline bool is_undone_file(Bytes name) noexcept { return name.starts_with(undone_prefix) && !name.ends_with(".new"); }

// Returns whether `name` is `prefix` followed by at least `digits` digits, and nothing else.
KVILT_DECL bool is_numbered(Bytes name, Bytes prefix, std::size_t digits) noexcept;

// Returns the kind of store file that has this name, or this temporary name.
KVILT_DECL std::optional<FileKind> kind_of_file(Bytes name) noexcept;

// Returns whether operating systems put an entry of this name at the root of a disk, or into a folder that the user has
// looked at. A directory with nothing else counts as empty.
KVILT_DECL bool is_made_by_system(Bytes name) noexcept;
KVILT_DECL bool counts_as_empty(const std::vector<std::string>& names) noexcept;

// Returns whether the directory is not empty, and no name in it suggests that a store has ever been there.
KVILT_DECL bool holds_only_other_files(FileSystem& files, const std::string& directory);

// Returns whether `text` is a line that holds one decimal number, or the start of such a line.
KVILT_DECL bool is_number_line(Bytes text) noexcept;

// Reads up to `count` bytes from the start of a file.
KVILT_DECL Result<std::string> read_head(FileSystem& files, const std::string& path, std::size_t count);

enum class Origin : std::uint8_t { missing, store, other };

// Decides by name, type and contents whether kvilt wrote the file. Unless `identity` is 0, a file that records another
// store's identity is Origin::other.
KVILT_DECL Result<Origin> origin_of(FileSystem& files, const std::string& path, std::uint64_t identity = 0);

// Returns whether the entry `name` is a WAL file or an SSTable, or is named like one and cannot be read.
KVILT_DECL bool may_hold_records(FileSystem& files, const std::string& directory, const std::string& name);

// Removes the file if it is the store's. Succeeds without a change otherwise.
KVILT_DECL Result<void> remove_own(FileSystem& files, const std::string& path, std::uint64_t identity = 0);

// Returns Errc::exists if something that is not the store's occupies `path`.
KVILT_DECL Result<void> check_replaceable(FileSystem& files, const std::string& path);

// Creates a file, replacing one that a crash has left behind. Returns Errc::exists if anything else is in the way.
KVILT_DECL Result<std::unique_ptr<File>> recreate(FileSystem& files, const std::string& path);

// Like recreate(), but appends ".new" to `path` until the name is available.
KVILT_DECL Result<std::unique_ptr<File>> create_temporary(FileSystem& files, std::string& path);

// Creates or atomically replaces a small file, and syncs it and its directory.
KVILT_DECL Result<void> replace_durably(FileSystem& files, const std::string& directory, Bytes name, Bytes contents);

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/store_files.ipp>
#endif
