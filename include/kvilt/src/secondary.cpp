// Part of kvilt::compiled: secondaries, which read a store while another process writes to it.
#include <kvilt/detail/secondary/directory_copy.ipp>
#include <kvilt/detail/secondary/frozen_files.ipp>
#include <kvilt/detail/secondary/secondary_backend.ipp>
