// flags: -lpq
// A batch job is suspended (Ctrl-Z, a debugger, a paused container, a hung proxy) while it sends a large commit. Its
// kernel still answers keepalives. The service, which writes other keys, must be able to go on after a timeout at most.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server("idle_in_transaction_session_timeout=5s");
    pg::Link link(server.port);
    auto service = expect(open_postgres(server.uri()), "a store"), job = expect(open_postgres(link.uri()), "a store");
    using Prices = kvilt::Map<int, std::string>;
    auto prices = Prices::open(service, "prices").value(), jobs_prices = Prices::open(job, "prices").value();

    auto import = kvilt::begin_transaction(job).value();
    if (import.in(jobs_prices).count().value() == 0)
        for (int n = 0; n < 1'000; ++n) import.in(jobs_prices).put(n, std::string(100, 'x'));
    link.stall(30'000); // the link stands for the suspended process: it stays open, and delivers no more
    std::thread([&] { (void)import.commit(); }).detach();
    std::this_thread::sleep_for(3s);

    kvilt::Result<void> put;
    const double start = pg::seconds();
    do put = prices.put(5'000, "another key");
    while (!put && pg::seconds() - start < 60);
    expect(put.ok(), "a put of another key to succeed within a minute", put ? "" : put.error().message());
    std::_Exit(0);
}
