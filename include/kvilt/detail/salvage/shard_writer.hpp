// Writes the files of a new engine from sorted records, without knowing the policies of the store.
#pragma once

#include <kvilt/detail/core/deadline.hpp>
#include <kvilt/detail/engine/checkpoint.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/detail/table/builder.hpp>
#include <kvilt/table/filter_locator.hpp>
#include <kvilt/table/options.hpp>

#include <optional>
#include <string>

namespace kvilt::salvaging {

// Writes SSTables, or WAL segments for a store without SSTables. The SSTables are uncompressed and have the default
// filter: every composition reads those, and its compactions rewrite them in its own way.
class ShardWriter {
public:
    // `directory` was prepared by engine::prepare_checkpoint(), so it opens as a store only after finish().
    ShardWriter(const Environment& environment, std::string directory, bool tables)
        : context_{environment, std::move(directory), environment.random->next() | 1}, tables_(tables) {}

    // Keys ascend, and each comes once.
    Result<void> add(const Record& record) {
        manifest_.sequence = std::max(manifest_.sequence, record.sequence);
        if (!tables_) return add_to_segment(record);
        if (builder_ && builder_->bytes() >= table::Options().file_bytes_max) KVILT_TRY(finish_table());
        if (!builder_) {
            KVILT_TRY_ASSIGN(builder, Builder::create(context_, ++last_number_));
            builder_.emplace(std::move(builder));
            deadlines_.restart(to_us(context_.environment.clock->wall_time()));
        }
        deadlines_.add(DeadlineStamp::read(record.cell), LogRecord::bytes_for(record));
        return builder_->add(record);
    }

    // After the last add(): writes a key that is newer than everything else. These keys ascend, too.
    Result<void> add_newest(Bytes key, Bytes value) {
        if (level_ != 0) KVILT_TRY(finish_table());
        level_ = 0;
        return add({key, manifest_.sequence + 1, {.value = value}});
    }

    // Makes the files durable and writes the manifest. `highest` is the last commit of the original.
    Result<void> finish(engine::Formats formats, Sequence highest, bool expires) {
        KVILT_TRY(finish_table());
        KVILT_TRY(finish_segment());
        if (!expires) // eight bytes of stamp mean something else
            for (TableFile& file : manifest_.tables) file.deadlines = {};
        manifest_.identity = context_.identity;
        manifest_.formats = std::move(formats);
        manifest_.sequence = std::max(manifest_.sequence, highest);
        KVILT_TRY(engine::Manifest::create(context_.environment, context_.directory, manifest_));
        return {};
    }

    const std::string& directory() const noexcept { return context_.directory; }

private:
    using Builder = TableBuilder<filter::Locator, compression::None>;

    Result<void> finish_table() {
        if (!builder_) return {};
        KVILT_TRY_ASSIGN(file, builder_->finish());
        builder_.reset();
        file.level = level_;
        file.run = 1;
        file.deadlines = deadlines_.deadlines();
        manifest_.tables.push_back(std::move(file));
        return {};
    }

    // The records keep their sequences, like those that the cleaner copies. Segments grow with the log, because the
    // cleaner frees whole segments only.
    Result<void> add_to_segment(const Record& record) {
        if (segment_.size() >= std::clamp<std::size_t>(log_bytes_ / 8, 64_KiB, 64_MiB)) KVILT_TRY(finish_segment());
        const std::size_t at = std::max(segment_.size(), FileHeader::bytes);
        const std::size_t body_bytes = LogRecord::bytes_for(record);
        segment_.resize(at + Frame::header_bytes + body_bytes);
        LogRecord::write(segment_.data() + at + Frame::header_bytes, record);
        seal_frame(segment_.data() + at, context_.identity,
                   {manifest_.log.unlisted_from, static_cast<std::uint32_t>(at)}, {}, FrameKind::copy, body_bytes);
        return {};
    }

    Result<void> finish_segment() {
        if (segment_.empty()) return {};
        const SegmentNumber number = manifest_.log.unlisted_from++;
        FileHeader{.version = log::detail::segment_format_version, .number = number, .identity = context_.identity}
            .write(segment_.data(), "log");
        const std::string path = context_.directory + "/" + log::detail::segment_file_name(number);
        KVILT_TRY_ASSIGN(file, context_.environment.files->open(path, OpenMode::create));
        KVILT_TRY(file->write_at(0, segment_));
        KVILT_TRY(file->sync());
        manifest_.log.sealed.push_back({number, static_cast<std::uint32_t>(segment_.size())});
        log_bytes_ += segment_.size();
        segment_.clear();
        return file->close();
    }

    TableContext context_;
    bool tables_;
    engine::ManifestState manifest_{};
    std::optional<Builder> builder_{};
    DeadlineSummary deadlines_{};   // of builder_
    std::uint32_t level_ = 1;       // of builder_; each level gets one run
    std::uint64_t last_number_ = 1; // of a run or a file
    std::string segment_{};         // not written yet; its number is manifest_.log.unlisted_from
    std::size_t log_bytes_ = 0;
};

} // namespace kvilt::salvaging
