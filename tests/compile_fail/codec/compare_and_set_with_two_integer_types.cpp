// expect: kvilt: these two numbers have different types
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/store.hpp>

auto refused(kvilt::Store<>& store, long seen) { return store.compare_and_set("stock", seen, 0); }
