#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/testing/laws/conflict.hpp>
#include <kvilt/testing/laws/merge.hpp>

#include <doctest/doctest.h>

#include "seed.hpp"
#include <optional>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using conflict::VectorClock;
using laws::detail::OwnedCell;
using laws::detail::same_cell;
using Clock = VectorClock<>;

namespace {

using Values = std::vector<std::string>;

// A replica that accepts writes independently.
struct Node {
    std::uint32_t number = 0;
    std::uint32_t incarnation = 1;
    std::optional<OwnedCell> copy{};

    Result<void> write(Bytes context, RecordKind kind, Bytes value) {
        std::string scratch;
        const Cell there = copy ? copy->cell() : Cell{};
        KVILT_TRY_ASSIGN(left, Clock::write(copy ? &there : nullptr, context,
                                            {.node = {number}, .incarnation = incarnation}, kind, value, scratch));
        copy = OwnedCell(left);
        return {};
    }
    void put(Bytes context, Bytes value) { REQUIRE(write(context, RecordKind::put, value)); }
    void erase(Bytes context) { REQUIRE(write(context, RecordKind::tombstone, "")); }
    void take(const Node& other) {
        std::string scratch;
        copy = copy ? OwnedCell(Clock::join(copy->cell(), other.copy->cell(), scratch)) : other.copy;
    }
    std::string context() const { return Clock::context(copy->cell()); }
    Values values() const { return laws::detail::values_of<Clock>(copy->cell()); }
};

// Values are sets of letters, written in order, as "acd". The merge is the union.
struct Union {
    static std::string merge(std::span<const Bytes> siblings) {
        std::set<char> all;
        for (const Bytes each : siblings) all.insert(each.begin(), each.end());
        return {all.begin(), all.end()};
    }
};
struct Concatenation { // a wrong merge: keeps duplicates and the order of its arguments
    static std::string merge(std::span<const Bytes> siblings) {
        std::string all;
        for (const Bytes each : siblings) all += each;
        return all;
    }
};
struct First {
    static std::string merge(std::span<const Bytes> siblings) { return std::string(siblings.front()); }
};
struct LargerOfFirstTwo { // a wrong merge: it ignores a third sibling
    static std::string merge(std::span<const Bytes> siblings) {
        return std::string(siblings.size() == 1 ? siblings[0] : std::max(siblings[0], siblings[1]));
    }
};
struct Mean { // a wrong merge: the mean, which is not associative
    static std::string merge(std::span<const Bytes> siblings) {
        std::size_t sum = 0;
        for (const Bytes each : siblings) sum += each.size();
        return std::string(sum / siblings.size(), 'x');
    }
};

} // namespace

TEST_CASE("a write with a read's context replaces exactly the values that were read") {
    Node node{.number = 1};
    node.put("", "milk");
    const std::string milk = node.context();
    node.put(milk, "milk, eggs");
    CHECK(node.values() == Values{"milk, eggs"});
    node.put(milk, "milk, tea"); // written by a client that has not seen the eggs
    CHECK(node.values() == Values{"milk, eggs", "milk, tea"});
    node.put(node.context(), "milk, eggs, tea");
    CHECK(node.values() == Values{"milk, eggs, tea"});
}

TEST_CASE("a write without a context creates a sibling") {
    Node node{.number = 1};
    node.put("", "a");
    node.put("", "b");
    CHECK(node.values() == Values{"a", "b"});
    CHECK(Clock::values(node.copy->cell()) == 2);
}

TEST_CASE("an erase removes the values its context covers and a concurrent write survives it") {
    Node one{.number = 1}, two{.number = 2};
    one.put("", "a");
    two.take(one);
    const std::string read = two.context();
    one.put(one.context(), "b");
    two.erase(read);
    CHECK(two.values().empty());
    CHECK(Clock::values(two.copy->cell()) == 0);
    two.take(one);
    CHECK(two.values() == Values{"b"});
    one.take(two);
    CHECK(same_cell(one.copy->cell(), two.copy->cell()));
}

TEST_CASE("an erased value stays erased when an old cell arrives") {
    Node one{.number = 1}, old{.number = 2};
    one.put("", "a");
    old.take(one);
    one.erase(one.context());
    CHECK(Clock::covers(one.copy->cell(), old.copy->cell()));
    old.take(one);
    CHECK(old.values().empty());
}

TEST_CASE("an erase without context is rejected for an existing key and has no effect on an absent one") {
    Node node{.number = 1};
    node.erase("");
    CHECK(node.values().empty());
    node.put("", "a");
    const auto refused = node.write("", RecordKind::tombstone, "");
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() == "erase: version conflict: an erase without a context could delete values that "
                                       "were never read; fetch the key and pass its context");
    CHECK(node.values() == Values{"a"});
}

TEST_CASE("a context from a newer replica also replaces values that the writing replica has not seen yet") {
    Node one{.number = 1}, two{.number = 2};
    one.put("", "a");
    one.put("", "b");
    two.put(one.context(), "c");
    CHECK(two.values() == Values{"c"});
    two.take(one);
    CHECK(two.values() == Values{"c"});
}

TEST_CASE("a single sibling is the plain value and is not copied") {
    std::string scratch, other_room;
    const Bytes value = "in place";
    const Cell first =
        Clock::write(nullptr, "", {.node = {1}, .incarnation = 1}, RecordKind::put, value, scratch).value();
    CHECK(first.value.data() == value.data());
    const Cell second =
        Clock::write(&first, Clock::context(first), {.node = {2}, .incarnation = 1}, RecordKind::put, "new", other_room)
            .value();
    std::string third_room;
    CHECK(Clock::join(first, second, third_room).value.data() == second.value.data());
    CHECK(Clock::join(second, first, third_room).value.data() == second.value.data());
}

TEST_CASE("siblings are ordered by dot on every replica") {
    Node one{.number = 1}, two{.number = 2}, three{.number = 3};
    three.put("", "first");
    one.put("", "second");
    two.put("", "third");
    for (Node* node : {&one, &two, &three})
        for (const Node* other : {&three, &one, &two}) node->take(*other);
    CHECK(one.values() == Values{"second", "third", "first"});
    CHECK(two.values() == one.values());
    CHECK(three.values() == one.values());
}

TEST_CASE("a write that would exceed a hundred siblings is rejected and the error suggests a fix") {
    Node node{.number = 1};
    for (std::size_t i = 0; i < Clock::siblings_max; ++i) node.put("", "value " + std::to_string(i));
    const OwnedCell before = *node.copy;
    const auto refused = node.write("", RecordKind::put, "one more");
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() ==
          "write: siblings: the key has 100 concurrent values that this write does not replace, and at most 100 are "
          "kept; fetch them and write one with their context");
    CHECK(same_cell(node.copy->cell(), before.cell()));
    node.put(node.context(), "all of them");
    CHECK(node.values() == Values{"all of them"});
}

TEST_CASE("cells of eight nodes that are all at the limit of siblings can still be joined") {
    Node joined{.number = 100};
    for (std::uint32_t number = 0; number < 8; ++number) {
        Node node{.number = 1'000'000 + number};
        while (node.write("", RecordKind::put, std::string(200, 'v'))) {
        }
        CHECK(node.values().size() == Clock::siblings_max);
        joined.take(node);
    }
    CHECK(Clock::well_formed(joined.copy->cell()));
    CHECK(Clock::values(joined.copy->cell()) == 8 * Clock::siblings_max);
    CHECK_FALSE(joined.write("", RecordKind::put, "one more"));
    joined.put(joined.context(), "one");
    CHECK(joined.values() == Values{"one"});
}

TEST_CASE("a key with an oversized version vector rejects writes but can still be erased") {
    Node node{.number = 70'000};
    std::size_t lives = 0;
    Result<void> left{};
    while ((left = node.write(node.copy ? node.context() : "", RecordKind::put, "v"))) {
        ++node.incarnation;
        ++lives;
    }
    CHECK(left.error() == Errc::full);
    CHECK(left.error().message().find("one for each incarnation of a node") != std::string::npos);
    CHECK(lives > 300);
    CHECK(node.copy->stamp.size() <= Clock::written_stamp_bytes_max);
    node.erase(node.context());
    CHECK(node.values().empty());
}

TEST_CASE("the total size of siblings is limited and a write beyond the limit is rejected") {
    const std::string half(Clock::siblings_value_bytes_max / 2 + 1, 'h');
    Node node{.number = 1};
    node.put("", half);
    const auto refused = node.write("", RecordKind::put, half);
    REQUIRE_FALSE(refused);
    CHECK(refused.error() == Errc::invalid_argument);
    node.put(node.context(), half);
}

TEST_CASE("a fully purged key never reuses a dot") {
    const WriteStamp by{.node = {1}, .incarnation = 1, .time = 40};
    std::string scratch, other_room, third_room;
    const Cell before = Clock::write(nullptr, "", by, RecordKind::put, "before", scratch).value();
    const std::string old_context = Clock::context(before);
    // The cell is erased and its tombstone dropped everywhere. Then a client writes the key, and another one uses the
    // old context.
    const WriteStamp later{.node = {1}, .incarnation = 1, .time = 77};
    const Cell unseen = Clock::write(nullptr, "", later, RecordKind::put, "unseen", other_room).value();
    const Cell after = Clock::write(&unseen, old_context, later, RecordKind::put, "after", third_room).value();
    CHECK(laws::detail::values_of<Clock>(after) == Values{"unseen", "after"});
}

TEST_CASE("a context with a future dot of the writing node is rejected") {
    Node node{.number = 1}, twin{.number = 1};
    twin.put("", "a");
    twin.put("", "b");
    node.put("", "c");
    const auto refused = node.write(twin.context(), RecordKind::put, "d");
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message() == "write: version conflict: the context contains write 2 of node 1, but that node "
                                       "has made at most 1; read again and write with the context of that read");
}

TEST_CASE("with a merge function readers get one value and the siblings capability is absent") {
    using Merged = VectorClock<Union>;
    static_assert(ConflictPolicy<Merged>);
    CHECK_FALSE(Merged::provides.has(Capability::siblings));
    CHECK(Clock::provides.has(Capability::siblings));
    std::string scratch, other_room, merged_room;
    const WriteStamp by{.node = {1}, .incarnation = 1};
    const Cell one = Merged::write(nullptr, "", by, RecordKind::put, "ac", scratch).value();
    CHECK(Merged::merged(one, merged_room).data() == one.value.data());
    const Cell two = Merged::write(&one, "", by, RecordKind::put, "ad", other_room).value();
    CHECK(Merged::merged(two, merged_room) == "acd");
}

TEST_CASE("the merge laws catch incorrect merge functions") {
    const std::vector<std::string> samples{"", "a", "b", "ab", "bcd", "xyz"};
    CHECK(laws::check_merge<Union>(samples) == "");
    CHECK(laws::check_merge<Concatenation>({"a", "b"}) == "merge is not idempotent: \"a\"");
    CHECK(laws::check_merge<First>(samples) == "merge is not commutative: \"\" \"a\"");
    CHECK(laws::check_merge<LargerOfFirstTwo>({"a", "b"}) == "merge is not commutative: \"a\" \"a\" \"b\"");
    CHECK(laws::check_merge<Mean>({"xx", "xxxxxx"}) ==
          "merging the result with one of its inputs changes it: \"xx\" \"xxxxxx\"");
}

TEST_CASE("VectorClock satisfies the laws with and without a merge function") {
    for_each_seed(fewer_if_sanitized(12), [](std::uint64_t seed) {
        const std::string wrong = laws::check_conflict<Clock>(seed) + laws::check_conflict<VectorClock<Union>>(seed);
        CHECK_MESSAGE(wrong == "", replay(seed));
        return wrong.empty();
    });
}

TEST_CASE("a pruned cell keeps its siblings and only the vector entries they need") {
    std::string rooms[40];
    Cell cell;
    const auto write = [&](std::uint32_t life, Bytes context, Bytes value) {
        const WriteStamp by{.node = NodeId{life % 3}, .incarnation = life, .time = 0};
        const Cell* const present = cell.stamp.empty() ? nullptr : &cell;
        cell = Clock::write(present, context, by, RecordKind::put, value, rooms[life]).value();
    };
    for (std::uint32_t life = 0; life < 33; ++life) {
        CHECK_FALSE(Clock::needs_pruning(cell));
        write(life, cell.stamp.empty() ? std::string() : Clock::context(cell), "old");
    }
    write(33, Clock::context(cell), "one");
    write(34, {}, "two");
    CHECK(Clock::needs_pruning(cell));
    std::string scratch;
    const Cell pruned = Clock::pruned(cell, scratch);
    CHECK(Clock::well_formed(pruned));
    CHECK_FALSE(Clock::needs_pruning(pruned));
    CHECK(Clock::values(pruned) == 2);
    CHECK(pruned.value == cell.value);
    CHECK(pruned.stamp.size() < 20);
    CHECK(Clock::covers(cell, pruned));
    std::string joined;
    CHECK(Clock::join(pruned, cell, joined).stamp == cell.stamp);
    CHECK(Clock::pruned(pruned, joined).stamp == pruned.stamp);
}

TEST_CASE("a node whose write counter for a key is exhausted accepts no further write") {
    std::string first, second;
    const WriteStamp by{.incarnation = 1, .time = conflict::detail::counter_max - 1};
    const Cell last = Clock::write(nullptr, {}, by, RecordKind::put, "v", first).value();
    REQUIRE(Clock::well_formed(last));
    CHECK(Clock::write(&last, Clock::context(last), by, RecordKind::put, "w", second).error() == Errc::full);
}
