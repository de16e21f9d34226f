// Definitions for removal.hpp.
#pragma once

#include <kvilt/detail/env/windows/random.hpp>
#include <kvilt/detail/env/windows/removal.hpp>

namespace kvilt::inline KVILT_ABI::detail {

inline std::wstring native_entry(const std::wstring& directory, std::wstring_view name) {
    return std::wstring(directory).append(directory.ends_with(L'\\') ? L"" : L"\\").append(name);
}

inline bool delete_on_close(const std::wstring& path) noexcept {
    const win32::Dword attributes = win32::GetFileAttributesW(path.c_str());
    if (attributes != win32::invalid_file_attributes && (attributes & win32::file_attribute_readonly) != 0)
        win32::SetFileAttributesW(path.c_str(), win32::file_attribute_normal);
    constexpr win32::Dword flags = win32::file_flag_delete_on_close | win32::file_flag_open_reparse_point;
    return static_cast<bool>(WindowsHandle::open(path.c_str(), win32::delete_access, win32::open_existing, flags));
}

KVILT_DECL bool for_each_entry(const std::wstring& directory, FunctionRef<void(std::wstring_view)> visit) {
    win32::FindData entry{};
    const struct Search {
        win32::Handle handle;
        ~Search() {
            const win32::Dword error = win32::GetLastError();
            if (handle != win32::invalid_handle_value()) win32::FindClose(handle);
            win32::SetLastError(error);
        }
    } search{win32::FindFirstFileW(native_entry(directory, L"*").c_str(), entry)};
    if (search.handle == win32::invalid_handle_value())
        return win32::GetLastError() == win32::error_file_not_found; // an empty root has not even `.`
    do {
        if (const std::wstring_view name = entry.name; name != L"." && name != L"..") visit(name);
    } while (win32::FindNextFileW(search.handle, entry) != 0);
    return win32::GetLastError() == win32::error_no_more_files;
}

KVILT_DECL bool remove_file(const std::wstring& path) {
    const std::wstring removed =
        path.substr(0, path.rfind(L'\\') + 1).append(removed_prefix).append(std::to_wstring(WindowsRandom().next()));
    if (retry_while_in_use([&] { return win32::MoveFileExW(path.c_str(), removed.c_str(), 0) != 0; })) {
        retry_while_in_use([&] { return delete_on_close(removed); }); // the name is gone in any case
        return true;
    }
    // On a full disk, the new name may not fit.
    return windows_errc(win32::GetLastError()) == Errc::full &&
           retry_while_in_use([&] { return delete_on_close(path); });
}

KVILT_DECL bool remove_directory(const std::wstring& path) {
    return retry_while_in_use([&] {
        if (win32::RemoveDirectoryW(path.c_str()) != 0) return true;
        if (win32::GetLastError() != win32::error_dir_not_empty) return false;
        win32::SetLastError(delete_removed_files(path) ? win32::error_dir_not_empty : win32::error_sharing_violation);
        return false;
    });
}

KVILT_DECL bool delete_removed_files(const std::wstring& directory) {
    bool has_others = false;
    const auto visit = [&](std::wstring_view name) {
        if (name.starts_with(removed_prefix))
            delete_on_close(native_entry(directory, name));
        else
            has_others = true;
    };
    return !for_each_entry(directory, visit) || has_others;
}

} // namespace kvilt::inline KVILT_ABI::detail
