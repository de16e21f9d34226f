// Sets of stored keys, as single keys and as ranges.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <map>
#include <set>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Disjoint, bounded ranges that exclude their ends. Iterates over pairs of first key and end, in ascending order.
class RangeSet {
public:
    // Merges the range with those that it overlaps or touches.
    KVILT_DECL void add(Bytes from, Bytes to);
    KVILT_DECL std::pair<std::string, std::string> take_first();

    // Returns the parts of these ranges that `other` has too.
    KVILT_DECL RangeSet within(const RangeSet& other) const;
    KVILT_DECL bool contains(Bytes key) const;
    KVILT_DECL bool overlaps(Bytes from, Bytes to) const;

    bool empty() const noexcept { return ranges_.empty(); }
    std::size_t size() const noexcept { return ranges_.size(); }
    auto begin() const noexcept { return ranges_.begin(); }
    auto end() const noexcept { return ranges_.end(); }

private:
    std::map<std::string, std::string, std::less<>> ranges_{};
};

// A *key list* is a sequence of: length-prefixed key | length-prefixed end of a range, empty for a single key.
inline void append_to_key_list(auto& list, Bytes key, Bytes end = {}) {
    coding::append_length_prefixed(list, key);
    coding::append_length_prefixed(list, end);
}

// Returns a lower bound on the names of the entries that a KeyLog has after `sequence`.
inline std::string log_entry_after(std::uint64_t sequence) {
    std::string name;
    coding::append(name, coding::byte_swap(sequence + 1));
    return name;
}

struct KeySet {
    std::set<std::string, std::less<>> keys{};
    RangeSet ranges{};

    bool empty() const noexcept { return keys.empty() && ranges.empty(); }
    KVILT_DECL bool overlaps(Bytes from, Bytes to) const;

    // Errc::corruption: the list is malformed.
    KVILT_DECL Result<void> add_list(Bytes list);
    KVILT_DECL std::string to_list() const;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/ring/leader/key_set.ipp>
#endif
