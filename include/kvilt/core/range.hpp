// Ranges of keys for scans.
#pragma once

#include <kvilt/core/codec.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace kvilt {

// The keys from `from` up to but not including `to`, in byte order; without `to` up to the last key. Owns its bounds.
struct Range {
    std::string from{};
    std::optional<std::string> to{};

    bool contains(Bytes key) const noexcept { return key >= from && before_end(key); }
    bool before_end(Bytes key) const noexcept { return !to || key < *to; }
    bool empty() const noexcept { return to && *to <= from; }
};

inline Range all() { return {}; }

inline Range from(KeyView first) { return {std::string(Bytes(first)), std::nullopt}; }

// The keys less than `end`.
inline Range below(KeyView end) { return {{}, std::string(Bytes(end))}; }

// From `first` up to but not including `last`.
inline Range range(KeyView first, KeyView last) { return {std::string(Bytes(first)), std::string(Bytes(last))}; }

// From `first` to `last`, both included.
inline Range between(KeyView first, KeyView last) {
    Range bounds = range(first, last);
    bounds.to->push_back('\0'); // the least key above `last`
    return bounds;
}

// All keys that begin with the bytes of `head`. For composite keys, pass kvilt::key() of a tuple of their first
// members, also of only one: kvilt::key<std::string>("ann") is a prefix of the keys of "anna" too.
inline Range prefix(KeyView head) {
    Range bounds = from(head);
    std::string end = bounds.from;
    while (!end.empty() && static_cast<unsigned char>(end.back()) == 0xff) end.pop_back();
    if (end.empty()) return bounds;
    end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
    bounds.to = std::move(end);
    return bounds;
}

// What the visitor of a scan returns: whether to go on.
enum class Visit : bool { more, stop };

// The keys that a scan returns: all of them, or only the keys of the store itself, without the rows of collections.
enum class KeySpace : bool { all, user };

} // namespace kvilt
