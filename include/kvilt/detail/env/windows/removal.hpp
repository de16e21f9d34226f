// Lists and removes directory entries on Windows, where a deleted file may keep its name for as long as it is open.
//
//   1. A file is first renamed to a name that starts with `removed_prefix`, so its own name is free at once.
//   2. It is then marked as delete-on-close, which unlike DeleteFile() also works while it is mapped.
//   3. Listings omit those names. If a crash comes between the two steps, the next writer deletes the file.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/env/windows/native_path.hpp>

namespace kvilt::inline KVILT_ABI::detail {

inline constexpr std::wstring_view removed_prefix = L"KVILT-REMOVED-";

// All paths are native. A function that returns false has set GetLastError().

// Calls visit(name) for each entry but `.` and `..`, including removed files.
KVILT_DECL bool for_each_entry(const std::wstring& directory, FunctionRef<void(std::wstring_view)> visit);

KVILT_DECL bool remove_file(const std::wstring& path);

// Fails with a sharing violation if nothing is left in the directory but removed files that stay open.
KVILT_DECL bool remove_directory(const std::wstring& path);

// Deletes the removed files that are left in a directory. Returns whether it has any other entry.
KVILT_DECL bool delete_removed_files(const std::wstring& directory);

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/removal.ipp>
#endif
