// Tests one node's state in a replication group, without a network: votes, gaps, catch-up and crash recovery.
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/detail/core/range_batch.hpp>
#include <kvilt/detail/ring/leader/group_participant.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../from_environment.hpp"
#include <map>
#include <memory>
#include <optional>
#include <random>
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
    explicit TestReplica(std::uint32_t number, std::size_t log_bytes = 1_MiB, std::size_t page_bytes = 256_KiB)
        : number_(number), settings_{64 * log_bytes, page_bytes}, world_(std::make_unique<MemoryWorld>()) {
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
    std::map<std::string, std::string> contents() {
        std::map<std::string, std::string> all;
        replica_store_
            ->walk(0, {}, false, [&](Bytes key, const Cell& cell) { return all.emplace(key, cell.value).second; })
            .value();
        return all;
    }
    std::uint64_t records_written() const { return metadata_->writes(); }
    void sync() { engine_->sync().value(); }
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
        REQUIRE(group_->update(request, scratch, cell, made.before).value().done);
        made.at = Order::position(cell);
        made.stamp = cell.stamp;
        made.value = cell.value;
        return made;
    }

    // A follower's path, which the leader of the term accepts as well.
    bool append(const Leader& leader, Position before, const Batch& batch) {
        return group_->replicate(leader, before, before.next(), {.is_commit = true, .payload = batch.bytes()})
            .value()
            .done;
    }
    void erase_range(Bytes from, Bytes to) {
        REQUIRE(append(in(status().current_term), status().position, detail::range_tombstones(range(from, to))));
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
        group_ =
            std::make_unique<GroupParticipant<P>>(self(), true, shards_, 0, *replica_store_, *metadata_, settings_);
        group_->open().value();
    }
    void close() {
        group_.reset();
        replica_store_.reset();
        metadata_.reset();
        engine_.reset();
    }

    std::uint32_t number_;
    GroupSettings settings_;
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

// Relays the messages of a catch-up.
struct Relay {
    TestReplica& follower;
    TestReplica& leader;
    std::string request{};
    std::uint64_t cells = 0, copies = 0;

    std::string read() {
        std::string chunk;
        REQUIRE(
            leader->read_chunk(leader.status().current_term, follower.status(), CatchUpRequest::decode(request), chunk)
                .value()
                .done);
        return chunk;
    }
    bool give(Bytes encoded) {
        const CatchUpChunk chunk = CatchUpChunk::decode(encoded).value();
        cells += chunk.cell_count;
        copies += chunk.starts_copy;
        request.clear();
        return follower->take(leader.in(chunk.to.term), chunk, request, [](std::uint64_t) { return false; })
            .value()
            .done;
    }
    bool step() { return give(read()), !request.empty(); }
    void finish() {
        for (int steps = 0; step(); ++steps) REQUIRE(steps < 100'000);
        REQUIRE(follower.status().has(leader.status().position));
        REQUIRE(follower.contents() == leader.contents());
    }
};

Relay catch_up(TestReplica& follower, TestReplica& leader) {
    Relay relay{follower, leader};
    relay.finish();
    return relay;
}

void fill(TestReplica& leader, const std::string& prefix, int keys) {
    for (int n = 0; n < keys; ++n) leader.put(prefix + std::to_string(10'000 + n), "value");
}

// Random writes, failovers, power losses and unfinished catch-ups. Every complete replica must hold a prefix.
class RandomGroup {
public:
    explicit RandomGroup(unsigned seed) : random_(seed) {
        const std::size_t log_bytes = std::size_t{64} << 4 * below(4), page_bytes = std::size_t{8} << 3 * below(4);
        for (std::uint32_t n = 0; n < 3 + seed % 3; ++n)
            replicas_.push_back(std::make_unique<TestReplica>(n, log_bytes, page_bytes));
        elect(*replicas_[0]);
    }

    void step() {
        TestReplica& one = *replicas_[random_() % replicas_.size()];
        const unsigned choice = below(100);
        if (choice < 45)
            write();
        else if (choice < 55)
            one.sync();
        else if (choice < 60)
            one.lose_power();
        else if (choice < 66)
            elect(one);
        else if (choice < 72 && !chunks_.empty())
            Relay{*chunks_.back().first, *leader_}.give(chunks_.back().second), chunks_.pop_back();
        else if (&one != leader_)
            relay(one, 1 << below(9));
        if (!leader_->status().is_leader) elect(*leader_);
        for (const auto& replica : replicas_)
            if (const GroupStatus status = replica->status(); !status.incomplete)
                REQUIRE(replica->contents() == states_[status.position]);
    }

    void finish() {
        for (const auto& replica : replicas_)
            if (replica.get() != leader_) catch_up(*replica, *leader_);
    }

private:
    unsigned below(unsigned end) { return static_cast<unsigned>(random_() % end); }
    static std::string key(unsigned n) { return std::to_string(1'000 + n); }

    // Without a majority, so that histories diverge far more often than in a ring.
    void elect(TestReplica& replica) {
        (leader_ = &replica)->elect(++term_);
        const Position at = replica.status().position;
        for (const auto& [position, state] : states_)
            if (position.sequence + 1 == at.sequence && replica->has_write(position)) states_[at] = state;
    }

    void write() {
        const Position before = leader_->status().position;
        auto& state = states_[before.next()] = states_[before];
        Batch batch;
        for (unsigned parts = 1 + below(2); parts-- != 0;) {
            const unsigned first = below(200), end = first + (below(4) == 0 ? 1 + below(150) : 1), kind = below(4);
            if (kind == 0)
                batch.add({.key = key(first), .cell = {.kind = RecordKind::range_tombstone, .value = key(end)}});
            for (unsigned n = first; n < end; ++n) {
                if (kind == 1) batch.erase(key(n));
                kind < 2 ? void(state.erase(key(n))) : void(batch.put(key(n), state[key(n)] = key(below(1'000))));
            }
        }
        for (const auto& replica : replicas_)
            if (replica.get() == leader_ || below(4) != 0) replica->append(leader_->in(term_), before, batch);
    }

    void relay(TestReplica& follower, int steps) {
        Relay relay{follower, *leader_};
        do {
            const std::string chunk = relay.read();
            if (below(16) == 0) write();
            if (below(8) == 0) chunks_.emplace_back(&follower, chunk);
            if (below(32) != 0) relay.give(chunk);
        } while (!relay.request.empty() && --steps != 0);
    }

    std::mt19937 random_;
    std::vector<std::unique_ptr<TestReplica>> replicas_{};
    TestReplica* leader_ = nullptr;
    std::uint64_t term_ = 0;
    std::map<Position, std::map<std::string, std::string>> states_{};
    std::vector<std::pair<TestReplica*, std::string>> chunks_{}; // to be delivered late, or again
};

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
    catch_up(follower, leader);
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

TEST_CASE("a copy ends although far more is written meanwhile than the log holds") {
    TestReplica leader(0, 100, 4'000), follower(1, 100, 4'000);
    leader.elect(1);
    fill(leader, "old", 3'000);
    Relay relay{follower, leader};
    for (int steps = 0; relay.step(); fill(leader, "new", 10)) REQUIRE(++steps < 100);
    CHECK(relay.copies == 1);
    CHECK(follower.contents() == leader.contents());
}

TEST_CASE("a follower receives only what it has missed, even after restarts in the middle") {
    TestReplica leader(0, 1_MiB, 100), follower(1, 1_MiB, 100), third(2);
    leader.elect(1);
    fill(leader, "old", 1'000);
    catch_up(follower, leader);
    catch_up(third, leader);
    fill(leader, "new", 100);
    for (Relay relay{follower, leader}; !follower.status().incomplete;) REQUIRE(relay.step());
    for (TestReplica* const replica : {&leader, &follower}) replica->sync(), replica->lose_power();
    leader.elect(2);
    CHECK(catch_up(follower, leader).cells < 200);
    follower.elect(3);
    CHECK(catch_up(third, follower).cells < 300);
}

TEST_CASE("a catch-up or a copy ends although the nodes keep restarting") {
    for (const std::size_t log_bytes : {1U, 1'000'000U}) {
        TestReplica leader(0, log_bytes, 200), follower(1, log_bytes, 200);
        leader.elect(1);
        catch_up(follower, leader);
        fill(leader, "key", 1'000);
        for (std::uint64_t term = 2; follower.contents() != leader.contents(); leader.elect(term++)) {
            REQUIRE(term < 20);
            Relay relay{follower, leader};
            for (int steps = 0; steps < 100 && relay.step();) ++steps;
            for (TestReplica* const replica : {&leader, &follower}) replica->sync(), replica->lose_power();
        }
    }
}

TEST_CASE("undoing the end of a catch-up keeps its earlier writes in the log") {
    TestReplica first(0), second(1), third(2), stale(3);
    first.elect(1);
    for (TestReplica* const follower : {&third, &stale}) catch_up(*follower, first);
    fill(first, "kept", 5);
    catch_up(second, first);
    fill(first, "undone", 5);
    catch_up(third, first);
    second.elect(2);
    catch_up(third, second);
    third.elect(3);
    CHECK(catch_up(stale, third).copies == 0);
}

TEST_CASE("a range that was erased during an outage is neither sent nor saved in the undo log") {
    for (const int other_keys : {1, 100}) {
        TestReplica leader(0, 1_MiB, 100), follower(1, 1_MiB, 100);
        leader.elect(1);
        fill(leader, "old", 3'000);
        catch_up(follower, leader);
        leader.erase_range("old", "ole");
        fill(leader, "old9", other_keys);
        const std::uint64_t before = follower.records_written();
        CHECK(catch_up(follower, leader).cells <= 200);
        CHECK(follower.records_written() - before < 1'000);
    }
}

TEST_CASE("complete replicas hold a prefix of a history, whatever interrupts their catch-ups") {
    for (unsigned seed = 0; seed < from_environment("KVILT_HISTORIES", 30); ++seed) {
        CAPTURE(seed);
        RandomGroup group(seed);
        for (int step = 0; step < 80; ++step) group.step();
        group.finish();
    }
}

TEST_CASE("a log position and its cells are atomic across a crash") {
    TestReplica leader(0);
    TestReplica follower(1);
    leader.elect(1);
    catch_up(follower, leader);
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
    fill(old_leader, "old", 100);
    old_leader.put("a", "common");
    catch_up(leader, old_leader);
    old_leader.put("a", "alone");
    old_leader.put("b", "alone");
    leader.elect(2);
    leader.put("c", "new");
    CHECK(catch_up(old_leader, leader).cells == 3);
    CHECK(old_leader.get("a") == "common");
    CHECK(old_leader.get("b") == std::nullopt);
    CHECK(old_leader.get("c") == "new");
}

TEST_CASE("a late catch-up message does not move a follower back") {
    TestReplica leader(0, 1_MiB, 1), follower(1);
    leader.elect(1);
    fill(leader, "key", 3);
    Relay relay{follower, leader};
    std::vector<std::string> chunks;
    do relay.give(chunks.emplace_back(relay.read()));
    while (!relay.request.empty());
    CHECK(follows(follower, leader, leader.put("a", "acknowledged"), "a"));
    for (const std::string& chunk : chunks) CHECK(!relay.give(chunk));
    CatchUpChunk offer = CatchUpChunk::decode(chunks.front()).value();
    offer.from = follower.status().position; // nor does an old part of it
    relay.give(offer.encode());
    CHECK(relay.request.empty());
    CHECK(follower.status().has(leader.status().position));
}

TEST_CASE("a replica with gaps rolls them back before it leads, or adopts them into its own term if it cannot") {
    bool is_torn = false;
    SUBCASE("with an undo log") {}
    SUBCASE("without") { is_torn = true; }
    TestReplica leader(0, 1, 1);
    TestReplica incomplete(1);
    TestReplica third(2);
    leader.elect(1);
    leader.put("a", "old");
    catch_up(incomplete, leader);
    catch_up(third, leader);
    for (const char* key : {"a", "b", "c"}) leader.put(key, "new");
    for (Relay relay{incomplete, leader}; !incomplete.status().incomplete;) REQUIRE(relay.step());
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
    CHECK(incomplete.status().position == Position{2, 5}); // 1, 2: common; 3: erases; 4: adopted; 5: its term
    // A follower of the old leader gets the adopted write from the new one.
    REQUIRE(third.status().position == Position{1, 2});
    CHECK(catch_up(third, incomplete).copies == 1);
    CHECK(catch_up(leader, incomplete).copies == 1);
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
