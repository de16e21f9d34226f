// The one job of a custom table policy, which serves as its flush, its merge and its purge.
#pragma once

#include <kvilt/detail/core/merge.hpp>
#include <kvilt/detail/table/compaction/reclaimer.hpp>
#include <kvilt/detail/table/custom/custom_file.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::table::detail {

// State shared by the flush and merge jobs of one engine.
template <class Policy>
struct RewriteContext {
    typename Policy::Options options;
    CustomDirectory directory;
    std::shared_ptr<CustomFile<Policy>> pending{}; // the last output, until a Version includes it
};

// The source of a job that flushes nothing.
struct NoRecords {
    bool valid() const noexcept { return false; }
    Record record() const noexcept { return {}; }
    void next() noexcept {}
    Result<void> status() const { return {}; }
};

// Extends a checksum over a series of records.
inline std::uint64_t digest_after(std::uint64_t digest, const Record& record) noexcept {
    digest ^= record.sequence << 8 | static_cast<std::uint8_t>(record.cell.kind);
    for (const Bytes part : {record.key, record.cell.stamp, record.cell.value}) digest = checksum64(part, digest);
    return digest;
}

// Writes one file through the policy's Writer, and deletes it unless finish() succeeds.
template <class Policy>
class CustomWriter {
public:
    explicit CustomWriter(RewriteContext<Policy>& context) noexcept : context_(context) {}
    CustomWriter(const CustomWriter&) = delete;
    CustomWriter& operator=(const CustomWriter&) = delete;
    ~CustomWriter() {
        if (file_ == nullptr) return;
        writer_.reset();
        file_.reset();
        context_.directory.remove(listed.number);
    }

    Result<void> add(const Record& record) {
        if (listed.entries++ == 0) KVILT_TRY(start(record.key));
        listed.tombstones += record.cell.kind == RecordKind::tombstone ? 1 : 0;
        listed.sequence_lowest = std::min(listed.sequence_lowest, record.sequence);
        listed.sequence_highest = std::max(listed.sequence_highest, record.sequence);
        listed.key_last = record.key;
        digest = detail::digest_after(digest, record);
        KVILT_TRY(detail::call_policy("write SSTable", [&] { return writer_->add(record); }));
        return output_->status();
    }

    // Makes the file durable and opens it. It is obsolete until a Version includes it. Requires at least one record.
    Result<std::shared_ptr<CustomFile<Policy>>> finish() {
        KVILT_TRY(detail::call_policy("write SSTable", [&] { return writer_->finish(); }));
        KVILT_TRY_ASSIGN(bytes, output_->finish(listed.sequence_highest));
        listed.bytes = bytes;
        KVILT_TRY(file_->sync());
        KVILT_TRY(file_->close());
        KVILT_TRY(context_.directory.sync());
        KVILT_TRY_ASSIGN(opened, CustomFile<Policy>::open(context_.directory, listed, context_.options));
        opened->set_obsolete(true);
        writer_.reset();
        file_.reset();
        return opened;
    }

    TableFile listed{.sequence_lowest = sequence_max};
    std::uint64_t digest = 0; // of the added records

private:
    Result<void> start(Bytes key) {
        CustomDirectory& directory = context_.directory;
        KVILT_TRY_ASSIGN(file, directory.create_with([&](std::uint64_t number) {
            listed.number = number;
            return directory.files().open(directory.path(number) + sstable::new_table_suffix, OpenMode::create);
        }));
        file_ = std::move(file);
        listed.key_first = key;
        output_.emplace(*file_, FileHeader{.number = static_cast<std::uint32_t>(listed.number),
                                           .identity = directory.context().identity});
        return detail::call_policy("write SSTable", [&] {
            writer_.emplace(*output_, std::as_const(context_.options));
            return Result<void>();
        });
    }

    RewriteContext<Policy>& context_;
    std::unique_ptr<File> file_{};
    std::optional<TableOutput> output_{};
    std::optional<typename Policy::Writer> writer_{};
};

// Replaces the adjacent files [begin, end) by one that holds the surviving records of those files and of `Source`.
//
// 1. The source is newer than every file, so a job with a source starts at the newest file, or has no inputs.
// 2. The output takes the run number of its newest input, and with it that input's place among the files.
// 3. A job fails if the policy's cursors return records out of order, or another number of them than was written.
//    Otherwise, a faulty policy would lose the records for good.
// 4. For the same reason, the output is read back before it replaces the inputs and the WAL. A mismatch is not
//    Errc::corruption, because the store's files are intact and need no repair.
template <class Policy, class Retention, class Source>
class Rewrite {
public:
    Rewrite(RewriteContext<Policy>& context, CustomFiles<Policy> files, std::size_t begin, std::size_t end,
            Source&& source, const typename Retention::Snapshots& snapshots, RangeTombstonesPtr erased)
        : context_(context), files_(std::move(files)), begin_(begin), end_(end), source_(std::forward<Source>(source)),
          oldest_reader_(snapshots.empty() ? sequence_max : snapshots.front()), retention_(snapshots),
          erased_(std::move(erased)), merge_(open_inputs()), writer_(context) {
        merge_.seek_first();
    }

    // Makes the first step() complete the job.
    void run_at_once() noexcept { is_sliced_ = false; }

    // Makes the job look keys up in the other files, and so drop the records that newer ones shadow.
    void purge(const Unflushed* durable) noexcept {
        is_purge_ = true;
        durable_ = durable;
    }
    bool proves_room() const noexcept { return !is_purge_; }

    Result<bool> step(std::size_t bytes_budget) {
        if (output_ == nullptr) {
            KVILT_TRY_ASSIGN(done, advance(bytes_budget, [this](const Record& kept) { return writer_.add(kept); }));
            if (!done) return false;
        }
        if (writer_.listed.entries != 0) {
            auto done = read_back(bytes_budget);
            if (!done.ok() && done.error() == Errc::corruption) return misread(Errc::io, done.error().reason());
            if (!done.ok() || !*done) return done;
            edit_.added.push_back(output_->listed());
            context_.pending = output_;
        }
        for (std::size_t at = begin_; at < end_; ++at) edit_.removed.push_back(files_[at]->listed().number);
        return true;
    }

    // Instead of step(): returns the share of the input that the job would drop.
    Result<double> garbage_share() {
        std::uint64_t kept_bytes = 0;
        KVILT_TRY(advance(~std::size_t{0}, [&](const Record& kept) {
            kept_bytes += LogRecord::bytes_for(kept);
            return Result<void>();
        }));
        return static_cast<double>(input_bytes_ - kept_bytes) / static_cast<double>(input_bytes_);
    }

    Result<TableEdit> take_finished() const { return TableEdit(); }
    TableEdit edit() const { return edit_; }
    std::uint64_t bytes_written() const noexcept { return edit_.bytes_written(); }

private:
    LeanVector<CustomCursor<Policy>> open_inputs() const {
        LeanVector<CustomCursor<Policy>> cursors;
        for (std::size_t at = begin_; at < end_; ++at) cursors.emplace_back(*files_[at]);
        return cursors;
    }

    template <class Emit>
    Result<bool> advance(std::size_t bytes_budget, Emit emit) {
        for (const std::uint64_t before = input_bytes_; merge_.status() && (source_.valid() || merge_.valid());) {
            if (is_sliced_ && input_bytes_ - before >= bytes_budget) return false;
            if (source_.valid() && (!merge_.valid() || source_.record().key <= merge_.record().key)) {
                KVILT_TRY(consume(source_.record(), emit));
                source_.next();
            } else {
                KVILT_TRY(consume(merge_.record(), emit));
                ++file_records_;
                merge_.next();
            }
        }
        KVILT_TRY(merge_.status());
        KVILT_TRY(source_.status());
        std::uint64_t written = 0;
        for (std::size_t at = begin_; at < end_; ++at) written += files_[at]->listed().entries;
        if (file_records_ != written) return misread(Errc::corruption, "their number differs");
        return true;
    }

    template <class Emit>
    Result<void> consume(const Record& record, Emit& emit) {
        if (record.key < last_key_ || (record.key == last_key_ && record.sequence >= last_sequence_)) {
            KVILT_TRY(source_.status()); // corruption of the WAL can reorder keys
            return misread(Errc::corruption, "they are out of order");
        }
        last_key_ = record.key;
        last_sequence_ = record.sequence;
        input_bytes_ += LogRecord::bytes_for(record);
        if (erased_ != nullptr && erased_->hides(record.key, record.sequence, sequence_max)) return {};
        if (durable_ != nullptr && durable_->hides(record.key, record.sequence)) return {};
        for (std::size_t at = 0; is_purge_ && at < begin_; ++at) {
            KVILT_TRY_ASSIGN(is_shadowed, files_[at]->find(record.key, oldest_reader_, found_));
            if (is_shadowed) return {};
        }
        return retention_.process(record, [this](Bytes key) { return !is_in_older_file(key); }, emit);
    }

    bool is_in_older_file(Bytes key) {
        for (std::size_t at = end_; at < files_.size(); ++at)
            if (is_purge_ ? files_[at]->find(key, sequence_max, found_).value_or(true) : files_[at]->may_contain(key))
                return true;
        return false;
    }

    Result<void> open_output() {
        TableFile& listed = writer_.listed;
        listed.run = begin_ == end_ ? listed.number : files_[begin_]->listed().run;
        if (erased_ != nullptr) listed.erased_until = erased_->newest();
        if constexpr (Retention::expires) listed.deadlines = retention_.take_deadlines();
        KVILT_TRY_ASSIGN(file, writer_.finish());
        output_ = std::move(file);
        output_cursor_ = CustomCursor<Policy>(*output_);
        output_cursor_.seek_first();
        return {};
    }

    // Returns true once the whole output has been compared with the records that were added to it.
    Result<bool> read_back(std::size_t bytes_budget) {
        if (output_ == nullptr) KVILT_TRY(open_output());
        const std::uint64_t written = writer_.listed.entries;
        for (std::size_t bytes = 0; output_cursor_.valid() && output_records_ <= written; output_cursor_.next()) {
            if (is_sliced_ && bytes >= bytes_budget) return false;
            bytes += LogRecord::bytes_for(output_cursor_.record());
            output_digest_ = detail::digest_after(output_digest_, output_cursor_.record());
            ++output_records_;
        }
        KVILT_TRY(output_cursor_.status());
        if (output_records_ != written) return misread(Errc::io, "their number differs");
        if (output_digest_ != writer_.digest) return misread(Errc::io, "their contents differ");
        return true;
    }

    std::unexpected<Error> misread(Errc code, const std::string& how) const {
        return failure(code, "write SSTable",
                       std::string(Policy::name) + " does not read back the records that it wrote to " +
                           context_.directory.context().directory + " (" + how +
                           "): test it with testing::laws::check_table()");
    }

    RewriteContext<Policy>& context_;
    CustomFiles<Policy> files_; // all files of the Version, which may be freed before the job ends
    std::size_t begin_;
    std::size_t end_;
    Source source_;
    Sequence oldest_reader_;
    Retention retention_;
    RangeTombstonesPtr erased_;
    Merge<CustomCursor<Policy>> merge_;
    CustomWriter<Policy> writer_;
    bool is_sliced_ = true;
    bool is_purge_ = false;
    const Unflushed* durable_ = nullptr;
    CustomFound found_{};
    std::string last_key_{};
    Sequence last_sequence_ = sequence_max + 1;
    std::uint64_t input_bytes_ = 0;
    std::uint64_t file_records_ = 0;
    std::shared_ptr<CustomFile<Policy>> output_{}; // set once it is complete
    CustomCursor<Policy> output_cursor_{};
    std::uint64_t output_records_ = 0; // read back so far
    std::uint64_t output_digest_ = 0;
    TableEdit edit_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
