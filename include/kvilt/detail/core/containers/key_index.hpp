// A hash index over keys that its owner stores and numbers consecutively.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/function_ref.hpp>

#include <cstdint>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Maps each key to its number, counted from 0 in the order of insertion. Takes 11 to 21 bytes per key, and allocates
// nothing for the first few keys. Not thread-safe.
class KeyIndex {
public:
    using Number = std::uint32_t;
    using KeyOf = FunctionRef<Bytes(Number)>;
    static constexpr Number none = ~Number{0};

    Number size() const noexcept { return size_; }

    // Returns `none` if the key is absent.
    Number find(Bytes key, KeyOf key_of) const {
        if (slots_.empty()) {
            for (Number number = 0; number < size_; ++number)
                if (key_of(number) == key) return number;
            return none;
        }
        const std::uint32_t hash = hash_of(key);
        for (std::size_t at = hash & mask(); slots_[at] != 0; at = (at + 1) & mask())
            if (slots_[at] >> 32 == hash && key_of(number_in(slots_[at])) == key) return number_in(slots_[at]);
        return none;
    }

    // Makes room for one more key, so that add() cannot fail. Throws std::bad_alloc.
    void reserve_one(KeyOf key_of) {
        if (size_ >= unhashed_max && size_ >= slots_.size() / 4 * 3) grow(key_of);
    }

    // Gives the next number to `key`, which must be absent. Requires reserve_one().
    void add(Bytes key) noexcept {
        KVILT_ASSERT(size_ < unhashed_max || size_ < slots_.size() / 4 * 3);
        if (!slots_.empty()) place(slot_for(key, size_));
        ++size_;
    }

private:
    static constexpr Number unhashed_max = 8;

    std::size_t mask() const noexcept { return slots_.size() - 1; }
    std::uint32_t hash_of(Bytes key) const noexcept { return static_cast<std::uint32_t>(checksum64(key, seed_)); }
    std::uint64_t slot_for(Bytes key, Number number) const noexcept {
        return std::uint64_t{hash_of(key)} << 32 | (number + 1);
    }
    static Number number_in(std::uint64_t slot) noexcept { return static_cast<Number>(slot) - 1; }

    void place(std::uint64_t slot) noexcept {
        std::size_t at = slot >> 32 & mask();
        while (slots_[at] != 0) at = (at + 1) & mask();
        slots_[at] = slot;
    }

    [[KVILT_NOINLINE]] void grow(KeyOf key_of) {
        if (slots_.size() > none) throw_bad_alloc();
        std::vector<std::uint64_t> old(slots_.empty() ? 8 * unhashed_max : 2 * slots_.size());
        old.swap(slots_);
        for (const std::uint64_t slot : old)
            if (slot != 0) place(slot);
        if (!old.empty()) return;
        seed_ = reinterpret_cast<std::uintptr_t>(slots_.data()); // unknown to whoever chooses the keys
        for (Number number = 0; number < size_; ++number) place(slot_for(key_of(number), number));
    }

    std::vector<std::uint64_t> slots_{}; // hash << 32 | number + 1, or 0; linear probing
    std::uint64_t seed_ = 0;
    Number size_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail
