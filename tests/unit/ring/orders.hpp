// A table shared by the tests in this folder, because each table is recompiled for every ring type.
#pragma once

#include <kvilt/table.hpp>

#include <cstdint>
#include <string>

namespace ring {

struct Order {
    std::string user{};
    std::int64_t day = 0;
    std::int64_t cents = 0;
    bool operator==(const Order&) const = default;
};
using Orders = kvilt::Table<Order, kvilt::PrimaryKey<&Order::user, &Order::day>>;

} // namespace ring
