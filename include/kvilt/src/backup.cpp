// Part of kvilt::compiled: backups.
#include <kvilt/detail/engine/backup_files.ipp>
