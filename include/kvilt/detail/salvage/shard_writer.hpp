// Writes the files of a new engine from sorted records, without knowing the policies of the store.
#pragma once

#include <kvilt/core/storage/deadline.hpp>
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
    KVILT_DECL Result<void> add(const Record& record);

    // After the last add(): writes a key that is newer than everything else. These keys ascend, too.
    KVILT_DECL Result<void> add_newest(Bytes key, Bytes value);

    // Makes the files durable and writes the manifest. `highest` is the last commit of the original.
    KVILT_DECL Result<void> finish(engine::Formats formats, Sequence highest, bool expires);

    const std::string& directory() const noexcept { return context_.directory; }

private:
    using Builder = table_file::TableBuilder<filter::Locator, compression::None>;

    KVILT_DECL Result<void> finish_table();

    // The records keep their sequences, like those that the cleaner copies. Segments grow with the log, because the
    // cleaner frees whole segments only.
    KVILT_DECL Result<void> add_to_segment(const Record& record);

    KVILT_DECL Result<void> finish_segment();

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

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/shard_writer.ipp>
#endif
