// Maps keys to shards using the partition layout recorded in the store's manifest.
#pragma once

#include <kvilt/partition/hash_mod.hpp>
#include <kvilt/partition/range.hpp>

#include <charconv>
#include <optional>

namespace tool {

// A partition policy that emulates HashMod or Range from a recorded layout. It cannot place keys for any other layout.
struct StoredPartition {
    struct Options {
        std::string layout{};
        std::size_t shards = 1;
        kvilt::NodeList nodes{}; // always empty: the tool opens only shards in their default directories
    };

    static constexpr kvilt::Slot slot = kvilt::Slot::partition;
    static constexpr std::string_view name = "StoredPartition";
    static constexpr std::string_view format = "";
    static constexpr kvilt::Capabilities provides{kvilt::Capability::sharded};
    static constexpr bool scattered = true;

    static kvilt::Result<void> validate(const Options&) { return {}; }

    class Map {
    public:
        static constexpr bool ordered = false;

        explicit Map(const Options& options, std::size_t = 1) : nodes_(options.shards), layout_(options.layout) {
            if (layout_.starts_with("hash_mod/")) {
                kvilt::partition::HashMod::Options hashed{.shards = options.shards};
                by_hash_.emplace(hashed);
                if (by_hash_->layout() != layout_) by_hash_.reset();
            } else if (layout_.starts_with("range/")) {
                by_range_.emplace(kvilt::partition::Range::Options{.splits = splits_in(layout_)});
                if (by_range_->layout() != layout_) by_range_.reset();
            }
        }

        bool known() const noexcept { return by_hash_ || by_range_; }

        kvilt::ShardId shard_of(kvilt::Bytes key) const noexcept {
            if (by_hash_) return by_hash_->shard_of(key);
            return by_range_ ? by_range_->shard_of(key) : 0;
        }
        std::size_t shards() const noexcept { return nodes_.size(); }
        const kvilt::NodeList& nodes() const noexcept { return nodes_; }
        kvilt::NodeId owner(kvilt::ShardId shard) const noexcept { return {shard}; }
        void preference_list(kvilt::ShardId shard, std::vector<kvilt::NodeId>& order) const { order = {{shard}}; }
        std::string layout() const { return layout_; }

    private:
        static std::vector<std::string> splits_in(const std::string& layout) {
            std::vector<std::string> splits;
            for (std::size_t at = layout.find('/') + 1; at < layout.size(); ++at) {
                std::string& split = splits.emplace_back();
                for (; at < layout.size() && layout[at] != ','; ++at) {
                    split.push_back(layout[at]);
                    if (layout[at] != '%' || at + 2 >= layout.size()) continue;
                    unsigned char byte = 0;
                    std::from_chars(&layout[at + 1], &layout[at + 3], byte, 16);
                    split.back() = static_cast<char>(byte);
                    at += 2;
                }
            }
            return splits;
        }

        kvilt::NodeList nodes_;
        std::string layout_;
        std::optional<kvilt::partition::HashMod::Map> by_hash_{};
        std::optional<kvilt::partition::Range::Map> by_range_{};
    };
};

} // namespace tool
