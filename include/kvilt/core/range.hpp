// Key ranges for scans and range deletions.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// A half-open range of keys, [`from`, `to`), in byte order. It owns copies of its bounds.
///
/// Create one with all(), from(), below(), range(), between() or prefix().
struct Range {
    /// The inclusive lower bound. If empty, the range starts at the first key.
    std::string from{};
    /// The exclusive upper bound. If unset, the range extends through the last key.
    std::optional<std::string> to{};

    /// Returns true if `key` is in the range.
    bool contains(Bytes key) const noexcept { return key >= from && before_end(key); }
    /// Returns true if `key` is below the upper bound, ignoring the lower bound.
    bool before_end(Bytes key) const noexcept { return !to || key < *to; }
    /// Returns true if no key can be in the range.
    bool empty() const noexcept { return to && *to <= from; }
};

/// Returns the range of all keys.
inline Range all() { return {}; }

/// Returns the range of keys greater than or equal to `first`.
inline Range from(KeyView first) { return {std::string(Bytes(first)), std::nullopt}; }

/// Returns the range of keys less than `end`.
inline Range below(KeyView end) { return {{}, std::string(Bytes(end))}; }

/// Returns the range of keys from `first` up to, but not including, `last`.
inline Range range(KeyView first, KeyView last) { return {std::string(Bytes(first)), std::string(Bytes(last))}; }

/// Returns the range of keys from `first` to `last`, inclusive.
inline Range between(KeyView first, KeyView last) {
    Range bounds = range(first, last);
    bounds.to->push_back('\0'); // the smallest key greater than `last`
    return bounds;
}

/// Returns the range of keys that start with the bytes of `head`.
///
/// For keys that were encoded with kvilt::key(), see `<kvilt/codec/key_range.hpp>`.
inline Range prefix(KeyView head) {
    Range bounds = from(head);
    std::string end = bounds.from;
    while (!end.empty() && static_cast<unsigned char>(end.back()) == 0xff) end.pop_back();
    if (end.empty()) return bounds;
    end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
    bounds.to = std::move(end);
    return bounds;
}

/// Produces a compile-time error for an encoded key whose last field could be meant as a whole or as a beginning.
template <std::same_as<detail::TerminatedKey> Head>
Range prefix(const Head&) {
    static_assert(
        sizeof(Head) == 0,
        "kvilt: this key ends in a complete string or vector, so it is not a prefix of longer ones. Use "
        "prefix<Key>(7, \"an\") to match the beginning of the last field, or keys_with<Key>(7, \"ann\") to match "
        "whole fields. Both are in <kvilt/codec/key_range.hpp>.");
    return {};
}

/// The value that a scan's visitor returns to control the scan.
enum class Visit : bool {
    more, ///< Continue with the next entry.
    stop  ///< End the scan.
};

namespace ext {

/// Selects the keys that a backend's cursor returns.
enum class KeySpace : bool {
    all, ///< Every key, including the rows of maps and tables.
    user ///< Only the store's own keys.
};

} // namespace ext

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
