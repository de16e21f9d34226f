// Moves a shop's data to another store while the shop keeps writing. The old store retains a history of changes, which
// the copy replays to catch up.
#include <kvilt/copy.hpp>
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <atomic>
#include <filesystem>
#include <thread>

using namespace std::chrono_literals;
using kvilt::assemble, kvilt::memtable::Art, kvilt::threads::Many;

using NewShop = assemble<Art<Many>, kvilt::log::Mapped, kvilt::table::Lsm<>,
                         kvilt::partition::ScatterGather<kvilt::partition::HashMod>>;

int main() {
    std::filesystem::remove_all("old shop");
    std::filesystem::remove_all("new shop");
    auto old_shop = kvilt::Database::open("old shop", {.change_feed = true}).value();
    auto new_shop = NewShop::open("new shop").value(); // eight shards; a remote store would also work

    std::atomic<bool> open = true;
    std::atomic<int> sold = 0;
    std::thread seller([&] {
        auto sales = kvilt::Map<int, std::string>::open(old_shop, "sales").value();
        while (open) {
            sales.put(sold, "an apple").value();
            if (++sold > 1'000) std::this_thread::sleep_for(50us); // throttles the writer
        }
    });
    while (sold < 1'100) std::this_thread::yield();

    kvilt::LiveCopy move(old_shop, new_shop);
    move.catch_up().value(); // copies the existing data, then the writes made during the copy

    open = false; // stop writing for the cutover
    seller.join();
    move.finish().value(); // copies the last few writes

    const auto moved = kvilt::Map<int, std::string>::open(new_shop, "sales").value();
    int count = 0;
    for (const auto& [number, what] : moved.scan()) count += number == count && what == "an apple";
    expect(count == sold, "the new store has every sale");
}
