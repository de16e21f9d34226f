// Tests one node's state in a replication group, without a network: votes, gaps, catch-up and crash recovery.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/detail/ring/leader/group_participant.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::detail::ring;

namespace {

using Order = LeaderOrder<conflict::Overwrite>;
using P = detail::engine::EnginePolicies<memtable::Art<threads::Many>, log::Written, table::None, Order>;
using Engine = detail::engine::EngineOf<P>;

// One replica of a group with one shard.
class TestReplica {
public:
    explicit TestReplica(std::uint32_t number, std::size_t recent_max = 256)
        : number_(number), recent_max_(recent_max), world_(std::make_unique<MemoryWorld>()) {
        open(true);
    }

    // As a repair of its files does.
    void lose_undo_log() { metadata_->write_own(fallback_record(0), {}).value(); }

    void lose_power() {
        auto after = world_->crash(CrashChoice::nothing_unsynced());
        close();
        world_ = std::move(after);
        open(false);
    }

    GroupParticipant<P>* operator->() { return group_.get(); }
    GroupStatus status() { return group_->status().value(); }
    std::optional<std::string> get(Bytes key) {
        std::optional<std::string> value;
        replica_store_->read(0, key, [&](const Cell& cell) { value.emplace(cell.value); }).value();
        return value;
    }
    MemoryWorld& world() { return *world_; }
    NodeId self() const { return {number_}; }
    Leader in(std::uint64_t term) const { return {term, self()}; }

    void elect(std::uint64_t term) {
        REQUIRE(group_->vote(in(term), status().position).value().done);
        REQUIRE(group_->become_leader(term).value().done);
    }

    struct LeaderWrite {
        Position before{};
        Position at{};
        std::string stamp{};
        std::string value{};
        Cell cell() const { return {RecordKind::put, stamp, value}; }
    };
    LeaderWrite put(Bytes key, Bytes value) {
        std::string scratch;
        Cell cell;
        LeaderWrite made;
        const Message request{.key = key, .payload = value};
        REQUIRE(group_->update(request, 0, scratch, cell, made.before).value().done);
        made.at = Order::position(cell);
        made.stamp = cell.stamp;
        made.value = cell.value;
        return made;
    }

private:
    void open(bool fresh) {
        detail::engine::OptionsOf<P> options;
        options.create = fresh;
        options.log.segment_bytes_min = 4096;
        engine_ = std::make_unique<Storage>(Engine::open(std::move(options), "node", world_->environment()).value());
        metadata_ = std::make_unique<NodeMetadata>(*engine_);
        metadata_->open(world_->environment()).value();
        replica_store_ = std::make_unique<ReplicaStore<P>>(Storage::unwrap(*engine_), *metadata_, 1);
        group_ = std::make_unique<GroupParticipant<P>>(self(), true, shards_, 0, *replica_store_, *metadata_,
                                                       RecentWrites(recent_max_, 1_MiB));
        group_->open().value();
    }
    void close() {
        group_.reset();
        replica_store_.reset();
        metadata_.reset();
        engine_.reset();
    }

    std::uint32_t number_;
    std::size_t recent_max_;
    const std::vector<ShardId> shards_{0};
    std::unique_ptr<MemoryWorld> world_;
    using Storage = NodeEngineOf<P::Storage>;
    std::unique_ptr<Storage> engine_{};
    std::unique_ptr<NodeMetadata> metadata_{};
    std::unique_ptr<ReplicaStore<P>> replica_store_{};
    std::unique_ptr<GroupParticipant<P>> group_{};
};

bool follows(TestReplica& follower, const TestReplica& leader, const TestReplica::LeaderWrite& made, Bytes key) {
    const Message append{.key = key, .cell = made.cell()};
    return follower->replicate(leader.in(made.at.term), made.before, made.at, append).value().done;
}

MissingWrites missing_writes_of(TestReplica& leader, std::uint64_t term, const GroupStatus& status, std::string& text) {
    REQUIRE(leader->missing_writes(term, status, text).value().done);
    return MissingWrites::decode(text).value();
}

// Brings a follower to the state of the leader in one step.
void catch_up(TestReplica& follower, TestReplica& leader, std::uint64_t term) {
    std::string text;
    const GroupStatus status = follower.status();
    const MissingWrites missing_writes = missing_writes_of(leader, term, status, text);
    REQUIRE(missing_writes.whole);
    const CatchUpChunk chunk{.from = status.position, .to = missing_writes.to, .history = missing_writes.history};
    CHECK(follower->take(leader.in(term), chunk, missing_writes.cells).value().done);
}

CatchUpChunk beginning(const GroupStatus& status, const MissingWrites& missing_writes, std::uint64_t session) {
    return {.step = CatchUpChunk::Step::begin,
            .replaces = missing_writes.replaces,
            .incomplete = status.incomplete,
            .session = session,
            .from = status.position,
            .to = missing_writes.to,
            .history = missing_writes.history};
}

} // namespace

TEST_CASE("the common prefix of two replicas is computed from their terms") {
    TermHistory a; // 1: 1..5, 2: 6..9
    a.begin(1, 1);
    a.begin(2, 6);
    TermHistory b; // 1: 1..7, 3: 8..8
    b.begin(1, 1);
    b.begin(3, 8);
    CHECK(a.common({2, 9}, b, {3, 8}) == Position{1, 5});
    CHECK(b.common({3, 8}, a, {2, 9}) == Position{1, 5});
    CHECK(b.contains({1, 7}, {3, 8}));
    CHECK(!b.contains({1, 8}, {3, 8}));
    CHECK(!b.contains({2, 6}, {3, 8}));
    CHECK(b.contains({}, {3, 8}));
    TermHistory other;
    other.begin(4, 1);
    CHECK(a.common({2, 9}, other, {4, 3}) == Position{});
    a.truncate({1, 5});
    CHECK(a.encode() == std::string("\1\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0", 16));
}

TEST_CASE("a vote survives power loss and is cast only once per term") {
    TestReplica replica(0);
    CHECK(replica->vote({3, NodeId{1}}, {}).value().done);
    replica.lose_power();
    CHECK(!replica->vote({3, NodeId{2}}, {}).value().done);
    CHECK(replica->vote({3, NodeId{1}}, {}).value().done);
    CHECK(!replica->vote({2, NodeId{2}}, {}).value().done);
    CHECK(replica->vote({4, NodeId{2}}, {}).value().done);
    CHECK(!replica->become_leader(4).value().done);
}

TEST_CASE("a replica does not vote for a candidate that lacks some of its writes") {
    TestReplica replica(0);
    replica.elect(1);
    replica.put("a", "1");
    CHECK(!replica->vote({2, NodeId{1}}, {1, 1}).value().done);
    CHECK(replica.status().current_term == 1);
    CHECK(replica->vote({2, NodeId{1}}, {1, 2}).value().done);
    CHECK(!replica.status().is_leader);
}

TEST_CASE("a restarted leader does not resume its old term because it may have lost writes from it") {
    TestReplica replica(0);
    replica.elect(1);
    replica.put("a", "1");
    replica.lose_power();
    CHECK(replica.status().position == Position{1, 1});
    CHECK(!replica.status().is_leader);
    CHECK(!replica->become_leader(1).value().done);
    replica.elect(2);
    CHECK(replica.put("a", "2").at == Position{2, 3});
}

TEST_CASE("a follower accepts only contiguous writes; it ignores duplicates and rejects old terms") {
    TestReplica leader(0);
    TestReplica follower(1);
    leader.elect(1);
    const auto first = leader.put("a", "1");
    const auto second = leader.put("b", "2");
    CHECK(!follows(follower, leader, second, "b"));
    CHECK(!follows(follower, leader, first, "a")); // it has not seen the beginning of the term
    catch_up(follower, leader, 1);
    CHECK(follower.status().position == Position{1, 3});
    CHECK(follows(follower, leader, first, "a"));
    const auto third = leader.put("a", "3");
    CHECK(follows(follower, leader, third, "a"));
    CHECK(follows(follower, leader, third, "a"));
    CHECK(follower.get("a") == "3");
    CHECK(follower.get("b") == "2");
    const auto late = leader.put("a", "late");
    CHECK(follower->vote({2, NodeId{1}}, {1, 4}).value().done);
    CHECK(!follows(follower, leader, late, "a"));
    CHECK(follower.get("a") == "3");
}

TEST_CASE("a catch-up ends although more writes arrive during each scan than the leader normally remembers") {
    TestReplica leader(0, 2);
    leader.elect(1);
    const auto can_end_scan = [&] {
        const Position began = leader.status().position;
        for (int n = 0; n < 10; ++n) leader.put(std::to_string(n), "value");
        std::string text;
        return missing_writes_of(leader, 1, {.position = began}, text).whole;
    };
    CHECK(!can_end_scan());
    CHECK(can_end_scan());
    CHECK(!can_end_scan()); // the memory has been released
}

TEST_CASE("the writes made during a scan reach the follower in small WAL frames") {
    int writes = 0;
    TestReplica leader(0), follower(1);
    leader.elect(1);
    const std::string value(1'000, 'v');
    for (int n = 0; n < 200; ++n) leader.put(std::to_string(n), value);
    std::string text;
    const MissingWrites missing = missing_writes_of(leader, 1, follower.status(), text);
    const auto takes = [&](const CatchUpChunk& chunk, Bytes cells) {
        return follower->take(leader.in(1), chunk, cells).value().done;
    };
    REQUIRE(takes(beginning(follower.status(), missing, 7), {}));
    REQUIRE(takes({.step = CatchUpChunk::Step::page, .session = 7, .next = {1, {}}}, {}));
    follower.world().on_call([&](const Call& call) { writes += call.done && call.kind == CallKind::write; });
    REQUIRE(takes({.step = CatchUpChunk::Step::end, .session = 7, .to = missing.to, .history = missing.history},
                  missing.cells));
    CHECK(writes > 20);
    CHECK(follower.status().has(missing.to));
    for (int n = 0; n < 200; ++n) CHECK(follower.get(std::to_string(n)) == value);
}

TEST_CASE("a log position and its cells are atomic across a crash") {
    TestReplica leader(0);
    TestReplica follower(1);
    leader.elect(1);
    catch_up(follower, leader, 1);
    follower->vote(follower.in(2), {1, 1}).value(); // this syncs everything before it
    TestReplica other(2);
    other->vote(other.in(3), {}).value();
    for (int i = 0; i < 3; ++i) {
        const auto made = leader.put("k" + std::to_string(i), "v");
        CHECK(!follows(follower, leader, made, "k")); // it has voted in a later term
    }
    follower->become_leader(2).value();
    const auto made = follower.put("x", "v");
    CHECK(follower.status().position == made.at);
    follower.lose_power();
    const bool has = follower.get("x").has_value();
    CHECK(follower.status().position == (has ? made.at : made.before));
}

TEST_CASE("writes held only by an old leader are removed or replaced by the new leader's even if those are older") {
    TestReplica old_leader(0);
    TestReplica leader(1);
    old_leader.elect(1);
    old_leader.put("a", "common");
    catch_up(leader, old_leader, 1);
    old_leader.put("a", "alone");
    old_leader.put("b", "alone");
    leader.elect(2);
    leader.put("c", "new");
    const GroupStatus status = old_leader.status();
    std::string text;
    const MissingWrites missing_writes = missing_writes_of(leader, 2, status, text);
    CHECK(!missing_writes.whole);
    CHECK(missing_writes.replaces);
    CHECK(old_leader->take(leader.in(2), beginning(status, missing_writes, 7), {}).value().done);
    CHECK(old_leader.status().incomplete);
    CHECK(old_leader.status().position == Position{1, 2}); // their common prefix
    std::string page;
    REQUIRE(leader->page(2, {}, {}, 1000, page).value().done);
    const MissingWrites cells = MissingWrites::decode(page).value();
    const CatchUpChunk give{.step = CatchUpChunk::Step::page, .replaces = true, .session = 7, .next = cells.next};
    CHECK(old_leader->take(leader.in(2), give, cells.cells).value().done);
    CHECK(!old_leader->take(leader.in(2), give, cells.cells).value().done); // a duplicate
    std::string rest;
    const MissingWrites end = missing_writes_of(leader, 2, {.position = missing_writes.to}, rest);
    REQUIRE(end.whole);
    const CatchUpChunk finish{.step = CatchUpChunk::Step::end, .session = 7, .to = end.to, .history = end.history};
    CHECK(old_leader->take(leader.in(2), finish, end.cells).value().done);
    CHECK(old_leader.status().position == leader.status().position);
    CHECK(!old_leader.status().incomplete);
    CHECK(old_leader.get("a") == "common");
    CHECK(old_leader.get("b") == std::nullopt);
    CHECK(old_leader.get("c") == "new");
}

TEST_CASE("a late catch-up message does not move a follower back") {
    TestReplica leader(0);
    TestReplica follower(1);
    leader.elect(1);
    leader.put("a", "1");
    const GroupStatus before = follower.status();
    std::string text;
    const MissingWrites missing_writes = missing_writes_of(leader, 1, before, text);
    catch_up(follower, leader, 1);
    CHECK(follows(follower, leader, leader.put("a", "acknowledged"), "a"));
    const GroupStatus now = follower.status();
    CHECK(!follower->take(leader.in(1), beginning(before, missing_writes, 9), {}).value().done);
    CHECK(follower.status().position == now.position);
    CHECK(!follower.status().incomplete);
    CHECK(!follower->take(leader.in(1), beginning(now, missing_writes, 9), {})
               .value()
               .done); // nor does an old part of it
    CHECK(follower.status().position == now.position);
}

TEST_CASE("a replica with gaps rolls them back before it leads, or adopts them into its own term if it cannot") {
    bool is_torn = false;
    SUBCASE("with an undo log") {}
    SUBCASE("without") { is_torn = true; }
    TestReplica leader(0, 1);
    TestReplica incomplete(1);
    TestReplica third(2);
    leader.elect(1);
    leader.put("a", "old");
    catch_up(incomplete, leader, 1);
    catch_up(third, leader, 1);
    for (const char* key : {"a", "b", "c"}) leader.put(key, "new");
    const GroupStatus status = incomplete.status();
    std::string text;
    const MissingWrites missing_writes = missing_writes_of(leader, 1, status, text);
    CHECK(!missing_writes.whole); // the leader remembers only one write
    CHECK(!missing_writes.replaces);
    REQUIRE(incomplete->take(leader.in(1), beginning(status, missing_writes, 5), {}).value().done);
    std::string page;
    REQUIRE(leader->page(1, status.position, {}, 1, page).value().done);
    const MissingWrites cells = MissingWrites::decode(page).value();
    const CatchUpChunk give{.step = CatchUpChunk::Step::page, .session = 5, .next = cells.next};
    REQUIRE(incomplete->take(leader.in(1), give, cells.cells).value().done);
    CHECK(incomplete.status().incomplete);
    if (is_torn) incomplete.lose_undo_log();
    REQUIRE(incomplete->vote(incomplete.in(2), incomplete.status().position).value().done);
    incomplete.lose_power();
    CHECK(incomplete.status().incomplete);
    CHECK(incomplete.status().is_torn == is_torn);
    REQUIRE(incomplete->become_leader(2).value().done);
    if (!is_torn) {
        CHECK(incomplete.get("a") == "old");
        CHECK(incomplete.status().position == Position{2, 3});
        return;
    }
    CHECK(incomplete.get("a") == "new");
    CHECK(incomplete.get("b") == std::nullopt);
    CHECK(!incomplete.status().incomplete);
    CHECK(incomplete.status().position == Position{2, 4}); // 1, 2: common; 3: adopted; 4: the beginning of its term
    // A follower of the old leader gets the adopted write from the new one.
    REQUIRE(third.status().position == Position{1, 2});
    std::string all;
    REQUIRE(incomplete->page(2, third.status().position, {}, 1000, all).value().done);
    CHECK(MissingWrites::decode(all).value().cells.find("new") != Bytes::npos);
    CHECK(!missing_writes_of(incomplete, 2, leader.status(), text).whole); // their histories differ
    CHECK(missing_writes_of(incomplete, 2, leader.status(), text).replaces);
}

TEST_CASE("the stamps of leaders are as documented in docs/formats/stamps.md") {
    std::string scratch;
    const Cell put = Order::make({0x0102, 0x0304}, RecordKind::put, "v", scratch);
    CHECK(put.stamp == Bytes("\2\1\0\0\0\0\0\0\4\3\0\0\0\0\0\0\0", 17));
    CHECK(Order::well_formed(put));
    std::string other;
    std::string with_deadline;
    const Cell expiring = Order::make({0x0102, 0x0304}, RecordKind::put, "v", with_deadline, 0x0506);
    CHECK(expiring.stamp == std::string("\2\1\0\0\0\0\0\0\4\3\0\0\0\0\0\0\6\5\0\0\0\0\0\0\0", 25));
    CHECK(Order::well_formed(expiring));
    CHECK_FALSE(
        Order::well_formed({RecordKind::put, with_deadline.substr(0, 24) + '\1', ""})); // a tombstone has no deadline
    const Cell erased = Order::make({0x0102, 0x0305}, RecordKind::tombstone, "", other);
    CHECK(erased.stamp.back() == '\1');
    CHECK(Order::values(erased) == 0);
    CHECK(Order::covers(erased, put));
    CHECK(!Order::covers(put, erased));
    CHECK(!Order::well_formed({RecordKind::put, Bytes("\0\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\0", 17), "v"}));
    CHECK(Order::check(&put, "context").error() == Errc::invalid_argument);
}
