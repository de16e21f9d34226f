// expect: kvilt: a cache needs a BasicDatabase with Capability::evicting
#include <kvilt/database/handle.hpp>
#include <kvilt/memtable/cache.hpp>
#include <kvilt/store.hpp>

using namespace kvilt;

BasicDatabase<Capability::conditional_writes> refused(Store<memtable::Cache<>>& cache) { return std::move(cache); }
