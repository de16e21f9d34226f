// expect: kvilt: a transaction cannot begin on a snapshot, a DualStore, or a BasicDatabase without
#include <kvilt/database/handle.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

auto refused(BasicDatabase<Capability::snapshots>& db) { return begin_transaction(db); }
