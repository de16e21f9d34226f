// Definitions for native_path.hpp.
#pragma once

#include <kvilt/detail/env/os/utf16.hpp>
#include <kvilt/detail/env/windows/native_path.hpp>

namespace kvilt::inline KVILT_ABI::detail {

inline constexpr std::wstring_view verbatim_prefix = LR"(\\?\)";
inline constexpr std::wstring_view verbatim_share_prefix = LR"(\\?\UNC\)";

// Calls fill(buffer, size), which returns the length, the size that it needs, or 0 on failure.
template <class Fill>
std::wstring read_wide_string(Fill fill) {
    for (std::wstring text(260, L'\0');;) {
        const std::size_t length = fill(text.data(), static_cast<win32::Dword>(text.size()));
        if (length < text.size()) return text.erase(length);
        text.resize(length + 1);
    }
}

KVILT_DECL Result<std::wstring> to_native_path(const char* operation, const std::string& path) {
    std::wstring given;
    if (!append_utf16(given, path)) return windows_failure(operation, path, win32::error_no_unicode_translation);
    if (given.empty()) return windows_failure(operation, path, win32::error_path_not_found);
    std::replace(given.begin(), given.end(), L'/', L'\\');
    // Normalizing would drop a final dot or space, and so turn a verbatim path into that of another file.
    if (const std::wstring closed = given + L'\\'; given.starts_with(verbatim_prefix))
        for (std::size_t end = closed.find(L'\\', 5); end != closed.npos; end = closed.find(L'\\', end + 1)) {
            const std::size_t begin = closed.rfind(L'\\', end - 1) + 1;
            const std::wstring_view name(closed.data() + begin, end - begin);
            if (name != L"." && name != L".." && (name.ends_with(L'.') || name.ends_with(L' ')))
                return windows_failure(operation, path, win32::error_invalid_name);
        }
    std::wstring full = read_wide_string(
        [&](wchar_t* to, win32::Dword size) { return win32::GetFullPathNameW(given.c_str(), size, to, nullptr); });
    if (full.empty()) return last_failure(operation, path);
    const bool is_device = full.starts_with(LR"(\\.\)");
    if (is_device && !given.starts_with(LR"(\\.\)")) return windows_failure(operation, path, win32::error_invalid_name);
    if (is_device)
        full[2] = L'?';
    else if (!full.starts_with(LR"(\\)"))
        full.insert(0, verbatim_prefix);
    else if (!full.starts_with(verbatim_prefix))
        full.replace(0, 2, verbatim_share_prefix);
    while (full.ends_with(L'\\')) full.pop_back();
    const bool is_share = full.starts_with(verbatim_share_prefix);
    if (std::count(full.begin(), full.end(), L'\\') == (is_share ? 5 : 3)) full += L'\\'; // otherwise names the device
    return full;
}

KVILT_DECL std::string from_native_path(std::wstring_view path) {
    std::string text;
    if (path.starts_with(verbatim_share_prefix)) {
        text = "//";
        path.remove_prefix(verbatim_share_prefix.size());
    } else if (path.size() > 5 && path[5] == L':') {
        path.remove_prefix(verbatim_prefix.size());
    }
    append_utf8(text, path);
    std::replace(text.begin(), text.end(), '\\', '/');
    if (text.size() > 1 && text[1] == ':' && text[0] >= 'a' && text[0] <= 'z') text[0] -= 'a' - 'A';
    return text;
}

KVILT_DECL std::wstring final_path_of(const WindowsHandle& file, win32::Dword form) {
    return read_wide_string(
        [&](wchar_t* to, win32::Dword size) { return win32::GetFinalPathNameByHandleW(file.get(), to, size, form); });
}

KVILT_DECL bool is_link(const std::wstring& path, win32::Dword attributes) noexcept {
    constexpr win32::Dword names_another_file = 0x2000'0000; // IsReparseTagNameSurrogate()
    if (attributes == win32::invalid_file_attributes || (attributes & win32::file_attribute_reparse_point) == 0)
        return false;
    win32::FindData entry{};
    const win32::Handle search = win32::FindFirstFileW(path.c_str(), entry);
    if (search == win32::invalid_handle_value()) return true;
    win32::FindClose(search);
    return (entry.reparse_tag & names_another_file) != 0;
}

} // namespace kvilt::inline KVILT_ABI::detail
