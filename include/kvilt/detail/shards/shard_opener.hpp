// Opens all shards of a store together, and discards incomplete cross-shard batches and bulk loads.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/node_owner.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>
#include <kvilt/detail/shards/load_marker.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

inline std::string shard_directory(const std::string& directory, std::size_t shard) {
    return detail::join_path(directory, "shard-" + std::to_string(shard));
}

// The store's top-level directory holds the lock, and a manifest that records the file formats and the partition
// layout. That manifest is written only after all shards exist. A shard that goes missing later is therefore an error,
// and is never silently replaced with an empty one.
template <class P>
    requires P::on_disk
class ShardOpener {
public:
    using Engine = engine::Engine<P>;

    ShardOpener(engine::EngineOptions<P> options, std::string directory, const Environment& environment)
        : options_(std::move(options)) {
        disk_.environment = environment;
        disk_.directory = std::move(directory);
    }

    Result<std::vector<std::unique_ptr<Engine>>> open(const NodeList& nodes) {
        KVILT_TRY_ASSIGN(known, engine::open_store_directory(disk_, options_, options_.formats));
        engine::EngineOptions<P> each = engine::options_per_shard(options_, nodes.size());
        each.shards = nodes.size();
        each.create = !known;
        each.error_if_exists = false; // an interrupted creation leaves empty shards behind
        for (std::size_t shard = 0; shard < nodes.size(); ++shard) KVILT_TRY(owner_of(nodes, shard).check());
        if (!known) KVILT_TRY(check_none_lost(nodes));
        for (const NodeSpec& node : nodes) {
            auto recovery = begin(each, node);
            if (!recovery) return std::unexpected(std::move(recovery).error());
            shards_.push_back(Shard{std::move(*recovery), {}, 0, {}});
        }
        if constexpr (P::tables) KVILT_TRY(drop_incomplete_load());
        if constexpr (P::durable) KVILT_TRY(drop_incomplete_batches());
        for (const Shard& shard : shards_) // the top-level manifest may have been lost
            if (options_.error_if_exists && (shard.highest != 0 || shard.recovery.flushed() != 0))
                return engine::store_exists(disk_.directory);
        if (!options_.read_only)
            for (std::size_t shard = 0; shard < nodes.size(); ++shard) KVILT_TRY(owner_of(nodes, shard).claim());
        // An engine may flush or clean as soon as it starts, so every shard must finish recovery before any engine
        // does.
        std::vector<std::unique_ptr<engine::State<P>>> states;
        for (Shard& shard : shards_) {
            KVILT_TRY_ASSIGN(state, shard.recovery.finish());
            states.push_back(std::move(state));
        }
        // A shard that had no room to finish may still hold a part of a dropped batch, so the others must wait for it.
        for (const auto& state : states)
            if (state->health.failed_for_space())
                for (const auto& other : states) other->health.reject_writes(state->health.check_no_failure().error());
        if constexpr (P::tables)
            if (states.front()->health.healthy()) KVILT_TRY(load_marker().remove());
        std::vector<std::unique_ptr<Engine>> engines;
        for (auto& state : states) engines.push_back(std::make_unique<Engine>(std::move(state)));
        if (!known) KVILT_TRY(create_manifest());
        return engines;
    }

    engine::StoreDirectory take_disk() noexcept { return std::move(disk_); }

private:
    struct Part {
        LogPosition position;
        Sequence before; // the highest sequence before this part
        BatchParts descriptor;
    };
    struct Shard {
        engine::Recovery<P> recovery;
        std::vector<Part> parts;
        Sequence highest;
        LogPosition cut;
    };

    std::string directory_of(const NodeList& nodes, std::size_t shard) const {
        const std::string& chosen = nodes[NodeId{static_cast<std::uint32_t>(shard)}].directory;
        return chosen.empty() ? shard_directory(disk_.directory, shard) : disk_.environment.files->absolute(chosen);
    }

    engine::NodeOwner owner_of(const NodeList& nodes, std::size_t shard) const {
        return {*disk_.environment.files, disk_.directory, disk_.manifest ? disk_.manifest->identity() : 0,
                directory_of(nodes, shard)};
    }

    // Runs if the top-level manifest is missing. Every shard gets its manifest before any shard gets a log or an
    // SSTable, so such a file proves that a missing shard was lost or destroyed. Creating that shard would open the
    // store with part of its data, and recovery would truncate the other shards at their first cross-shard batch.
    Result<void> check_none_lost(const NodeList& nodes) const {
        std::string used;
        std::string missing;
        for (std::size_t shard = 0; shard < nodes.size(); ++shard) {
            const std::string directory = directory_of(nodes, shard);
            const auto names = disk_.environment.files->list(directory);
            if (!names && names.error() != Errc::not_found) return std::unexpected(names.error());
            bool exists = false;
            if (names)
                for (const std::string& name : *names) {
                    const bool has_records = detail::may_hold_records(*disk_.environment.files, directory, name);
                    if (has_records) used = directory;
                    exists = exists || has_records || name == "CURRENT";
                }
            if (!exists) missing = directory;
        }
        if (used.empty() || missing.empty()) return {};
        if (options_.error_if_exists) return engine::store_exists(used);
        return failure(Errc::incompatible, "open store",
                       used + " holds a shard of an earlier store, but " + missing +
                           " does not: put the missing shard back, or destroy() the remaining ones");
    }

    // If the user chose the shard's directory, its manifest records the shard number, so that swapped directories are
    // detected.
    Result<engine::Recovery<P>> begin(engine::EngineOptions<P> options, const NodeSpec& node) const {
        if (node.directory.empty())
            return engine::Recovery<P>::begin(std::move(options), shard_directory(disk_.directory, shards_.size()),
                                              disk_.environment);
        options.formats.emplace_back(engine::node_format, std::to_string(shards_.size()));
        return engine::Recovery<P>::begin(std::move(options), node.directory, disk_.environment);
    }

    LoadMarker load_marker() const { return {*disk_.environment.files, disk_.directory}; }

    Result<void> drop_incomplete_load() {
        KVILT_TRY_ASSIGN(is_marked, load_marker().exists());
        if (!is_marked) return {};
        std::vector<engine::ManifestState> states;
        for (const Shard& shard : shards_) states.push_back(shard.recovery.manifest_state());
        KVILT_TRY(load_marker().roll_back(states));
        for (std::size_t n = 0; n < states.size(); ++n) shards_[n].recovery.drop_tables(std::move(states[n]));
        return {};
    }

    // Truncates each log at its first incomplete batch. That can remove parts of later batches and so make them
    // incomplete in other logs, so the process repeats until nothing changes. It never discards a synced write, because
    // a write counts as synced only once all shards have been synced.
    Result<void> drop_incomplete_batches() {
        for (Shard& shard : shards_) KVILT_TRY(collect(shard));
        for (bool changed = true; changed;) {
            changed = false;
            for (Shard& shard : shards_) {
                KVILT_TRY_ASSIGN(cut, truncate_first_incomplete(shard));
                changed = changed || cut;
            }
        }
        return {};
    }

    Result<void> collect(Shard& shard) {
        shard.highest = shard.recovery.flushed();
        return shard.recovery.visit([&](const Frame& frame) -> Result<void> {
            bool descriptor = frame.kind == FrameKind::part;
            const Sequence before = shard.highest;
            bool readable = true;
            frame.for_each([&](const LogRecord& record) {
                if (!std::exchange(descriptor, false)) {
                    shard.highest = std::max(shard.highest, record.sequence());
                    return;
                }
                auto parsed = BatchParts::parse(record.value());
                readable = parsed && parsed->shard_count_fits(shards_.size());
                if (readable) shard.parts.push_back({frame.position, before, std::move(*parsed)});
            });
            if (readable) return {};
            return failure(Errc::corruption, "open store",
                           "a batch refers to shards that " + disk_.directory + " does not have");
        });
    }

    Result<bool> truncate_first_incomplete(Shard& shard) {
        const auto broken = std::find_if(shard.parts.begin(), shard.parts.end(), [&](const Part& part) {
            return !part.descriptor.all_of(
                [&](std::size_t which, Sequence first) { return shards_[which].highest >= first; });
        });
        if (broken == shard.parts.end()) return false;
        shard.recovery.truncate(broken->position);
        shard.highest = broken->before;
        shard.parts.erase(broken, shard.parts.end());
        return true;
    }

    Result<void> create_manifest() {
        auto made = engine::Manifest::create(disk_.environment, disk_.directory, {.formats = options_.formats});
        if (!made) return std::unexpected(std::move(made).error());
        disk_.manifest = std::move(*made);
        return {};
    }

    engine::EngineOptions<P> options_;
    engine::StoreDirectory disk_{};
    std::vector<Shard> shards_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
