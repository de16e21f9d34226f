// Checks that the fault tests catch planted bugs. A simulated store replaces the real servers.
#include <kvilt/testing/detail/checkers/linearizability.hpp>

#include <doctest/doctest.h>

#include "failover_checker.hpp"
#include "fault_clients.hpp"
#include "fault_planted.hpp"
#include <map>
#include <memory>
#include <mutex>
#include <sstream>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

// Some writes get no answer, and half of these do not happen. A replica gets each write with the next one of the key.
class Simulated {
public:
    using Value = std::optional<std::string>;

    Result<void> put(const std::string& key, const std::string& value) { return write(key, {}, value, false).first; }
    Result<void> erase(const std::string& key) { return write(key, {}, {}, false).first; }
    Result<bool> put_if_absent(const std::string& key, const std::string& value) {
        return compare_and_set(key, {}, value);
    }
    Result<bool> compare_and_set(const std::string& key, const Value& expected, const std::string& value) {
        const auto [answer, matches] = write(key, expected, value, true);
        if (!answer) return std::unexpected(answer.error());
        return matches;
    }
    Result<Value> get(const std::string& key) const { return read(key).newest; }
    Result<Value> get(const std::string& key, decltype(level::one)) const { return read(key).before; }

private:
    struct Cell {
        Value newest{};
        Value before{};
    };
    struct Data {
        std::mutex lock{};
        std::map<std::string, Cell> cells{};
        std::uint64_t writes = 0;
    };

    Cell read(const std::string& key) const {
        const std::lock_guard lock(data_->lock);
        return data_->cells[key];
    }
    std::pair<Result<void>, bool> write(const std::string& key, const Value& expected, const Value& value, bool only) {
        const std::lock_guard lock(data_->lock);
        Cell& cell = data_->cells[key];
        const std::uint64_t draw = mix(7, ++data_->writes) % 20;
        const bool matches = !only || cell.newest == expected;
        if (matches && draw != 0) cell = {value, cell.newest};
        if (draw < 2) return {failure(Errc::outcome_unknown, "write", "no answer"), matches};
        return {Result<void>(), matches};
    }

    std::shared_ptr<Data> data_ = std::make_shared<Data>();
};

template <class Store>
std::string judge(Store store, int run) {
    std::vector<Store> stores;
    stores.push_back(std::move(store));
    faults::Clients clients(stores, {"a", "b"}, static_cast<std::uint64_t>(run));
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    const sim::detail::Histories histories = clients.finish();
    CHECK(clients.surprise() == "");
    return sim::detail::check_keys(histories, sim::detail::LinearizabilityChecker<>());
}

template <faults::Bug bug>
bool finds() {
    for (int run = 0; run < 100; ++run)
        if (judge(faults::Planted<Simulated, bug>(Simulated()), run).find("not linearizable") != std::string::npos)
            return true;
    return false;
}

} // namespace

TEST_CASE("a store that sometimes times out is still linearizable") {
    for (int run = 0; run < 5; ++run) CHECK(judge(Simulated(), run) == "");
}

TEST_CASE("the checker catches stale reads and timeouts reported as failures") {
    CHECK(finds<faults::Bug::time_outs_are_failures>());
    CHECK(finds<faults::Bug::stale_reads>());
}

namespace {

using sim::detail::Operation;

// One after the other, each takes 8 us: "w1 r1 e r0" writes 1, reads it, erases it and reads nothing.
sim::detail::Operations history(const std::string& text) {
    sim::detail::Operations operations;
    std::istringstream words(text);
    for (std::string word; words >> word;) {
        Operation one{.start_us = 10 * operations.size() + 10, .end_us = 10 * operations.size() + 18};
        one.kind = word[0] == 'r'   ? Operation::Kind::read
                   : word[0] == 'w' ? Operation::Kind::write
                                    : Operation::Kind::erase;
        if (word[0] != 'e') one.value = std::stoull(word.substr(1));
        operations.push_back(one);
    }
    return operations;
}

} // namespace

TEST_CASE("a failover may restore an older value but cause no other anomaly") {
    // What was written before 39 us is copied. The failover lasts from 49 to 79 us.
    constexpr faults::Failover failover{.copied_us = 39, .begin_us = 49, .end_us = 79};
    faults::FailoverChecker checker;
    const auto judge = [&](const char* text) { return checker.check(history(text), failover); };

    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r4 r4") == "");
    CHECK(!checker.lost());
    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r2 r2") == "");
    CHECK(checker.lost());
    CHECK(judge("w1 r1 w2 w3 w4 r2 r4 r4 r4") == ""); // a server that does not know its successor
    CHECK(!checker.lost());
    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r3 w5 r5") == "");

    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r1 r1").starts_with("older than a failover allows"));
    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r0 r0").starts_with("older than a failover allows"));
    CHECK(judge("w1 r1 w2 w3 w4 r7 r4 r4 r4").find("no write of that value had started") != std::string::npos);
    CHECK(judge("w1 r1 w2 r0 w4 r4 r4 r4 r4") != "");
    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r2 r3").starts_with("after the failover"));
    CHECK(judge("w1 r1 w2 w3 w4 r4 r4 r2 w5 r2").starts_with("after the failover"));
}

TEST_CASE("a write in flight at the end of a failover is lost or takes effect before its response") {
    constexpr faults::Failover failover{.copied_us = 19, .begin_us = 19, .end_us = 39};
    faults::FailoverChecker checker;
    // `slow` overlaps the end of the failover and the first two operations of `after`.
    const auto allows = [&](Operation slow, const std::string& after) {
        sim::detail::Operations operations = history("w1 w2 w3 " + after);
        slow.client = 1;
        slow.start_us = 25;
        slow.end_us = 59;
        operations.push_back(slow);
        const std::string wrong = checker.check(operations, failover);
        CHECK((wrong.empty() || wrong.starts_with("after the failover: not linearizable")));
        return wrong.empty();
    };

    constexpr Operation erase{.kind = Operation::Kind::erase};
    CHECK(allows(erase, "w4 r4 r0"));
    CHECK(allows(erase, "r3 r3 r3"));     // lost
    CHECK(!allows(erase, "w4 r4 r4 r0")); // after its response
    CHECK(!allows(erase, "w4 r0 r4"));

    constexpr Operation write{.kind = Operation::Kind::write, .value = 9};
    CHECK(allows(write, "w4 r4 r9"));
    CHECK(allows(write, "r3 r3 r3"));
    CHECK(!allows(write, "w4 r4 r4 r9"));

    Operation swap{.kind = Operation::Kind::compare_and_set, .value = 9, .expected = 2};
    CHECK(allows(swap, "r2 r2 r9"));
    CHECK(allows(swap, "r1 r1 r1"));
    CHECK(!allows(swap, "r2 r2 r2 r9"));
    CHECK(!allows(swap, "r3 r3 r9")); // the new primary did not hold 2

    // Only a compare-and-set without a response has seen the value that survived.
    swap.outcome = Operation::Outcome::unknown;
    sim::detail::Operations operations = history("w1 w2 w3 w8 r9");
    operations[3] = {.kind = swap.kind, .value = 8, .expected = 9, .swapped = false, .start_us = 40, .end_us = 48};
    swap.start_us = 25;
    operations.push_back(swap);
    CHECK(checker.check(operations, failover) == "");
}
