// In an Asio server, the function of transact() gains a co_await and so becomes a coroutine. It must not be reported as
// committed unless its writes are in the store. (Awaiting the returned object instead uses a destroyed transaction.)
// Also right: kvilt refuses it at compile time.
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/database.hpp>
#include <kvilt/transaction.hpp>

#include <boost/asio/awaitable.hpp>

#include "case.hpp"

boost::asio::awaitable<int> ask_for_price() { co_return 99; }

int main(int argc, char** argv) {
    auto db = expect(kvilt::Database::open(scratch(argc, argv) / "db"), "a store");
    const auto order = [&](kvilt::Transaction<>& t) -> boost::asio::awaitable<void> {
        const int cents = co_await ask_for_price();
        t.put("order", cents).value();
    };
    const bool committed = kvilt::transact(db, order, {.sync = true}).ok();
    expect(committed == db.contains("order").value(), "the order to be stored if transact() succeeds",
           "success, and no order");
}
