// Checks that nodes join and leave rings with consistent hashing, whose shards differ in size.
#include "../../../rings.hpp"
#include "../../seed.hpp"
#include "../isolation/slow_world.hpp"

namespace consistent_hashing {

using namespace ring;
using documented::ReadmeRing;
using Change = detail::ring::MemberChange;

// Plans membership changes without a store. Loads are fractions of all keys.
struct Model {
    template <class Partition>
    static Model of(std::size_t nodes, std::size_t copies) {
        const detail::ring::ShardPlacement<Partition> placement(typename Partition::Map({NodeList(nodes)}, copies),
                                                                copies);
        return {placement.members(), placement.shard_sizes()};
    }

    // Returns the load that moved. Encodes the table between batches, as a restart would.
    double run(const Change& change) {
        table.version = 1;
        detail::ring::apply(change, table, true).value();
        for (double moved = 0;; detail::ring::end_moves(table)) {
            table = detail::ring::MemberTable::decode(table.encode()).value();
            detail::ring::begin_moves(table, sizes.size() / 8, sizes);
            if (table.moves.empty()) return moved;
            for (const detail::ring::ShardMove& move : table.moves) {
                REQUIRE((move.from == change.node || move.to == change.node));
                moved += sizes[move.shard];
            }
        }
    }
    double load(NodeId node) const {
        double sum = 0;
        for (ShardId shard = 0; shard < sizes.size(); ++shard) sum += table.is_replica(shard, node) ? sizes[shard] : 0;
        return sum;
    }
    double load_max() const {
        double most = 0;
        for (std::uint32_t node = 0; node < table.members.size(); ++node) most = std::max(most, load({node}));
        return most;
    }

    detail::ring::MemberTable table;
    std::vector<double> sizes;
};

void grow_and_shrink(Model model, std::uint32_t nodes, double imbalance_max) {
    const auto first = static_cast<std::uint32_t>(model.table.members.size());
    const auto copies = static_cast<double>(model.table.copies);
    double worst = 0, least = 1;
    for (std::uint32_t node = first; node < nodes; ++node) {
        const double share = copies / (node + 1);
        const double moved = model.run({Change::Kind::join, {node}});
        CHECK(moved < 1.001 * share);
        least = std::min(least, moved / share);
        worst = std::max(worst, model.load_max() / share);
    }
    for (std::uint32_t node = 0; node < nodes - first; ++node) {
        model.run({Change::Kind::leave, {node}});
        worst = std::max(worst, model.load_max() * (nodes - node - 1) / copies);
    }
    MESSAGE(model.sizes.size(), " arcs, ", first, " to ", nodes, " nodes: fullest ", worst, ", least join ", least);
    CHECK(worst < imbalance_max);
    CHECK(least > 1 / imbalance_max);
}

TEST_CASE("a join moves at most the new node's share of the hash ring, and keeps the nodes balanced") {
    grow_and_shrink(Model::of<partition::Ring<>>(3, 3), 8, 1.05);
    grow_and_shrink(Model::of<partition::Ring<>>(3, 3), 32, 1.2);
    grow_and_shrink(Model::of<partition::Ring<>>(2, 2), 8, 1.2);
    grow_and_shrink(Model::of<partition::Ring<>>(1, 1), 8, 1.2);
    grow_and_shrink(Model::of<partition::Ring<16>>(3, 3), 8, 1.2);
    grow_and_shrink(Model::of<partition::Ring<16>>(3, 3), 12, 1.3);
    grow_and_shrink(Model::of<partition::Ring<16>>(2, 2), 8, 1.3);
    grow_and_shrink(Model::of<partition::Ring<16>>(1, 1), 4, 1.3);
    grow_and_shrink(Model::of<partition::Ring<16>>(1, 1), 8, 2.4);   // has outgrown its arcs
    grow_and_shrink(Model::of<partition::Ring<16>>(20, 3), 22, 1.3); // begins unbalanced
}

TEST_CASE("a node's part of the hash ring follows its capacity") {
    Model model = Model::of<partition::Ring<16>>(8, 3);
    for (const double capacity : {2.0, 0.5, 1e-9, 1.0}) {
        model.run({Change::Kind::specify, {2}, {.capacity = capacity}});
        CHECK(model.load({2}) == doctest::Approx(3 * capacity / (7 + capacity)).epsilon(0.01));
    }
}

// Writes to a ring during membership changes. Each change is killed at a random I/O call, and resumed after a restart.
template <class S>
class KilledRing {
public:
    KilledRing() {
        open();
        write(200);
    }

    void resize(std::size_t nodes) {
        const auto progress = [this](const MoveReport&) { write(5); };
        for (std::uint64_t calls = 128; store_->cluster().nodes().size() != nodes; calls *= 2) {
            world_->on_call([this, left = 1 + mix(seed(), ++attempts_) % calls](const Call& call) mutable {
                if (!call.done && left != 0 && --left == 0) killed_ = world_->kill();
            });
            if (const auto present = store_->cluster().nodes(); present.size() < nodes)
                store_->cluster().join({}, progress).value();
            else
                store_->cluster().leave(present.front().node, progress).value();
            store_.reset();
            world_->on_call([](const Call&) {});
            if (killed_) world_ = std::move(killed_);
            open();
            write(5);
            store_->cluster().continue_moves(progress).value();
        }
        for (int n = 0; n < written_; ++n) REQUIRE(store_->get(key(n)).value() == value(n));
    }

private:
    void open() { store_.emplace(S::open("ring", {}, world_->environment()).value()); }
    void write(int count) {
        for (; count != 0 && !killed_; --count) {
            if (!store_->contains(key(written_)).value())
                store_->put(key(written_), value(written_)).value();
            else
                store_->cluster().repair().value(); // the kill interrupted this put
            if (!killed_) ++written_;
        }
    }

    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>();
    std::unique_ptr<MemoryWorld> killed_{};
    std::optional<S> store_{};
    int written_ = 0;
    std::uint64_t attempts_ = 0;
};

TEST_CASE_TEMPLATE("a hash ring grows from 3 to 8 nodes and back under writes and kills", S, ReadmeRing,
                   presets::Cassandra) {
    KilledRing<S> killed;
    for (const std::size_t nodes : {4u, 5u, 6u, 7u, 8u, 7u, 6u, 5u, 4u, 3u}) killed.resize(nodes);
}

TEST_CASE_TEMPLATE("a hash ring replaces and removes nodes, and reopens with its first options", S, ReadmeRing,
                   Leaders) {
    MemoryWorld world;
    typename S::Options options;
    options.partition.nodes = {{.directory = "/a"}, {.directory = "/b"}, {.directory = "/c"}};
    {
        auto store = S::open("ring", options, world.environment()).value();
        for (int n = 0; n < 400; ++n) store.put(key(n), value(n)).value();
        auto admin = store.cluster();
        CHECK(admin.join({.directory = "/d"}).value().cells <= 360); // 1.2 times its share
        admin.set_capacity(NodeId{2}, 0.5).value();
        admin.faults().crash(NodeId{1}).value();
        admin.replace(NodeId{1}, {.directory = "/e"}).value();
        admin.faults().crash(NodeId{0}).value();
        admin.remove(NodeId{0}).value();
    }
    auto store = S::open("ring", options, world.environment()).value();
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
    for (int n = 0; n < 400; ++n) REQUIRE(store.get(key(n)).value() == value(n));
}

TEST_CASE("a join gives up on a hung disk, and can be repeated") {
    SlowWorld world;
    auto options = synced<ReadmeRing>();
    std::uint32_t hung = 1;
    SUBCASE("of a member") {}
    SUBCASE("of the new node") {
        hung = 4;
        options.replication.slow_disks.disk_timeout = 1s;
    }
    auto store = world.open<ReadmeRing>(options);
    for (int n = 0; n < 20; ++n) store.put(key(n), value(n)).value();
    world.hang_even_writes(hung);
    CHECK_FALSE(store.cluster().join().has_value());
    for (int n = 20; n < 40; ++n) store.put(key(n), value(n)).value();
    world.heal();
    CHECK(eventually([&] { return store.cluster().join().has_value(); }));
    for (int n = 0; n < 40; ++n) REQUIRE(store.get(key(n)).value() == value(n));
}

} // namespace consistent_hashing
