// An owning copy of a cell, which outlives the message that carried it.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/storage/checksum.hpp>

#include <cstring>
#include <memory>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Small cells need no allocation, and the memory of a large cell is reused. Not copyable, because cell() points into
// the buffer.
class CellBuffer {
public:
    CellBuffer() noexcept {} // leaves the bytes uninitialised
    CellBuffer(const CellBuffer&) = delete;
    CellBuffer& operator=(const CellBuffer&) = delete;

    // Copies `cell`, which must not point into this buffer.
    void assign(const Cell& cell) {
        const std::size_t needed = cell.stamp.size() + cell.value.size();
        char* to = short_;
        if (needed > sizeof short_) {
            if (needed > room_) {
                long_ = std::make_unique_for_overwrite<char[]>(needed);
                room_ = needed;
            }
            to = long_.get();
        }
        if (!cell.stamp.empty()) std::memcpy(to, cell.stamp.data(), cell.stamp.size());
        if (!cell.value.empty()) std::memcpy(to + cell.stamp.size(), cell.value.data(), cell.value.size());
        cell_ = Cell{cell.kind, {to, cell.stamp.size()}, {to + cell.stamp.size(), cell.value.size()}};
    }
    void clear() noexcept { cell_.reset(); }

    const std::optional<Cell>& cell() const noexcept { return cell_; }

private:
    std::optional<Cell> cell_{};
    std::unique_ptr<char[]> long_{};
    std::size_t room_ = 0;
    char short_[256];
};

// Accumulates the join of several cells. A cell equals the final join if add() returned the final version() for it.
template <ConflictPolicy C>
class JoinedCell {
public:
    static constexpr std::size_t nothing = 0;
    static constexpr std::size_t outdated = ~std::size_t{0};

    JoinedCell() noexcept {} // leaves the bytes uninitialised

    // Returns version() if the join now equals `cell`, and `outdated` if the join supersedes it.
    std::size_t add(const Cell& cell) {
        if (!current().cell()) {
            current().assign(cell);
            return ++version_;
        }
        const Cell& so_far = *current().cell();
        if (same(so_far, cell)) return version_;
        if (C::covers(so_far, cell)) return outdated;
        spare().assign(C::covers(cell, so_far) ? cell : C::join(so_far, cell, room_));
        second_ = !second_;
        ++version_;
        return same(*current().cell(), cell) ? version_ : outdated;
    }
    const std::optional<Cell>& cell() const noexcept { return second_ ? b_.cell() : a_.cell(); }

    // Increases whenever the join changes, so different joins have different versions.
    std::size_t version() const noexcept { return version_; }

private:
    // Also compares values, because a faulty clock or policy can give two writes the same stamp.
    static bool same(const Cell& a, const Cell& b) noexcept { return a.stamp == b.stamp && a.value == b.value; }

    CellBuffer& current() noexcept { return second_ ? b_ : a_; }
    CellBuffer& spare() noexcept { return second_ ? a_ : b_; }

    CellBuffer a_{};
    CellBuffer b_{};
    std::string room_{};
    std::size_t version_ = nothing;
    bool second_ = false;
};

// The digest that anti-entropy uses to compare cells. It includes the value, because a stamp may be wrong.
inline std::uint64_t digest_of(const Cell& cell) noexcept {
    return checksum64(cell.value, checksum64(cell.stamp, cell.value.size()));
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
