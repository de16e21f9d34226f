// The only file that compiles a store. To choose other policies, edit this file alone.
#include "bank.hpp"

#include <kvilt/expiry.hpp>
#include <kvilt/kvilt.hpp>

// The default store, but with a log that calls write() instead of mapping its files.
using MyStore = kvilt::assemble<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Written, kvilt::table::Lsm<>,
                                kvilt::conflict::Expiring>;

Bank open_bank(const std::string& directory) {
    kvilt::Database db = MyStore::open(directory).value();
    return Bank{std::move(db)};
}
