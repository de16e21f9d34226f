// Tests the serializability checker on histories that contain each kind of anomaly.
#include <kvilt/testing/detail/checkers/serializability.hpp>

#include <doctest/doctest.h>

using kvilt::testing::sim::detail::check_serializability;
using kvilt::testing::sim::detail::CommittedTransaction;

namespace {

// All overlap in time, unless `start` and `end` say otherwise.
CommittedTransaction transaction(std::vector<CommittedTransaction::Read> reads,
                                 std::vector<CommittedTransaction::Write> writes, std::uint64_t start = 0,
                                 std::uint64_t end = 9) {
    return {std::move(reads), std::move(writes), start, end};
}

} // namespace

TEST_CASE("transactions equivalent to a serial order are serializable") {
    CHECK(check_serializability({}) == "");
    CHECK(check_serializability({transaction({{1, 0}}, {{1, 10, 0}}), transaction({{1, 10}, {2, 0}}, {{1, 11, 10}}),
                                 transaction({{1, 0}}, {{3, 12, 0}})}) == "");
}

TEST_CASE("the shortest cycle is reported") {
    CHECK(check_serializability({transaction({{1, 0}}, {{1, 10, 0}}), transaction({{1, 10}, {2, 0}}, {{1, 11, 10}}),
                                 transaction({{1, 0}, {2, 0}}, {{2, 12, 0}})}) ==
          "not serializable: T0 wrote key 1 before it was read by T1; T1 read key 2 before it was written by T2; "
          "T2 read key 1 before it was written by T0");
}

TEST_CASE("the checker catches each classic isolation anomaly") {
    CHECK(check_serializability({transaction({{1, 0}}, {{1, 10, 0}}), transaction({{1, 0}}, {{1, 11, 0}})}) ==
          "lost update: T0 and T1 both replaced version 0 of key 1");
    CHECK(check_serializability(
              {transaction({{1, 0}, {2, 0}}, {{1, 10, 0}}), transaction({{1, 0}, {2, 0}}, {{2, 11, 0}})}) ==
          "not serializable: T0 read key 2 before it was written by T1; T1 read key 1 before it was written by T0");
    CHECK(check_serializability(
              {transaction({{1, 0}, {2, 0}, {3, 0}}, {{9, 10, 0}}), transaction({{9, 0}}, {{2, 11, 0}})}) ==
          "not serializable: T0 read key 2 before it was written by T1; T1 read key 9 before it was written by T0");
    CHECK(check_serializability({transaction({{1, 10}}, {})}) ==
          "dirty read: T0 read version 10 of key 1, which no transaction committed");
    CHECK(check_serializability({transaction({{1, 0}}, {{1, 10, 0}}, 0, 1), transaction({{1, 0}}, {}, 2, 3)}) ==
          "not serializable: T0 ended before the start of T1; T1 read key 1 before it was written by T0");
}
