#include <kvilt/remote/driver_store.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../examples/extending/memory_driver.hpp"
#include <functional>

using namespace kvilt;

namespace {

// Has a manual clock, and runs `in_transit` while its next read is on the way to the server.
struct DelayedDriver : MemoryDriver {
    using MemoryDriver::MemoryDriver;
    static Result<std::unique_ptr<DelayedDriver>> open(const Options& options) {
        return std::make_unique<DelayedDriver>(options);
    }

    static Deadline now() { return time_us; }
    Result<void> snapshot(Snapshot& at) { return reply(travel().snapshot(at)); }
    Result<std::vector<remote::ext::Entry>> get_many(std::span<const Bytes> keys, Snapshot* at) {
        return reply(travel().get_many(keys, at));
    }
    Result<remote::ext::Page> scan_page(const remote::ext::PageRequest& request, Snapshot& at) {
        return reply(travel().scan_page(request, at));
    }

    template <class T>
    static T reply(T result) {
        if (on_way_back) std::exchange(on_way_back, nullptr)();
        return result;
    }
    MemoryDriver& travel() {
        if (in_transit) std::exchange(in_transit, nullptr)();
        return *this;
    }

    static inline Deadline time_us = 1;
    static inline std::function<void()> in_transit, on_way_back;
};

} // namespace

TEST_CASE("a remote snapshot never shows a value together with a write that followed its expiry") {
    const DelayedDriver::Options server;
    auto reader = remote::DriverStore<DelayedDriver>::open(server).value();
    auto writer = remote::DriverStore<DelayedDriver>::open(server).value();
    const auto pass_two_seconds = [] { DelayedDriver::time_us += 2'000'000; };
    writer.put("old", "", {.expires_in = 1s}).value();
    DelayedDriver::in_transit = [&] {
        pass_two_seconds();
        writer.put("new", "", {.expires_in = 1s}).value();
    };
    // Once the state is pinned, time stands still.
    const auto keys_later = [&](auto&& scan) {
        pass_two_seconds();
        std::string keys;
        for (const auto [key, value] : scan) keys += key;
        return keys;
    };

    SUBCASE("snapshot") { CHECK(keys_later(reader.snapshot().scan()) == "new"); }
    SUBCASE("scan") { CHECK(keys_later(reader.scan()) == "new"); }
    SUBCASE("transaction") {
        auto transaction = begin_transaction(reader).value();
        CHECK(!transaction.contains("absent").value());
        CHECK(keys_later(transaction.scan()) == "new");
    }
}

TEST_CASE("a remote snapshot shows a value that was renewed while the reply was under way") {
    const DelayedDriver::Options server;
    auto reader = remote::DriverStore<DelayedDriver>::open(server).value();
    auto writer = remote::DriverStore<DelayedDriver>::open(server).value();
    const auto renew_during_delay = [&](std::chrono::microseconds delay) {
        writer.put("lock", "", {.expires_in = delay}).value();
        DelayedDriver::on_way_back = [&writer, delay] {
            writer.put("lock", "", {.expires_in = 1h}).value();
            DelayedDriver::time_us += static_cast<Deadline>(delay.count());
        };
    };
    renew_during_delay(1ms);
    CHECK(std::ranges::distance(reader.scan()) == 1);
    renew_during_delay(1ms);
    CHECK(begin_transaction(reader).value().contains("lock").value());
    for (const auto delay : {1ms, 5'000ms}) {
        renew_during_delay(delay);
        CHECK(reader.snapshot().contains("lock").value());
        renew_during_delay(delay);
        auto transaction = begin_transaction(reader).value();
        CHECK(!transaction.contains("absent").value());
        CHECK(transaction.contains("lock").value());
    }

    // The repeated read meets the next renewal.
    renew_during_delay(1ms);
    DelayedDriver::on_way_back = [&] {
        DelayedDriver::time_us += 1'000;
        renew_during_delay(1ms);
    };
    CHECK(std::ranges::distance(reader.scan()) == 1);
}
