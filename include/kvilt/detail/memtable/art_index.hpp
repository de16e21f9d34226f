// An adaptive radix tree over arbitrary byte strings. docs/policies/memtable.md
// Viktor Leis, Alfons Kemper, Thomas Neumann: The Adaptive Radix Tree. ICDE 2013.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/containers/node_pool.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/memtable/art_cursor.hpp>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// The tree supports one writer and any number of concurrent readers. Readers take no locks and never validate or
// restart, unlike with optimistic lock coupling. Each level costs one or two cache misses, and only the last step of a
// lookup reads a record.
//
// 1. Every change becomes visible through a single release store, after the new child or node is fully initialized.
// 2. A node's depth, prefix and kind are immutable. To grow or shrink a node, the writer copies it and swaps the
//    pointer in its parent.
// 3. A slot is never reassigned to another key byte. Removing a child stores null in its slot, and a node that fills up
//    with such slots is copied.
// 4. A replaced node is never modified again, and is freed only after every reader that might be in it has released its
//    epoch pin.
// 5. A node in the tree has at least two entries, and a replaced node keeps at least one, so a descent from any node
//    reaches a record.
//
// It follows that a reader finds every key that stays in the tree for the duration of its lookup or scan, even if the
// nodes on its path are replaced.
template <ThreadsTag Threads>
class ArtIndex {
    using Node = ArtNode<Threads>;
    using Ref = ArtRef<Threads>;
    using Slot = typename Node::Slot;

public:
    class Cursor : public ArtCursor<Threads> {
    public:
        explicit Cursor(const ArtIndex& index) : ArtCursor<Threads>(index.root_) {}
    };

    class SteppedLookup {
    public:
        SteppedLookup() = default;
        SteppedLookup(const ArtIndex& index, Bytes key) noexcept
            : key_(key), at_(index.root_.load(std::memory_order_seq_cst)) {}

        // Performs one iteration of the loop in find(). find() duplicates this code, because calling step() would cost
        // it 14 more instructions.
        bool step() noexcept {
            if (!at_.is_node()) return false;
            Node& node = *at_.node();
            if (node.depth < key_.size())
                at_ = child_of(node, byte_at(key_, node.depth));
            else
                at_ = node.depth == key_.size() ? node.terminator.load(std::memory_order_acquire) : Ref{};
            if (at_.is_node())
                Node::prefetch(at_.node());
            else
                LogRecord::prefetch(at_.record());
            return true;
        }
        LogRecord* record() const noexcept {
            LogRecord* const record = at_.record();
            return record != nullptr && coding::equal(record->key(), key_) ? record : nullptr;
        }

    private:
        Bytes key_{};
        Ref at_{};
    };

    explicit ArtIndex(Epochs<Threads>& epochs) : pool_(epochs, art_node_bytes<Threads>) {}
    ArtIndex(const ArtIndex&) = delete;
    ArtIndex& operator=(const ArtIndex&) = delete;

    LogRecord* put(LogRecord* record) {
        const Bytes key = record->key();
        Slot* slot = &root_;
        Node* owner = nullptr; // the node that contains the slot
        std::size_t from = 0;  // the number of key bytes consumed so far
        for (;;) {
            const Ref at = slot->load(std::memory_order_relaxed);
            if (!at.is_node()) return put_in_slot(*slot, owner, at.record(), record, from);
            Node& node = *at.node();
            const std::size_t depth = node.depth;
            const std::size_t differs = depth - from <= Node::prefix_bytes
                                            ? prefix_difference(node, key, from)
                                            : path_cache_.first_difference(node, key, from);
            if (differs < depth) {
                split_path(*slot, differs, at, shared_byte(node, differs), record);
                return nullptr;
            }
            owner = &node;
            if (key.size() == depth) {
                slot = &node.terminator;
                from = depth;
                continue;
            }
            Slot* const child = visit_node(node, [&](auto& known) { return known.find(byte_at(key, depth)); });
            if (child == nullptr) {
                add(*slot, node, record);
                return nullptr;
            }
            slot = child;
            from = depth + 1;
        }
    }

    // Flattened, because otherwise inlining here would depend on the rest of the translation unit.
    [[KVILT_FLATTEN]] LogRecord* find(Bytes key) const noexcept {
        Ref at = root_.load(std::memory_order_seq_cst);
        while (at.is_node()) {
            Node& node = *at.node();
            const std::size_t depth = node.depth;
            if (depth < key.size()) [[likely]]
                at = child_of(node, byte_at(key, depth));
            else if (depth == key.size())
                at = node.terminator.load(std::memory_order_acquire);
            else
                return nullptr;
        }
        LogRecord* const record = at.record();
        return record != nullptr && coding::equal(record->key(), key) ? record : nullptr;
    }

    void replace(LogRecord* head, LogRecord* with) {
        const SlotPath path = path_to(head);
        KVILT_ASSERT(path.slot->load(std::memory_order_relaxed) == Ref(head));
        path.slot->store(Ref(with), std::memory_order_release);
    }

    void erase(LogRecord* head) noexcept {
        const SlotPath path = path_to(head);
        KVILT_ASSERT(path.slot->load(std::memory_order_relaxed) == Ref(head));
        path.slot->store(Ref{}, std::memory_order_release);
        count_.store(count() - 1, std::memory_order_relaxed);
        if (path.owner == nullptr) return;
        --path.owner->live;
        shrink(*path.owner_slot, *path.owner);
        if (pool_.mostly_free()) pool_.compact([this] { move_nodes(); });
    }

    std::size_t count() const noexcept { return count_.load(std::memory_order_relaxed); }
    std::size_t bytes_used() const noexcept { return pool_.bytes(); }

private:
    // The slot that holds a key, the node that contains that slot, and the slot that points to that node.
    struct SlotPath {
        Slot* slot;
        Node* owner = nullptr;
        Slot* owner_slot = nullptr;
    };

    SlotPath path_to(const LogRecord* head) noexcept {
        const Bytes key = head->key();
        SlotPath path{.slot = &root_};
        for (Ref at = root_.load(std::memory_order_relaxed); at.is_node();
             at = path.slot->load(std::memory_order_relaxed)) {
            path.owner = at.node();
            path.owner_slot = path.slot;
            const std::size_t depth = path.owner->depth;
            path.slot = key.size() == depth
                            ? &path.owner->terminator
                            : visit_node(*path.owner, [&](auto& known) { return known.find(byte_at(key, depth)); });
        }
        return path;
    }

    // Stores `record` in a slot that is empty or holds the record `existing`.
    LogRecord* put_in_slot(Slot& slot, Node* owner, LogRecord* existing, LogRecord* record, std::size_t from) {
        const Bytes key = record->key();
        if (existing != nullptr) {
            const Bytes other = existing->key();
            const std::size_t differs = first_difference(key, other, from);
            if (differs < key.size() || differs < other.size()) {
                split_path(slot, differs, Ref(existing), differs < other.size() ? byte_at(other, differs) : -1, record);
                return nullptr;
            }
        }
        record->set_older(existing);
        slot.store(Ref(record), std::memory_order_release);
        if (existing == nullptr) {
            if (owner != nullptr) ++owner->live;
            count_.store(count() + 1, std::memory_order_relaxed);
        }
        return existing;
    }

    // Inserts a node between `slot` and its contents, because the new key diverges from the existing keys at `depth`.
    // `other_byte` is their byte at that position, or -1 if the existing key ends there.
    void split_path(Slot& slot, std::size_t depth, Ref existing, int other_byte, LogRecord* record) {
        Node& node = make(ArtKind::four, static_cast<std::uint32_t>(depth), Node::tail(record->key().substr(0, depth)));
        const auto enter = [&node](int byte, Ref entry) {
            if (byte < 0)
                node.terminator.store(entry, std::memory_order_relaxed);
            else
                static_cast<Art4<Threads>&>(node).add(static_cast<std::uint8_t>(byte), entry);
        };
        const Bytes key = record->key();
        enter(other_byte, existing);
        enter(depth < key.size() ? byte_at(key, depth) : -1, Ref(record));
        node.live = 2;
        publish(slot, node, record);
    }

    // Adds a child to the node in `slot`. A full node is first copied into a larger one.
    void add(Slot& slot, Node& node, LogRecord* record) {
        const std::uint8_t byte = byte_at(record->key(), node.depth);
        record->set_older(nullptr);
        const bool done = visit_node(node, [byte, record](auto& known) { // g++ 12 warns about reference captures here
            if (known.full()) return false;
            known.add(byte, Ref(record));
            return true;
        });
        if (done) {
            ++node.live;
            count_.store(count() + 1, std::memory_order_relaxed);
            return;
        }
        Node& larger = copy(node, kind_for(children(node) + 1));
        add_child(larger, byte, Ref(record));
        ++larger.live;
        publish(slot, larger, record);
        retire(node);
    }

    void publish(Slot& slot, Node& node, LogRecord* record) noexcept {
        record->set_older(nullptr);
        slot.store(Ref(&node), std::memory_order_release);
        count_.store(count() + 1, std::memory_order_relaxed);
    }

    // Replaces a node that has a single entry with that entry, and a sparse node with a smaller one.
    void shrink(Slot& slot, Node& node) noexcept {
        static constexpr std::size_t too_few[] = {0, 3, 8, 18, 40};
        if (node.live == 1) {
            slot.store(any_entry(node), std::memory_order_release);
            retire(node);
        } else if (children(node) <= too_few[static_cast<std::size_t>(node.kind)]) {
            KVILT_TRY_BLOCK { slot.store(Ref(&copy(node, kind_for(children(node)))), std::memory_order_release); }
            KVILT_CATCH(const std::bad_alloc&) { // keep the larger node
                return;
            }
            retire(node);
        }
    }

    static std::size_t children(const Node& node) noexcept {
        return node.live - (node.terminator.load(std::memory_order_relaxed).empty() ? 0U : 1U);
    }

    // The node must have room.
    static void add_child(Node& node, std::uint8_t byte, Ref child) noexcept {
        visit_node(node, [&](auto& known) { known.add(byte, child); });
    }

    // Returns the smallest kind that can hold `child_count` children. The large kinds leave some headroom, because they
    // are the most expensive to copy.
    static ArtKind kind_for(std::size_t child_count) noexcept {
        if (child_count <= 4) return ArtKind::four;
        if (child_count <= 11) return ArtKind::eleven;
        if (child_count <= 24) return ArtKind::twenty_four;
        if (child_count <= ArtIndexed<Threads>::capacity - 5) return ArtKind::sixty_one;
        return ArtKind::all;
    }

    Node& make(ArtKind kind, std::uint32_t depth, std::uint64_t prefix) {
        void* const memory = pool_.allocate(static_cast<std::size_t>(kind));
        switch (kind) {
        case ArtKind::four:
            return *::new (memory) Art4<Threads>(depth, prefix);
        case ArtKind::eleven:
            return *::new (memory) Art11<Threads>(depth, prefix);
        case ArtKind::twenty_four:
            return *::new (memory) Art24<Threads>(depth, prefix);
        case ArtKind::sixty_one:
            return *::new (memory) ArtIndexed<Threads>(depth, prefix);
        case ArtKind::all:
            break;
        }
        return *::new (memory) ArtFull<Threads>(depth, prefix);
    }

    Node& copy(Node& node, ArtKind kind) {
        Node& fresh = make(kind, node.depth, node.prefix);
        fresh.terminator.store(node.terminator.load(std::memory_order_relaxed), std::memory_order_relaxed);
        visit_node(node, [&fresh](auto& from) {
            from.any_child([&fresh](std::uint8_t byte, Ref child) {
                if (!child.empty()) add_child(fresh, byte, child);
                return false;
            });
        });
        fresh.live = node.live;
        return fresh;
    }

    void retire(Node& node) noexcept {
        path_cache_.invalidate(node);
        pool_.retire(&node, static_cast<std::size_t>(node.kind));
    }

    // Copies the whole tree to fresh memory after it has shrunk substantially, at about 100 ns per node. A reader sees
    // either the old tree or the new one.
    void move_nodes() {
        const Ref top = root_.load(std::memory_order_relaxed);
        if (!top.is_node()) return;
        path_cache_.invalidate();
        Node& root = copy(*top.node(), top.node()->kind);
        detail::LeanVector<ArtFrame<Threads>> path; // copied nodes whose remaining entries still point to old nodes
        path.emplace_back(root, ArtFrame<Threads>::before);
        while (!path.empty()) {
            const Ref old = path.back().forward();
            if (old.empty()) {
                path.pop_back();
            } else if (old.is_node()) {
                Node& fresh = copy(*old.node(), old.node()->kind);
                path.back().replace_child(Ref(&fresh));
                path.emplace_back(fresh, ArtFrame<Threads>::before);
            }
        }
        root_.store(Ref(&root), std::memory_order_release);
    }

    detail::NodePool<Threads, art_kinds> pool_;
    Slot root_{Ref{}};
    ArtPathCache<Threads> path_cache_{}; // used by the writer only
    typename Threads::template Atomic<std::size_t> count_{0};
};

KVILT_PRECOMPILED(ArtIndex<threads::One>);
KVILT_PRECOMPILED(ArtIndex<threads::Many>);
KVILT_PRECOMPILED(ArtCursor<threads::One>);
KVILT_PRECOMPILED(ArtCursor<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::memtable::detail
