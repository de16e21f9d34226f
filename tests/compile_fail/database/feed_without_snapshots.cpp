// expect: kvilt: a change feed needs a Database, or a BasicDatabase with
#include <kvilt/change_feed.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

auto refused(BasicDatabase<Capability::durable, Capability::syncs>& db) { return subscribe(db); }
