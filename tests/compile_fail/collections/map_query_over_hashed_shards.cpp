// expect: kvilt: this store partitions its keys by hash, so its maps do not support scans or queries
#include <kvilt/map.hpp>
#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

using Hashed = Store<memtable::Art<>, log::None, table::None, partition::HashMod>;

auto refused(const Map<int, int, Hashed>& numbers) { return numbers.query().first(); }
