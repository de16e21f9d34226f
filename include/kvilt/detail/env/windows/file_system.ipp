// Definitions for file_system.hpp.
#pragma once

#include <kvilt/detail/env/os/utf16.hpp>
#include <kvilt/detail/env/paths.hpp>
#include <kvilt/detail/env/windows/file.hpp>
#include <kvilt/detail/env/windows/file_system.hpp>
#include <kvilt/detail/env/windows/lock.hpp>
#include <kvilt/detail/env/windows/removal.hpp>

#include <cstring>

namespace kvilt::inline KVILT_ABI::detail {

// Returns false if there is no such entry, or if it cannot be examined.
inline bool read_attributes(const std::wstring& path, win32::Dword& attributes) {
    return retry_while_in_use([&] {
        attributes = win32::GetFileAttributesW(path.c_str());
        return attributes != win32::invalid_file_attributes;
    });
}

inline bool is_directory(win32::Dword attributes) noexcept {
    return attributes != win32::invalid_file_attributes && (attributes & win32::file_attribute_directory) != 0;
}

inline WindowsHandle open_patiently(const std::wstring& path, win32::Dword access,
                                    win32::Dword disposition = win32::open_existing, win32::Dword flags = 0) {
    WindowsHandle file;
    retry_while_in_use(
        [&] { return static_cast<bool>(file = WindowsHandle::open(path.c_str(), access, disposition, flags)); });
    return file;
}

// Replaces a file that others have open, which only NTFS on Windows 10 or later can do.
inline bool replace_open_file(const WindowsHandle& from, const std::wstring& to) {
    const std::size_t name_bytes = to.size() * sizeof(wchar_t);
    std::vector<std::uint64_t> buffer((sizeof(win32::FileRenameInfo) + name_bytes) / 8 + 1);
    char* const bytes = reinterpret_cast<char*>(buffer.data());
    win32::FileRenameInfo info{};
    info.flags = win32::file_rename_flag_replace_if_exists | win32::file_rename_flag_posix_semantics;
    info.name_bytes = static_cast<win32::Dword>(name_bytes);
    std::memcpy(bytes, &info, offsetof(win32::FileRenameInfo, name));
    std::memcpy(bytes + offsetof(win32::FileRenameInfo, name), to.data(), name_bytes);
    return win32::set_file_information(from.get(), win32::file_rename_info_ex, bytes,
                                       static_cast<win32::Dword>(8 * buffer.size())) != 0;
}

// Windows also says "access denied" if the target is open, or a file in a directory that is to be moved. This function
// reports a sharing violation then.
inline bool try_rename(const std::wstring& from, const std::wstring& to, bool moves_directory) {
    const win32::Dword flags = win32::movefile_write_through | (moves_directory ? 0 : win32::movefile_replace_existing);
    if (win32::MoveFileExW(from.c_str(), to.c_str(), flags) != 0) return true;
    if (win32::GetLastError() != win32::error_access_denied) return false;
    const auto open_to_delete = [](const std::wstring& path) {
        return WindowsHandle::open(path.c_str(), win32::delete_access, win32::open_existing,
                                   win32::file_flag_open_reparse_point);
    };
    const WindowsHandle source = open_to_delete(from);
    if (!source) return false;
    if (!moves_directory) {
        const win32::Dword attributes = win32::GetFileAttributesW(to.c_str());
        if (attributes == win32::invalid_file_attributes ||
            (attributes & (win32::file_attribute_readonly | win32::file_attribute_directory)) != 0)
            return win32::SetLastError(win32::error_access_denied), false;
        if (!open_to_delete(to)) return false;
        if (replace_open_file(source, to)) return true;
    }
    win32::SetLastError(win32::error_sharing_violation);
    return false;
}

KVILT_DECL Result<std::unique_ptr<File>> WindowsFileSystem::open(const std::string& path, OpenMode mode) {
    const bool creates = mode == OpenMode::create;
    const char* const operation = creates ? "create" : "open";
    KVILT_TRY_ASSIGN(native, resolve(operation, path));
    if (mode != OpenMode::read) {
        const win32::Dword attributes = win32::GetFileAttributesW(native.c_str());
        if (creates && attributes != win32::invalid_file_attributes) return os_failure(operation, path, EEXIST);
        if (is_link(native, attributes)) return os_failure(operation, path, ELOOP);
        if (is_directory(attributes)) return os_failure(operation, path, EISDIR);
    }
    WindowsHandle file =
        open_patiently(native, win32::generic_read | (mode == OpenMode::read ? 0 : win32::generic_write),
                       creates ? win32::create_new : win32::open_existing);
    win32::FileInformation info{};
    if (!file || win32::GetFileInformationByHandle(file.get(), info) == 0) return last_failure(operation, path);
    if (is_directory(info.attributes)) return os_failure(operation, path, EISDIR);
    return std::unique_ptr<File>(new WindowsFile(std::move(file), path));
}

KVILT_DECL Result<void> WindowsFileSystem::remove(const std::string& path) {
    KVILT_TRY_ASSIGN(native, resolve("remove", path));
    win32::Dword attributes = 0;
    if (!read_attributes(native, attributes)) return last_failure("remove", path);
    if (path.ends_with('/') && (!is_directory(attributes) || is_link(native, attributes)))
        return os_failure("remove", path, ENOTDIR);
    if (!(is_directory(attributes) ? remove_directory(native) : remove_file(native)))
        return last_failure("remove", path);
    return {};
}

KVILT_DECL Result<void> WindowsFileSystem::rename(const std::string& from, const std::string& to) {
    const std::string subject = from + " to " + to;
    KVILT_TRY_ASSIGN(source, resolve("rename", from));
    KVILT_TRY_ASSIGN(target, resolve("rename", to));
    const bool moves_directory = is_directory(win32::GetFileAttributesW(source.c_str()));
    if (retry_while_in_use([&] { return try_rename(source, target, moves_directory); })) return {};
    if (win32::GetLastError() == win32::error_already_exists) return os_failure("rename", subject, ENOTEMPTY);
    return last_failure("rename", subject);
}

KVILT_DECL Result<void> WindowsFileSystem::link(const std::string& from, const std::string& to) {
    const std::string subject = from + " to " + to;
    KVILT_TRY_ASSIGN(source, resolve("link", from));
    KVILT_TRY_ASSIGN(target, resolve("link", to));
    if (retry_while_in_use([&] { return win32::CreateHardLinkW(target.c_str(), source.c_str(), nullptr) != 0; }))
        return {};
    return last_failure("link", subject);
}

KVILT_DECL Result<bool> WindowsFileSystem::exists(const std::string& path) const {
    const auto native = resolve("exists", path);
    if (!native) return native.error() == Errc::not_found ? Result<bool>(false) : std::unexpected(native.error());
    win32::Dword attributes = 0;
    if (read_attributes(*native, attributes) &&
        (!is_link(*native, attributes) || WindowsHandle::open(native->c_str(), win32::file_read_attributes)))
        return true;
    const win32::Dword code = win32::GetLastError();
    if (windows_errc(code) == Errc::not_found || code == win32::error_directory) return false;
    return windows_failure("exists", path, code);
}

KVILT_DECL Result<std::vector<std::string>> WindowsFileSystem::list(const std::string& directory) const {
    KVILT_TRY_ASSIGN(native, resolve_directory("list", directory));
    std::vector<std::string> names;
    const auto add = [&](std::wstring_view name) {
        if (!name.starts_with(removed_prefix)) append_utf8(names.emplace_back(), name);
    };
    if (!for_each_entry(native, add)) return last_failure("list", directory);
    std::sort(names.begin(), names.end());
    return names;
}

KVILT_DECL Result<void> WindowsFileSystem::create_directory(const std::string& path) {
    KVILT_TRY_ASSIGN(native, resolve("create_directory", path));
    const std::string whole = from_native_path(native);

    const bool is_root = whole.size() == root_of(whole).size();
    const std::string parent = join_path(directory_of(whole), "");
    const auto make = [&] {
        return win32::CreateDirectoryW(native.c_str(), nullptr) != 0 ||
               win32::GetLastError() == win32::error_already_exists;
    };
    if (win32::GetFileAttributesW(native.c_str()) == win32::invalid_file_attributes && !retry_while_in_use(make)) {
        if (win32::GetLastError() != win32::error_path_not_found || is_root)
            return last_failure("create_directory", path);
        KVILT_TRY(WindowsFileSystem().create_directory(parent));
        if (!retry_while_in_use(make)) return last_failure("create_directory", path);
    }
    KVILT_TRY(resolve_directory("create_directory", path));
    if (is_root) return {};
    // Ignore EACCES. Without write permission we cannot sync the parent directory, so its owner has to do that.
    if (auto synced = WindowsFileSystem().sync_directory(parent); !synced && synced.error().os_code != EACCES)
        return synced;
    return {};
}

// On NTFS, flushing a directory forces the volume's journal to the disk. Other file systems may refuse the call.
KVILT_DECL Result<void> WindowsFileSystem::sync_directory(const std::string& path) {
    KVILT_TRY_ASSIGN(native, resolve_directory("sync_directory", path));
    const WindowsHandle directory = open_patiently(native, win32::file_add_file);
    if (!directory) return last_failure("sync_directory", path);
    if (win32::FlushFileBuffers(directory.get()) != 0) return {};
    const win32::Dword code = win32::GetLastError();
    if (code == win32::error_invalid_function || code == win32::error_not_supported ||
        code == win32::error_invalid_parameter)
        return {};
    return windows_failure("sync_directory", path, code);
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>> WindowsFileSystem::lock(const std::string& directory, LockMode mode) {
    KVILT_TRY_ASSIGN(native, resolve_directory("lock", directory));
    KVILT_TRY_ASSIGN(id, identify(directory));
    const std::string path = join_path(directory, "LOCK");
    KVILT_TRY_ASSIGN(file, resolve("lock", path));
    // A shadow copy of a volume has the same IDs as the original, but another device name.
    std::string device_path;
    append_utf8<wchar_t>(device_path, final_path_of(WindowsHandle::open(native.c_str(), win32::file_read_attributes),
                                                    win32::volume_name_nt));
    id.device = checksum64(device_path, id.device);
    auto taken = WindowsDirectoryLock::acquire(id, file, path, mode);
    if (taken && mode == LockMode::exclusive) delete_removed_files(native);
    return taken;
}

KVILT_DECL std::unique_ptr<DirectoryLock> WindowsFileSystem::queue_for_lock(const std::string& directory) {
    const auto file = resolve("lock", join_path(directory, "LOCK"));
    return std::unique_ptr<DirectoryLock>(file ? new WindowsLockTicket(*file) : nullptr);
}

KVILT_DECL Result<std::unique_ptr<FileSystem>> WindowsFileSystem::open_directory(const std::string& directory) const {
    KVILT_TRY_ASSIGN(native, resolve_directory("open_directory", directory));
    auto* const held = new WindowsFileSystem;
    std::unique_ptr<FileSystem> owner(held);
    const auto hold = [&] { // without file_share_delete
        held->base_ = WindowsHandle(win32::CreateFileW(
            native.c_str(), win32::file_list_directory, win32::file_share_read | win32::file_share_write, nullptr,
            win32::open_existing, win32::file_flag_backup_semantics, nullptr));
        return static_cast<bool>(held->base_);
    };
    if (!retry_while_in_use(hold)) return last_failure("open_directory", directory);
    const std::wstring target = final_path_of(held->base_);
    held->base_path_ = directory;
    held->base_target_ = from_native_path(target.empty() ? native : target);
    return owner;
}

KVILT_DECL std::string WindowsFileSystem::absolute(const std::string& path) const {
    const auto native = to_native_path("", path);
    return native ? from_native_path(*native) : path;
}

KVILT_DECL Result<FileId> WindowsFileSystem::identify(const std::string& path) const {
    KVILT_TRY_ASSIGN(native, resolve("identify", path));
    const WindowsHandle file = open_patiently(native, win32::file_read_attributes);
    win32::FileInformation info{};
    if (!file || win32::GetFileInformationByHandle(file.get(), info) == 0) return last_failure("identify", path);
    FileId id{info.volume, std::uint64_t{info.index_high} << 32 | info.index_low};
    // ReFS has IDs of 128 bits, and some network file systems have none.
    if (win32::FileIdInfo wide{};
        win32::get_file_information(file.get(), win32::file_id_info, &wide, sizeof wide) != 0 && wide.high != 0)
        id.inode = mix(wide.high, wide.low);
    if (id.inode == 0 || id.inode == ~std::uint64_t{0}) {
        const std::wstring target = final_path_of(file);
        id.inode = checksum64(from_native_path(target.empty() ? native : target), 0);
    }
    return id;
}

KVILT_DECL std::optional<FileStatus> WindowsFileSystem::status(const std::string& path) const {
    const auto native = resolve("status", path);
    const win32::Dword attributes =
        native ? win32::GetFileAttributesW(native->c_str()) : win32::invalid_file_attributes;
    if (attributes == win32::invalid_file_attributes) return std::nullopt;
    return FileStatus{.mode = is_directory(attributes) ? 0777U : 0666U,
                      .is_special = !path.ends_with("/.") && is_link(*native, attributes)};
}

KVILT_DECL std::uint64_t WindowsFileSystem::free_bytes(const std::string& directory) const {
    auto native = resolve("free_bytes", directory);
    if (native && !native->ends_with(L'\\')) *native += L'\\';
    win32::Integer bytes;
    if (!native || win32::GetDiskFreeSpaceExW(native->c_str(), bytes, nullptr, nullptr) == 0)
        return FileSystem::free_bytes(directory);
    return static_cast<std::uint64_t>(bytes.value);
}

KVILT_DECL std::uint64_t WindowsFileSystem::memory_limit_bytes() const {
    win32::MemoryStatus memory;
    return win32::GlobalMemoryStatusEx(memory) != 0 ? memory.physical_bytes : FileSystem::memory_limit_bytes();
}

KVILT_DECL Result<std::wstring> WindowsFileSystem::resolve(const char* operation, const std::string& path) const {
    const bool is_held = base_ && is_within(path, base_path_);
    std::string whole = is_held ? join_path(base_target_, Bytes(path).substr(base_path_.size())) : path;
    if (whole.size() == 2 && whole[1] == ':') whole += '/'; // the parent of "D:/a", not the working directory on D:
    // Windows would drop the name before "..", even if it is a link to a directory with another parent.
    if (const std::size_t up = (whole + "/").find("/../"); up != std::string::npos && up != 0) {
        KVILT_TRY_ASSIGN(before, to_native_path(operation, whole.substr(0, up + 1)));
        const WindowsHandle directory = WindowsHandle::open(before.c_str(), win32::file_read_attributes);
        if (const std::wstring target = directory ? final_path_of(directory) : std::wstring(); !target.empty())
            whole.replace(0, up, without_final_separators(from_native_path(target)));
    }
    return to_native_path(operation, whole);
}

KVILT_DECL Result<std::wstring> WindowsFileSystem::resolve_directory(const char* operation,
                                                                     const std::string& path) const {
    KVILT_TRY_ASSIGN(native, resolve(operation, path));
    win32::Dword attributes = 0;
    if (!read_attributes(native, attributes)) return last_failure(operation, path);
    if (!is_directory(attributes)) return os_failure(operation, path, ENOTDIR);
    return native;
}

} // namespace kvilt::inline KVILT_ABI::detail
