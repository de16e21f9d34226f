// Key and value codecs for std::filesystem::path. No other header includes this one, because <filesystem> is slow to
// compile.
// docs/guides/codecs.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/core/path.hpp>
#include <kvilt/detail/codec/stored_as.hpp>

#include <algorithm>
#include <filesystem>
#include <string>
#include <string_view>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// @cond

namespace detail::codec {

// Stores a path in the same way on every system: in UTF-8, and with `/` as the separator.
struct PathAsString {
    using Stored = std::string;
    static constexpr bool is_wide = sizeof(std::filesystem::path::value_type) != 1;

    static std::string to_stored(const std::filesystem::path& path) {
        std::string text = Path(path);
        std::replace(text.begin(), text.end(), static_cast<char>(std::filesystem::path::preferred_separator), '/');
        return text;
    }
    // Windows has no spelling for a name that Linux has stored in another encoding, or with a backslash.
    static bool is_valid(const std::string& text) {
        std::wstring wide;
        return !is_wide || (!text.contains('\\') && detail::append_utf16(wide, text));
    }
    static std::filesystem::path from_stored(std::string&& text) {
        if constexpr (!is_wide) return std::move(text);
        std::wstring wide;
        detail::append_utf16(wide, text);
        return wide;
    }
};

} // namespace detail::codec

/// @endcond

/// Encodes a path one component at a time, so that keys compare as paths do.
///
/// A directory is directly followed by its contents, and `a//b` is the same key as `a/b`. Paths are not otherwise
/// normalized: `a/./b` and `a/b/` are different keys, and so are `a` and `A`. On Windows, a drive is stored as the
/// first component, and paths on different drives may be ordered differently than `std::filesystem::path` orders them.
template <>
struct KeyCodec<std::filesystem::path> {
    /// The name under which collections record this codec.
    static constexpr std::string_view schema = "kvilt path";
    /// Tells kvilt that append() keeps the contents of its buffer, which saves a copy.
    using OnlyAppends = std::filesystem::path;

    /// Appends the encoding of `key` to `to`.
    static void append(std::string& to, const std::filesystem::path& key) {
        append_text(to, detail::codec::PathAsString::to_stored(key));
    }

    /// Lets Query::prefix() select the path `text` and everything below it. Only whole components match, so `src`
    /// selects `src/main.cpp` but not `src2`. A trailing slash is ignored, and an empty `text` selects all paths.
    static void append_prefix(std::string& to, std::string_view text) {
        std::string generic(text);
        std::replace(generic.begin(), generic.end(), static_cast<char>(std::filesystem::path::preferred_separator),
                     '/');
        while (generic.size() > 1 && generic.ends_with('/')) generic.pop_back();
        if (!generic.empty()) append_text(to, generic);
    }

    /// Decodes a key.
    ///
    /// @retval Errc::incompatible `bytes` is not the encoding of a path, or this system cannot represent that path.
    static Result<std::filesystem::path> decode(Bytes bytes) {
        detail::coding::Reader from(bytes);
        const auto absolute = from.fixed<std::uint8_t>();
        if (!from.ok() || absolute > (detail::codec::PathAsString::is_wide ? 2 : 1))
            return detail::codec::malformed_key(bytes.size());
        std::string text(absolute, '/');
        for (std::string component; !from.done();) {
            const bool is_first = text.size() == absolute;
            // Only a trailing slash produces an empty component.
            if (!detail::codec::read_escaped(from, component) || component.contains('/') ||
                (component.empty() && (is_first || !from.done())))
                return detail::codec::malformed_key(bytes.size());
            text.append(component).append(from.done() ? "" : "/");
        }
        if ((absolute == 2 && text.size() == 2) || !detail::codec::PathAsString::is_valid(text))
            return detail::codec::malformed_key(bytes.size());
        return detail::codec::PathAsString::from_stored(std::move(text));
    }

private:
    // The first byte counts the leading separators. Only on Windows do two differ from one: they start a network path.
    static void append_text(std::string& to, std::string_view text) {
        std::size_t at = text.find_first_not_of('/');
        to.push_back(detail::codec::PathAsString::is_wide && at == 2 ? '\2' : text.starts_with('/') ? '\1' : '\0');
        while (at != text.npos) {
            const std::size_t end = text.find('/', at);
            detail::codec::append_escaped(to, text.substr(at, end - at));
            at = text.find_first_not_of('/', end);
            if (end != text.npos && at == text.npos) detail::codec::append_escaped(to, {});
        }
    }
};

/// @cond

namespace detail::codec {

template <>
struct ValuePart<std::filesystem::path> : StoredAsPart<std::filesystem::path, PathAsString> {};

} // namespace detail::codec

template <>
struct ValueCodec<std::filesystem::path>
    : detail::codec::StoredAsCodec<std::filesystem::path, detail::codec::PathAsString> {};
/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
