#include "rings.hpp"

#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>

namespace fuzz {
namespace {

using namespace kvilt;
using kvilt::testing::MemoryWorld;
namespace engine = kvilt::detail::engine;
namespace ring = kvilt::detail::ring;

using Leaderless =
    Store<memtable::Art<threads::Many>, log::Written, table::Lsm<compaction::Leveled, filter::Bloom<10>, reads::Cached>,
          partition::Slots<4>, replication::Quorum<3, 2, 2>, conflict::LastWriteWins<>>;

template <class S>
class RingOf final : public Ring {
public:
    static Result<std::unique_ptr<Ring>> open(MemoryWorld& world) {
        typename S::Options options;
        options.log.segment_bytes_min = options.log.segment_bytes_max = 32_KiB;
        options.log.spare_bytes_max = 0;
        options.memtable.bytes_max = 256_KiB;
        options.partition.nodes = {{.directory = disk(0)}, {.directory = disk(1)}, {.directory = disk(2)}};
        if constexpr (Policies::has_leader) options.replication.catch_up_page_bytes = 64;
        KVILT_TRY_ASSIGN(store, S::open("/store", options, world.environment()));
        return std::unique_ptr<Ring>(new RingOf(std::move(store)));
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
        return store_.cluster().replace(node, {.directory = directory}).ok();
    }
    bool maintain() override { return store_.cluster().maintain().more; }
    bool repair() override { return store_.cluster().repair().ok(); }
    bool is_healthy() override { return store_.cluster().health().empty(); }
    bool back_up(Backups& to) override { return to.add(store_).ok(); }
    bool close() override { return store_.close().ok(); }

private:
    using Policies = typename kvilt::detail::BackendIn<S>::Ring;

    explicit RingOf(S store) : store_(std::move(store)) {}

    S store_;
};

} // namespace

Result<std::unique_ptr<Ring>> Ring::open(MemoryWorld& world, bool has_leader) {
    return has_leader ? RingOf<presets::Mirrored>::open(world) : RingOf<Leaderless>::open(world);
}

void Ring::edit_node(MemoryWorld& world, bool has_leader, std::size_t node, const Edit& edit) {
    (has_leader ? RingOf<presets::Mirrored>::edit : RingOf<Leaderless>::edit)(world, disk(node), edit);
}

} // namespace fuzz
