// The row type and the tables that the tests of collections and transactions share, so that they are compiled once.
#pragma once

#include <kvilt/table.hpp>

#include <cstdint>
#include <string>

namespace collections_test {

struct Order {
    std::string user{};
    std::int64_t id = 0;
    std::string status{};
    std::int64_t cents = 0;
    bool operator==(const Order&) const = default;
};

template <class... Indexes>
using OrdersWith = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::id>, Indexes...>;

} // namespace collections_test
