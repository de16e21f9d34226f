// The first write after open() elects a leader and sizes its key log. Neither may cost more in a larger store.
#include "../../../rings.hpp"
#include "../ring.hpp"
#include <set>

namespace first_write {

using namespace ring;

TEST_CASE_TEMPLATE("the first write after open() loads few SSTables", Store, presets::Mirrored, presets::DynamoDb) {
    std::set<std::string> tables_read;
    MemoryWorld world;
    auto options = small<Store>(3);
    options.table.file_bytes_max = 8_KiB;
    options.replication.log_bytes_min = 300; // so that the log's budget depends on the size of the data
    {
        Store store = Store::open("ring", options, world.environment()).value();
        for (int n = 0; n < 600; ++n) store.put(key(n), std::string(4'000, 'v')).value();
        store.compact().value();
        store.close().value();
    }
    const std::size_t files = 3 * world.files().list("ring/node-0").value().size();
    REQUIRE(files > 500);

    Store store = Store::open("ring", options, world.environment()).value();
    world.on_call([&](const Call& call) {
        if (call.kind == CallKind::read && call.path.contains("/table-")) tables_read.emplace(call.path);
    });
    for (int n = 0; n < 20; ++n) store.put(key(0), "v").value();
    CHECK(tables_read.size() < files / 20);
}

} // namespace first_write
