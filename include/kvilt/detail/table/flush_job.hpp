// An incremental flush of a memtable to SSTables.
#pragma once

#include <kvilt/detail/table/run_writer.hpp>

#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// Writes a new sorted run at level 0. The source yields every version of every key, in ascending key order and newest
// first within a key. It provides valid(), record(), next() and status(). `Source` may be a reference
// type. The directory must outlive the job. Not thread-safe.
template <class TableDirectory, class Source>
class FlushJob {
public:
    using Reader = typename TableDirectory::Reader;

    FlushJob(TableDirectory& directory, const Version<Reader>& version, Source&& source, std::uint64_t file_bytes_max,
             const typename TableDirectory::Retention::Snapshots& snapshots, RangeTombstonesPtr erased = nullptr)
        : directory_(&directory), source_(std::forward<Source>(source)),
          writer_(directory, 0, directory.allocate_number(), file_bytes_max, snapshots, {version, 0, {}},
                  std::move(erased)) {}

    // Processes about `bytes_budget` bytes of records, and syncs each file that it completes. Returns true once the
    // outputs are complete and durable. After an error the job must be destroyed, which deletes the outputs.
    Result<bool> step(std::size_t bytes_budget) {
        for (std::size_t spent = 0; source_.valid(); source_.next()) {
            if (spent >= bytes_budget) return false;
            const Record record = source_.record();
            spent += LogRecord::bytes_for(record);
            if (auto added = writer_.add(record); !added) {
                if (added.error() == Errc::invalid_argument) KVILT_TRY(source_.status()); // corruption can reorder keys
                return std::unexpected(std::move(added).error());
            }
        }
        KVILT_TRY(source_.status());
        KVILT_TRY(writer_.finish_file());
        KVILT_TRY(directory_->sync());
        writer_.release_to(edit_);
        return true;
    }

    // The result of the finished job. Empty if the source had no records that any reader can see.
    TableEdit edit() const { return edit_; }

private:
    TableDirectory* directory_;
    Source source_;
    RunWriter<TableDirectory> writer_;
    TableEdit edit_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
