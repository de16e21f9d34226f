// The nodes of the adaptive radix tree. docs/policies/memtable.md
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/prefetch.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>

namespace kvilt::inline KVILT_ABI::memtable::detail {

template <ThreadsTag Threads>
struct ArtNode;

// The contents of a slot: a tagged pointer to a record or a node, or null.
template <ThreadsTag Threads>
class ArtRef {
public:
    using Node = ArtNode<Threads>;

    ArtRef() = default;
    explicit ArtRef(const LogRecord* record) noexcept : bits_(reinterpret_cast<std::uintptr_t>(record)) {}
    explicit ArtRef(const Node* node) noexcept : bits_(reinterpret_cast<std::uintptr_t>(node) | node_bit) {}

    friend bool operator==(ArtRef, ArtRef) = default;

    bool empty() const noexcept { return bits_ == 0; }
    bool is_node() const noexcept { return (bits_ & node_bit) != 0; }
    // Requires is_node(). The tag bit is subtracted rather than masked off, because the compiler can fold a subtraction
    // into the offset of the following load.
    Node* node() const noexcept { return reinterpret_cast<Node*>(bits_ - node_bit); }
    LogRecord* record() const noexcept { return reinterpret_cast<LogRecord*>(bits_); } // null if the slot is empty
    void prefetch() const noexcept { prefetch_line(bits_ & ~node_bit); }

private:
    static constexpr std::uintptr_t node_bit = 1;
    std::uintptr_t bits_ = 0;
};

// Node kinds, named after their capacity. The capacities are chosen to fill whole cache lines, and `eleven` has room
// for all ten decimal digits.
enum class ArtKind : std::uint8_t { four, eleven, twenty_four, sixty_one, all };

// The header common to all node kinds. All keys below a node share their first `depth` bytes, of which the node stores
// the last eight. Paths are compressed, so no node has a single entry. Lookups skip the compressed bytes and compare
// the full key when they reach a record. ArtIndex lists the invariants that make concurrent reads safe.
template <ThreadsTag Threads>
struct ArtNode {
    using Ref = ArtRef<Threads>;
    using Slot = typename Threads::template Atomic<Ref>;

    const std::uint32_t depth;
    const ArtKind kind;
    typename Threads::template Atomic<std::uint8_t> used{0}; // slots assigned so far; unused in ArtKind::all
    std::uint16_t live = 0;                                  // non-null entries; writer only
    const std::uint64_t prefix;
    Slot terminator{Ref{}}; // the record whose key is exactly `depth` bytes long

    ArtNode(ArtKind of, std::uint32_t at, std::uint64_t last_shared) noexcept
        : depth(at), kind(of), prefix(last_shared) {}

    static constexpr std::size_t prefix_bytes = sizeof(prefix);

    // Prefetches all of a small node, or the start of a large one.
    static void prefetch(const ArtNode* node) noexcept { prefetch_lines(node, 2); }

    // Returns the byte that all keys below this node have at `position`, which must be in [depth - 8, depth).
    std::uint8_t prefix_byte(std::size_t position) const noexcept {
        return static_cast<std::uint8_t>(prefix >> (8 * (position + prefix_bytes - depth)));
    }

    // Computes the `prefix` field for a node whose keys start with `shared`.
    static std::uint64_t tail(Bytes shared) noexcept {
        const std::size_t bytes = std::min(shared.size(), prefix_bytes);
        char last[prefix_bytes] = {};
        if (bytes != 0) std::memcpy(last + prefix_bytes - bytes, shared.data() + shared.size() - bytes, bytes);
        return coding::load<std::uint64_t>(last);
    }
};

// A node that stores its children in insertion order.
template <ThreadsTag Threads, ArtKind RecordKind, std::size_t Capacity>
struct ArtSmall : ArtNode<Threads> {
    using typename ArtNode<Threads>::Ref;
    using typename ArtNode<Threads>::Slot;

    std::array<typename Threads::template Atomic<std::uint64_t>, (Capacity + 7) / 8> bytes{}; // eight per word
    std::array<Slot, Capacity> children{};

    ArtSmall(std::uint32_t at, std::uint64_t last_shared) noexcept : ArtNode<Threads>(RecordKind, at, last_shared) {}

    bool full() const noexcept { return this->used.load(std::memory_order_relaxed) == Capacity; }

    [[KVILT_ALWAYS_INLINE]] Slot* find(std::uint8_t byte) noexcept {
        return find_from<0>(byte, this->used.load(std::memory_order_acquire));
    }

    // Searches `bytes`, starting at the index `word`. It uses recursion rather than a loop, for which g++ would
    // generate four extra instructions to merge the exits.
    template <std::size_t word>
    [[KVILT_ALWAYS_INLINE]] Slot* find_from(std::uint8_t byte, std::size_t count) noexcept {
        constexpr std::uint64_t ones = 0x0101'0101'0101'0101, highs = ones << 7;
        const std::uint64_t differing = bytes[word].load(std::memory_order_relaxed) ^ (ones * byte);
        const std::uint64_t equal = (differing - ones) & ~differing & highs; // only the lowest set bit is reliable
        if (equal != 0) {
            const std::size_t at = 8 * word + static_cast<unsigned>(std::countr_zero(equal)) / 8;
            return at < count ? &children[at] : nullptr;
        }
        if constexpr (8 * (word + 1) < Capacity) return find_from<word + 1>(byte, count);
        return nullptr;
    }

    void add(std::uint8_t byte, Ref child) noexcept {
        const std::uint8_t at = this->used.load(std::memory_order_relaxed);
        auto& word = bytes[at / 8];
        children[at].store(child, std::memory_order_relaxed);
        word.store(word.load(std::memory_order_relaxed) | std::uint64_t{byte} << (at % 8 * 8),
                   std::memory_order_relaxed);
        this->used.store(static_cast<std::uint8_t>(at + 1), std::memory_order_release);
    }

    // Visits each key byte and its child, including null children, until `visit` returns true.
    template <class Visitor>
    bool any_child(Visitor visit) const noexcept {
        const std::size_t count = this->used.load(std::memory_order_acquire);
        for (std::size_t at = 0; at < count; ++at) {
            const std::uint64_t word = bytes[at / 8].load(std::memory_order_relaxed);
            if (visit(static_cast<std::uint8_t>(word >> (at % 8 * 8)), children[at].load(std::memory_order_acquire)))
                return true;
        }
        return false;
    }
};

// A node with a lookup table from key byte to slot number.
template <ThreadsTag Threads>
struct ArtIndexed : ArtNode<Threads> {
    using typename ArtNode<Threads>::Ref;
    using typename ArtNode<Threads>::Slot;
    static constexpr std::size_t capacity = 61;

    std::array<typename Threads::template Atomic<std::uint8_t>, 256> numbers{}; // 1-based; 0 means no child
    std::array<Slot, capacity> children{};

    ArtIndexed(std::uint32_t at, std::uint64_t last_shared) noexcept
        : ArtNode<Threads>(ArtKind::sixty_one, at, last_shared) {}

    bool full() const noexcept { return this->used.load(std::memory_order_relaxed) == capacity; }

    Slot* find(std::uint8_t byte) noexcept {
        const std::size_t number = numbers[byte].load(std::memory_order_acquire);
        return number == 0 ? nullptr : &children[number - 1];
    }

    void add(std::uint8_t byte, Ref child) noexcept {
        const std::uint8_t at = this->used.load(std::memory_order_relaxed);
        const auto number = static_cast<std::uint8_t>(at + 1);
        children[at].store(child, std::memory_order_relaxed);
        this->used.store(number, std::memory_order_relaxed);
        numbers[byte].store(number, std::memory_order_release);
    }

    template <class Visitor>
    bool any_child(Visitor visit) const noexcept {
        for (std::size_t byte = 0; byte < numbers.size(); ++byte) {
            const std::size_t number = numbers[byte].load(std::memory_order_acquire);
            if (number != 0 &&
                visit(static_cast<std::uint8_t>(byte), children[number - 1].load(std::memory_order_acquire)))
                return true;
        }
        return false;
    }
};

// A node with one slot for every possible key byte.
template <ThreadsTag Threads>
struct ArtFull : ArtNode<Threads> {
    using typename ArtNode<Threads>::Ref;
    using typename ArtNode<Threads>::Slot;

    std::array<Slot, 256> children{};

    ArtFull(std::uint32_t at, std::uint64_t last_shared) noexcept : ArtNode<Threads>(ArtKind::all, at, last_shared) {}

    bool full() const noexcept { return false; }
    Slot* find(std::uint8_t byte) noexcept { return &children[byte]; }
    void add(std::uint8_t byte, Ref child) noexcept { children[byte].store(child, std::memory_order_release); }

    template <class Visitor>
    bool any_child(Visitor visit) const noexcept {
        for (std::size_t byte = 0; byte < children.size(); ++byte)
            if (visit(static_cast<std::uint8_t>(byte), children[byte].load(std::memory_order_acquire))) return true;
        return false;
    }
};

template <ThreadsTag Threads>
using Art4 = ArtSmall<Threads, ArtKind::four, 4>;
template <ThreadsTag Threads>
using Art11 = ArtSmall<Threads, ArtKind::eleven, 11>;
template <ThreadsTag Threads>
using Art24 = ArtSmall<Threads, ArtKind::twenty_four, 24>;

// Calls `action` with the node downcast to its concrete type.
template <ThreadsTag Threads, class Action>
[[KVILT_ALWAYS_INLINE]] inline decltype(auto) visit_node(ArtNode<Threads>& node, Action action) {
    switch (node.kind) {
    case ArtKind::four:
        return action(static_cast<Art4<Threads>&>(node));
    case ArtKind::eleven:
        return action(static_cast<Art11<Threads>&>(node));
    case ArtKind::twenty_four:
        return action(static_cast<Art24<Threads>&>(node));
    case ArtKind::sixty_one:
        return action(static_cast<ArtIndexed<Threads>&>(node));
    case ArtKind::all:
        break;
    }
    return action(static_cast<ArtFull<Threads>&>(node));
}

inline constexpr std::size_t art_kinds = 5;

template <ThreadsTag Threads>
inline constexpr std::array<std::size_t, art_kinds> art_node_bytes = {
    sizeof(Art4<Threads>), sizeof(Art11<Threads>), round_up(sizeof(Art24<Threads>), 128), sizeof(ArtIndexed<Threads>),
    round_up(sizeof(ArtFull<Threads>), 128)};

static_assert(art_node_bytes<threads::One> == std::array<std::size_t, art_kinds>{64, 128, 256, 768, 2176});
static_assert(art_node_bytes<threads::Many> == art_node_bytes<threads::One>);

} // namespace kvilt::inline KVILT_ABI::memtable::detail
