// A hold on a seat expires, and another customer buys the seat. The machine then restarts with its clock set back. As
// on one disk, the expired hold must not return: the seat has a unique index.
#include <kvilt/table.hpp>

#include "stepped_wall_clock.hpp"
#include "three_disks.hpp"

struct Booking {
    int customer = 0;
    int seat = 0;
};
using Bookings = kvilt::Table<Booking, kvilt::PrimaryKey<&Booking::customer>, kvilt::UniqueIndex<&Booking::seat>>;

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    for (int round = 0; round < 4; ++round) { // background work may happen to erase the hold in time
        const auto path = directory / std::to_string(round);
        const auto open = [&] { return (round == 0 ? kvilt::Database::open(path) : open_mirrored(path)).value(); };
        {
            auto db = open();
            auto bookings = Bookings::open(db, "bookings").value();
            bookings.put({1, 42}, {.expires_in = std::chrono::minutes(10)}).value();
            wall_clock_ahead_s = 11 * 60;
            bookings.put({2, 42}).value();
            db.close().value();
        }
        wall_clock_ahead_s = 5 * 60;
        auto db = open();
        auto bookings = Bookings::open(db, "bookings").value();
        int rows = 0;
        for (const Booking& booking : bookings.scan()) rows += booking.seat == 42;
        (void)bookings.erase(1).value();
        const bool sold_again = bookings.put({3, 42}).ok();
        expect(rows == 1 && !sold_again,
               std::string("one row for the seat on ") + (round == 0 ? "one disk" : "a mirror"),
               std::to_string(rows) + (sold_again ? ", and after erasing the hold, the sold seat was sold again" : ""));
        wall_clock_ahead_s = 0;
    }
}
