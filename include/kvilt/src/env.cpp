// Part of kvilt::compiled: the operating system's files, clock and threads.
#include <kvilt/detail/env/memory_limit.ipp>
#include <kvilt/detail/env/os_error.ipp>
#include <kvilt/detail/env/posix_clock.ipp>
#include <kvilt/detail/env/posix_file.ipp>
#include <kvilt/detail/env/posix_file_system.ipp>
#include <kvilt/detail/env/posix_lock.ipp>
#include <kvilt/detail/env/posix_mapping.ipp>
#include <kvilt/detail/env/posix_permissions.ipp>
#include <kvilt/detail/env/store_files.ipp>
#include <kvilt/detail/env/thread.ipp>
#include <kvilt/detail/env/thread_pool.ipp>
#include <kvilt/env/file_system.ipp>
#include <kvilt/env/manual_executor.ipp>
#include <kvilt/env/thread_executor.ipp>
