// Definitions for shard_writer.hpp.
#pragma once

#include <kvilt/detail/salvage/shard_writer.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// Only one version of each key is kept, so any number can replace a forged one. The margin is for later writes.
constexpr Sequence made_plausible(Sequence sequence) noexcept {
    return sequence <= engine::sequence_plausible_max / 2 ? sequence : 1;
}

KVILT_DECL Result<void> ShardWriter::add(const Record& original) {
    Record record = original;
    record.sequence = made_plausible(record.sequence);
    manifest_.sequence = std::max(manifest_.sequence, record.sequence);
    if (!tables_) return add_to_segment(record);
    if (builder_ && builder_->bytes() >= file_bytes_max_) KVILT_TRY(finish_table());
    if (!builder_) {
        KVILT_TRY_ASSIGN(builder, Builder::create(context_, ++last_number_));
        builder_.emplace(std::move(builder));
        deadlines_.restart(to_us(context_.environment.clock->wall_time()));
    }
    deadlines_.add(DeadlineStamp::read(record.cell), LogRecord::bytes_for(record));
    return builder_->add(record);
}

KVILT_DECL Result<void> ShardWriter::add_newest(Bytes key, Bytes value) {
    if (level_ != 0) KVILT_TRY(finish_table());
    level_ = 0;
    return add({key, manifest_.sequence + 1, {.value = value}});
}

KVILT_DECL Result<void> ShardWriter::finish(engine::Formats formats, Sequence highest, bool expires) {
    KVILT_TRY(finish_table());
    KVILT_TRY(finish_segment());
    if (!expires) // without TTLs, an eight-byte stamp is not a deadline
        for (TableFile& file : manifest_.tables) file.deadlines = {};
    manifest_.identity = context_.identity;
    manifest_.formats = std::move(formats);
    manifest_.sequence = std::max(manifest_.sequence, made_plausible(highest));
    KVILT_TRY(engine::Manifest::create(context_.environment, context_.directory, manifest_));
    return {};
}

KVILT_DECL Result<void> ShardWriter::finish_table() {
    if (!builder_) return {};
    KVILT_TRY_ASSIGN(file, builder_->finish());
    builder_.reset();
    file.level = level_;
    file.run = 1;
    file.deadlines = deadlines_.deadlines();
    manifest_.tables.push_back(std::move(file));
    return {};
}

KVILT_DECL Result<void> ShardWriter::add_to_segment(const Record& record) {
    if (segment_.size() >= std::clamp<std::size_t>(log_bytes_ / 8, 64_KiB, file_bytes_max_))
        KVILT_TRY(finish_segment());
    const std::size_t at = std::max(segment_.size(), FileHeader::bytes);
    const std::size_t body_bytes = LogRecord::bytes_for(record);
    segment_.resize(at + Frame::header_bytes + body_bytes);
    LogRecord::write(segment_.data() + at + Frame::header_bytes, record);
    seal_frame(segment_.data() + at, context_.identity, {manifest_.log.unlisted_from, static_cast<std::uint32_t>(at)},
               {}, FrameKind::copy, body_bytes);
    return {};
}

KVILT_DECL Result<void> ShardWriter::finish_segment() {
    if (segment_.empty()) return {};
    const SegmentNumber number = manifest_.log.unlisted_from++;
    FileHeader{.version = log::detail::segment_format_version, .number = number, .identity = context_.identity}.write(
        segment_.data(), "log");
    const std::string path = detail::join_path(context_.directory, log::detail::segment_file_name(number));
    KVILT_TRY_ASSIGN(file, context_.environment.files->open(path, OpenMode::create));
    KVILT_TRY(file->write_at(0, segment_));
    KVILT_TRY(file->sync());
    manifest_.log.sealed.push_back({number, static_cast<std::uint32_t>(segment_.size())});
    log_bytes_ += segment_.size();
    segment_.clear();
    return file->close();
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
