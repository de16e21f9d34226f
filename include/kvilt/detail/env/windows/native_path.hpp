// Converts between kvilt's paths, such as "C:/data", and the form that Windows takes as it is, such as L"\\?\C:\data".
// Only that form may exceed 260 characters, whatever the manifest of the program says.
#pragma once

#include <kvilt/detail/env/windows/error.hpp>
#include <kvilt/detail/env/windows/handle.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Accepts either separator, and resolves `.`, `..` and a relative path as Windows does. The result ends in a separator
// only if it is a root.
KVILT_DECL Result<std::wstring> to_native_path(const char* operation, const std::string& path);

KVILT_DECL std::string from_native_path(std::wstring_view path);

// Returns the path of an open file without links, or "" if its driver cannot tell, as on some RAM disks.
KVILT_DECL std::wstring final_path_of(const WindowsHandle& file, win32::Dword form = win32::volume_name_dos);

// Whether `path` is a symbolic link or a junction. Other reparse points, such as cloud files, count as files.
KVILT_DECL bool is_link(const std::wstring& path, win32::Dword attributes) noexcept;

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/windows/native_path.ipp>
#endif
