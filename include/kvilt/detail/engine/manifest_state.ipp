// Definitions for manifest_state.hpp.
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/engine/manifest_state.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL bool has_format(const Formats& formats, const char* slot) noexcept {
    return std::any_of(formats.begin(), formats.end(), [slot](const auto& one) { return one.first == slot; });
}

KVILT_DECL bool is_expiring_lww(const Formats& formats) noexcept {
    for (const auto& [slot, format] : formats)
        if (format == expiring_lww_format) return true;
    return false;
}

KVILT_DECL bool mark_expiring_lww(Formats& formats) {
    for (auto& [slot, format] : formats)
        if (format == lww_format) {
            format = expiring_lww_format;
            return true;
        }
    return false;
}

KVILT_DECL std::string manifest_name(std::uint32_t number) {
    std::string digits = std::to_string(number);
    return "manifest-" + std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits;
}

KVILT_DECL std::string current_text(std::uint32_t number) {
    std::string text = manifest_name(number);
    std::uint64_t sum = checksum64(text, 0);
    text.push_back(' ');
    for (int digit = 0; digit < 16; ++digit, sum <<= 4) text.push_back("0123456789abcdef"[sum >> 60]);
    text.push_back('\n');
    return text;
}

KVILT_DECL std::optional<std::uint32_t> parse_current(Bytes text) {
    constexpr std::string_view head = "manifest-";
    if (!text.starts_with(head)) return std::nullopt;
    std::uint64_t number = 0;
    for (std::size_t at = head.size(); at < text.size() && text[at] >= '0' && text[at] <= '9'; ++at) {
        number = number * 10 + static_cast<std::uint64_t>(text[at] - '0');
        if (number > 0xffff'ffff) return std::nullopt;
    }
    const auto result = static_cast<std::uint32_t>(number);
    if (text != current_text(result)) return std::nullopt;
    return result;
}

KVILT_DECL void EditEncoder::add(Bytes key, Bytes value) {
    const Record record{.key = key, .cell = {.value = value}};
    const std::size_t end = words.size();
    words.resize(end + LogRecord::bytes_for(record) / 8);
    LogRecord::write(reinterpret_cast<char*>(words.data() + end), record);
}

KVILT_DECL void EditEncoder::add(Bytes key, std::uint64_t number) {
    std::string text;
    coding::append(text, number);
    add(key, text);
}

KVILT_DECL void EditEncoder::add(const Formats& formats) {
    for (const auto& [slot, format] : formats) add("format/" + slot, format);
}

KVILT_DECL void EditEncoder::add(const TableEdit& tables) {
    for (const std::uint64_t number : tables.removed) add("table/remove", number);
    add(tables.added);
}

KVILT_DECL void EditEncoder::add(const std::vector<TableFile>& tables) {
    for (const TableFile& file : tables) add("table/remove", file.number);
    for (const TableFile& file : tables) add("table/add", text_of(file));
}

KVILT_DECL void EditEncoder::add(const std::vector<RangeTombstone>& tombstones) {
    for (const RangeTombstone& one : tombstones) {
        std::string text;
        coding::append_varint(text, one.sequence);
        coding::append_length_prefixed(text, one.from);
        coding::append_length_prefixed(text, one.to);
        add("range tombstone/add", text);
    }
}

KVILT_DECL void EditEncoder::add(const LogState& log) {
    add("log/unlisted_from", log.unlisted_from);
    for (const SealedSegment& segment : log.sealed)
        add("log/sealed", std::uint64_t{segment.number} << 32 | segment.end);
    add(log.freed);
}

KVILT_DECL void EditEncoder::add(const std::vector<SegmentNumber>& freed) {
    for (const SegmentNumber number : freed) add("log/freed", number);
}

KVILT_DECL std::string EditEncoder::text_of(const TableFile& file) {
    std::string text;
    for (const std::uint64_t number : {file.number, std::uint64_t{file.level}, file.run, file.bytes, file.entries,
                                       file.tombstones, file.sequence_lowest, file.sequence_highest})
        coding::append_varint(text, number);
    coding::append_length_prefixed(text, file.key_first);
    coding::append_length_prefixed(text, file.key_last);
    if (file.deadlines.first != 0) {
        coding::append_varint(text, file.deadlines.first);
        coding::append_varint(text, file.deadlines.quarter);
    }
    return text;
}

KVILT_DECL std::optional<ManifestEdit> ManifestEdit::decode(const Frame& frame) {
    ManifestEdit edit;
    bool ok = true;
    frame.for_each([&](const LogRecord& record) { ok &= edit.decode_field(record.key(), record.value()); });
    if (!ok && edit.required.to_read == 0) return std::nullopt;
    return edit;
}

KVILT_DECL TableFile ManifestEdit::read_table(coding::Reader& reader) {
    TableFile file;
    file.number = reader.varint();
    file.level = static_cast<std::uint32_t>(reader.varint());
    for (std::uint64_t* field :
         {&file.run, &file.bytes, &file.entries, &file.tombstones, &file.sequence_lowest, &file.sequence_highest})
        *field = reader.varint();
    file.key_first = reader.length_prefixed();
    file.key_last = reader.length_prefixed();
    if (!reader.rest().empty()) {
        file.deadlines.first = reader.varint();
        file.deadlines.quarter = reader.varint();
    }
    return file;
}

KVILT_DECL bool ManifestEdit::decode_field(Bytes key, Bytes value) {
    coding::Reader reader(value);
    if (key.starts_with("format/")) {
        formats.emplace_back(key.substr(7), value);
        return true;
    }
    if (key.starts_with("extension/")) return true;
    if (key == "table/add")
        tables.added.push_back(read_table(reader));
    else if (key == "range tombstone/add") {
        RangeTombstone tombstone;
        tombstone.sequence = reader.varint();
        tombstone.from = reader.length_prefixed();
        tombstone.to = reader.length_prefixed();
        range_tombstones.push_back(std::move(tombstone));
    } else {
        const auto number = reader.fixed<std::uint64_t>();
        const auto low = static_cast<std::uint32_t>(number);
        if (key == "sequence")
            sequence = number;
        else if (key == "required/read")
            required.to_read = number;
        else if (key == "required/write")
            required.to_write = number;
        else if (key == "table/remove")
            tables.removed.push_back(number);
        else if (key == "log/unlisted_from")
            unlisted_from = low;
        else if (key == "log/sealed")
            sealed.push_back({static_cast<SegmentNumber>(number >> 32), low});
        else if (key == "log/freed")
            freed.push_back(low);
        else if (key == "range tombstone/remove")
            obsolete_tombstones.push_back(number);
        else
            return false;
    }
    return reader.done();
}

KVILT_DECL void ManifestState::apply(ManifestEdit edit) {
    if (!edit.formats.empty()) formats = std::move(edit.formats);
    required.to_read |= edit.required.to_read;
    required.to_write |= edit.required.to_write;
    if (edit.sequence) sequence = std::max(sequence, *edit.sequence);
    for (const std::uint64_t number : edit.tables.removed)
        erase_where(tables, [&](const TableFile& file) { return file.number == number; });
    for (const TableFile& file : edit.tables.added) tables.push_back(file);
    for (const Sequence obsolete : edit.obsolete_tombstones) remove_range_tombstone(obsolete);
    for (const RangeTombstone& one : edit.range_tombstones) {
        remove_range_tombstone(one.sequence);
        range_tombstones.push_back(one);
    }
    if (edit.unlisted_from) log = LogState{.unlisted_from = *edit.unlisted_from, .reopened = log.reopened};
    for (SealedSegment& segment : edit.sealed) log.sealed.push_back(std::move(segment));
    for (const SegmentNumber number : edit.freed) {
        const auto gone = [&](const SealedSegment& segment) { return segment.number == number; };
        if (erase_where(log.sealed, gone) == 0)
            log.freed.insert(std::lower_bound(log.freed.begin(), log.freed.end(), number), number);
    }
    forget_oldest_freed();
}

KVILT_DECL void ManifestState::encode(EditEncoder& to) const {
    to.add(formats);
    to.add("sequence", sequence);
    to.add(tables);
    to.add(range_tombstones);
    to.add(log);
}

KVILT_DECL void ManifestState::remove_range_tombstone(Sequence tombstone_sequence) {
    if (range_tombstones.empty() || range_tombstones.back().sequence < tombstone_sequence) return;
    erase_where(range_tombstones, [&](const auto& one) { return one.sequence == tombstone_sequence; });
}

KVILT_DECL void ManifestState::forget_oldest_freed() {
    const auto listed = [this](const SealedSegment& segment) { return segment.number == log.unlisted_from; };
    auto kept = log.freed.begin();
    for (;; ++log.unlisted_from) {
        if (kept != log.freed.end() && *kept == log.unlisted_from)
            ++kept;
        else if (std::none_of(log.sealed.begin(), log.sealed.end(), listed))
            break;
    }
    log.freed.erase(log.freed.begin(), kept);
}

KVILT_DECL std::size_t ManifestState::most_runs_in_a_level() const {
    detail::LeanVector<const TableFile*> runs; // one file from each run
    std::size_t most = 0;
    for (const TableFile& file : tables) {
        std::size_t others = 0;
        bool known = false;
        for (const TableFile* run : runs) {
            others += run->level == file.level;
            known = known || (run->level == file.level && run->run == file.run);
        }
        if (known) continue;
        runs.push_back(&file);
        most = std::max(most, others + 1);
    }
    return most;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
