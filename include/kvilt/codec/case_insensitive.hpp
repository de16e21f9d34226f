// CaseInsensitive, a string key part that ignores the case of ASCII letters.
// docs/guides/codecs.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/detail/codec/stored_as.hpp>

#include <compare>
#include <string>
#include <string_view>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// A string that matches and sorts without regard to case, like a column with `COLLATE NOCASE` in SQLite.
///
/// Use it as a key, as a part of a composite key, or as an indexed field. Lookups and queries, including
/// Query::prefix(), also accept plain strings. Only the letters A to Z are folded. All other bytes, including those of
/// UTF-8 sequences, must match exactly.
///
/// As a value or a field, it is stored exactly like a `std::string` and keeps its spelling. Keys are stored in lower
/// case, so a scan of a Map returns lower-case keys, whereas the rows of a Table keep their spelling.
struct CaseInsensitive {
    /// The string, in its original spelling.
    std::string value{};

    /// Creates an empty string.
    CaseInsensitive() = default;
    /// Takes over `text`.
    CaseInsensitive(std::string text) noexcept : value(std::move(text)) {} // NOLINT: intentionally implicit
    /// Copies `text`.
    CaseInsensitive(std::string_view text) : value(text) {} // NOLINT: intentionally implicit
    /// Copies the null-terminated `text`.
    CaseInsensitive(const char* text) : value(text) {} // NOLINT: intentionally implicit

    /// Returns true if the strings are the same key.
    friend bool operator==(const CaseInsensitive& a, const CaseInsensitive& b) noexcept { return std::is_eq(a <=> b); }
    /// Compares the strings in lower case, which is the order of the keys.
    friend std::weak_ordering operator<=>(const CaseInsensitive& a, const CaseInsensitive& b) noexcept {
        for (std::size_t n = 0; n < a.value.size() && n < b.value.size(); ++n)
            if (const auto order = fold(a.value[n]) <=> fold(b.value[n]); std::is_neq(order)) return order;
        return a.value.size() <=> b.value.size();
    }

private:
    friend struct KeyCodec<CaseInsensitive>;

    // std::tolower() depends on the locale, which must not affect stored keys.
    static unsigned char fold(char c) noexcept {
        return static_cast<unsigned char>(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
    }
};

/// @cond
template <>
struct KeyCodec<CaseInsensitive> {
    static constexpr std::string_view schema = "kvilt case-insensitive";
    using OnlyAppends = CaseInsensitive;

    static void append(std::string& to, const CaseInsensitive& key) { append_prefix(to, key.value); }
    static void append_prefix(std::string& to, std::string_view text) {
        for (const char c : text) to.push_back(static_cast<char>(CaseInsensitive::fold(c)));
    }
    static Result<CaseInsensitive> decode(Bytes bytes) {
        for (const char c : bytes)
            if (static_cast<char>(CaseInsensitive::fold(c)) != c) return detail::codec::malformed_key(bytes.size());
        return CaseInsensitive(bytes);
    }
};

template <>
struct detail::codec::ValuePart<CaseInsensitive>
    : detail::codec::StoredAsPart<CaseInsensitive, detail::codec::Unwrap<CaseInsensitive>> {};
template <>
struct ValueCodec<CaseInsensitive>
    : detail::codec::StoredAsCodec<CaseInsensitive, detail::codec::Unwrap<CaseInsensitive>> {};
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
