// expect: kvilt: a backup needs a Database, or a BasicDatabase with
#include <kvilt/backup.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

auto refused(Backups& backups, BasicDatabase<Capability::durable>& db) { return backups.add(db); }
