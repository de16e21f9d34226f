// Checks that wrong clocks and late commits may shift an expiry in a remote store, but break no invariant.
#pragma once

#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include <future>
#include <random>
#include <thread>

namespace expiries {

using namespace kvilt;

struct SkewedClock final : Clock {
    explicit SkewedClock(std::chrono::milliseconds skew) : ahead(skew) {}
    std::chrono::microseconds monotonic_time() const override { return wall_time().time_since_epoch(); }
    WallTime wall_time() const override { return std::chrono::system_clock::now() + ahead; }
    void sleep_for(Duration) override {}

    const std::chrono::milliseconds ahead;
};

struct Hold {
    unsigned id = 0;
    unsigned seat = 0;
    unsigned row = 0;
};
using Holds = Table<Hold, PrimaryKey<&Hold::id>, UniqueIndex<&Hold::seat>, Index<&Hold::row>>;

// A hold is either paid for in time or released, but never both.
template <class S>
void pay_or_release(S& buyer, S& reaper) {
    auto holds = Holds::open(buyer, "paid").value();
    auto same = Holds::open(reaper, "paid").value();
    for (const unsigned id : {0U, 1U, 2U}) {
        holds.put({id, id, id}, {.expires_in = 30min}).value();
        auto late = begin_transaction(buyer).value();
        CHECK(late.in(holds).contains(id).value());
        late.put("paid", "");
        transact(reaper, [&](Transaction<S>& t) {
            const auto view = t.in(same);
            CHECK(!(id == 0   ? view.get(id)
                    : id == 1 ? view.by(Index<&Hold::seat>(), id).first()
                              : view.by(Index<&Hold::row>(), id).first())
                       .value());
            t.put("released", "");
        }).value();
        CHECK(late.commit().error() == Errc::conflict);
        CHECK(holds.verify().value() == 0);
    }
}

template <class S>
void build_index(S& writer, S& builder) {
    Table<Hold, PrimaryKey<&Hold::id>>::open(writer, "indexed").value().put({1, 7}, {.expires_in = 30min}).value();
    Holds::open(builder, "indexed").value().put({2, 7}).value();
    auto holds = Holds::open(writer, "indexed").value();
    holds.erase(1).value();
    CHECK(holds.verify().value() == 1);
}

template <class S>
void compete_for_seats(S& store, std::uint64_t seed) {
    auto holds = Holds::open(store, "holds").value();
    std::mt19937_64 random(seed);
    const auto below = [&](unsigned end) { return static_cast<unsigned>(random() % end); };
    const auto move_late = [&](Hold& hold) {
        hold.seat = below(4);
        std::this_thread::sleep_for(1ms * below(10));
    };
    const auto check = [](const auto& result) {
        if (result.ok() || result.error() != Errc::exists) (void)result.value();
    };
    for (std::uint64_t n = 0; n < from_environment("KVILT_RACES", 150); ++n) {
        const typename S::PutOptions ttl{.expires_in = 1ms * (5 + below(60))};
        const unsigned id = below(6);
        const unsigned action = below(6);
        if (action <= 1) check(holds.put({id, below(4), below(2)}, ttl));
        if (action == 2) check(holds.update(id, move_late));
        if (action == 3) check(holds.update(id, move_late, ttl));
        if (action == 4) check(holds.erase(id));
        if (action == 5) check(transact(store, [&](Transaction<S>& t) { return t.in(holds).update(id, move_late); }));
        (void)holds.verify().value();
    }
}

} // namespace expiries

// open(clock) returns a new client of one store.
template <class Open>
void check_skewed_clocks(Open open) {
    using std::chrono::milliseconds;
    const expiries::SkewedClock right(milliseconds(0)), ahead(std::chrono::hours(1));
    auto buyer = open(right);
    auto reaper = open(ahead);
    expiries::pay_or_release(buyer, reaper);
    expiries::build_index(buyer, reaper);
    std::vector<std::future<void>> clients;
    for (const int n : {0, 1, 2, 3})
        clients.push_back(std::async(std::launch::async, [&, n] {
            const expiries::SkewedClock clock(milliseconds(20 * n - 40));
            auto store = open(clock);
            expiries::compete_for_seats(store, static_cast<std::uint64_t>(n));
        }));
    for (auto& client : clients) client.get();
}
