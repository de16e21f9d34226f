// Definitions for file.hpp.
#pragma once

#include <kvilt/detail/env/windows/file.hpp>
#include <kvilt/detail/env/windows/native_path.hpp>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL Result<std::size_t> WindowsFile::read_at(std::uint64_t offset, char* to, std::size_t count) const {
    std::size_t done = 0;
    while (done < count) {
        win32::Dword got = 0;
        const auto read = [&] {
            win32::Overlapped at{.offset = offset + done};
            const auto wanted = static_cast<win32::Dword>(std::min(count - done, transfer_bytes_max));
            return win32::ReadFile(handle(), to + done, wanted, &got, at) != 0 ||
                   win32::GetLastError() == win32::error_handle_eof;
        };
        if (!retry_while_in_use(read)) return last_failure("read", file_->path);
        if (got == 0) break;
        done += got;
    }
    return done;
}

KVILT_DECL Result<void> WindowsFile::write_at(std::uint64_t offset, Bytes bytes) {
    while (!bytes.empty()) {
        win32::Dword put = 0;
        const auto write = [&] {
            win32::Overlapped at{.offset = offset};
            const auto wanted = static_cast<win32::Dword>(std::min(bytes.size(), transfer_bytes_max));
            return win32::WriteFile(handle(), bytes.data(), wanted, &put, at) != 0;
        };
        if (!retry_while_in_use(write)) return last_failure("write", file_->path);
        offset += put;
        bytes.remove_prefix(put);
    }
    return {};
}

KVILT_DECL Result<void> WindowsFile::sync() {
    if (syncing_.load() == nullptr) {
        const win32::Handle opened = win32::ReOpenFile(handle(), win32::generic_write, WindowsHandle::shares_all, 0);
        win32::Handle none = nullptr;
        if (opened != win32::invalid_handle_value() && !syncing_.compare_exchange_strong(none, opened))
            win32::CloseHandle(opened);
    }
    const win32::Handle own = syncing_.load();
    if (win32::FlushFileBuffers(own != nullptr ? own : handle()) == 0) return last_failure("sync", file_->path);
    win32::FileStandardInfo info{};
    if (win32::get_file_information(handle(), win32::file_standard_info, &info, sizeof info) != 0 &&
        info.is_delete_pending != 0)
        return removed_while_open("sync", file_->path);
    return {};
}

KVILT_DECL bool WindowsFile::has_other_links() const noexcept {
    win32::FileInformation info{};
    return win32::GetFileInformationByHandle(handle(), info) != 0 && info.links > 1;
}

KVILT_DECL bool WindowsFile::overwrites_in_place() const noexcept {
    constexpr win32::Dword unallocated =
        win32::file_attribute_sparse_file | win32::file_attribute_compressed | win32::file_attribute_reparse_point;
    win32::FileInformation info{};
    wchar_t type[32] = {};
    if (win32::GetFileInformationByHandle(handle(), info) == 0 || (info.attributes & unallocated) != 0 ||
        win32::GetVolumeInformationByHandleW(handle(), nullptr, 0, nullptr, nullptr, nullptr, type, 32) == 0 ||
        std::wstring_view(type) != L"NTFS")
        return false;
    KVILT_TRY_BLOCK {
        const std::wstring path = final_path_of(file_->handle);
        return !path.empty() && !path.starts_with(LR"(\\?\UNC\)");
    }
    KVILT_CATCH(const std::bad_alloc&) { return false; }
}

KVILT_DECL Result<std::uint64_t> WindowsFile::size() const {
    win32::Integer bytes;
    if (win32::GetFileSizeEx(handle(), bytes) == 0) return last_failure("size", file_->path);
    return static_cast<std::uint64_t>(bytes.value);
}

KVILT_DECL Result<void> WindowsFile::resize(std::uint64_t bytes) { return set_size("resize", bytes); }

KVILT_DECL Result<void> WindowsFile::reserve(std::uint64_t bytes) {
    KVILT_TRY_ASSIGN(before, size());
    return bytes > before ? set_size("reserve", bytes) : Result<void>();
}

KVILT_DECL Result<void> WindowsFile::set_size(const char* operation, std::uint64_t bytes) {
    const auto set = [&] {
        return win32::set_file_information(handle(), win32::file_end_of_file_info, &bytes, sizeof bytes) != 0;
    };
    if (!retry_while_in_use(set)) return last_failure(operation, file_->path);
    return {};
}

KVILT_DECL Result<std::unique_ptr<Mapping>> WindowsFile::map(MapMode mode) {
    KVILT_TRY_ASSIGN(bytes, size());
    return WindowsMapping::create(file_, bytes, mode);
}

KVILT_DECL Result<void> WindowsFile::close() {
    const WindowsHandle closed(syncing_.exchange(nullptr));
    file_ = std::make_shared<const OpenWindowsFile>(OpenWindowsFile{{}, file_->path});
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail
