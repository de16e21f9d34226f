// The type of the arguments and options that name a directory.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/env/os/utf16.hpp>

#include <concepts>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// @cond
namespace detail {
template <class T>
concept PathSource =
    std::convertible_to<const T&, std::string_view> || std::convertible_to<const T&, std::string> ||
    std::convertible_to<const T&, std::wstring_view> || std::convertible_to<const T&, std::u8string_view> ||
    requires(const T& path) { path.native().data(); } || requires(const T& entry) { entry.path().native(); };
} // namespace detail
/// @endcond

/// The path of a directory, as a string in UTF-8.
///
/// It converts from a `std::filesystem::path`, and from narrow, wide and `u8` strings, so programs rarely need to name
/// it. On Windows, a narrow string must be UTF-8, may use either separator, and may be longer than `MAX_PATH`.
class Path : public std::string {
public:
    /// Creates an empty path.
    Path() = default;
    /// Copies a null-terminated string.
    Path(const char* text) : std::string(text) {} // NOLINT: implicit
    /// Takes over a string.
    Path(std::string text) noexcept : std::string(std::move(text)) {} // NOLINT: implicit
    /// Converts a `std::filesystem::path`, a directory entry, or another kind of string.
    template <detail::PathSource Source>
    Path(const Source& source) { // NOLINT: implicit
        add(source);
    }

private:
    template <class Source>
    void add(const Source& source) {
        if constexpr (requires { source.native().data(); }) {
            add(source.native());
        } else if constexpr (requires { source.path().native(); }) {
            add(source.path());
        } else if constexpr (std::convertible_to<const Source&, std::string_view>) {
            append(std::string_view(source));
        } else if constexpr (std::convertible_to<const Source&, std::wstring_view>) {
            detail::append_utf8(*this, std::wstring_view(source));
        } else if constexpr (std::convertible_to<const Source&, std::u8string_view>) {
            for (const char8_t unit : std::u8string_view(source)) push_back(static_cast<char>(unit));
        } else {
            const std::string text = source;
            append(text);
        }
    }
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
