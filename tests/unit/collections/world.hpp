// The store types of the few collection and transaction tests that cannot run on a Database.
#pragma once

#include <kvilt/env/thread_executor.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "../../stores.hpp"

namespace collections_test {

using namespace kvilt;
using namespace kvilt::testing;
using test_stores::SharedTree;

using InMemory = test_stores::ArtInMemory;
using HashedTrees = test_stores::HashShards<SharedTree>;

// Real threads in a world in memory.
class World {
public:
    template <class S>
    S open(const typename S::Options& options = {}) {
        Environment environment = world_.environment();
        environment.executor = &threads_;
        return S::open("store", options, environment).value();
    }

private:
    MemoryWorld world_{{.file_bytes_max = 64_MiB}};
    ThreadExecutor threads_{};
};

} // namespace collections_test
