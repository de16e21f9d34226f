// Opens the engines of a ring's nodes, with the storage options of the ring.
#pragma once

#include <kvilt/detail/ring/node/node_engine.hpp>
#include <kvilt/detail/ring/open/memtable_budget.hpp>
#include <kvilt/detail/salvage/shard_reader.hpp>

#include <map>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::ring {

class EngineFactory {
public:
    virtual ~EngineFactory() = default;

    virtual const OpenOptions& options() const noexcept = 0;
    virtual engine::Formats& formats() noexcept = 0;
    virtual compression::Codecs decompressor() const = 0;
    // Divides the memory budget. Call it once.
    virtual void share_among(std::size_t nodes) = 0;
    // An engine in memory ignores the arguments.
    virtual Result<std::unique_ptr<NodeEngine>> open(const std::string& directory, const Environment& environment,
                                                     OpenMode mode) const = 0;
    // Every close() logs the node's digests, even after a read-only run. The WAL of a series of short runs is therefore
    // mostly garbage, so it is flushed earlier than the engine would flush it. In a single long run, the segment size
    // would have doubled instead.
    virtual void flush_short_runs(NodeEngine& opened) const = 0;

protected:
    // Counts an engine on the device of `path`, which need not exist yet, for as long as the result lives.
    std::shared_ptr<engine::NodeDevice> join_device(const FileSystem& files, std::string path) const {
        Result<FileId> id = files.identify(path = files.absolute(path));
        for (int level = 0; level < 8 && !id && id.error() == Errc::not_found; ++level)
            id = files.identify(path = lexically_normal(detail::join_path(path, "..")));
        const std::lock_guard lock(mutex_);
        auto& device = devices_[id.value_or(FileId()).device];
        if (device == nullptr) device = std::make_shared<engine::NodeDevice>();
        ++device->engines;
        return {device.get(), [device](engine::NodeDevice*) { --device->engines; }};
    }

private:
    mutable std::mutex mutex_{};
    mutable std::map<std::uint64_t, std::shared_ptr<engine::NodeDevice>> devices_{};
};

template <class P>
class EngineFactoryOf final : public EngineFactory {
public:
    explicit EngineFactoryOf(const engine::EngineOptions<P>& options) : options_(options) {}

    const OpenOptions& options() const noexcept override { return options_; }
    engine::Formats& formats() noexcept override { return options_.formats; }
    compression::Codecs decompressor() const override {
        if constexpr (P::lsm) return detail::codecs_of<typename P::Table::Compression>(options_.table.codecs);
        return {};
    }
    void share_among(std::size_t nodes) override {
        options_ = engine::options_per_shard(options_, nodes);
        if (options_.memtable.bytes_max == typename P::MemTable::Options().bytes_max)
            options_.memtable_bytes_min = std::max<std::size_t>(48_MiB / nodes, 8_MiB);
    }

    Result<std::unique_ptr<NodeEngine>> open([[maybe_unused]] const std::string& directory,
                                             [[maybe_unused]] const Environment& environment,
                                             OpenMode mode) const override {
        engine::EngineOptions<P> options = options_;
        options.create = mode == OpenMode::create;
        options.read_only = options.read_only || mode == OpenMode::read;
        options.error_if_exists = false; // applies to the ring as a whole
        if (P::on_disk && !options.read_only) options.node_device = join_device(*environment.files, directory);
        if (options.node_device != nullptr) options.memtable_share = memtables_.join(options.memtable_bytes_min);
        Result<std::unique_ptr<engine::Engine<P>>> opened = nullptr;
        if constexpr (P::on_disk) opened = engine::Engine<P>::open(std::move(options), directory, environment);
        if constexpr (!P::on_disk) opened = engine::Engine<P>::open(std::move(options));
        if (!opened) return std::unexpected(std::move(opened).error());
        std::unique_ptr<NodeEngine> node(new NodeEngineOf<P>(std::move(*opened)));
        // An existing node is opened read-only first, and converted only when it is opened again.
        if (P::tables && mode == OpenMode::read && options_.expiry.clock != nullptr &&
            !engine::has_format(node->disk()->manifest->state().formats, engine::replica_format) &&
            node->view(StoredKey::own("expiry"), [](Bytes) {}).value_or(false))
            options_.expiry.clock->has_unlisted_deadlines.store(true);
        return node;
    }
    void flush_short_runs([[maybe_unused]] NodeEngine& opened) const override {
        if constexpr (P::tables && P::durable)
            if (NodeEngineOf<P>::unwrap(opened).has_short_segments(options_.log.segment_bytes_min) &&
                !opened.device_full())
                (void)opened.flush(); // after an error, later writes retry it
    }

private:
    engine::EngineOptions<P> options_;
    MemtableBudget memtables_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
