// An ordered memtable: a skip list of record pointers.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/node_pool.hpp>
#include <kvilt/memtable/concept.hpp>

#include <atomic>
#include <bit>

namespace kvilt::inline KVILT_ABI::memtable {

/// An ordered memtable based on a skip list, as in LevelDB.
///
/// Every key comparison costs a cache miss, so memtable::Art is considerably faster. This policy mainly serves as a
/// simple example of a memtable with lock-free readers. The index uses roughly 30 to 40 bytes per key.
///
/// Source: William Pugh, "Skip Lists: A Probabilistic Alternative to Balanced Trees", CACM 33(6), 1990.
///
/// @tparam Tag `threads::One`, or `threads::Many` to let any thread call the store.
template <kvilt::detail::CheckedThreads Tag = threads::One>
struct SkipList {
    /// The threading model of the store: `threads::One` or `threads::Many`.
    using Threads = Tag;
    /// The size limits shared by all memtable policies.
    using Options = memtable::Options;

    /// This policy fills the memtable slot.
    static constexpr Slot slot = Slot::memtable;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "memtable::SkipList";
    /// Empty, because this policy adds nothing to the on-disk format.
    static constexpr std::string_view format = "";
    /// Supports ordered scans and snapshots, and concurrent access with `threads::Many`.
    static constexpr Capabilities provides = Capabilities{Capability::ordered_keys, Capability::snapshots} |
                                             (Tag::many ? Capabilities{Capability::threads_many} : Capabilities{});

    /// Checks the options.
    /// @retval Errc::invalid_option `bytes_max` is less than 64 KiB.
    static Result<void> validate(const Options& options) { return ext::validate_options(options); }

    class Index;
};

/// A skip list with a single writer and lock-free readers.
///
/// An unlinked node keeps its links. A reader positioned on it can therefore continue to the nodes that followed it,
/// and never misses a key that stays in the list.
template <kvilt::detail::CheckedThreads Tag>
class SkipList<Tag>::Index {
    static constexpr std::size_t height_max = 12; // enough for 4^12 keys

    struct Node {
        using Link = typename Tag::template Atomic<Node*>;

        typename Tag::template Atomic<ext::LogRecord*> head;
        const std::size_t height;

        Node(ext::LogRecord* record, std::size_t levels) noexcept : head(record), height(levels) {
            for (std::size_t level = 0; level < height; ++level) ::new (&link(level)) Link(nullptr);
        }

        static constexpr std::size_t bytes_for(std::size_t levels) { return sizeof(Node) + levels * sizeof(Link); }
        Link& link(std::size_t level) noexcept { return reinterpret_cast<Link*>(this + 1)[level]; }
        Node* next(std::size_t level) noexcept { return link(level).load(std::memory_order_acquire); }
        ext::LogRecord* record() const noexcept { return head.load(std::memory_order_acquire); }
    };
    using Predecessors = std::array<Node*, height_max>;

public:
    class Cursor;

    /// Creates an empty index that retires its memory through `epochs`.
    Index(const Options&, ext::Epochs<Threads>& epochs) : pool_(epochs, node_bytes()) {
        first_.store(make(nullptr, height_max));
    }
    Index(const Index&) = delete;
    Index& operator=(const Index&) = delete;

    /// Makes `record` the newest version of its key and returns the previous version, or null. Writer only.
    ext::LogRecord* put(ext::LogRecord* record) {
        const Bytes key = record->key();
        Predecessors before;
        Node* const at = lower_bound(key, &before);
        if (at != nullptr && at->record()->key() == key) {
            ext::LogRecord* const former = at->record();
            record->set_older(former);
            at->head.store(record, std::memory_order_release);
            return former;
        }
        const std::size_t height = random_height();
        Node* const node = make(record, height);
        record->set_older(nullptr);
        for (std::size_t level = 0; level < height; ++level) {
            node->link(level).store(before[level]->next(level), std::memory_order_relaxed);
            before[level]->link(level).store(node, std::memory_order_release);
        }
        count_.store(count() + 1, std::memory_order_relaxed);
        return nullptr;
    }

    /// Returns the newest record for `key`, or null. Takes O(log n) expected time.
    ext::LogRecord* find(Bytes key) const {
        Node* const at = lower_bound(key, nullptr);
        if (at == nullptr) return nullptr;
        ext::LogRecord* const head = at->record();
        return head->key() == key ? head : nullptr;
    }

    /// Replaces `head`, the newest record of its key, with `with`. Writer only.
    void replace(ext::LogRecord* head, ext::LogRecord* with) {
        Node* const at = lower_bound(head->key(), nullptr);
        KVILT_ASSERT(at != nullptr && at->record() == head);
        at->head.store(with, std::memory_order_release);
    }

    /// Removes the key whose newest record is `head`, and compacts the node pool if it is mostly empty. Writer only.
    void erase(ext::LogRecord* head) noexcept {
        Predecessors before;
        Node* const node = lower_bound(head->key(), &before);
        KVILT_ASSERT(node != nullptr && node->record() == head);
        for (std::size_t level = node->height; level-- > 0;)
            before[level]->link(level).store(node->next(level), std::memory_order_release);
        count_.store(count() - 1, std::memory_order_relaxed);
        pool_.retire(node, node->height - 1);
        if (pool_.mostly_free()) pool_.compact([this] { move_nodes(); });
    }

    /// Returns the number of distinct keys.
    std::size_t count() const noexcept { return count_.load(std::memory_order_relaxed); }
    /// Returns the size of the node pool in bytes.
    std::size_t bytes_used() const noexcept { return pool_.bytes(); }

private:
    static constexpr std::array<std::size_t, height_max> node_bytes() {
        std::array<std::size_t, height_max> bytes{};
        for (std::size_t level = 0; level < height_max; ++level) bytes[level] = Node::bytes_for(level + 1);
        return bytes;
    }

    Node* make(ext::LogRecord* record, std::size_t height) {
        return ::new (pool_.allocate(height - 1)) Node(record, height);
    }

    // Copies the list to fresh memory so that a mostly empty pool can be released.
    void move_nodes() {
        Node* const first = make(nullptr, height_max);
        Predecessors last;
        last.fill(first);
        for (Node* old = first_.load(std::memory_order_relaxed)->next(0); old != nullptr; old = old->next(0)) {
            Node* const node = make(old->record(), old->height);
            for (std::size_t level = 0; level < node->height; ++level)
                std::exchange(last[level], node)->link(level).store(node, std::memory_order_relaxed);
        }
        first_.store(first, std::memory_order_release);
    }

    // Returns the last node that satisfies `below`, or the sentinel if none does. If `predecessors` is not null, it
    // receives the last such node on each level.
    template <class Below>
    Node* last_where(Below below, Predecessors* predecessors) const noexcept {
        Node* at = first_.load(std::memory_order_seq_cst);
        for (std::size_t level = height_max; level-- > 0;) {
            for (Node* next = at->next(level); next != nullptr && below(next); next = at->next(level)) at = next;
            if (predecessors != nullptr) (*predecessors)[level] = at;
        }
        return at;
    }

    Node* last_below(Bytes key, Predecessors* predecessors) const noexcept {
        return last_where([key](const Node* node) { return node->record()->key() < key; }, predecessors);
    }

    // Returns the first node at or after `key`, or null. The writer may insert smaller keys right after the node that
    // last_below() found, so the loop skips over them.
    Node* lower_bound(Bytes key, Predecessors* predecessors) const noexcept {
        Node* at = last_below(key, predecessors)->next(0);
        while (at != nullptr && at->record()->key() < key) at = at->next(0);
        return at;
    }

    // A node reaches each additional level with probability 1/4.
    std::size_t random_height() noexcept {
        const auto zeros = static_cast<std::size_t>(std::countr_zero(ext::mix(++random_counter_)));
        return std::min(height_max, 1 + zeros / 2);
    }

    detail::NodePool<Threads, height_max> pool_;
    typename Tag::template Atomic<Node*> first_{nullptr}; // sentinel that precedes all keys and has no record
    std::uint64_t random_counter_ = 0;
    typename Tag::template Atomic<std::size_t> count_{0};
};

/// A bidirectional cursor. It must not outlive the reader's epoch pin.
template <kvilt::detail::CheckedThreads Tag>
class SkipList<Tag>::Index::Cursor {
public:
    /// Creates an unpositioned cursor. `index` must outlive it.
    explicit Cursor(const Index& index) : index_(index) {}

    /// Moves to the first key at or after `key`.
    void seek(Bytes key) { set(index_.lower_bound(key, nullptr)); }
    /// Moves to the last key before `key`.
    void seek_before(Bytes key) { set(index_.last_below(key, nullptr)); }
    /// Moves to the smallest key.
    void seek_first() { set(index_.first_.load(std::memory_order_seq_cst)->next(0)); }
    /// Moves to the largest key.
    void seek_last() {
        set(index_.last_where([](const Node*) { return true; }, nullptr));
    }

    /// Moves to the next key in constant time. The cursor must be valid.
    void next() { set(node_->next(0)); }
    /// Moves to the previous key, which takes a new search from the top of the list. The cursor must be valid.
    void previous() { seek_before(record_->key()); }

    /// Returns whether the cursor is positioned on a key.
    bool valid() const noexcept { return record_ != nullptr; }
    /// Returns the newest record of the current key, or null if the cursor is not valid.
    ext::LogRecord* record() const noexcept { return record_; }

private:
    void set(Node* node) noexcept {
        node_ = node;
        record_ = node == nullptr ? nullptr : node->record();
    }

    const Index& index_;
    Node* node_ = nullptr;
    ext::LogRecord* record_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::memtable

#include <kvilt/detail/core/restore_macros.def>
