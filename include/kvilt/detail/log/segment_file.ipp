// Definitions for segment_file.hpp.
#pragma once

#include <kvilt/detail/log/segment_file.hpp>

namespace kvilt::log::detail {

KVILT_DECL std::string segment_file_name(std::uint32_t file_number) {
    char name[24];
    std::snprintf(name, sizeof name, "log-%06u", file_number);
    return name;
}

KVILT_DECL std::optional<std::uint32_t> segment_file_number(std::string_view name) {
    if (!name.starts_with("log-") || name.size() < 10 || name.size() > 14) return std::nullopt;
    std::uint64_t number = 0;
    for (const char digit : name.substr(4)) {
        if (digit < '0' || digit > '9') return std::nullopt;
        number = number * 10 + static_cast<std::uint64_t>(digit - '0');
    }
    if (number > 0xffff'ffff) return std::nullopt;
    return static_cast<std::uint32_t>(number);
}

KVILT_DECL bool is_zero_from(Bytes bytes, const File& file, std::size_t at) noexcept {
    static constexpr char zeros[4_KiB] = {};
    while ((at = static_cast<std::size_t>(std::min<std::uint64_t>(file.seek_data(at), bytes.size()))) < bytes.size())
        for (const std::size_t end = std::min<std::size_t>(at + 64_KiB, bytes.size()); at < end;) {
            const std::size_t count = std::min(sizeof zeros, end - at);
            if (bytes.substr(at, count) != Bytes(zeros, count)) return false;
            at += count;
        }
    return true;
}

} // namespace kvilt::log::detail
