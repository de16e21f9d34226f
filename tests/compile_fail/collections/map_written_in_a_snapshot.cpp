// expect: kvilt: a snapshot is read-only
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Store<>& store, kvilt::Map<int, int, kvilt::Store<>>& counts) {
    return store.snapshot().in(counts).put(1, 2);
}
