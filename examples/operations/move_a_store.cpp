// A shop moves to another store while it sells. The old store keeps a history of changes, so the copy can follow it.
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <atomic>
#include <filesystem>
#include <thread>

using namespace std::chrono_literals;
using kvilt::assemble, kvilt::memtable::Art, kvilt::threads::Many;

using OldShop = assemble<Art<Many>, kvilt::log::WithHistory<kvilt::log::Mapped>, kvilt::table::Lsm<>>;
using NewShop = assemble<Art<Many>, kvilt::log::Mapped, kvilt::table::Lsm<>,
                         kvilt::partition::ScatterGather<kvilt::partition::HashMod>>;

int main() {
    std::filesystem::remove_all("old shop");
    std::filesystem::remove_all("new shop");
    auto old_shop = OldShop::open("old shop").value();
    auto new_shop = NewShop::open("new shop").value(); // has eight shards; it may as well be on other machines

    std::atomic<bool> open = true;
    std::atomic<int> sold = 0;
    std::thread seller([&] {
        auto sales = kvilt::Map<int, std::string>::open(old_shop, "sales").value();
        while (open) {
            sales.put(sold, "an apple").value();
            if (++sold > 1'000) std::this_thread::sleep_for(50us); // customers take their time
        }
    });
    while (sold < 1'100) std::this_thread::yield();

    kvilt::LiveCopy move(old_shop, new_shop);
    move.catch_up().value(); // copies everything, and what was sold meanwhile

    open = false; // the shop closes for a moment
    seller.join();
    move.finish().value(); // copies the last sales

    const auto moved = kvilt::Map<int, std::string>::open(new_shop, "sales").value();
    int count = 0;
    for (const auto& [number, what] : moved.scan()) count += number == count && what == "an apple";
    expect(count == sold, "the new shop knows all sales");
}
