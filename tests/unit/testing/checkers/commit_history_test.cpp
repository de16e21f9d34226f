#include <kvilt/testing/detail/checkers/commit_history.hpp>

#include <doctest/doctest.h>

#include <initializer_list>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

// Adds one commit per element. An empty value erases its key.
void add_commits(sim::detail::CommitHistory& history, std::initializer_list<sim::detail::Content> commits) {
    for (const sim::detail::Content& writes : commits) {
        Batch batch;
        for (const auto& [key, value] : writes) {
            if (value.empty())
                batch.erase(key);
            else
                batch.put(key, value);
        }
        history.begin(batch);
    }
}

} // namespace

TEST_CASE("a commit history accepts only the state after a commit within the bounds") {
    sim::detail::CommitHistory history;
    add_commits(history, {{{"a", "1"}}, {{"b", "2"}, {"c", "3"}, {"d", "4"}}, {{"a", ""}, {"b", "5"}, {"e", "6"}}});
    const sim::detail::Content second{{"a", "1"}, {"b", "2"}, {"c", "3"}, {"d", "4"}};
    sim::detail::CommitCounts commits;
    CHECK(history.check(second, {1}, {3}, commits) == "");
    CHECK(commits == sim::detail::CommitCounts{2});

    const auto violation = [&](const sim::detail::Content& found) { return history.check(found, {2}, {2}, commits); };
    const std::string mismatch = "the recovered data does not match the state after any commit from 2 to 2; ";
    CHECK(violation({}) == mismatch + "it matches commit 0");
    CHECK(violation({{"a", "1"}}) == mismatch + "it matches commit 1");      // a durable commit is lost
    CHECK(violation(history.content()) == mismatch + "it matches commit 3"); // a commit survives before it began

    const std::string near = mismatch + "the closest is commit 2, which differs in 1 keys: ";
    CHECK(violation({{"a", "1"}, {"b", "2"}, {"c", "3"}}) == near + R"(key "d" has nothing instead of "4")");
    CHECK(violation({{"a", "1"}, {"b", "2"}, {"c", "x"}, {"d", "4"}}) == near + R"(key "c" has "x" instead of "3")");
    CHECK(violation({{"a", "1"}, {"b", "2"}, {"c", "3"}, {"d", "4"}, {"e", "6"}}) ==
          near + R"(key "e" has "6" instead of nothing)");
    CHECK(violation({{"a", "2"}, {"b", "1"}, {"c", "3"}, {"d", "4"}}).starts_with(mismatch)); // swapped values
}

TEST_CASE("a commit history lets shards lose commits independently but rejects a partial batch") {
    sim::detail::CommitHistory history(2, [](Bytes key) { return std::size_t{key >= "n"}; });
    add_commits(history, {{{"a", "1"}}, {{"x", "2"}}, {{"b", "3"}, {"y", "4"}}});
    sim::detail::CommitCounts commits;
    CHECK(history.check({{"x", "2"}}, {0, 0}, {2, 2}, commits) == "");
    CHECK(commits == sim::detail::CommitCounts{0, 1});
    CHECK(history.check({{"a", "1"}, {"b", "3"}, {"x", "2"}}, {0, 0}, {2, 2}, commits) ==
          "a batch spanning 2 shards was recovered in only 1 of them");
    CHECK(history.check({{"a", "1"}, {"x", "2"}}, {1, 2}, {2, 2}, commits) ==
          "shard 1: the recovered data does not match the state after any commit from 2 to 2; it matches commit 1");
}
