// Checks that a stored variant alternative is either read as that same alternative or rejected.
#include <kvilt/detail/codec/alternatives.hpp>
#include <kvilt/detail/codec/schema_resolution.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../error_of.hpp"
#include <algorithm>
#include <array>
#include <string>
#include <variant>
#include <vector>

using namespace kvilt;

namespace {

using detail::codec::Alternative;
using Matcher = detail::codec::AlternativeMatcher;
using Places = std::vector<std::size_t>;

Places match(const std::vector<Alternative>& old, const std::vector<Alternative>& now) {
    const auto places = Matcher::match(old, now);
    return {places.begin(), places.end()};
}

// All lists of up to three alternatives with different names.
std::vector<std::vector<Alternative>> lists_of(const std::vector<Alternative>& all) {
    std::vector<std::vector<Alternative>> lists{{}};
    for (std::size_t n = 0; lists[n].size() < 3; ++n)
        for (const Alternative& one : all)
            if (std::ranges::count(lists[n], one.name, &Alternative::name) == 0) {
                lists.push_back(lists[n]);
                lists.back().push_back(one);
            }
    lists.erase(lists.begin());
    return lists;
}

struct Remark {
    std::string text;
};
namespace first {
struct Deposit {
    long cents = 0;
};
struct Withdrawal {
    long cents = 0;
};
} // namespace first
namespace second {
struct Deposit {
    long cents = 0;
    std::string sender;
};
} // namespace second
template <class T>
struct Tagged {
    struct Inner {};
};
enum class Coin : int {};

template <class Direction>
struct Amount {
    long cents = 0;
};
struct In;
struct Out;
enum class Side { buy, sell };
template <Side side>
struct Order {
    long cents = 0;
};
namespace opened {
struct Event {
    long time = 0;
};
} // namespace opened
namespace closed {
struct Event {
    long time = 0;
};
} // namespace closed

template <class... Alternatives>
struct Entry {
    std::vector<std::variant<int, std::variant<Alternatives...>>> parts;
};

} // namespace

TEST_CASE("alternatives keep their names through any edit of the variant") {
    const auto lists = lists_of({{"Deposit", "{cents:i64,}"},
                                 {"Deposit", "{cents:i64,sender:string,}"},
                                 {"Withdrawal", "{cents:i64,}"},
                                 {"DepositReversal", "{cents:i64,}"},
                                 {"Remark", "{text:string,}"}});
    std::size_t wrong = 0;
    for (const auto& old : lists)
        for (const auto& now : lists) {
            const Places places = match(old, now);
            for (std::size_t n = 0; n < old.size(); ++n) {
                const auto same = std::ranges::find(now, old[n].name, &Alternative::name);
                wrong +=
                    places[n] != (same == now.end() ? Matcher::lost : static_cast<std::size_t>(same - now.begin()));
            }
        }
    CHECK(wrong == 0);
}

TEST_CASE("an alternative without a recorded name must have exactly one candidate") {
    const Alternative cents{{}, "{cents:i64,}"};
    const Alternative text{{}, "{text:string,}"};
    const Alternative deposit{"Deposit", cents.shape};
    const Alternative grown{"Deposit", "{cents:i64,sender:string,}"};
    const Alternative withdrawal{"Withdrawal", cents.shape};
    const Alternative remark{"Remark", text.shape};
    CHECK(match({cents, cents}, {deposit, withdrawal}) == Places{0, 1});
    CHECK(match({cents, text}, {remark, deposit}) == Places{1, 0});
    CHECK(match({cents}, {grown, remark}) == Places{0});
    CHECK(match({cents, text}, {grown, remark, withdrawal})[0] == Matcher::ambiguous);
    CHECK(match({cents}, {withdrawal, deposit})[0] == Matcher::ambiguous);
    CHECK(match({cents}, {withdrawal, grown})[0] == Matcher::ambiguous);
    CHECK(match({{{}, grown.shape}}, {deposit, {"Withdrawal", grown.shape}})[0] == Matcher::ambiguous);
    CHECK(match({cents, cents}, {withdrawal})[0] == Matcher::ambiguous);
    CHECK(match({{{}, "variant({cents:i64,}|)"}}, {{{}, "variant(Deposit={cents:i64,}|)"}}) == Places{0});
    CHECK(Matcher::find(cents, std::vector{remark, deposit}) == 1);
    CHECK(Matcher::find(cents, std::vector{grown, withdrawal}) == Matcher::ambiguous);

    const Alternative number{{}, "i32"};
    CHECK(match({number, number}, {number, number, remark}) == Places{0, 1});
    CHECK(match({number}, {number, number})[0] == Matcher::ambiguous);
    CHECK(match({{"DepositV1", cents.shape}}, {{"DepositV2", grown.shape}, withdrawal}) == Places{0});
    CHECK(match({deposit}, {{"OldDeposit", cents.shape}}) == Places{0});
}

TEST_CASE("the schema of a variant uses the unqualified names of structs and enums") {
    CHECK(detail::codec::schema_text_of<
              std::variant<std::monostate, int, Coin, Tagged<Tagged<Coin>>, Tagged<int>::Inner>>() ==
          "variant(()|i32|Coin=enum i32|Tagged={}|Inner={}|)");
}

TEST_CASE_ON(every_store, "alternatives with the same name are told apart by their template arguments or their scope") {
    using first::Deposit;
    using first::Withdrawal;
    CHECK(detail::codec::schema_text_of<std::variant<Amount<In>, Amount<Out>, Order<Side::buy>, Order<Side::sell>>>() ==
          "variant(Amount.In={cents:i64,}|Amount.Out={cents:i64,}|Order.0={cents:i64,}|Order.1={cents:i64,}|)");
    CHECK(detail::codec::schema_text_of<std::variant<opened::Event, closed::Event>>() ==
          "variant(Event.opened={time:i64,}|Event.closed={time:i64,}|)");
    CHECK(detail::codec::schema_text_of<std::variant<std::array<Deposit, 2>, std::array<int, 2>>>() ==
          "variant(array.Deposit=array({cents:i64,} 2)|array(i32 2)|)");

    using Old = std::variant<Amount<In>, Amount<Out>, std::vector<Deposit>, std::vector<Withdrawal>>;
    using Swapped = std::variant<std::vector<Withdrawal>, Amount<Out>, std::vector<second::Deposit>, Amount<In>>;
    Database store = site.open();
    {
        auto book = Map<int, Old>::open(store, "book").value();
        book.put(1, Amount<In>{5}).value();
        book.put(2, std::vector{Withdrawal{7}}).value();
    }
    const auto book = Map<int, Swapped>::open(store, "book").value();
    CHECK(std::holds_alternative<Amount<In>>(book.get(1).value().value()));
    CHECK(std::holds_alternative<std::vector<Withdrawal>>(book.get(2).value().value()));

    const auto cents = [](std::string_view name) { return Alternative{name, "{cents:i64,}"}; };
    CHECK(match({cents("Order.0"), cents("Order.1")}, {cents("Order.2"), cents("Order.1")})[0] == Matcher::lost);
    CHECK(match({cents("Amount.InV1"), cents("Amount.Out")}, {cents("Amount.InV2"), cents("Amount.Out")})[0] == 0);
    CHECK(match({cents("Amount")}, {cents("Amount.Out"), cents("Amount.In")})[0] == Matcher::ambiguous);
    CHECK(match({cents("Amount")}, {{"Amount.Note", "{text:string,}"}, cents("Amount.In")})[0] == 1);
}

TEST_CASE_ON(every_store, "a deposit in a nested variant is never read as a withdrawal") {
    using first::Withdrawal;
    using Stored = std::variant<first::Deposit, Withdrawal>;
    Database store = site.open();
    Map<int, Entry<first::Deposit, Withdrawal>>::open(store, "book")
        .value()
        .put(1, {{Stored(first::Deposit{5})}})
        .value();
    const auto index_as = [&]<class... Alternatives>(Entry<Alternatives...>) -> Result<std::size_t> {
        KVILT_TRY_ASSIGN(book, (Map<int, Entry<Alternatives...>>::open(store, "book")));
        return std::get<1>(book.get(1).value().value().parts.at(0)).index();
    };
    CHECK(error_of(index_as(Entry<Remark, Withdrawal>())) == Errc::incompatible);
    CHECK(index_as(Entry<Withdrawal, first::Deposit>()).value() == 1);
    CHECK(index_as(Entry<Withdrawal, Remark, second::Deposit>()).value() == 2);
}

TEST_CASE_ON(every_store, "a variant stored without names by kvilt 0.6 can still be read and compared") {
    using Change = std::variant<first::Deposit, first::Withdrawal>;
    const std::string shape = "variant({cents:i64,}|{cents:i64,}|)";
    detail::codec::SchemaHash hash;
    hash += shape;
    std::string stored(Bytes{detail::ValueBytes<Change>(first::Withdrawal{7})});
    detail::coding::store(stored.data(), hash.value());

    Database store = site.open();
    store.put("k", stored).value();
    CHECK(store.get<Change>("k").value()->index() == 1);
    CHECK(!store.compare_and_set("k", Change(first::Deposit{7}), "new").value());
    CHECK(store.compare_and_set("k", Change(first::Withdrawal{7}), "new").value());

    const auto now = detail::codec::SchemaTree::parse(detail::codec::schema_text_of<Change>()).value();
    const auto translation =
        detail::codec::SchemaResolver().resolve(detail::codec::SchemaTree::parse(shape).value(), now).value();
    std::string body;
    REQUIRE(translation.run(Bytes(stored).substr(4), body));
    CHECK(body == stored.substr(4));
}

TEST_CASE_ON(every_store, "compare_and_set() reports a stored value of another type") {
    Database store = site.open();
    store.put("k", first::Deposit{7}).value();
    CHECK(store.compare_and_set("k", std::vector<int>{7}, "new").error() == Errc::incompatible);
    CHECK(store.get<first::Deposit>("k").value().has_value());
}
