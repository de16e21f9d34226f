// Injects allocation failures into stores with each memtable and log policy, with and without SSTables, shards and
// threads.
#include <kvilt/testing/reference_memtable.hpp>

#include "../../stores.hpp"
#include "campaign.hpp"

using namespace kvilt;
using namespace kvilt::test_stores;
using allocation_campaign::run_with_failing_allocations;

TEST_CASE("a store with a radix tree survives any failed allocation without lost or partial writes") {
    run_with_failing_allocations<ArtLog>();
    run_with_failing_allocations<Tree>();
    run_with_failing_allocations<UnloggedTree>();
}

TEST_CASE("a sharded store with hash tables survives any failed allocation without lost or partial batches") {
    run_with_failing_allocations<HashShards<HashTree>>();
}

TEST_CASE("a sharded store survives any failed allocation without lost or partial batches") {
    run_with_failing_allocations<HashShards<ArtLog>>();
    run_with_failing_allocations<HashShards<Tree>>();
}

TEST_CASE("a multi-threaded store survives any failed allocation without lost or partial writes") {
    run_with_failing_allocations<SharedHashLog>();
    run_with_failing_allocations<HashShards<SharedWrittenTree>>();
}

TEST_CASE("stores with the other memtables survive any failed allocation without lost or partial writes") {
    run_with_failing_allocations<BufferedLog>();
    run_with_failing_allocations<Store<memtable::Reference, log::Mapped>>();
}
