// Fuzzes page tokens, which come from clients. No token may make a query return rows outside of its own conditions.
#include <kvilt/kvilt.hpp>
#include <kvilt/table.hpp>

#include "input.hpp"
#include "no_checksums.hpp"
#include <array>

namespace {

using namespace kvilt;

struct Order {
    std::string customer{};
    std::int32_t number = 0;
    std::string status{};
};
using Orders = Table<Order, PrimaryKey<&Order::customer, &Order::number>, Index<&Order::status>>;

// Reads a page with a token whose bytes or text the input has edited.
template <class Query, class Belongs>
void read_page(fuzz::Input& input, bool edits_text, Query query, Belongs belongs) {
    query = query.limit(2);
    const std::string valid = query.page().value().next.text();
    std::string token = edits_text ? valid : detail::collections::from_base64(valid).value();
    const bool intact = input.empty();
    input.edit(std::array{&token});
    const auto page = query.after(PageToken(edits_text ? token : detail::collections::to_base64(token))).page();
    if (!page) return fuzz::require(!intact && page.error() == Errc::invalid_argument);
    fuzz::require(page->rows.size() <= 2 && std::ranges::all_of(page->rows, belongs));
}

} // namespace

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    static Store<> store;
    static const auto orders = [] {
        fuzz::real_checksums = true;
        auto table = Orders::open(store, "orders").value();
        fuzz::real_checksums = false;
        for (const char* customer : {"an", "ann", "anna"})
            for (int number = -2; number < 8; ++number)
                table.put({customer, number, number % 2 == 0 ? "open" : "paid"}).value();
        return table;
    }();
    fuzz::Input input(data, size);
    const std::size_t choice = input.number(1);
    const bool edits_text = (choice & 1) != 0, reverses = (choice & 2) != 0;
    const auto ordered = [&](auto query) { return reverses ? std::move(query).reverse() : std::move(query); };
    if ((choice & 4) == 0)
        read_page(input, edits_text, ordered(orders.query("ann").between(0, 5)),
                  [](const Order& row) { return row.customer == "ann" && row.number >= 0 && row.number <= 5; });
    else
        read_page(input, edits_text, ordered(orders.by<&Order::status>("open")),
                  [](const Order& row) { return row.status == "open"; });
    return 0;
}
