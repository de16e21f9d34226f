// The second program of docs/tutorial/first_store.md: an inventory with a secondary index and transactions.
#include <kvilt/kvilt.hpp>

#include <iostream>
#include <string>
#include <vector>

struct Product {
    std::string name;
    std::string category;
    int stock = 0;
};

using Products = kvilt::Table<Product, kvilt::PrimaryKey<&Product::name>, kvilt::Index<&Product::category>>;
using Sales = kvilt::Map<std::string, int>; // units sold, by product name

struct Shop {
    kvilt::Database db = kvilt::Database::open("shop-data").value();
    Products products = Products::open(db, "products").value();
    Sales sales = Sales::open(db, "sales").value();
};

void print(const Shop& shop, const Product& product) {
    const int sold = shop.sales.get(product.name).value().value_or(0);
    std::cout << product.name << " (" << product.category << "): " << product.stock << " left, " << sold << " sold\n";
}

void list_all(const Shop& shop) {
    for (const Product& product : shop.products.scan()) print(shop, product);
}

void list_category(const Shop& shop, const std::string& category) {
    for (const Product& product : shop.products.by<&Product::category>(category)) print(shop, product);
}

kvilt::Result<void> sell(Shop& shop, const std::string& name, int count) {
    const auto sale = [&](auto& t) -> kvilt::Result<void> {
        const int sold = t.in(shop.sales).get(name).value().value_or(0);
        t.in(shop.sales).put(name, sold + count);

        std::optional<Product> product = t.in(shop.products).get(name).value();
        if (!product || product->stock < count)
            return kvilt::failure(kvilt::Errc::invalid_argument, "sell", "not enough " + name); // rolls back
        product->stock -= count;
        t.in(shop.products).put(*product);
        return {}; // commits
    };
    return kvilt::transact(shop.db, sale, {.sync = true});
}

int main(int argc, char** argv) {
    const std::vector<std::string> args(argv + 1, argv + argc);
    Shop shop;
    kvilt::Result<void> result;

    if (args.empty())
        list_all(shop);
    else if (args.size() == 2 && args[0] == "list")
        list_category(shop, args[1]);
    else if (args.size() == 4 && args[0] == "add")
        result = shop.products.put({args[1], args[2], std::stoi(args[3])}, {.sync = true});
    else if (args.size() == 3 && args[0] == "sell")
        result = sell(shop, args[1], std::stoi(args[2]));
    else if (args.size() == 2 && args[0] == "sell-out")
        while (result) result = sell(shop, args[1], 1);
    else
        std::cerr << "usage: shop [list CATEGORY | add NAME CATEGORY STOCK | sell NAME COUNT | sell-out NAME]\n";

    if (!result) std::cerr << result.error().message() << '\n';
    return result ? 0 : 1;
}
