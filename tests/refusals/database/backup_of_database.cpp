// expect: kvilt: Backups cannot back up a Database
#include <kvilt/backup.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

auto refused(Backups& backups, Database& db) { return backups.add(db); }
