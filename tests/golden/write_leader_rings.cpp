// Wrote v19/rings/ into the working directory, when compiled with the headers of kvilt 0.19.0. It is not part of the
// build. tests/unit/ring/golden_rings_test.cpp reads the rings.
#include <kvilt/ring/presets.hpp>
#include <kvilt/table.hpp>

using namespace kvilt;

struct Order {
    int customer = 0;
    int number = 0;
    int total = 0;
};
using Orders = Table<Order, PrimaryKey<&Order::customer, &Order::number>, Index<&Order::customer, &Order::total>>;

// Leaves commits in SSTables and in the WAL. Node 2 misses the last ones.
template <class Ring>
void write(const std::string& directory) {
    typename Ring::Options options;
    options.log.segment_bytes_min = 4096;
    auto ring = Ring::open(directory, options).value();
    auto orders = Orders::open(ring, "orders").value();
    for (int n = 0; n < 12; ++n) orders.put({n % 3, n, 100 - n}).value();
    ring.cluster().repair().value();
    ring.flush().value();
    ring.cluster().stop(NodeId{2}).value();
    orders.put({1, 4, 7}).value();
    orders.erase(1, 7).value();
    ring.close().value();
}

int main() {
    write<presets::Mirrored>("mirrored");
    write<presets::DynamoDb>("local_index");
}
