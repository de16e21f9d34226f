// Three structs in one store, with scans and batches.
#include <kvilt/kvilt.hpp>

#include <boost/hana/define_struct.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

struct User {
    BOOST_HANA_DEFINE_STRUCT(User, (std::string, name), (std::string, mail), (std::uint32_t, age),
                             (std::vector<std::string>, roles));
};
struct Order {
    BOOST_HANA_DEFINE_STRUCT(Order, (std::uint64_t, user), (std::int64_t, cents), (std::optional<std::string>, note));
};
struct Event {
    BOOST_HANA_DEFINE_STRUCT(Event, (std::uint8_t, kind), (double, at), (std::vector<std::uint64_t>, orders));
};

using Shop = kvilt::Store<kvilt::memtable::Art<>, kvilt::log::Written, kvilt::table::Lsm<>>;
using UserKey = std::tuple<std::string, std::uint64_t>; // "user", number; orders and events alike

int main() {
    Shop shop = Shop::open("shop").value();
    shop.put(kvilt::key<UserKey>({"user", 1}), User{"ann", "ann@example.org", 41, {"admin"}}).value();
    shop.put(kvilt::key<UserKey>({"order", 7}), Order{1, 1'250, "by noon"}).value();

    kvilt::Batch batch;
    batch.put(kvilt::key<UserKey>({"order", 8}), Order{1, 300, {}});
    batch.put(kvilt::key<UserKey>({"event", 1}), Event{2, 0.5, {7, 8}});
    batch.erase(kvilt::key<UserKey>({"order", 7}));
    shop.apply(batch).value();

    std::int64_t cents = 0;
    for (auto [key, order] : shop.scan<UserKey, Order>(kvilt::keys_with<UserKey>("order"))) cents += order.cents;
    std::size_t roles = 0;
    for (auto [key, user] : shop.scan<UserKey, User>(kvilt::keys_with<UserKey>("user"))) roles += user.roles.size();
    const auto event = shop.get<Event>(kvilt::key<UserKey>({"event", 1})).value();
    return event && event->orders.size() == 2 && cents == 300 && roles == 1 ? 0 : 1;
}
