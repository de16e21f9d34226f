// The store types that the collection and transaction tests share. Each new type recompiles the engine and every map
// and table on it, so add a type only for behaviour that these do not cover.
#pragma once

#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "../../stores.hpp"

namespace collections_test {

using namespace kvilt;
using namespace kvilt::testing;
using test_stores::SharedTree;

using InMemory = test_stores::ArtInMemory;
using Expiring = assemble<conflict::Expiring>;
using Followed = Store<memtable::Art<>, log::WithHistory<log::Mapped>>;
using HashedTrees = test_stores::HashShards<SharedTree>;
using MergedTrees = test_stores::MergedShards<SharedTree>;

// Real threads in a world in memory.
class World {
public:
    template <class S>
    S open(const typename S::Options& options = {}) {
        Environment environment = world_.environment();
        environment.executor = &threads_;
        return S::open("store", options, environment).value();
    }
    MemoryWorld& memory() { return world_; }

private:
    MemoryWorld world_{{.file_bytes_max = 64_MiB}};
    ThreadExecutor threads_{};
};

} // namespace collections_test
