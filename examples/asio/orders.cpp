// Transactions in a server that uses the coroutines of Boost.Asio. See docs/guides/transactions.md.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

// Boost 1.74 does not detect the coroutines of clang.
#define BOOST_ASIO_HAS_CO_AWAIT 1
#define BOOST_ASIO_HAS_STD_COROUTINE 1
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_awaitable.hpp>

#include "../expect.hpp"
#include <chrono>
#include <exception>
#include <string>

namespace asio = boost::asio;

struct Shop {
    kvilt::Database db = kvilt::Database::open("shop").value();
    kvilt::Map<std::string, int> balances = kvilt::Map<std::string, int>::open(db, "balances").value();
    asio::thread_pool disk{4}; // the calls of a store block, so they run here rather than on the event loop
};

// Stands for a request to another service.
asio::awaitable<int> ask_for_price() {
    asio::steady_timer timer(co_await asio::this_coro::executor, std::chrono::milliseconds(1));
    co_await timer.async_wait(asio::use_awaitable);
    co_return 30;
}

asio::awaitable<bool> charge(Shop& shop, std::string customer, int cents) {
    const auto debit = [&](kvilt::Transaction<>& t) { // an ordinary function, which transact() can repeat
        const int balance = t.in(shop.balances).get(customer).required();
        if (balance >= cents) t.in(shop.balances).put(customer, balance - cents);
        return balance >= cents;
    };
    co_return kvilt::transact(shop.db, debit, {.sync = true}).value();
}

asio::awaitable<bool> place_order(Shop& shop, std::string customer) {
    const int cents = co_await ask_for_price(); // wait before the transaction begins
    co_return co_await asio::co_spawn(shop.disk, charge(shop, customer, cents), asio::use_awaitable);
}

int main() {
    asio::io_context loop;
    Shop shop;
    shop.balances.put("ann", 100).value();

    int accepted = 0;
    for (int order = 0; order < 8; ++order)
        asio::co_spawn(loop, place_order(shop, "ann"), [&](const std::exception_ptr& error, bool paid) {
            if (error) std::rethrow_exception(error);
            accepted += paid;
        });
    loop.run();

    expect(accepted == 3, "three of eight concurrent orders are covered");
    expect(shop.balances.get("ann").required() == 10, "each of them is charged once");
}
