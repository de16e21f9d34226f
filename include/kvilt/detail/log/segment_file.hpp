// Log file names, and helpers for writing log files.
// docs/formats/log.md
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/call_policy.hpp>
#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <cstdio>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::log::detail {

inline constexpr std::uint32_t segment_format_version = 1;

// A file keeps its name when it is recycled for another segment, so recycling does not modify the directory.
KVILT_DECL std::string segment_file_name(std::uint32_t file_number);

KVILT_DECL std::optional<std::uint32_t> segment_file_number(std::string_view name);

// The files that log::WithHistory writes; see detail/log/history_files.hpp.
inline constexpr std::string_view timelines_file = "HISTORY";
// The `number` in the header of HISTORY, if history was added to an existing store and no one has subscribed yet.
inline constexpr std::uint32_t unclaimed_history = 1;

// Returns whether the store in the directory has its change feed on.
KVILT_DECL Result<bool> has_history(FileSystem& files, const std::string& directory);

// Returns whether the directory has a history that subscribers may depend on.
KVILT_DECL Result<bool> has_claimed_history(FileSystem& files, const std::string& directory);

// Returns the paths of the temporary files among `names`, and of the history files if the log keeps no history. Fails
// with Errc::incompatible if writing would then cut off subscribers, unless `discards_history` is set.
KVILT_DECL Result<std::vector<std::string>>
find_unused_files(const LogContext& context, const std::vector<std::string>& names, bool discards_history);

// Converts an exception into an error. Running out of memory in the middle of a write leaves the file in an unknown
// state, just like any other write failure.
template <class Write>
Result<void> without_throwing(Write write) noexcept {
    KVILT_TRY_BLOCK { return write(); }
    KVILT_CATCH(...) { return caught_error("write log", Errc::full); }
}

// The suffix of a temporary file that will replace a segment's file.
inline constexpr const char* new_file_suffix = ".new";

// A file that is cut short on purpose has a trailer after its frames: room for a sync mark, and a value that depends on
// the file's length. Any other file that is shorter than the manifest's mark says has been truncated.
inline constexpr std::size_t trailer_bytes = Frame::header_bytes + 8;
KVILT_DECL void write_trailer(char* to, std::uint64_t identity, LogPosition frames_end) noexcept;
// `marked` describes the segment in `file`.
KVILT_DECL bool is_truncated(Bytes file, std::uint64_t identity, MarkedSegment marked) noexcept;

// Returns the lowest offset that can share a page cache folio with `offset`. Folios are aligned and at most 2 MiB.
inline std::size_t folio_begin(std::size_t offset) noexcept { return offset & ~std::size_t{2_MiB - 1}; }

// Returns true if `bytes`, the contents of `file`, are all zero from `at` onwards. Holes are not read.
KVILT_DECL bool is_zero_from(Bytes bytes, const File& file, std::size_t at) noexcept;

// The contents of a file. `bytes` points into either a mapping or `copy`.
struct StoredBytes {
    detail::ZeroedPages copy{};
    Bytes bytes{};
};

} // namespace kvilt::inline KVILT_ABI::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/segment_file.ipp>
#endif
