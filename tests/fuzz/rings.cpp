#include "rings.hpp"

#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>

#include "../mounts.hpp"

namespace fuzz {
namespace {

using namespace kvilt;
using kvilt::testing::MemoryWorld;
namespace engine = kvilt::detail::engine;
namespace ring = kvilt::detail::ring;

using Leaderless =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Slots<4>, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;
using Pairs =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Slots<4>, replication::LeaderFollower<2, Ack::async>, conflict::Overwrite>;

template <class S>
class RingOf final : public Ring {
public:
    static Result<std::unique_ptr<Ring>> open(MemoryWorld& world) {
        typename S::Options options;
        options.log.segment_bytes_min = options.log.segment_bytes_max = 32_KiB;
        options.log.spare_bytes_max = 0;
        options.memtable.bytes_max = 256_KiB;
        options.partition.nodes = {
            {.directory = disk(std::same_as<S, Pairs> ? 3 : 0)}, {.directory = disk(1)}, {.directory = disk(2)}};
        if constexpr (Policies::has_leader) options.replication.catch_up_page_bytes = 64;
        auto files = std::make_unique<mounts::Mounts>(world, std::set{disk(0), disk(1), disk(2), disk(3)});
        KVILT_TRY_ASSIGN(store, S::open("/store", options, files->environment()));
        return std::unique_ptr<Ring>(new RingOf(std::move(files), std::move(store)));
    }

    static void edit(MemoryWorld& world, const std::string& directory, const Edit& make_batch) {
        using Storage = typename Policies::P::Storage;
        engine::EngineOptions<Storage> options;
        options.log.segment_bytes_min = options.log.segment_bytes_max = 32_KiB;
        options.log.spare_bytes_max = 0;
        options.memtable.bytes_max = 256_KiB;
        options.formats = engine::Manifest::read(world.environment(), directory).value().state().formats;
        if (Policies::has_leader) options.expiry.clock = std::make_shared<engine::ReplicaClock>(world.clock());
        ring::NodeEngineOf<Storage> node(
            engine::Engine<Storage>::open(options, directory, world.environment()).value());
        const ring::EngineBatch batch = make_batch(node);
        if (batch.count() != 0) ring::write_batch(node.unwrap(node), batch).value();
        node.close().value();
    }

    Result<std::optional<std::string>> get(Bytes key) override { return store_.get(key); }
    bool put(Bytes key, Bytes value, std::chrono::minutes ttl) override {
        return ttl.count() == 0 ? store_.put(key, value).ok() : store_.put(key, value, {.expires_in = ttl}).ok();
    }
    bool erase(Bytes key) override { return store_.erase(key).ok(); }
    bool stop(NodeId node) override { return store_.cluster().stop(node).ok(); }
    bool replace(NodeId node, const std::string& directory) override {
        if constexpr (std::same_as<S, Pairs>)
            return false;
        else
            return store_.cluster().replace(node, {.directory = directory}).ok();
    }
    bool rebuild(NodeId node) override { return store_.cluster().rebuild(node).ok(); }
    bool maintain() override { return store_.cluster().maintain().more; }
    bool repair() override { return store_.cluster().repair().ok(); }
    bool is_healthy() override { return store_.cluster().health().empty(); }
    bool back_up(Backups& to) override { return to.add(store_).ok(); }
    bool close() override { return store_.close().ok(); }

private:
    using Policies = typename kvilt::detail::BackendIn<S>::Ring;

    RingOf(std::unique_ptr<FileSystem> files, S store) : files_(std::move(files)), store_(std::move(store)) {}

    std::unique_ptr<FileSystem> files_;
    S store_;
};

} // namespace

Result<std::unique_ptr<Ring>> Ring::open(MemoryWorld& world, Kind kind) {
    if (kind == Kind::pairs) return RingOf<Pairs>::open(world);
    return kind == Kind::mirror ? RingOf<presets::Mirrored>::open(world) : RingOf<Leaderless>::open(world);
}

void Ring::edit_node(MemoryWorld& world, Kind kind, std::size_t node, const Edit& edit) {
    if (kind == Kind::pairs) return RingOf<Pairs>::edit(world, disk(node), edit);
    (kind == Kind::mirror ? RingOf<presets::Mirrored>::edit : RingOf<Leaderless>::edit)(world, disk(node), edit);
}

} // namespace fuzz
