// Checks that open() can wait for another process or object to close the store.
#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "lock_wait.hpp"

using namespace kvilt::test_stores;

TEST_CASE_TEMPLATE("open waits at most lock_timeout for the lock", S, ArtLog, HashShards<ArtLog>) {
    lock_wait::check_timeout<S>();
}
