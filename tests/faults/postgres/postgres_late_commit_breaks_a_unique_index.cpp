// flags: -lpq
// A seat is held for a few seconds, and a unique index keeps it from being held twice. Ann moves to another seat
// shortly before her hold expires, and the network delays her commit. Bob takes the expired seat for good. Whatever
// becomes of Ann's commit, the seat must remain Bob's. All clocks agree.
#include <kvilt/database.hpp>
#include <kvilt/table.hpp>

#include "case.hpp"
#include "openers.hpp"
#include "postgres_server.hpp"

using namespace std::chrono_literals;
using std::to_string;

struct Hold {
    int id = 0;
    std::string seat;
};
using Holds = kvilt::Table<Hold, kvilt::PrimaryKey<&Hold::id>, kvilt::UniqueIndex<&Hold::seat>>;

int main(int argc, char** argv) {
    scratch(argc, argv);
    pg::Server server;
    pg::Link link(server.port);
    auto near = expect(open_postgres(server.uri()), "a store"), far = expect(open_postgres(link.uri()), "a store");
    auto holds = Holds::open(near, "holds").value(), anns = Holds::open(far, "holds").value();

    anns.put({1, "12A"}, {.expires_in = 2s}).value();
    std::thread ann([&, calls = 0]() mutable {
        (void)anns.update(1, [&](Hold& hold) {
            hold.seat = "14C";
            if (calls++ == 0) link.stall();
        });
    });
    std::this_thread::sleep_for(2500ms);
    std::thread network([&] { std::this_thread::sleep_for(2s), link.resume(); });
    holds.put({2, "12A"}).value();
    network.join(), ann.join();

    const auto found = holds.by<&Hold::seat>("12A").count().value();
    const bool is_taken_again = holds.put({3, "12A"}).ok();
    const auto verified = holds.verify();
    expect(found == 1 && !is_taken_again && verified.ok(), "the index to find Bob's row and to refuse a second one",
           to_string(found) + " rows found, a second row " + (is_taken_again ? "accepted" : "refused") +
               ", and verify(): " + (verified.ok() ? "ok" : verified.error().message()));
}
