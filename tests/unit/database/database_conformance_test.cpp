// Runs the conformance suite on a Database, whichever store it holds.
#include <kvilt/remote/postgres_options.hpp>

#include "../../conformance/conformance.hpp"
#include "../../databases/every_store.hpp"

using namespace kvilt;
using namespace conformance;

namespace {

Open<Database> new_stores(databases::Site& site) {
    return [&site, number = 0]() mutable { return site.open(std::to_string(++number)); };
}

template <class F>
void test_sync_option(databases::Site& site) {
    testing::MemoryWorld& world = site.simulate();
    Suite<F> suite("options", new_stores(site));
    suite.syncs = [&] { return world.calls(testing::CallKind::sync); };
    test_options(suite);
}

} // namespace

TEST_CASE_ON(every_store, "a Database passes the conformance suite") {
    Suite<OfStore<Database>> suite("`Database`", new_stores(site));
    if (site.kind() == databases::postgres) suite.key_bytes_max = remote::postgres::key_bytes_max;
    test_all(suite);
}

TEST_CASE_ON(local, "the sync option reaches the disk") {
    SUBCASE("from a Database") { test_sync_option<OfStore<Database>>(site); }
    SUBCASE("from a transaction") { test_sync_option<OfTransaction<Database>>(site); }
}
