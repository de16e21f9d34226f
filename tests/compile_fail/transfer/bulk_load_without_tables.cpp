// expect: kvilt: a bulk load writes SSTables
#include <kvilt/bulk_load.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

void refused(Store<memtable::Art<>, log::Mapped>& store) {
    BulkLoad load(store);
    load.put("a", 1);
    load.commit().value();
}
