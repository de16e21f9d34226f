// Tests how a node shuts down and which state it trusts after a restart.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/detail/env/in_process_network.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <memory>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

using EnginePolicies =
    detail::engine::EnginePolicies<memtable::Art<>, log::Written, table::None, conflict::LastWriteWins<>>;
using Ring = detail::ring::RingParts<EnginePolicies, partition::Ring<1>, replication::Quorum<3, 2, 2>>;
using Member = detail::ring::Member<Ring>;

// One node of a ring of three, without the others.
class SingleNode {
public:
    SingleNode() { begin(true); }
    void begin(bool fresh) {
        detail::engine::OptionsOf<EnginePolicies> options;
        options.create = fresh;
        options.memory_bytes_max = 1_MiB;
        const Environment environment = world_.environment();
        auto engine = detail::engine::EngineOf<EnginePolicies>::open(options, "node", environment).value();
        const detail::ring::RingContext<Ring> context{placement_, network_, environment};
        member = Member::open(NodeId{0}, std::move(engine), context).value();
    }
    void restart() {
        member->close().value();
        member.reset();
        begin(false);
    }

    Result<bool> write(Bytes key, Bytes value) { return write(key, RecordKind::put, value); }
    Result<bool> erase(Bytes key) { return write(key, RecordKind::tombstone, {}); }
    std::size_t dirty_shards() const {
        std::size_t dirty = 0;
        for (ShardId shard = 0; shard < placement_.shards(); ++shard)
            dirty += member->replica_store().tree().dirty(shard);
        return dirty;
    }
    void refresh() {
        for (ShardId shard = 0; shard < placement_.shards(); ++shard) member->replica_store().refresh(shard).value();
    }

    std::unique_ptr<Member> member{};

private:
    Result<bool> write(Bytes key, RecordKind kind, Bytes value) {
        std::string scratch;
        const Cell cell =
            Ring::Conflict::write(nullptr, {}, member->coordinator().stamp(), kind, value, scratch).value();
        return member->replica_store().write(placement_.shard_of(key), key, cell, false,
                                             member->metadata().fence_epoch());
    }

    MemoryWorld world_{};
    Ring::Placement placement_{Ring::Partition::Map({.nodes = 3}, 3), 3};
    kvilt::detail::InProcessNetwork network_{4};
};

} // namespace

TEST_CASE("a node with full memory accepts erases and restarts without trusting its old digests") {
    SingleNode node;
    node.write("first", "value").value();
    node.refresh();
    node.restart();
    CHECK(node.dirty_shards() == 0); // the digests were saved
    int written = 0;
    for (Result<bool> done = true; done.ok(); ++written) done = node.write("key " + std::to_string(written), "value");
    CHECK(written > 100);
    CHECK(node.write("one more", "value").error() == Errc::full);
    node.restart();
    CHECK(node.dirty_shards() > 0);
    CHECK(node.erase("first").value());
    node.restart();
    CHECK(node.erase("key 1").value());
}
