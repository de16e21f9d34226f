// The only file that instantiates a store. To change the policies, you edit and recompile just this file.
#include "bank.hpp"

#include <kvilt/kvilt.hpp>

// Like the default store, but without the code for metrics, compression and the change feed.
using MyStore = kvilt::assemble<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>,
                                kvilt::conflict::Expiring>;

Bank open_bank(const std::string& directory) {
    kvilt::Database db = MyStore::open(directory).value();
    return Bank{std::move(db)};
}
