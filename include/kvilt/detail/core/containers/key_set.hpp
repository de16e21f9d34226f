// A compact set of byte strings.
#pragma once

#include <kvilt/detail/core/containers/key_index.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Stores the keys back to back, in the order of insertion. Not thread-safe.
class KeySet {
public:
    KeyIndex::Number size() const noexcept { return index_.size(); }
    // The view is valid until the next insert().
    Bytes operator[](KeyIndex::Number number) const noexcept {
        const std::size_t begin = number == 0 ? 0 : ends_[number - 1];
        return {bytes_.data() + begin, ends_[number] - begin};
    }
    bool contains(Bytes key) const { return index_.find(key, KeyOf{*this}) != KeyIndex::none; }

    struct Iterator {
        Bytes operator*() const noexcept { return (*set)[number]; }
        void operator++() noexcept { ++number; }
        bool operator==(const Iterator&) const = default;

        const KeySet* set;
        KeyIndex::Number number;
    };
    Iterator begin() const noexcept { return {this, 0}; }
    Iterator end() const noexcept { return {this, size()}; }

    // Returns false if the set already has the key. Leaves the set unchanged if it throws std::bad_alloc.
    bool insert(Bytes key) {
        if (contains(key)) return false;
        index_.reserve_one(KeyOf{*this});
        if (ends_.size() == ends_.capacity()) ends_.reserve(2 * ends_.size() + 8);
        if (ends_.empty()) bytes_.reserve(256);
        bytes_.append(key);
        ends_.push_back(bytes_.size());
        index_.add(key);
        return true;
    }

private:
    struct KeyOf {
        Bytes operator()(KeyIndex::Number number) const noexcept { return set[number]; }
        const KeySet& set;
    };

    std::string bytes_{};
    std::vector<std::uint64_t> ends_{};
    KeyIndex index_{};
};

} // namespace kvilt::inline KVILT_ABI::detail
