// Declares the part of the Windows API that kvilt uses.
//
// Including <windows.h> would give the user's program thousands of macros. It would also settle NOMINMAX, UNICODE and
// WIN32_LEAN_AND_MEAN before the program has had its say.
//
//   1. Each function has exactly the type that the SDK gives it, so both declarations can appear in either order.
//   2. A struct has the layout of the SDK's, and converts to a pointer to that.
//   3. A function that takes one of the SDK's enums cannot be declared in this way, and is looked up at run time.
//
// tests/platforms/windows_header_test.cpp compares all of this with <windows.h>.
#pragma once

#include <kvilt/detail/env/os/compiler.hpp>
#include <kvilt/version.hpp>

#include <cstddef>
#include <cstdint>

// NOLINTBEGIN: these are the SDK's names
struct _BY_HANDLE_FILE_INFORMATION;
struct _FILETIME;
struct _MEMORYSTATUSEX;
struct _OVERLAPPED;
struct _SECURITY_ATTRIBUTES;
struct _WIN32_FIND_DATAW;
struct HINSTANCE__;
union _LARGE_INTEGER;
union _ULARGE_INTEGER;

namespace kvilt::inline KVILT_ABI::detail::win32 {

using Dword = unsigned long;
using Handle = void*;
using Text = const wchar_t*;
using Security = ::_SECURITY_ATTRIBUTES*;
#ifdef NO_STRICT
using Module = void*;
#else
using Module = ::HINSTANCE__*;
#endif
using Procedure = long long (*)();

extern "C" {
KVILT_DLL_IMPORT int CloseHandle(Handle);
KVILT_DLL_IMPORT int CreateDirectoryW(Text, Security);
KVILT_DLL_IMPORT Handle CreateEventW(Security, int, int, Text);
KVILT_DLL_IMPORT Handle CreateFileMappingW(Handle, Security, Dword, Dword, Dword, Text);
KVILT_DLL_IMPORT Handle CreateFileW(Text, Dword, Dword, Security, Dword, Dword, Handle);
KVILT_DLL_IMPORT int CreateHardLinkW(Text, Text, Security);
KVILT_DLL_IMPORT Handle CreateThread(Security, std::size_t, Dword (*)(void*), void*, Dword, Dword*);
KVILT_DLL_IMPORT Handle CreateWaitableTimerExW(Security, Text, Dword, Dword);
KVILT_DLL_IMPORT int FindClose(Handle);
KVILT_DLL_IMPORT Handle FindFirstFileW(Text, ::_WIN32_FIND_DATAW*);
KVILT_DLL_IMPORT int FindNextFileW(Handle, ::_WIN32_FIND_DATAW*);
KVILT_DLL_IMPORT int FlushFileBuffers(Handle);
KVILT_DLL_IMPORT int FlushViewOfFile(const void*, std::size_t);
KVILT_DLL_IMPORT Handle GetCurrentProcess();
KVILT_DLL_IMPORT Dword GetCurrentProcessId();
KVILT_DLL_IMPORT Dword GetCurrentThreadId();
KVILT_DLL_IMPORT void GetCurrentThreadStackLimits(std::uintptr_t*, std::uintptr_t*);
KVILT_DLL_IMPORT int GetDiskFreeSpaceExW(Text, ::_ULARGE_INTEGER*, ::_ULARGE_INTEGER*, ::_ULARGE_INTEGER*);
KVILT_DLL_IMPORT Dword GetFileAttributesW(Text);
KVILT_DLL_IMPORT int GetFileInformationByHandle(Handle, ::_BY_HANDLE_FILE_INFORMATION*);
KVILT_DLL_IMPORT int GetFileSizeEx(Handle, ::_LARGE_INTEGER*);
KVILT_DLL_IMPORT Dword GetFinalPathNameByHandleW(Handle, wchar_t*, Dword, Dword);
KVILT_DLL_IMPORT Dword GetFullPathNameW(Text, Dword, wchar_t*, wchar_t**);
KVILT_DLL_IMPORT Dword GetLastError();
KVILT_DLL_IMPORT int GetModuleHandleExW(Dword, Text, Module*);
KVILT_DLL_IMPORT Module GetModuleHandleW(Text);
KVILT_DLL_IMPORT Procedure GetProcAddress(Module, const char*);
KVILT_DLL_IMPORT Handle GetProcessHeap();
KVILT_DLL_IMPORT void GetSystemTimePreciseAsFileTime(::_FILETIME*);
KVILT_DLL_IMPORT int GetVolumeInformationByHandleW(Handle, wchar_t*, Dword, Dword*, Dword*, Dword*, wchar_t*, Dword);
KVILT_DLL_IMPORT int GlobalMemoryStatusEx(::_MEMORYSTATUSEX*);
KVILT_DLL_IMPORT int LockFileEx(Handle, Dword, Dword, Dword, Dword, ::_OVERLAPPED*);
KVILT_DLL_IMPORT void* MapViewOfFile(Handle, Dword, Dword, Dword, std::size_t);
KVILT_DLL_IMPORT int MoveFileExW(Text, Text, Dword);
KVILT_DLL_IMPORT Handle OpenEventW(Dword, int, Text);
KVILT_DLL_IMPORT Handle OpenThread(Dword, int, Dword);
KVILT_DLL_IMPORT int QueryPerformanceCounter(::_LARGE_INTEGER*);
KVILT_DLL_IMPORT int QueryPerformanceFrequency(::_LARGE_INTEGER*);
KVILT_DLL_IMPORT int ReadFile(Handle, void*, Dword, Dword*, ::_OVERLAPPED*);
KVILT_DLL_IMPORT int RemoveDirectoryW(Text);
KVILT_DLL_IMPORT Handle ReOpenFile(Handle, Dword, Dword, Dword);
KVILT_DLL_IMPORT int SetFileAttributesW(Text, Dword);
KVILT_DLL_IMPORT void SetLastError(Dword);
KVILT_DLL_IMPORT int SetWaitableTimer(Handle, const ::_LARGE_INTEGER*, long, void (*)(void*, Dword, Dword), void*, int);
KVILT_DLL_IMPORT void Sleep(Dword);
KVILT_DLL_IMPORT int SwitchToThread();
KVILT_DLL_IMPORT int UnlockFileEx(Handle, Dword, Dword, Dword, ::_OVERLAPPED*);
KVILT_DLL_IMPORT int UnmapViewOfFile(const void*);
KVILT_DLL_IMPORT void* VirtualAlloc(void*, std::size_t, Dword, Dword);
KVILT_DLL_IMPORT int VirtualFree(void*, std::size_t, Dword);
KVILT_DLL_IMPORT Dword WaitForSingleObject(Handle, Dword);
KVILT_DLL_IMPORT int WriteFile(Handle, const void*, Dword, Dword*, ::_OVERLAPPED*);
unsigned char SystemFunction036(void*, Dword); // RtlGenRandom, in advapi32
}

// Returns a function of a library that every process has loaded, or null.
template <class Function>
Function* look_up(Text library, const char* name) noexcept {
    return reinterpret_cast<Function*>(reinterpret_cast<void (*)()>(GetProcAddress(GetModuleHandleW(library), name)));
}

inline int get_file_information(Handle file, int kind, void* data, Dword bytes) noexcept {
    static const auto call = look_up<int(Handle, int, void*, Dword)>(L"kernel32", "GetFileInformationByHandleEx");
    return call(file, kind, data, bytes);
}
inline int set_file_information(Handle file, int kind, void* data, Dword bytes) noexcept {
    static const auto call = look_up<int(Handle, int, void*, Dword)>(L"kernel32", "SetFileInformationByHandle");
    return call(file, kind, data, bytes);
}

struct MemoryRange {
    void* begin;
    std::size_t bytes;
};
inline void prefetch_virtual_memory(MemoryRange& range) noexcept {
    static const auto call =
        look_up<int(Handle, std::size_t, MemoryRange*, Dword)>(L"kernel32", "PrefetchVirtualMemory");
    if (call != nullptr) call(GetCurrentProcess(), 1, &range, 0);
}

struct Integer {
    std::int64_t value = 0;
    operator ::_LARGE_INTEGER*() noexcept { return reinterpret_cast<::_LARGE_INTEGER*>(this); }
    operator ::_ULARGE_INTEGER*() noexcept { return reinterpret_cast<::_ULARGE_INTEGER*>(this); }
    operator ::_FILETIME*() noexcept { return reinterpret_cast<::_FILETIME*>(this); }
};

struct Overlapped {
    std::uintptr_t internal[2]{};
    std::uint64_t offset = 0;
    Handle event = nullptr;
    operator ::_OVERLAPPED*() noexcept { return reinterpret_cast<::_OVERLAPPED*>(this); }
};

struct FileInformation {
    Dword attributes, times[6], volume, size_high, size_low, links, index_high, index_low;
    operator ::_BY_HANDLE_FILE_INFORMATION*() noexcept {
        return reinterpret_cast<::_BY_HANDLE_FILE_INFORMATION*>(this);
    }
};

struct FindData {
    Dword attributes, times[6], size_high, size_low, reparse_tag, reserved;
    wchar_t name[260], short_name[14];
    operator ::_WIN32_FIND_DATAW*() noexcept { return reinterpret_cast<::_WIN32_FIND_DATAW*>(this); }
};

struct MemoryStatus {
    Dword bytes = sizeof(MemoryStatus), load = 0;
    std::uint64_t physical_bytes = 0, others[6]{};
    operator ::_MEMORYSTATUSEX*() noexcept { return reinterpret_cast<::_MEMORYSTATUSEX*>(this); }
};

struct FileStandardInfo {
    std::int64_t allocated_bytes, bytes;
    Dword links;
    unsigned char is_delete_pending, is_directory;
};

struct FileIdInfo {
    std::uint64_t volume, low, high;
};

struct FileRenameInfo {
    Dword flags;
    Handle root;
    Dword name_bytes;
    wchar_t name[1]; // continues past the struct
};
// NOLINTEND

// The SDK's constants, in lower case so that its macros leave them alone.
inline constexpr int file_standard_info = 1, file_end_of_file_info = 6, file_id_info = 18, file_rename_info_ex = 22;
inline constexpr Dword generic_read = 0x8000'0000, generic_write = 0x4000'0000, delete_access = 0x1'0000,
                       synchronize = 0x10'0000, file_list_directory = 1, file_add_file = 2, file_read_attributes = 0x80,
                       timer_all_access = 0x1f'0003;
inline constexpr Dword file_share_read = 1, file_share_write = 2, file_share_delete = 4;
inline constexpr Dword create_new = 1, open_existing = 3, open_always = 4;
inline constexpr Dword file_attribute_readonly = 1, file_attribute_directory = 0x10, file_attribute_normal = 0x80,
                       file_attribute_sparse_file = 0x200, file_attribute_reparse_point = 0x400,
                       file_attribute_compressed = 0x800, invalid_file_attributes = 0xffff'ffff;
inline constexpr Dword file_flag_open_reparse_point = 0x20'0000, file_flag_backup_semantics = 0x200'0000,
                       file_flag_delete_on_close = 0x400'0000;
inline constexpr Dword movefile_replace_existing = 1, movefile_write_through = 8;
inline constexpr Dword file_rename_flag_replace_if_exists = 1, file_rename_flag_posix_semantics = 2;
inline constexpr Dword lockfile_fail_immediately = 1, lockfile_exclusive_lock = 2;
inline constexpr Dword page_readonly = 2, page_readwrite = 4, page_writecopy = 8;
inline constexpr Dword file_map_copy = 1, file_map_write = 2, file_map_read = 4;
inline constexpr Dword mem_commit = 0x1000, mem_reserve = 0x2000, mem_release = 0x8000, mem_reset = 0x8'0000;
inline constexpr Dword get_module_handle_ex_flag_pin = 1, get_module_handle_ex_flag_from_address = 4;
inline constexpr Dword stack_size_param_is_a_reservation = 0x1'0000, create_waitable_timer_high_resolution = 2;
inline constexpr Dword volume_name_dos = 0, volume_name_nt = 2;
inline constexpr Dword infinite = 0xffff'ffff, wait_object_0 = 0;
inline constexpr Dword error_invalid_function = 1, error_file_not_found = 2, error_path_not_found = 3,
                       error_access_denied = 5, error_no_more_files = 18, error_sharing_violation = 32,
                       error_lock_violation = 33, error_handle_eof = 38, error_not_supported = 50,
                       error_invalid_parameter = 87, error_invalid_name = 123, error_dir_not_empty = 145,
                       error_already_exists = 183, error_directory = 267, error_no_unicode_translation = 1113,
                       error_user_mapped_file = 1224;

inline Handle invalid_handle_value() noexcept { return reinterpret_cast<Handle>(~std::uintptr_t{0}); } // NOLINT

} // namespace kvilt::inline KVILT_ABI::detail::win32
