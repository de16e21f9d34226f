// Verifies an SSTable without knowing its store or its policies, for backups and checkpoints.
// docs/formats/table.md
#pragma once

#include <kvilt/detail/table/file_parts.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::sstable {

/// Reads the whole file and verifies all its checksums, which together cover every byte. Decompresses nothing.
///
/// @param path Names the file in errors.
/// @retval Errc::corruption The file is damaged or truncated.
/// @retval Errc::incompatible The file has a later format version.
KVILT_DECL Result<void> verify_checksums(const File& file, const std::string& path);

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/verify_checksums.ipp>
#endif
