// Tests which functions update() accepts.
#include <kvilt/detail/front/update_function.hpp>

#include <doctest/doctest.h>

#include <functional>
#include <optional>
#include <string>

namespace {

using kvilt::detail::Modifies;
using kvilt::detail::run_change;

void increment(int& n) { ++n; }

struct Counter {
    int count = 0;
    void reset() { count = 0; }
};

} // namespace

TEST_CASE("update() rejects functions that cannot modify their argument") {
    const auto modifies = []<class Function>(Function) { return Modifies<Function, int>; };
    CHECK(!modifies([](int n) { return ++n > 0; }));
    CHECK(!modifies([](auto n) { return ++n > 0; }));
    CHECK(!modifies([]<class T>(T n) mutable noexcept { return ++n > 0; }));
    CHECK(!modifies([](const int& n) { return n > 0; }));
    CHECK(!modifies([](const auto& n) { return n > 0; }));
    CHECK(!modifies([](long n) { return ++n > 0; }));
    CHECK(!modifies([](long& n) { ++n; }));
    CHECK(!modifies([](int&& n) { ++n; }));
    CHECK(!modifies([](std::optional<int> n) { n.reset(); }));
    CHECK(!modifies([](const std::optional<int>& n) { return n.has_value(); }));
    CHECK(!modifies(std::function<void(int)>()));
}

TEST_CASE("update() passes the value by reference") {
    std::optional<int> value = 0;
    const auto run = [&](auto&& change) { return run_change(change, value); };
    CHECK(run([](int& n) { ++n; }));
    CHECK(run([](auto& n) { ++n; }));
    CHECK(run([](auto&& n) { ++n; }));
    CHECK(run([](auto&& n) mutable noexcept { ++n; }));
    CHECK(run([](std::optional<int>& n) { ++*n; }));
    CHECK(run(increment));
    CHECK(run(std::function<void(int&)>(increment)));
    CHECK(!run([](int&) { return false; }));
    CHECK(value == 7);

    value.reset();
    CHECK(!run(increment));
    CHECK(run([](std::optional<int>& n) { n = 1; }));
    CHECK(value == 1);

    std::optional<Counter> counter = Counter{3};
    const auto reset = &Counter::reset;
    CHECK(run_change(reset, counter));
    CHECK(counter->count == 0);
}
