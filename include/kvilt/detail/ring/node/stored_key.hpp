// Layout of the keys in a node's engine: a prefix for the kind of record, followed by its name or user key.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/shards/stored_shards.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <memory>

namespace kvilt::inline KVILT_ABI::detail::ring {

// All kinds of records share one engine, and therefore one WAL that is synced as a whole. Part of the on-disk format.
// - Node metadata: 0 | name. See NodeMetadata.
// - Data: 1 | u32 shard | key. The shard is big-endian, so that a shard's keys are adjacent and sorted. A shard created
//   by a split keeps the number that its keys had before: see StoredShards.
// - Hints: 2 | u32 node | u32 shard | key. Writes held for another node.
// - Undo records: 3 | u32 shard | key. The cells that an unfinished catch-up has replaced: see UndoLog.
// - Key log: 4 | u32 group | name. The keys of a group's recent writes: see KeyLog.
// - Without leaders, changed keys: 5 | u64 position. See ChangeLog.
// - Without leaders, tombstones: 6 | u32 shard | key, and deadlines: 7 | u64 deadline | key. See ReclaimEntries.
class StoredKey {
public:
    static StoredKey own(Bytes name) { return StoredKey(prefix('\0'), name); }
    [[KVILT_ALWAYS_INLINE]] static StoredKey data(ShardId shard, Bytes key) {
        return StoredKey(prefix('\1', shard), key);
    }
    static StoredKey key_log(std::uint32_t group, Bytes name) { return StoredKey(prefix('\4', group), name); }
    static StoredKey hint(NodeId node, ShardId shard, Bytes key) {
        return StoredKey(prefix('\2', node.number, shard), key);
    }
    // Prefixes of a shard's keys, of the hints for one node, and of all hints.
    static StoredKey shard(ShardId shard) { return data(shard, {}); }
    static StoredKey hints(NodeId node) { return StoredKey(prefix('\2', node.number), {}); }
    static StoredKey all_hints() { return StoredKey(prefix('\2'), {}); }

    static constexpr char data_space = '\1';
    static constexpr char undo_space = '\3';
    static constexpr std::size_t data_prefix_bytes = 5;
    static constexpr std::size_t hint_prefix_bytes = 9;
    static Bytes key_of_data(Bytes stored) noexcept { return after(stored, data_prefix_bytes); }
    static Bytes key_of_hint(Bytes stored) noexcept { return after(stored, hint_prefix_bytes); }
    static ShardId shard_of_hint(Bytes stored) noexcept { return number_at(stored, 5); }
    static NodeId node_of_hint(Bytes stored) noexcept { return {number_at(stored, 1)}; }

    static constexpr char purgeable_space = '\6';
    static StoredKey all_data() { return StoredKey(prefix(data_space), {}); }
    static StoredKey change(std::uint64_t position) { return numbered('\5', position, {}); }
    static StoredKey purgeable(ShardId shard, Bytes key) { return StoredKey(prefix(purgeable_space, shard), key); }
    static StoredKey expiring(std::uint64_t deadline, Bytes key) { return numbered('\7', deadline, key); }
    static Bytes key_of_expiring(Bytes stored) noexcept { return after(stored, 9); }
    // The position or the deadline.
    static std::uint64_t number_of(Bytes stored) noexcept {
        return std::uint64_t{number_at(stored, 1)} << 32 | number_at(stored, 5);
    }

    StoredKey(const StoredKey&) = delete;
    StoredKey& operator=(const StoredKey&) = delete;

    operator Bytes() const noexcept { return {long_ == nullptr ? short_ : long_.get(), bytes_}; }

private:
    template <std::size_t numbers>
    using Prefix = std::array<char, 1 + sizeof(std::uint32_t) * numbers>;

    template <class... Number>
    static Prefix<sizeof...(Number)> prefix(char space, Number... numbers) noexcept {
        Prefix<sizeof...(Number)> text{space};
        [[maybe_unused]] char* at = text.data() + 1;
        ((coding::store(at, std::byteswap(std::uint32_t{numbers})), at += sizeof(std::uint32_t)), ...);
        return text;
    }
    static_assert(hint_prefix_bytes <= key_prefix_bytes_max);

    template <std::size_t prefix_bytes>
    [[KVILT_ALWAYS_INLINE]] StoredKey(const std::array<char, prefix_bytes>& prefix, Bytes key)
        : bytes_(prefix_bytes + key.size()) {
        char* to = short_;
        if (bytes_ > sizeof short_) [[unlikely]] {
            long_ = std::make_unique_for_overwrite<char[]>(bytes_);
            to = long_.get();
        }
        std::memcpy(to, prefix.data(), prefix_bytes);
        if (!key.empty()) std::memcpy(to + prefix_bytes, key.data(), key.size());
    }

    static StoredKey numbered(char space, std::uint64_t number, Bytes key) {
        return StoredKey(prefix(space, static_cast<std::uint32_t>(number >> 32), static_cast<std::uint32_t>(number)),
                         key);
    }
    // A key that is too short for its prefix reads as if it were padded with zeros.
    static Bytes after(Bytes stored, std::size_t at) noexcept { return stored.substr(std::min(at, stored.size())); }
    static std::uint32_t number_at(Bytes stored, std::size_t at) noexcept {
        return static_cast<std::uint32_t>(coding::head(after(stored, at)) >> 32);
    }

    std::size_t bytes_;
    std::unique_ptr<char[]> long_{};
    char short_[128];
};

// Returns the stored keys of a shard, from the user's key `from` on.
inline Range stored_range(const shards::StoredShards& shards, ShardId shard, Bytes from = {}) {
    const ShardId number = shards.number(shard);
    const Bytes end = shards.to(shard);
    return {std::string(Bytes(StoredKey::data(number, std::max(from, shards.from(shard))))),
            std::string(Bytes(end.empty() ? StoredKey::shard(number + 1) : StoredKey::data(number, end)))};
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
