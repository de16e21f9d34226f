// The row type and tables that the collection and transaction tests share, so that they are compiled only once.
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
