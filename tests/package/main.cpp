// Uses an on-disk store in a program built without exceptions, where every call returns a Result.
#include <kvilt/kvilt.hpp>

#include <cstdio>

int main() {
    using Store = kvilt::Store<kvilt::memtable::Art<>, kvilt::log::Mapped, kvilt::table::Lsm<>>;
    auto store = Store::open("consumed");
    if (!store) {
        std::puts(store.error().message().c_str());
        return 1;
    }
    if (!store->put("key", "value") || !store->flush()) return 1;
    int found = 0;
    const auto count = [&](kvilt::Bytes, kvilt::Bytes value) { found += value == "value"; };
    if (!store->scan(kvilt::prefix("k"), count)) return 1;
    const auto read = store->get("key");
    return found == 1 && read.ok() && *read == "value" && store->close() ? 0 : 1;
}
