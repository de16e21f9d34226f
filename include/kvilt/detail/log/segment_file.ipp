// Definitions for segment_file.hpp.
#pragma once

#include <kvilt/detail/log/segment_file.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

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

KVILT_DECL Result<bool> has_history(FileSystem& files, const std::string& directory) {
    KVILT_TRY_ASSIGN(origin, detail::origin_of(files, detail::join_path(directory, std::string(timelines_file))));
    return origin == detail::Origin::store;
}

KVILT_DECL Result<bool> has_claimed_history(FileSystem& files, const std::string& directory) {
    KVILT_TRY_ASSIGN(exists, has_history(files, directory));
    if (!exists) return false;
    const std::string path = detail::join_path(directory, std::string(timelines_file));
    KVILT_TRY_ASSIGN(head, detail::read_head(files, path, FileHeader::bytes));
    const auto header = FileHeader::read(head, "his");
    return !header || header->number != unclaimed_history;
}

KVILT_DECL Result<std::vector<std::string>>
find_unused_files(const LogContext& context, const std::vector<std::string>& names, bool discards_history) {
    using detail::FileKind;
    std::vector<std::string> paths;
    if (context.read_only) return paths;
    for (const std::string& name : names) {
        if (name == timelines_file && !context.keeps_history && !discards_history) {
            KVILT_TRY_ASSIGN(claimed, has_claimed_history(*context.environment.files, context.directory));
            if (claimed)
                return failure(
                    Errc::incompatible, "open store",
                    context.directory +
                        " keeps history for a change feed, and this store type does not: "
                        "open it as a Database, with log::WithHistory or with {.read_only = true}, or delete the "
                        "history with kvilt::discard_history() or by opening it with {.log = {.discard_history = "
                        "true}}");
        }
        const auto kind = detail::kind_of_file(name);
        const bool is_history = kind == FileKind::timelines || kind == FileKind::archive;
        if (is_history ? !context.keeps_history : kind == FileKind::log && name.ends_with(new_file_suffix))
            paths.push_back(detail::join_path(context.directory, name));
    }
    return paths;
}

KVILT_DECL void write_trailer(char* to, std::uint64_t identity, LogPosition frames_end) noexcept {
    std::fill_n(to, Frame::header_bytes, '\0');
    coding::store(to + Frame::header_bytes, mix(identity, frames_end.packed()));
}

KVILT_DECL bool is_truncated(Bytes file, std::uint64_t identity, MarkedSegment marked) noexcept {
    if (file.size() >= marked.capacity) return false;
    if (file.size() < trailer_bytes) return true;
    const LogPosition frames_end{marked.number, static_cast<std::uint32_t>(file.size() - trailer_bytes)};
    return coding::load<std::uint64_t>(file.data() + file.size() - 8) != mix(identity, frames_end.packed());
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

} // namespace kvilt::inline KVILT_ABI::log::detail
