// Part of kvilt::compiled: the operating system's files, clock and threads.
#include <kvilt/detail/env/os_error.ipp>
