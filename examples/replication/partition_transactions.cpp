// A transaction and a local index within one partition key of a partitioned ring. See docs/guides/mirrored.md.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>

#include "../expect.hpp"
#include <filesystem>

namespace {

struct Card {
    int customer = 0;
    int number = 0;
    int cents = 0;
};
using Cards =
    kvilt::Table<Card, kvilt::PrimaryKey<&Card::customer, &Card::number>, kvilt::Index<&Card::customer, &Card::cents>>;

} // namespace

int main() {
    std::filesystem::remove_all("cards");
    auto store = kvilt::presets::DynamoDb::open("cards").value();
    auto cards = Cards::open(store, "cards").value();
    for (const Card& card : {Card{7, 1, 500}, Card{7, 2, 0}, Card{8, 1, 0}}) cards.put(card).value();

    const auto move = [&](int to_customer, int to_number) {
        return kvilt::transact(store, [&](auto& t) {
            t.in(cards).update(7, 1, [](Card& card) { card.cents -= 100; }).value();
            t.in(cards).update(to_customer, to_number, [](Card& card) { card.cents += 100; }).value();
        });
    };
    expect(move(7, 2).has_value(), "a transaction within one customer commits");
    expect(move(8, 1).error() == kvilt::Errc::invalid_argument, "one that spans two customers is refused");
    expect(cards.by<&Card::customer, &Card::cents>(7).first().required().cents == 100, "the index is up to date");
}
