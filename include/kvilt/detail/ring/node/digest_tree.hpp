// Merkle tree over a node's data, with which two nodes find the keys that differ (Merkle 1987; Dynamo, 4.7).
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <algorithm>
#include <bit>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Each shard has several leaves. A leaf's digest is the sum of mix(key hash, cell digest) over its records, so it does
// not depend on their order. A write only marks its leaf dirty; anti-entropy first rebuilds dirty leaves from the
// stored records. mark_dirty() is thread-safe; the other functions need external synchronization.
template <ThreadsTag Threads>
class DigestTree {
public:
    // All nodes must agree on the number of leaves per shard, so it depends only on the number of shards.
    explicit DigestTree(std::size_t shards)
        : leaves_per_shard_(std::clamp<std::size_t>(std::bit_floor(target_leaves / shards), 1, 1024)),
          digests_(shards * leaves_per_shard_), sums_(shards), rebuilt_(shards),
          dirty_(std::make_unique<Flag[]>(shards * leaves_per_shard_)) {
        for (std::size_t leaf = 0; leaf < digests_.size(); ++leaf) dirty_[leaf].store(true);
    }

    // Appends a shard that takes over some keys of `shard`. Requires exclusive access.
    void split(ShardId shard) {
        DigestTree next(leaves() / leaves_per_shard_ + 1);
        if (next.leaves_per_shard_ == leaves_per_shard_)
            for (std::size_t leaf = 0; leaf < leaves(); ++leaf) {
                next.set_digest(leaf, digests_[leaf]);
                next.dirty_[leaf].store(dirty_[leaf].load() || leaf / leaves_per_shard_ == shard);
                next.rebuilt_[leaf / leaves_per_shard_] = rebuilt_[leaf / leaves_per_shard_];
            }
        *this = std::move(next);
    }

    std::size_t leaves_per_shard() const noexcept { return leaves_per_shard_; }
    std::size_t leaves() const noexcept { return digests_.size(); }
    [[KVILT_ALWAYS_INLINE]] std::size_t leaf_of(ShardId shard, Bytes key) const noexcept {
        return shard * leaves_per_shard_ + (mix(hash_key(key), 1) & (leaves_per_shard_ - 1));
    }

    // Returns the leaf of a key that is about to be written and prefetches it, since the tree does not fit in the fast
    // CPU caches.
    std::size_t prefetch(ShardId shard, Bytes key) const noexcept {
        const std::size_t leaf = leaf_of(shard, key);
        prefetch_line(&dirty_[leaf]);
        return leaf;
    }

    // Call after the write has become visible to readers.
    void mark_dirty(std::size_t leaf) noexcept {
        Flag& flag = dirty_[leaf];
        if (!flag.load(std::memory_order_relaxed)) flag.store(true, std::memory_order_release);
    }
    void mark_dirty(ShardId shard, Bytes key) noexcept { mark_dirty(leaf_of(shard, key)); }
    void mark_shard_dirty(ShardId shard) noexcept {
        for (std::size_t leaf = first(shard); leaf < first(shard + 1); ++leaf) mark_dirty(leaf);
    }

    bool dirty(ShardId shard) const noexcept {
        for (std::size_t leaf = first(shard); leaf < first(shard + 1); ++leaf)
            if (dirty_[leaf].load(std::memory_order_acquire)) return true;
        return false;
    }
    // Returns whether rebuild() has succeeded since the node started. Until then, dirty leaves appear empty.
    bool was_rebuilt(ShardId shard) const noexcept { return rebuilt_[shard]; }

    // Rebuilds the dirty leaves of a shard. walk(visit) must call visit(key, cell digest) for every record of the
    // shard, including all that were written before this call. If it fails, the leaves stay dirty.
    template <class Walk>
    auto rebuild(ShardId shard, Walk walk) {
        std::vector<std::uint64_t> sums(leaves_per_shard_);
        std::vector<bool> wanted(leaves_per_shard_);
        for (std::size_t at = 0; at < leaves_per_shard_; ++at)
            wanted[at] = dirty_[first(shard) + at].exchange(false, std::memory_order_acq_rel);
        auto walked = walk([&](Bytes key, std::uint64_t cell) {
            sums[leaf_of(shard, key) - first(shard)] += mix(hash_key(key), cell);
        });
        for (std::size_t at = 0; at < leaves_per_shard_; ++at) {
            if (!wanted[at]) continue;
            if (walked)
                set_digest(first(shard) + at, sums[at]);
            else
                dirty_[first(shard) + at].store(true);
        }
        if (walked) rebuilt_[shard] = true;
        return walked;
    }

    std::uint64_t digest(std::size_t leaf) const noexcept { return digests_[leaf]; }
    std::uint64_t sum_of(ShardId shard) const noexcept { return sums_[shard]; } // sum of the shard's leaf digests

    // Encodes the digests of all clean leaves, to initialize a tree over the same records. No writes may run
    // concurrently.
    //
    // u64 leaf count | bitmap of clean leaves, lowest bit first | bitmap of leaves whose digest follows | u64 digests
    std::string encode() const {
        std::string encoded;
        coding::append(encoded, static_cast<std::uint64_t>(leaves()));
        append_bits(encoded, [this](std::size_t leaf) { return !dirty_[leaf].load(); });
        append_bits(encoded, [this](std::size_t leaf) { return has_known_digest(leaf); });
        for (std::size_t leaf = 0; leaf < leaves(); ++leaf)
            if (has_known_digest(leaf)) coding::append(encoded, digests_[leaf]);
        return encoded;
    }

    // Returns false, and leaves every leaf dirty, if `encoded` does not encode a tree of this size.
    bool decode(Bytes encoded) noexcept {
        const std::size_t head = sizeof(std::uint64_t), bits = (leaves() + 7) / 8;
        if (encoded.size() < head + 2 * bits || coding::load<std::uint64_t>(encoded.data()) != leaves()) return false;
        const auto bit = [](Bytes of, std::size_t leaf) { return (of[leaf / 8] >> leaf % 8 & 1) != 0; };
        const Bytes clean = encoded.substr(head, bits), has_digest = encoded.substr(head + bits, bits);
        Bytes digests = encoded.substr(head + 2 * bits);
        std::size_t expected = 0;
        for (std::size_t leaf = 0; leaf < leaves(); ++leaf) expected += bit(has_digest, leaf);
        if (digests.size() != expected * sizeof(std::uint64_t)) return false;
        for (std::size_t leaf = 0; leaf < leaves(); ++leaf) {
            dirty_[leaf].store(!bit(clean, leaf));
            if (!bit(has_digest, leaf)) continue;
            set_digest(leaf, coding::load<std::uint64_t>(digests.data()));
            digests.remove_prefix(sizeof(std::uint64_t));
        }
        return true;
    }

private:
    static constexpr std::size_t target_leaves = std::size_t{1} << 16;
    using Flag = typename Threads::template Atomic<bool>;

    bool has_known_digest(std::size_t leaf) const noexcept { return digests_[leaf] != 0 && !dirty_[leaf].load(); }
    template <class Bit>
    void append_bits(std::string& to, Bit bit) const {
        for (std::size_t leaf = 0; leaf < leaves(); ++leaf) {
            if (leaf % 8 == 0) to.push_back('\0');
            if (bit(leaf)) to.back() = static_cast<char>(to.back() | 1 << leaf % 8);
        }
    }

    std::size_t first(ShardId shard) const noexcept { return shard * leaves_per_shard_; }
    void set_digest(std::size_t leaf, std::uint64_t digest) noexcept {
        sums_[leaf / leaves_per_shard_] += digest - digests_[leaf];
        digests_[leaf] = digest;
    }

    std::size_t leaves_per_shard_;
    std::vector<std::uint64_t> digests_;
    std::vector<std::uint64_t> sums_; // indexed by shard
    std::vector<bool> rebuilt_;       // indexed by shard
    std::unique_ptr<Flag[]> dirty_;
};

// A Merkle tree with fanout `fan` over the leaves of the shards that two nodes share. Both nodes derive the same shape,
// so a level and an index identify a tree node; level 0 is the root. An inner digest is the sum of the leaves below it,
// so inner nodes need no storage, and two identical replicas are compared from their per-shard sums alone. Keeps
// references to its constructor arguments.
template <class Tree>
class SharedDigestTree {
public:
    static constexpr std::size_t fan = 16;

    // `shards` lists the shards that both nodes replicate, in ascending order.
    SharedDigestTree(const Tree& tree, const std::vector<ShardId>& shards)
        : tree_(tree), shards_(shards), leaves_(shards.size() * tree.leaves_per_shard()) {
        for (std::size_t width = 1; width < leaves_; width *= fan) ++levels_;
    }

    std::size_t levels() const noexcept { return levels_; }
    std::size_t width(std::size_t level) const noexcept {
        return (leaves_ + leaves_below(level) - 1) / leaves_below(level);
    }
    bool is_leaf_level(std::size_t level) const noexcept { return level + 1 == levels_; }

    std::uint64_t digest(std::size_t level, std::size_t node) const noexcept {
        const std::size_t per_shard = tree_.leaves_per_shard();
        const std::size_t end = std::min((node + 1) * leaves_below(level), leaves_);
        std::uint64_t sum = 0;
        for (std::size_t leaf = node * leaves_below(level); leaf < end;) {
            const ShardId shard = shards_[leaf / per_shard];
            const std::size_t in_shard = leaf % per_shard;
            const bool whole = in_shard == 0 && leaf + per_shard <= end;
            sum += whole ? tree_.sum_of(shard) : tree_.digest(shard * per_shard + in_shard);
            leaf += whole ? per_shard : 1;
        }
        return sum;
    }
    std::uint64_t root() const noexcept { return digest(0, 0); }

private:
    std::size_t leaves_below(std::size_t level) const noexcept {
        std::size_t leaves = 1;
        for (std::size_t at = level + 1; at < levels_; ++at) leaves *= fan;
        return leaves;
    }

    const Tree& tree_;
    const std::vector<ShardId>& shards_;
    std::size_t leaves_;
    std::size_t levels_ = 1;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
