// Tests the member table: its text form, and which shards move when a node joins, leaves or dies.
#include <kvilt/detail/ring/placement/load_plan.hpp>

#include <doctest/doctest.h>

#include <algorithm>
#include <initializer_list>
#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::detail::ring;
using namespace kvilt::detail::shards;

namespace {

MemberTable small_table() {
    MemberTable table{.version = 300, .moves_version = 7, .copies = 2};
    table.members = {{{.directory = "/a", .capacity = 1}, MemberState::present},
                     {{.capacity = 2, .rack = "r", .site = "s"}, MemberState::leaving},
                     {{}, MemberState::unused},
                     {{}, MemberState::present}};
    table.replicas = {{0}, {3}, {1}, {0}, {1}, {0}};
    table.moves = {{0, {1}, {3}}};
    table.splits = {{1, "key"}};
    return table;
}

// Each shard has the next nodes, as far as they are present.
MemberTable ring_of(std::size_t nodes, std::size_t shards, std::size_t copies) {
    MemberTable table{.version = 1, .copies = copies};
    table.members.resize(nodes);
    for (std::size_t shard = 0; shard < shards; ++shard)
        for (std::size_t copy = 0; copy < copies; ++copy)
            table.replicas.push_back({static_cast<std::uint32_t>((shard + copy) % nodes)});
    return table;
}

std::size_t load(const MemberTable& table, std::uint32_t node) {
    std::size_t load = 0;
    for (const NodeId replica : table.replicas) load += replica == NodeId{node};
    return load;
}

// Moves everything, some shards at a time, and returns how many moves that took.
std::size_t settle(MemberTable& table) {
    std::size_t moved = 0;
    for (;;) {
        begin_moves(table, 50);
        REQUIRE(MemberTable::decode(table.encode()).has_value());
        if (table.moves.empty()) return moved;
        moved += table.moves.size();
        end_moves(table);
        REQUIRE(moved < 100'000);
    }
}

} // namespace

TEST_CASE("the text form of a member table is as documented") {
    const std::string text = small_table().encode();
    const std::string one("\0\0\0\0\0\0\xf0\x3f", 8), two("\0\0\0\0\0\0\0\x40", 8);
    const std::string expected = std::string("\xac\x02\x07\x02\x04") + '\0' + one + "\x02/a" + std::string(2, '\0') +
                                 '\x01' + two + '\0' + "\x01r\x01s" + '\x04' + one + std::string(3, '\0') + '\0' + one +
                                 std::string(3, '\0') + '\x03' + std::string("\0\x03\x01\0\x01\0", 6) + '\x01' +
                                 std::string("\0\x01\x03", 3) + "\x01\x01\x03key";
    CHECK(text == expected);
    const auto read = MemberTable::decode(text);
    REQUIRE(read.has_value());
    CHECK(read->encode() == text);
    CHECK(read->members[1].spec.site == "s");
    CHECK(read->moves == small_table().moves);
    CHECK(read->splits == small_table().splits);
}

TEST_CASE("a malformed member table is rejected") {
    const std::string text = small_table().encode();
    for (std::size_t bytes = 0; bytes < text.size(); ++bytes) CHECK(!MemberTable::decode(text.substr(0, bytes)));
    CHECK(!MemberTable::decode(text + '\0'));
    for (std::size_t at = 0; at < text.size(); ++at)
        for (int bit = 0; bit < 8; ++bit) { // it may be another valid table, but must not crash the reader
            std::string flipped = text;
            flipped[at] = static_cast<char>(flipped[at] ^ (1 << bit));
            if (const auto read = MemberTable::decode(flipped)) CHECK(MemberTable::decode(read->encode()).has_value());
        }
    const auto refused = [](auto change) {
        MemberTable table = small_table();
        change(table);
        return !MemberTable::decode(table.encode());
    };
    CHECK(!refused([](MemberTable&) {}));
    CHECK(refused([](MemberTable& table) { table.version = 0; }));
    CHECK(refused([](MemberTable& table) { table.replicas[1] = {0}; }));   // twice in a shard
    CHECK(refused([](MemberTable& table) { table.replicas[0] = {2}; }));   // no node has this number
    CHECK(refused([](MemberTable& table) { table.replicas[0] = {4}; }));   // nor this one
    CHECK(refused([](MemberTable& table) { table.moves[0].shard = 3; }));  // there are three shards
    CHECK(refused([](MemberTable& table) { table.splits[0].shard = 2; })); // this is the new one
    CHECK(refused([](MemberTable& table) { table.moves[0].from = {0}; })); // is still a replica
    CHECK(refused([](MemberTable& table) { table.moves[0].to = {1}; }));   // is none
    CHECK(refused([](MemberTable& table) { table.moves.push_back(table.moves[0]); }));
    CHECK(refused([](MemberTable& table) { table.members[0].spec.capacity = 0; }));
}

TEST_CASE("a join or a leave moves only that node's share") {
    for (const std::size_t copies : {1u, 2u, 3u})
        for (const std::size_t nodes : {3u, 4u, 5u, 9u}) {
            CAPTURE(copies);
            CAPTURE(nodes);
            MemberTable table = ring_of(nodes, 1'024, copies);
            const auto joined = static_cast<std::uint32_t>(nodes);
            REQUIRE(apply({.kind = MemberChange::Kind::join, .node = {joined}}, table));
            const std::size_t share = 1'024 * copies / (nodes + 1);
            CHECK(settle(table) <= share + 1);
            for (std::uint32_t node = 0; node <= joined; ++node) {
                CHECK(load(table, node) + 1 >= share);
                CHECK(load(table, node) <= share + 1);
            }
            const std::size_t leaving = load(table, 1);
            REQUIRE(apply({.kind = MemberChange::Kind::leave, .node = {1}}, table));
            CHECK(settle(table) <= leaving + nodes);
            CHECK(load(table, 1) == 0);
            CHECK(table.members[1].state == MemberState::gone);
        }
}

TEST_CASE("a node with twice the capacity gets twice as much but never two replicas of a shard") {
    MemberTable table = ring_of(4, 1'000, 2);
    REQUIRE(apply({.kind = MemberChange::Kind::specify, .node = {0}, .spec = {.capacity = 2}}, table));
    settle(table);
    CHECK(load(table, 0) == 800);
    REQUIRE(apply({.kind = MemberChange::Kind::specify, .node = {0}, .spec = {.capacity = 100}}, table));
    settle(table);
    CHECK(load(table, 0) == 1'000);
}

TEST_CASE("replicas stay on different sites") {
    MemberTable table = ring_of(4, 1'000, 2);
    for (std::size_t node = 0; node < 4; ++node) table.members[node].spec.site = node % 2 == 0 ? "a" : "b";
    REQUIRE(apply({.kind = MemberChange::Kind::join, .node = {4}, .spec = {.site = "a"}}, table));
    settle(table);
    for (ShardId shard = 0; shard < 1'000; ++shard) {
        const auto replicas = table.replicas_of(shard);
        REQUIRE(table.members[replicas[0].number].spec.site != table.members[replicas[1].number].spec.site);
    }
    CHECK(load(table, 4) == 200); // what nodes 0 and 2 have too much
}

TEST_CASE("lowering the replication factor moves nothing and raising it copies each new replica once") {
    for (const std::size_t nodes : {5u, 8u}) {
        CAPTURE(nodes);
        MemberTable table = ring_of(nodes, 1'024, 5);
        const auto balanced = [&] {
            const std::size_t share = 1'024 * table.copies / nodes;
            for (std::uint32_t node = 0; node < nodes; ++node)
                if (load(table, node) + 1 < share || load(table, node) > share + 1) return false;
            return table.replicas.size() == 1'024 * table.copies;
        };
        const auto change = [&](std::size_t copies) {
            const auto fresh = static_cast<std::uint32_t>(std::max(table.members.size(), nodes + 1));
            REQUIRE(apply({.kind = MemberChange::Kind::copies, .node = {fresh}, .copies = copies}, table));
            REQUIRE(MemberTable::decode(table.encode()).has_value());
            return settle(table);
        };
        CHECK(change(3) <= 10);
        CHECK(balanced());
        CHECK(table.members.size() == nodes);
        CHECK(change(4) <= 1'024 + 10);
        CHECK(balanced());
        CHECK(change(1) <= 10);
        CHECK(balanced());
        CHECK(change(5) <= 4 * 1'024 + 10);
        CHECK(balanced());
        const std::size_t numbers = table.members.size();
        change(2);
        change(5);
        CHECK(table.members.size() == numbers); // of former dead nodes
        CHECK(table.members[nodes].state == MemberState::unused);
        CHECK(!apply({.kind = MemberChange::Kind::copies, .copies = nodes + 1}, table));
    }
}

TEST_CASE("lowering the replication factor keeps each shard's replicas on different sites") {
    MemberTable table = ring_of(6, 600, 4);
    for (std::size_t node = 0; node < 6; ++node) table.members[node].spec.site = node % 2 == 0 ? "a" : "b";
    REQUIRE(apply({.kind = MemberChange::Kind::copies, .copies = 2}, table));
    CHECK(settle(table) <= 10);
    for (ShardId shard = 0; shard < 600; ++shard) {
        const auto replicas = table.replicas_of(shard);
        REQUIRE(table.members[replicas[0].number].spec.site != table.members[replicas[1].number].spec.site);
    }
}

TEST_CASE("shards that were moving to a dead node return to their sources") {
    MemberTable table = ring_of(3, 30, 2);
    REQUIRE(apply({.kind = MemberChange::Kind::join, .node = {3}}, table));
    begin_moves(table, 5);
    const auto before = table.moves;
    REQUIRE(before.size() == 5);
    REQUIRE(apply({.kind = MemberChange::Kind::remove, .node = {3}}, table));
    REQUIRE(MemberTable::decode(table.encode()).has_value());
    CHECK(load(table, 3) == 0);
    for (std::size_t at = 0; at < 5; ++at)
        CHECK(table.moves[at] == ShardMove{before[at].shard, before[at].to, before[at].from});
}

TEST_CASE("a shard replaces its dead replica before a leaving one") {
    MemberTable table = ring_of(5, 40, 3);
    table.members[1].state = MemberState::leaving;
    table.members[2].state = MemberState::dead;
    begin_moves(table, 40);
    REQUIRE(!table.moves.empty());
    for (const ShardMove& move : table.moves)
        CHECK((move.from == NodeId{2} || !table.is_replica(move.shard, NodeId{2})));
}

TEST_CASE("a new shard starts on the nodes of its parent and may move later") {
    using Kind = MemberChange::Kind;
    MemberTable table = ring_of(3, 2, 2);
    REQUIRE(apply({.kind = Kind::split, .splits = {{1, "a"}, {2, "b"}}}, table));
    REQUIRE(apply({.kind = Kind::split, .keys = {"b"}}, table)); // it was made already
    CHECK(table.shards() == 4);
    CHECK(table.splits == std::vector<ShardSplit>{{1, "a"}, {2, "b"}});
    CHECK(std::ranges::equal(table.replicas_of(3), table.replicas_of(1)));
    CHECK(table.origin(3, 4) == 3);
    CHECK(table.origin(3, 3) == 2);
    CHECK(table.origin(3, 2) == 1);
    settle(table);
    for (std::uint32_t node = 0; node < 3; ++node) CHECK(load(table, node) >= 2);
    table = ring_of(3, shards_max, 2);
    CHECK(apply({.kind = Kind::split, .splits = {{1, "a"}}}, table).error() == Errc::invalid_argument);
}

TEST_CASE("two nodes swap shards one at a time and nothing else moves") {
    MemberTable table = ring_of(4, 8, 2);
    const MemberChange change{.kind = MemberChange::Kind::move, .moves = {{0, {0}, {2}}, {5, {2}, {0}}}};
    for (const ShardMove& move : change.moves) {
        CHECK(!is_complete(change, table));
        REQUIRE(apply(change, table));
        CHECK(table.moves == std::vector<ShardMove>{move});
        REQUIRE(MemberTable::decode(table.encode()).has_value());
        end_moves(table);
    }
    CHECK(is_complete(change, table));
    CHECK(settle(table) == 0);
    CHECK(apply({.kind = MemberChange::Kind::move, .moves = {{8, {0}, {2}}}}, table).error() == Errc::invalid_argument);
}

TEST_CASE("load balancing swaps few shards and keeps replicas in different racks") {
    MemberTable table = ring_of(6, 256, 2);
    for (std::size_t node = 0; node < 6; ++node) table.members[node].spec.rack = node % 2 == 0 ? "a" : "b";
    table.members[5].spec.capacity = 2;
    settle(table);
    std::vector<double> load(256, 1);
    for (std::size_t shard = 0; shard < 256; shard += 12) load[shard] = 30; // most of them on the same two nodes
    LoadPlan plan(table, load);
    CHECK(plan.imbalance() > 1.5);
    std::size_t exchanges = 0;
    while (plan.imbalance() > 1.25) { // 7 / 6 is the least, because each rack has half of the replicas
        const std::vector<ShardMove> moves = plan.next_exchange();
        REQUIRE(moves.size() == 2);
        for (const ShardMove& move : moves) {
            REQUIRE(apply({.kind = MemberChange::Kind::move, .moves = {move}}, table));
            end_moves(table);
            const auto replicas = table.replicas_of(move.shard);
            REQUIRE(replicas[0].number % 2 != replicas[1].number % 2);
        }
        REQUIRE(++exchanges < 30);
    }
    CHECK(settle(table) == 0);
    LoadPlan one_hot_shard(ring_of(6, 256, 2), [] {
        std::vector<double> all(256, 1);
        all[7] = 10'000;
        return all;
    }());
    CHECK(one_hot_shard.next_exchange().empty()); // another node would be as busy
}

TEST_CASE("impossible changes are rejected and repeated changes are idempotent") {
    using Kind = MemberChange::Kind;
    MemberTable table = ring_of(3, 8, 2);
    CHECK(apply({.kind = Kind::leave, .node = {7}}, table).error() == Errc::invalid_argument);
    REQUIRE(apply({.kind = Kind::leave, .node = {0}}, table));
    CHECK(apply({.kind = Kind::leave, .node = {0}}, table));
    CHECK(apply({.kind = Kind::remove, .node = {1}}, table).error() == Errc::invalid_argument); // one would be left
    settle(table);
    CHECK(apply({.kind = Kind::join, .node = {0}}, table).error() == Errc::invalid_argument);
    CHECK(apply({.kind = Kind::join, .node = {5}}, table));
    CHECK(table.members[3].state == MemberState::unused);
    CHECK(apply({.kind = Kind::join, .node = {5}}, table));
}
