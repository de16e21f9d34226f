// Writes a new engine's files from sorted records, without knowing the store's policies.
#pragma once

#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/engine/space/work_memory.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/engine/store_copies.hpp>
#include <kvilt/detail/log/segment_file.hpp>
#include <kvilt/detail/table/builder.hpp>
#include <kvilt/table/filter_locator.hpp>
#include <kvilt/table/options.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::salvage {

// Writes SSTables, or WAL segments if the store has no SSTables. The SSTables are uncompressed and use the default
// filter. Every composition can read them, and its compactions later rewrite them with its own settings.
class ShardWriter {
public:
    // `directory` must come from engine::prepare_checkpoint(), so that it cannot be opened as a store before finish().
    ShardWriter(const Environment& environment, std::string directory, bool tables)
        : context_{environment, std::move(directory), environment.random->next() | 1}, tables_(tables) {}

    // Keys must be added in strictly ascending order.
    KVILT_DECL Result<void> add(const Record& record);

    // Writes a record that is newer than all records passed to add(). These calls must follow the last add(), and their
    // keys must also be in ascending order.
    KVILT_DECL Result<void> add_newest(Bytes key, Bytes value);

    // Syncs the files and writes the manifest. `highest` is the sequence number of the original's last commit.
    KVILT_DECL Result<void> finish(engine::Formats formats, Sequence highest, bool expires);

    const std::string& directory() const noexcept { return context_.directory; }

private:
    using Builder = sstable::TableBuilder<filter::Locator, compression::None>;

    KVILT_DECL Result<void> finish_table();

    // Records keep their sequence numbers, as they do when the log cleaner copies them. The segment size grows with the
    // log, because the cleaner can only free whole segments.
    KVILT_DECL Result<void> add_to_segment(const Record& record);

    KVILT_DECL Result<void> finish_segment();

    TableContext context_;
    bool tables_;
    std::size_t file_bytes_max_ =
        engine::fit_file_bytes(table::Options().file_bytes_max, context_.environment.files->memory_limit_bytes());
    engine::ManifestState manifest_{};
    std::optional<Builder> builder_{};
    DeadlineSummary deadlines_{};   // for the current SSTable
    std::uint32_t level_ = 1;       // for the current SSTable; each level has one run
    std::uint64_t last_number_ = 1; // the last run or file number used
    std::string segment_{};         // buffered; its number is manifest_.log.unlisted_from
    std::size_t log_bytes_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::salvage

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/salvage/shard_writer.ipp>
#endif
