// Part of kvilt::compiled: backups.
#include <kvilt/backup.ipp>
#include <kvilt/detail/engine/backup_files.ipp>
