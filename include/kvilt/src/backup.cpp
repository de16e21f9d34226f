// Part of kvilt::compiled: backups.
#include <kvilt/detail/admin/backup.ipp>
#include <kvilt/detail/engine/backup_files.ipp>
