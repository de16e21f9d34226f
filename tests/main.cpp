// doctest's main, compiled once for all test executables.
#define DOCTEST_CONFIG_IMPLEMENT
#include <kvilt/detail/memtable/hash_seed.hpp>

#include <doctest/doctest.h>

#include "from_environment.hpp"

int main(int argc, char** argv) {
    // Memory use and eviction order depend on the hash seed, so a failure can be reproduced only if the seed is known.
    kvilt::memtable::detail::process_seed() = test_seed();
    return doctest::Context(argc, argv).run();
}
