// Checks kvilt's Windows API declarations against the SDK. A mismatched function signature is a redeclaration error.
#include <kvilt/detail/env/os/win32.hpp>

#include <windows.h>
// ntsecapi.h must follow windows.h
#include <ntsecapi.h>

namespace win32 = kvilt::detail::win32;

static_assert(sizeof(win32::Integer) == sizeof(LARGE_INTEGER) && sizeof(win32::Integer) == sizeof(FILETIME));
static_assert(sizeof(win32::Overlapped) == sizeof(OVERLAPPED) &&
              offsetof(win32::Overlapped, offset) == offsetof(OVERLAPPED, Offset));
static_assert(sizeof(win32::FileInformation) == sizeof(BY_HANDLE_FILE_INFORMATION) &&
              offsetof(win32::FileInformation, volume) == offsetof(BY_HANDLE_FILE_INFORMATION, dwVolumeSerialNumber) &&
              offsetof(win32::FileInformation, links) == offsetof(BY_HANDLE_FILE_INFORMATION, nNumberOfLinks));
static_assert(sizeof(win32::FindData) == sizeof(WIN32_FIND_DATAW) &&
              offsetof(win32::FindData, reparse_tag) == offsetof(WIN32_FIND_DATAW, dwReserved0) &&
              offsetof(win32::FindData, name) == offsetof(WIN32_FIND_DATAW, cFileName));
static_assert(sizeof(win32::MemoryStatus) == sizeof(MEMORYSTATUSEX) &&
              offsetof(win32::MemoryStatus, physical_bytes) == offsetof(MEMORYSTATUSEX, ullTotalPhys));
static_assert(sizeof(win32::FileStandardInfo) == sizeof(FILE_STANDARD_INFO) &&
              offsetof(win32::FileStandardInfo, is_delete_pending) == offsetof(FILE_STANDARD_INFO, DeletePending));
static_assert(sizeof(win32::FileIdInfo) == sizeof(FILE_ID_INFO));
static_assert(offsetof(win32::FileRenameInfo, name) == offsetof(FILE_RENAME_INFO, FileName));
static_assert(sizeof(win32::MemoryRange) == sizeof(WIN32_MEMORY_RANGE_ENTRY));

// MinGW's headers lack the constants that were added in Windows 10.
static_assert(win32::file_standard_info == FileStandardInfo);
static_assert(win32::file_end_of_file_info == FileEndOfFileInfo);
static_assert(win32::file_id_info == ::FileIdInfo);
static_assert(win32::generic_read == GENERIC_READ);
static_assert(win32::generic_write == GENERIC_WRITE);
static_assert(win32::delete_access == DELETE);
static_assert(win32::synchronize == SYNCHRONIZE);
static_assert(win32::file_list_directory == FILE_LIST_DIRECTORY);
static_assert(win32::file_add_file == FILE_ADD_FILE);
static_assert(win32::file_read_attributes == FILE_READ_ATTRIBUTES);
static_assert(win32::timer_all_access == TIMER_ALL_ACCESS);
static_assert(win32::file_share_read == FILE_SHARE_READ);
static_assert(win32::file_share_write == FILE_SHARE_WRITE);
static_assert(win32::file_share_delete == FILE_SHARE_DELETE);
static_assert(win32::create_new == CREATE_NEW);
static_assert(win32::open_existing == OPEN_EXISTING);
static_assert(win32::open_always == OPEN_ALWAYS);
static_assert(win32::file_attribute_readonly == FILE_ATTRIBUTE_READONLY);
static_assert(win32::file_attribute_directory == FILE_ATTRIBUTE_DIRECTORY);
static_assert(win32::file_attribute_normal == FILE_ATTRIBUTE_NORMAL);
static_assert(win32::file_attribute_sparse_file == FILE_ATTRIBUTE_SPARSE_FILE);
static_assert(win32::file_attribute_reparse_point == FILE_ATTRIBUTE_REPARSE_POINT);
static_assert(win32::file_attribute_compressed == FILE_ATTRIBUTE_COMPRESSED);
static_assert(win32::invalid_file_attributes == INVALID_FILE_ATTRIBUTES);
static_assert(win32::file_flag_open_reparse_point == FILE_FLAG_OPEN_REPARSE_POINT);
static_assert(win32::file_flag_backup_semantics == FILE_FLAG_BACKUP_SEMANTICS);
static_assert(win32::file_flag_delete_on_close == FILE_FLAG_DELETE_ON_CLOSE);
static_assert(win32::movefile_replace_existing == MOVEFILE_REPLACE_EXISTING);
static_assert(win32::movefile_write_through == MOVEFILE_WRITE_THROUGH);
static_assert(win32::lockfile_fail_immediately == LOCKFILE_FAIL_IMMEDIATELY);
static_assert(win32::lockfile_exclusive_lock == LOCKFILE_EXCLUSIVE_LOCK);
static_assert(win32::page_readonly == PAGE_READONLY);
static_assert(win32::page_readwrite == PAGE_READWRITE);
static_assert(win32::page_writecopy == PAGE_WRITECOPY);
static_assert(win32::file_map_copy == FILE_MAP_COPY);
static_assert(win32::file_map_write == FILE_MAP_WRITE);
static_assert(win32::file_map_read == FILE_MAP_READ);
static_assert(win32::mem_commit == MEM_COMMIT);
static_assert(win32::mem_reserve == MEM_RESERVE);
static_assert(win32::mem_release == MEM_RELEASE);
static_assert(win32::mem_reset == MEM_RESET);
static_assert(win32::get_module_handle_ex_flag_pin == GET_MODULE_HANDLE_EX_FLAG_PIN);
static_assert(win32::get_module_handle_ex_flag_from_address == GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS);
static_assert(win32::stack_size_param_is_a_reservation == STACK_SIZE_PARAM_IS_A_RESERVATION);
static_assert(win32::infinite == INFINITE);
static_assert(win32::wait_object_0 == WAIT_OBJECT_0);
static_assert(win32::error_invalid_function == ERROR_INVALID_FUNCTION);
static_assert(win32::error_file_not_found == ERROR_FILE_NOT_FOUND);
static_assert(win32::error_path_not_found == ERROR_PATH_NOT_FOUND);
static_assert(win32::error_access_denied == ERROR_ACCESS_DENIED);
static_assert(win32::error_no_more_files == ERROR_NO_MORE_FILES);
static_assert(win32::error_sharing_violation == ERROR_SHARING_VIOLATION);
static_assert(win32::error_lock_violation == ERROR_LOCK_VIOLATION);
static_assert(win32::error_handle_eof == ERROR_HANDLE_EOF);
static_assert(win32::error_not_supported == ERROR_NOT_SUPPORTED);
static_assert(win32::error_invalid_parameter == ERROR_INVALID_PARAMETER);
static_assert(win32::error_invalid_name == ERROR_INVALID_NAME);
static_assert(win32::error_dir_not_empty == ERROR_DIR_NOT_EMPTY);
static_assert(win32::error_already_exists == ERROR_ALREADY_EXISTS);
static_assert(win32::error_directory == ERROR_DIRECTORY);
static_assert(win32::error_no_unicode_translation == ERROR_NO_UNICODE_TRANSLATION);
static_assert(win32::error_user_mapped_file == ERROR_USER_MAPPED_FILE);
static_assert(win32::volume_name_dos == VOLUME_NAME_DOS && win32::volume_name_nt == VOLUME_NAME_NT);
