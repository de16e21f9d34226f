// expect: kvilt: a field of this index has a type that cannot be used in a key
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

#include <variant>

struct Order {
    int user = 0;
    std::variant<int, std::string> item{};
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user>, kvilt::Index<&Order::item>>;

auto refused(kvilt::Store<>& store) { return Orders::open(store, "orders"); }
