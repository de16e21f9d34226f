// Key and value codecs for std::filesystem::path. No other header includes this one, because <filesystem> is slow to
// compile.
// docs/guides/codecs.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/detail/codec/stored_as.hpp>

#include <filesystem>
#include <string>
#include <string_view>
#include <utility>

namespace kvilt {

/// Encodes a path one component at a time, so that keys compare as paths do.
///
/// A directory is directly followed by its contents, and `a//b` is the same key as `a/b`. Paths are not otherwise
/// normalized: `a/./b` and `a/b/` are different keys.
template <>
struct KeyCodec<std::filesystem::path> {
    /// The name under which collections record this codec.
    static constexpr std::string_view schema = "kvilt path";
    /// Tells kvilt that append() keeps the contents of its buffer, which saves a copy.
    using OnlyAppends = std::filesystem::path;

    /// Appends the encoding of `key` to `to`.
    static void append(std::string& to, const std::filesystem::path& key) {
        to.push_back(key.has_root_directory() ? '\1' : '\0');
        const std::filesystem::path relative = key.relative_path();
        for (const std::filesystem::path& component : relative) typed::append_escaped(to, component.native());
    }

    /// Lets Query::prefix() select the path `text` and everything below it. Only whole components match, so `src`
    /// selects `src/main.cpp` but not `src2`. A trailing slash is ignored, and an empty `text` selects all paths.
    static void append_prefix(std::string& to, std::string_view text) {
        while (text.size() > 1 && text.ends_with('/')) text.remove_suffix(1);
        if (!text.empty()) append(to, text);
    }

    /// Decodes a key.
    ///
    /// @retval Errc::incompatible `bytes` is not the encoding of a path.
    static Result<std::filesystem::path> decode(Bytes bytes) {
        coding::Reader from(bytes);
        const auto absolute = from.fixed<std::uint8_t>();
        if (!from.ok() || absolute > 1) return typed::malformed_key(bytes.size());
        std::string text(absolute, '/');
        for (std::string component; !from.done();) {
            const bool is_first = text.size() == absolute;
            // Only a trailing slash produces an empty component.
            if (!typed::read_escaped(from, component) || component.contains('/') ||
                (component.empty() && (is_first || !from.done())))
                return typed::malformed_key(bytes.size());
            text.append(component).append(from.done() ? "" : "/");
        }
        return std::filesystem::path(std::move(text));
    }
};

/// @cond
namespace typed {

struct PathAsString {
    using Stored = std::string;
    static const std::string& to_stored(const std::filesystem::path& path) noexcept { return path.native(); }
    static std::filesystem::path from_stored(std::string&& text) { return std::move(text); }
};

template <>
struct ValuePart<std::filesystem::path> : StoredAsPart<std::filesystem::path, PathAsString> {};

} // namespace typed

template <>
struct ValueCodec<std::filesystem::path> : typed::StoredAsCodec<std::filesystem::path, typed::PathAsString> {};
/// @endcond

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
