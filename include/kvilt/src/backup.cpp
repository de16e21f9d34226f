// Part of kvilt::compiled: backups, and the directories of restored nodes.
#include <kvilt/detail/admin/backup.ipp>
#include <kvilt/detail/engine/backup_files.ipp>
#include <kvilt/detail/engine/directory_history.ipp>
