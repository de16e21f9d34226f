// Tests what a replica records about the commit index, against the true one.
#include <kvilt/detail/ring/leader/commit_record.hpp>

#include <doctest/doctest.h>

#include <random>

namespace commit_record {

using namespace kvilt::detail::ring;

TEST_CASE("a stored commit bound never exceeds the commit index, and stays close to it") {
    for (const std::uint64_t writers : {1U, 2U, 8U, 100U}) {
        CAPTURE(writers);
        std::minstd_rand random(1);
        CommitBound bound;
        Position at, committed;
        int stores = 0;
        for (int write = 0; write < 10'000; ++write) {
            const Position to{at.term + (write % 2'500 == 0), at.sequence + 1};
            const bool is_known = committed.term == to.term;
            stores += bound.follow(at, to, is_known ? committed : Position());
            at = to;
            REQUIRE(bound.at(at) <= committed);
            if (is_known)
                REQUIRE(committed.sequence - bound.at(at).sequence <= std::min<std::uint64_t>(writers - 1, 16));
            const std::uint64_t in_flight = random() % writers;
            if (in_flight <= static_cast<std::uint64_t>(write % 2'500))
                committed = std::max(committed, {at.term, at.sequence - in_flight});
        }
        if (writers == 1) CHECK(stores <= 8);
        if (writers <= 8) CHECK(stores < 2'500);
    }
}

TEST_CASE("a term history has replaced exactly the writes that it will never contain") {
    TermHistory history;
    history.begin(2, 1);
    history.begin(4, 6);
    for (const Position kept : {Position{}, Position{2, 5}, Position{4, 99}, Position{5, 1}})
        CHECK(!history.has_replaced(kept));
    for (const Position lost : {Position{1, 1}, Position{2, 6}, Position{3, 4}, Position{3, 9}})
        CHECK(history.has_replaced(lost));

    TermHistory truncated;
    truncated.begin(4, 6);
    CHECK(!truncated.has_replaced({2, 5}));
    CHECK(truncated.has_replaced({2, 6}));
}

} // namespace commit_record
