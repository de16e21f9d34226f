// The names of the files of a log, and helpers for writing them.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/pages.hpp>
#include <kvilt/log/concept.hpp>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <optional>
#include <string>

namespace kvilt::log::detail {

inline constexpr std::uint32_t segment_format_version = 1;

// A file keeps its name when it is used again for another segment, so that reuse does not change the directory.
KVILT_DECL std::string segment_file_name(std::uint32_t file_number);

KVILT_DECL std::optional<std::uint32_t> segment_file_number(std::string_view name);

// Whether log::WithHistory has written the file: see detail/log/history_files.hpp.
inline constexpr std::string_view timelines_file = "HISTORY";
inline bool is_history_file(std::string_view name) { return name == timelines_file || name.starts_with("history-"); }

// Turns an exception into an error: if memory runs out in the middle of a write, the result is as unknown as after any
// other failure.
template <class Write>
Result<void> without_throwing(Write write) noexcept {
    KVILT_TRY_BLOCK { return write(); }
    KVILT_CATCH(...) { return failure(Errc::full, "write log", {}, ENOMEM); }
}

// Suffix of the new file while it is written to replace the file of a segment.
inline constexpr const char* new_file_suffix = ".new";

// The lowest offset that can share a folio of the page cache with `offset`. Folios are aligned, and at most 2 MiB.
inline std::size_t folio_begin(std::size_t offset) noexcept { return offset & ~std::size_t{2_MiB - 1}; }

// Whether `bytes`, the content of `file`, are all zero from `at` on. Skips holes.
KVILT_DECL bool is_zero_from(Bytes bytes, const File& file, std::size_t at) noexcept;

// The bytes of a file, which may be a copy.
struct StoredBytes {
    kvilt::detail::ZeroedPages copy{};
    Bytes bytes{};
};

} // namespace kvilt::log::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/log/segment_file.ipp>
#endif
