// The random history on stores without tables, whose log segments are cleaned all the time.
#include <kvilt/kvilt.hpp>
#include <kvilt/memtable/reference.hpp>

#include "history.hpp"

using namespace kvilt;

TEST_CASE("a hash table over a mapped log answers a random history as a map does") {
    history::check<Store<memtable::Hash<>, log::Mapped>>({.log = {.segment_bytes_min = 4_KiB}});
}

TEST_CASE("radix trees over written logs, sharded by range, answer a random history as a map does") {
    history::check<Store<memtable::Art<threads::Many>, log::Written, table::None, partition::Range>>(
        {.log = {.segment_bytes_min = 4_KiB, .segment_bytes_max = 128_KiB}, .partition = {.splits = {"aaa"}}});
}

TEST_CASE("three skip lists over buffered logs answer a random history as a map does") {
    history::check<Store<memtable::SkipList<>, log::Buffered, table::None, partition::HashMod>>(
        {.log = {.segment_bytes_min = 4_KiB, .spare_bytes_max = 0}, .partition = {.shards = 3}});
}

TEST_CASE("reference memtables over mapped logs, sharded by range, answer a random history as a map does") {
    history::check<Store<memtable::Reference, log::Mapped, table::None, partition::Range>>(
        {.log = {.segment_bytes_min = 4_KiB}, .partition = {.splits = {"a", "b"}}});
}
