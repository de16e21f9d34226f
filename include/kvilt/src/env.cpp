// Part of kvilt::compiled: the operating system's files, clock and threads.
#include <kvilt/detail/env/os_error.ipp>
#include <kvilt/detail/env/paths.ipp>
#include <kvilt/detail/env/store_files.ipp>
#include <kvilt/detail/env/system_sources.def>
#include <kvilt/detail/env/thread_pool.ipp>
#include <kvilt/env/file_system.ipp>
#include <kvilt/env/thread_executor.ipp>
