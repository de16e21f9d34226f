// Definitions for format.hpp.
#pragma once

#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/table/format.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL std::string table_name(std::uint64_t number) {
    char name[32];
    std::snprintf(name, sizeof name, "table-%06llu", static_cast<unsigned long long>(number));
    return name;
}

KVILT_DECL std::string table_path(const TableContext& context, std::uint64_t number) {
    return detail::join_path(context.directory, table_name(number));
}

KVILT_DECL void remove_table(const TableContext& context, std::uint64_t number) noexcept {
    KVILT_TRY_BLOCK {
        const std::string path = table_path(context, number);
        if (!context.environment.files->exists(path + new_table_suffix).value_or(true))
            remove_if_possible(*context.environment.files, path);
        else if (!context.environment.files->exists(path).value_or(true)) // needs no descriptor, unlike the last case
            remove_if_possible(*context.environment.files, path + new_table_suffix);
        else
            remove_leftover_table(context, number); // one of the names may be the user's
    }
    KVILT_CATCH(...) { // the next open cleans up the file
    }
}

KVILT_DECL void remove_leftover_table(const TableContext& context, std::uint64_t number) {
    for (const char* suffix : {new_table_suffix, ""})
        (void)detail::remove_own(*context.environment.files, table_path(context, number) + suffix, context.identity);
}

KVILT_DECL void Footer::append_to(std::string& to) const {
    const std::size_t from = to.size();
    to.append(magic);
    coding::append(to, format_version);
    coding::append(to, static_cast<std::uint8_t>(filter));
    coding::append(to, static_cast<std::uint8_t>(compression));
    coding::append(to, static_cast<std::uint8_t>(single_version ? 1 : 0));
    coding::append(to, std::uint8_t{0});
    for (const std::uint64_t field : {number, identity, data_bytes, filter_bytes, index_bytes, properties_bytes,
                                      filter_checksum, index_checksum, properties_checksum})
        coding::append(to, field);
    coding::append(to, checksum64(Bytes(to).substr(from), 0));
}

KVILT_DECL std::string Properties::encode() const {
    std::string to;
    for (const std::uint64_t field : {entries, tombstones, sequence_lowest, sequence_highest})
        coding::append(to, field);
    coding::append(to, static_cast<std::uint32_t>(key_first.size()));
    coding::append(to, static_cast<std::uint32_t>(key_last.size()));
    to.append(key_first).append(key_last);
    to.resize(round_up(to.size(), 8));
    return to;
}

KVILT_DECL std::optional<Properties> Properties::decode(Bytes from) {
    coding::Reader reader(from);
    Properties properties;
    properties.entries = reader.fixed<std::uint64_t>();
    properties.tombstones = reader.fixed<std::uint64_t>();
    properties.sequence_lowest = reader.fixed<std::uint64_t>();
    properties.sequence_highest = reader.fixed<std::uint64_t>();
    const auto first_bytes = reader.fixed<std::uint32_t>();
    const auto last_bytes = reader.fixed<std::uint32_t>();
    properties.key_first = reader.bytes(first_bytes);
    properties.key_last = reader.bytes(last_bytes);
    const Bytes rest = reader.rest();
    if (!reader.ok() || rest.size() >= 8 || rest.find_first_not_of('\0') != Bytes::npos) return std::nullopt;
    return properties;
}

KVILT_DECL TableFile Properties::table_file(std::uint64_t number, std::uint64_t bytes) const {
    TableFile file;
    file.number = number;
    file.bytes = bytes;
    file.entries = entries;
    file.tombstones = tombstones;
    file.sequence_lowest = sequence_lowest;
    file.sequence_highest = sequence_highest;
    file.key_first = key_first;
    file.key_last = key_last;
    return file;
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
