// Checks a custom memtable, partition, replication and conflict policy against the laws of their slots. It then builds
// a ring from all four, which gains a node and loses another.
#include <kvilt/ring.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/laws/conflict.hpp>
#include <kvilt/testing/laws/memtable.hpp>
#include <kvilt/testing/laws/memtable_threads.hpp>
#include <kvilt/testing/laws/partition.hpp>
#include <kvilt/testing/laws/replication.hpp>

#include "../expect.hpp"
#include "../extending/by_tenant.hpp"
#include "../extending/cassandra_order.hpp"
#include "../extending/locked_map.hpp"
#include "../extending/tunable_quorum.hpp"

using namespace kvilt;
using namespace extending;
namespace laws = kvilt::testing::laws;

// Each check returns the law that is broken, or an empty string.
void obeys(const std::string& broken) { expect(broken.empty(), broken.empty() ? "the laws hold" : broken.c_str()); }

void check_laws() {
    obeys(laws::check_memtable<LockedMap>());
    obeys(laws::check_memtable_readers<LockedMap>(1, 600, 5'000));

    const NodeList in_racks{{.rack = "a"}, {.rack = "a"}, {.rack = "b"}, {.rack = "c"}};
    obeys(laws::check_partition<ByTenant>({.nodes = in_racks}, 1, {"ann", "ann/", "ann/1", "/"}));

    for (std::size_t writes = 1; writes <= 3; ++writes)
        obeys(laws::check_replication<TunableQuorum>({.writes = writes}));

    for (std::uint64_t seed = 1; seed <= 5; ++seed) obeys(laws::check_conflict<CassandraOrder>(seed));
}

int main() {
    check_laws();

    using Mail = assemble<LockedMap, ByTenant, TunableQuorum, CassandraOrder>;
    Mail mail{{.partition = {.nodes = 3}, .replication = {.writes = 2}}};
    for (int tenant = 0; tenant < 100; ++tenant) mail.put(std::to_string(tenant) + "/inbox", "hello").value();
    mail.erase("7/inbox").value();

    const MoveReport joined = mail.cluster().join().value();
    expect(joined.cells > 0 && mail.cluster().nodes().size() == 4, "a new node takes over some of the shards");

    mail.cluster().stop(NodeId{0}).value();
    mail.put("8/inbox", "read").value();
    expect(mail.get("8/inbox").value() == "read", "two replicas are enough for a write and a read");
    int keys = 0;
    for ([[maybe_unused]] const auto& entry : mail.scan()) ++keys;
    expect(keys == 99, "no key is lost, and the erased one stays erased");
}
