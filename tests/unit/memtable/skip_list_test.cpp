#include <kvilt/memtable/skip_list.hpp>
#include <kvilt/testing/laws/memtable_threads.hpp>

#include <doctest/doctest.h>

#include "../seed.hpp"

using namespace kvilt;
using namespace kvilt::testing;

TEST_CASE("skip lists satisfy the memtable laws") {
    MESSAGE("KVILT_SEED=", seed());
    CHECK(laws::check_memtable<memtable::SkipList<>>(seed()) == "");
    CHECK(laws::check_memtable<memtable::SkipList<threads::Many>>(seed() + 1) == "");
}

TEST_CASE("inserting and erasing keys in a skip list leaks no memory") {
    CHECK(laws::check_memtable_memory<memtable::SkipList<>>(80'000, seed(), 1000, fewer_if_sanitized(100'000)) == "");
    CHECK(laws::check_memtable_memory<memtable::SkipList<threads::Many>>(150'000, seed(), 1000,
                                                                         fewer_if_sanitized(100'000)) == "");
}

TEST_CASE("readers of a skip list miss no key while a writer changes it") {
    MESSAGE("KVILT_SEED=", seed());
    CHECK(laws::check_memtable_readers<memtable::SkipList<threads::Many>>(seed()) == "");
}
