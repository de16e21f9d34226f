// Must compile: kvilt before <windows.h>, which it must leave to the program.
#include <kvilt/backup.hpp>
#include <kvilt/bulk_load.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/codec/path.hpp>
#include <kvilt/copy.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/dual_store.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/monitoring.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/secondary.hpp>
#include <kvilt/testing/memory_world.hpp>

#ifdef _WINDOWS_
#error "kvilt has included <windows.h>"
#endif
#include <windows.h>
#ifndef max // MinGW omits what the SDK defines
#define max(a, b) (((a) > (b)) ? (a) : (b))
#define min(a, b) (((a) < (b)) ? (a) : (b))
#endif

struct Row {
    int id;
    std::string name;
};
using Rows = kvilt::Table<Row, kvilt::PrimaryKey<&Row::id>, kvilt::Index<&Row::name>>;

kvilt::Result<void> last(kvilt::Database& db) {
    KVILT_TRY_ASSIGN(rows, Rows::open(db, "rows"));
    return rows.put({max(1, 2), "name"});
}
