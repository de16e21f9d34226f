// expect: kvilt: the old and new value types have the same fields
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

struct Price { // in euros
    std::int64_t amount = 0;
};
struct NewPrice { // in cents
    std::int64_t amount = 0;
};

auto refused(kvilt::Store<>& store) {
    return kvilt::Map<std::string, NewPrice>::open(store, "prices",
                                                   [](const Price& old) { return NewPrice{old.amount * 100}; });
}
