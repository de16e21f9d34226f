// Compares keys against the compressed paths of the radix tree.
#pragma once

#include <kvilt/detail/memtable/art_node.hpp>

#include <algorithm>
#include <array>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// Returns the first position at or after `from` where the keys differ, assuming that they are equal before it. If one
// is a prefix of the other, returns the length of the shorter key.
inline std::size_t first_difference(Bytes a, Bytes b, std::size_t from) noexcept {
    const std::size_t end = std::min(a.size(), b.size());
    for (; from + 8 <= end; from += 8) {
        const auto differing =
            coding::load<std::uint64_t>(a.data() + from) ^ coding::load<std::uint64_t>(b.data() + from);
        if (differing != 0) return from + static_cast<std::size_t>(std::countr_zero(differing)) / 8;
    }
    while (from < end && a[from] == b[from]) ++from;
    return from;
}

inline std::uint8_t byte_at(Bytes key, std::size_t position) noexcept {
    return static_cast<std::uint8_t>(key[position]);
}

template <ThreadsTag Threads>
[[KVILT_ALWAYS_INLINE]] inline ArtRef<Threads> child_of(ArtNode<Threads>& node, std::uint8_t byte) noexcept {
    const auto* const slot = visit_node(node, [byte](auto& known) { return known.find(byte); });
    return slot == nullptr ? ArtRef<Threads>{} : slot->load(std::memory_order_acquire);
}

// Returns the node's first non-null entry. A reader that races with the writer may find none.
template <ThreadsTag Threads>
ArtRef<Threads> any_entry(ArtNode<Threads>& node) noexcept {
    ArtRef<Threads> found = node.terminator.load(std::memory_order_acquire);
    if (!found.empty()) return found;
    visit_node(node, [&found](auto& known) {
        return known.any_child([&found](std::uint8_t, ArtRef<Threads> child) {
            found = child;
            return !child.empty();
        });
    });
    return found;
}

// Returns some record below `top`. It is usually the same one each time, so it tends to be in cache. The inner loop
// terminates because a node always has at least one entry.
template <ThreadsTag Threads>
const LogRecord* any_record(ArtNode<Threads>& top) noexcept {
    using Ref = ArtRef<Threads>;
    Ref at(&top);
    while (at.is_node()) {
        ArtNode<Threads>& node = *at.node();
        do at = any_entry(node);
        while (at.empty());
    }
    return at.record();
}

// Returns the byte that all keys below `node` have at `position`, which must be less than the node's depth.
template <ThreadsTag Threads>
std::uint8_t shared_byte(ArtNode<Threads>& node, std::size_t position) noexcept {
    if (node.depth - position <= node.prefix_bytes) return node.prefix_byte(position);
    return byte_at(any_record(node)->key(), position);
}

// Returns the first position where `key` diverges from the path of `node`, assuming that they match up to `from`. If
// there is no mismatch, returns the smaller of the key's length and the node's depth. The node's stored prefix must
// cover the bytes from `from` onwards.
template <ThreadsTag Threads>
[[KVILT_ALWAYS_INLINE]] inline std::size_t prefix_difference(const ArtNode<Threads>& node, Bytes key,
                                                             std::size_t from) noexcept {
    const std::size_t depth = node.depth;
    if (from == depth) return depth;
    if (key.size() >= std::max(depth, node.prefix_bytes)) {
        const auto known = depth >= node.prefix_bytes
                               ? coding::load<std::uint64_t>(key.data() + depth - node.prefix_bytes)
                               : coding::load<std::uint64_t>(key.data()) << (8 * (node.prefix_bytes - depth));
        const std::uint64_t differing = (known ^ node.prefix) >> (64 - 8 * (depth - from));
        return differing == 0 ? depth : from + static_cast<std::size_t>(std::countr_zero(differing)) / 8;
    }
    const std::size_t end = std::min(depth, key.size());
    while (from < end && byte_at(key, from) == node.prefix_byte(from)) ++from;
    return from;
}

// Like prefix_difference(), but works for any node, reading a record if the stored prefix is too short.
template <ThreadsTag Threads>
std::size_t first_difference(ArtNode<Threads>& node, Bytes key, std::size_t from) noexcept {
    if (node.depth - from <= node.prefix_bytes) return prefix_difference(node, key, from);
    return first_difference(key, any_record(node)->key().substr(0, node.depth), from);
}

// Caches the full paths of some nodes for the writer. A node stores only the end of its path, so if all keys share a
// long prefix, the top node holds only part of that prefix. Without this cache, every put would have to descend to a
// record to read the rest. A commit often alternates between prefixes, such as those of rows, an index and a key log.
template <ThreadsTag Threads>
class ArtPathCache {
public:
    // A cached version of the free function first_difference(). Use it when the node's path extends more than
    // `prefix_bytes` beyond `from`.
    [[KVILT_NOINLINE]] std::size_t first_difference(ArtNode<Threads>& node, Bytes key, std::size_t from) noexcept {
        const std::size_t depth = node.depth;
        if (depth > bytes_max) [[unlikely]]
            return detail::first_difference(node, key, from);
        const Path* path = paths_;
        if (path->node != &node) path = &find_or_load(node);
        return detail::first_difference(key, {path->bytes, depth}, from);
    }
    // Must be called before a node is freed, because another node may reuse its address.
    void invalidate(const ArtNode<Threads>& node) noexcept {
        for (Path& path : paths_)
            if (path.node == &node) path.node = nullptr;
    }
    void invalidate() noexcept {
        for (Path& path : paths_) path.node = nullptr;
    }

private:
    static constexpr std::size_t bytes_max = 64;
    static constexpr std::size_t paths_max = 4;

    struct Path {
        const ArtNode<Threads>* node = nullptr;
        char bytes[bytes_max] = {};
    };

    // A new path takes the first place, where it is cheapest to find. The previous one replaces the oldest.
    const Path& find_or_load(ArtNode<Threads>& node) noexcept {
        for (const Path& path : paths_)
            if (path.node == &node) return path;
        replaced_ = replaced_ + 1 < paths_max ? replaced_ + 1 : 1;
        paths_[replaced_] = paths_[0];
        std::memcpy(paths_[0].bytes, any_record(node)->key().data(), node.depth);
        paths_[0].node = &node;
        return paths_[0];
    }

    Path paths_[paths_max] = {};
    std::size_t replaced_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::memtable::detail
