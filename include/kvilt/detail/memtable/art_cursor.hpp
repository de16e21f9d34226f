// A bidirectional cursor over the keys of the radix tree.
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/memtable/art_path.hpp>

#include <vector>

namespace kvilt::inline KVILT_ABI::memtable::detail {

// One node on the path to the cursor's position, and the entry that the path follows. Small nodes are unsorted, so on
// entering one the cursor builds a bitmap of its key bytes.
template <ThreadsTag Threads>
class ArtFrame {
public:
    using Node = ArtNode<Threads>;
    using Ref = ArtRef<Threads>;

    // Special values of position_, which is otherwise a key byte from 0 to 255. `terminator` is the key that ends here.
    static constexpr int before = -2, terminator = -1, after = 256;

    ArtFrame(Node& node, int position) noexcept : node_(&node), position_(position) {
        if (small()) note_bytes();
    }

    // Moves to the next non-null entry and returns it. Returns null at the end.
    [[KVILT_ALWAYS_INLINE]] Ref forward() noexcept {
        while (position_ < after) {
            position_ = position_ == before ? terminator : byte_from(position_ + 1);
            if (position_ == after) break;
            if (const Ref found = entry(); !found.empty()) return found;
        }
        return {};
    }

    Ref backward() noexcept {
        while (position_ > terminator) {
            position_ = byte_up_to(position_ - 1);
            if (const Ref found = entry(); !found.empty()) return found;
        }
        position_ = before;
        return {};
    }

    // Replaces the child that forward() last returned. Only the writer may call this.
    void replace_child(Ref with) noexcept {
        visit_node(*node_, [&](auto& known) {
            known.find(static_cast<std::uint8_t>(position_))->store(with, std::memory_order_relaxed);
        });
    }

private:
    static constexpr int prefetch_ahead = 8; // how many slots ahead to prefetch in large nodes

    bool small() const noexcept { return node_->kind <= ArtKind::twenty_four; }

    Ref entry() const noexcept {
        if (position_ == terminator) return node_->terminator.load(std::memory_order_acquire);
        return child_of(*node_, static_cast<std::uint8_t>(position_));
    }

    void note_bytes() noexcept {
        visit_node(*node_, [this](auto& known) {
            known.any_child([this](std::uint8_t byte, Ref child) {
                bytes_[byte / 64] |= std::uint64_t{1} << (byte % 64);
                child.prefetch();
                return false;
            });
        });
    }

    // Returns the lowest byte at or above `from` that may have a child, or `after`.
    int byte_from(int from) const noexcept {
        if (!small()) {
            prefetch(from + prefetch_ahead);
            while (from < after && !has_slot(from)) ++from;
            return from;
        }
        if (from == after) return after;
        auto word = static_cast<std::size_t>(from) / 64;
        std::uint64_t bits = bytes_[word] & (~std::uint64_t{0} << (from % 64));
        while (bits == 0 && ++word < bytes_.size()) bits = bytes_[word];
        return bits == 0 ? after : static_cast<int>(64 * word) + std::countr_zero(bits);
    }

    // Returns the highest byte at or below `to` that may have a child, or `terminator`.
    int byte_up_to(int to) const noexcept {
        if (!small()) {
            prefetch(to - prefetch_ahead);
            while (to > terminator && !has_slot(to)) --to;
            return to;
        }
        if (to == terminator) return terminator;
        auto word = static_cast<std::size_t>(to) / 64;
        std::uint64_t bits = bytes_[word] & (~std::uint64_t{0} >> (63 - to % 64));
        while (bits == 0 && word-- > 0) bits = bytes_[word];
        return bits == 0 ? terminator : static_cast<int>(64 * word) + 63 - std::countl_zero(bits);
    }

    bool has_slot(int byte) const noexcept {
        const auto at = static_cast<std::size_t>(byte);
        if (node_->kind == ArtKind::sixty_one)
            return static_cast<const ArtIndexed<Threads>*>(node_)->numbers[at].load(std::memory_order_relaxed) != 0;
        return !static_cast<const ArtFull<Threads>*>(node_)->children[at].load(std::memory_order_relaxed).empty();
    }

    void prefetch(int byte) const noexcept {
        if (byte >= 0 && byte < after) child_of(*node_, static_cast<std::uint8_t>(byte)).prefetch();
    }

    Node* node_;
    int position_;
    std::array<std::uint64_t, 4> bytes_{};
};

// Stores the path from the root to its position, and must not outlive the caller's epoch pin. Replaced nodes keep their
// entries (see ArtIndex), so the cursor never has to react to concurrent writes.
template <ThreadsTag Threads>
class ArtCursor {
    using Frame = ArtFrame<Threads>;
    using Ref = ArtRef<Threads>;

public:
    // `root` must outlive the cursor.
    explicit ArtCursor(const typename ArtNode<Threads>::Slot& root) : root_(root) { frames_.reserve(16); }

    // Moves to the first key at or above `key`.
    void seek(Bytes key) {
        Ref at = start();
        for (std::size_t from = 0; at.is_node();) {
            auto& node = *at.node();
            const std::size_t depth = node.depth;
            const std::size_t differs = first_difference(node, key, from);
            if (differs < depth && differs < key.size() && byte_at(key, differs) > shared_byte(node, differs))
                return next();                                         // every key in this subtree is below `key`
            const bool above = differs < depth || key.size() == depth; // every key in this subtree is at or above `key`
            frames_.emplace_back(node, above ? Frame::before : byte_at(key, depth));
            if (above) return next();
            at = child_of(node, byte_at(key, depth));
            from = depth + 1;
        }
        record_ = at.record();
        if (record_ == nullptr || record_->key() < key) next();
    }

    // Moves to the last key below `key`.
    void seek_before(Bytes key) {
        seek(key);
        if (valid())
            previous();
        else
            seek_last();
        while (valid() && record_->key() >= key) previous(); // skip keys that the writer just inserted
    }

    void seek_first() {
        const Ref root = start();
        if (root.is_node()) frames_.emplace_back(*root.node(), Frame::before);
        record_ = root.record();
        if (root.is_node()) next();
    }

    void seek_last() {
        const Ref root = start();
        if (root.is_node()) frames_.emplace_back(*root.node(), Frame::after);
        record_ = root.record();
        if (root.is_node()) previous();
    }

    // next() and previous() require a valid cursor.
    void next() {
        while (!frames_.empty()) {
            const Ref entry = frames_.back().forward();
            if (entry.empty())
                frames_.pop_back();
            else if (entry.is_node())
                frames_.emplace_back(*entry.node(), Frame::before);
            else
                return static_cast<void>(record_ = entry.record());
        }
        record_ = nullptr;
    }
    void previous() {
        while (!frames_.empty()) {
            const Ref entry = frames_.back().backward();
            if (entry.empty())
                frames_.pop_back();
            else if (entry.is_node())
                frames_.emplace_back(*entry.node(), Frame::after);
            else
                return static_cast<void>(record_ = entry.record());
        }
        record_ = nullptr;
    }

    bool valid() const noexcept { return record_ != nullptr; }
    LogRecord* record() const noexcept { return record_; }

private:
    Ref start() {
        frames_.clear();
        return root_.load(std::memory_order_seq_cst);
    }

    const typename ArtNode<Threads>::Slot& root_;
    detail::LeanVector<Frame> frames_; // from the root down
    LogRecord* record_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::memtable::detail
