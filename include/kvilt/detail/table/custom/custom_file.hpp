// An open file of a custom table policy, and a cursor over it.
#pragma once

#include <kvilt/detail/core/call_policy.hpp>
#include <kvilt/detail/table/compaction/erased_files.hpp>
#include <kvilt/detail/table/compaction/gain.hpp>
#include <kvilt/detail/table/table_files.hpp>
#include <kvilt/table/file_access.hpp>

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::table::detail {

using CustomDirectory = TableFiles<threads::One>; // only maintenance allocates numbers

// The result of a lookup. The record may point into the buffer.
struct CustomFound {
    Record record{};
    std::string buffer{};
};

// Each file is a sorted run of its own. The const functions are thread-safe.
template <class Policy>
class CustomFile {
public:
    static constexpr TableExtensions extensions = table_extensions_of<Policy>;

    static Result<std::shared_ptr<CustomFile>> open(const CustomDirectory& directory, const TableFile& listed,
                                                    const typename Policy::Options& options) {
        auto file = directory.open_to_copy(listed.number);
        if (!file)
            return file.error() == Errc::not_found ? directory.missing(listed.number) : std::unexpected(file.error());
        const std::string path = directory.path(listed.number);
        KVILT_TRY_ASSIGN(pages, sstable::PagedFile::open(**file, path));
        if (!pages || pages->bytes != listed.bytes || pages->header.identity != directory.context().identity ||
            pages->header.number != static_cast<std::uint32_t>(listed.number))
            return sstable::PagedFile::corruption(path, "the header or the size does not match the manifest");
        (*file)->keep_open();
        auto opened = std::make_shared<CustomFile>(directory.context(), listed, std::move(*file), std::move(*pages));
        const auto open_reader = [&] { return Policy::Reader::open(std::as_const(opened->input_), options); };
        KVILT_TRY_ASSIGN(reader, detail::call_policy("open SSTable", open_reader));
        opened->reader_ = std::move(reader);
        return opened;
    }

    CustomFile(TableContext context, TableFile listed, std::unique_ptr<File> file, sstable::PagedFile pages)
        : context_(std::move(context)), listed_(std::move(listed)), file_(std::move(file)), pages_(std::move(pages)) {}
    CustomFile(const CustomFile&) = delete;
    CustomFile& operator=(const CustomFile&) = delete;
    ~CustomFile() {
        reader_.reset();
        file_.reset();
        if (is_obsolete_.load()) sstable::remove_table(context_, listed_.number);
    }

    const TableFile& listed() const noexcept { return listed_; }
    const typename Policy::Reader& reader() const noexcept { return *reader_; }
    const sstable::PagedFile& pages() const noexcept { return pages_; }

    // An obsolete file is deleted with its last reference.
    void set_obsolete(bool is_obsolete) noexcept { is_obsolete_.store(is_obsolete); }

    bool may_contain(Bytes key) const noexcept { return listed_.key_first <= key && key <= listed_.key_last; }

    Result<bool> find(Bytes key, Sequence at, CustomFound& found) const {
        if (listed_.sequence_lowest > at || !may_contain(key)) return false;
        return detail::call_policy("read SSTable", [&] { return look_up(key, at, found); });
    }

    Result<std::uint64_t> approximate_size(const Range& range) const {
        if (listed_.key_last < range.from || !range.before_end(listed_.key_first)) return 0;
        if (range.from <= listed_.key_first && range.before_end(listed_.key_last)) return listed_.bytes;
        return detail::call_policy("read SSTable", [&] { return measure(range); });
    }

    // An unreadable range counts as empty. The read or merge that needs it reports the error.
    std::uint64_t covered_bytes(const RangeTombstone& one) const {
        if (!detail::may_cover(one, listed_)) return 0;
        return approximate_size({one.from, one.to.empty() ? std::nullopt : std::optional(one.to)}).value_or(0);
    }

    // Whether the tombstones make a rewrite worth its cost; see gain.hpp.
    bool is_erased_enough(const RangeTombstones& erased) {
        if (measured_until_ != erased.newest()) {
            gain_bytes_ = 0;
            for (const auto& [from, to, sequence] : fragments_covering(erased, listed_)) {
                const Range range{std::string(from), to.empty() ? std::nullopt : std::optional<std::string>(to)};
                gain_bytes_ += approximate_size(range).value_or(0) + range_tombstone_gain(1, erased.elements().size());
            }
            measured_until_ = erased.newest();
        }
        return static_cast<double>(gain_bytes_) >= garbage_share_min * static_cast<double>(listed_.bytes);
    }

private:
    Result<bool> look_up(Bytes key, Sequence at, CustomFound& found) const {
        if constexpr (extensions.find) {
            KVILT_TRY_ASSIGN(record, reader().find(key, at, found.buffer));
            if (record) found.record = *record;
            return record.has_value();
        } else {
            typename Policy::Cursor cursor(reader());
            KVILT_TRY(cursor.seek(key));
            const Record* record = nullptr;
            while ((record = std::as_const(cursor).record()) != nullptr && record->key == key && record->sequence > at)
                KVILT_TRY(cursor.next());
            if (record == nullptr || record->key != key) return false;
            const Bytes copy = found.buffer.assign(record->cell.stamp).append(record->cell.value);
            const std::size_t stamp_bytes = record->cell.stamp.size();
            found.record = {
                key, record->sequence, {record->cell.kind, copy.substr(0, stamp_bytes), copy.substr(stamp_bytes)}};
            return true;
        }
    }

    Result<std::uint64_t> measure(const Range& range) const {
        if constexpr (extensions.approximate_size) {
            KVILT_TRY_ASSIGN(bytes, reader().approximate_size(range));
            return std::min(bytes, listed_.bytes);
        } else {
            typename Policy::Cursor cursor(reader());
            KVILT_TRY(cursor.seek(Bytes(range.from)));
            std::uint64_t records = 0;
            for (const auto& at = cursor; at.record() != nullptr && range.before_end(at.record()->key); ++records)
                KVILT_TRY(cursor.next());
            const double share = static_cast<double>(records) / static_cast<double>(listed_.entries);
            return static_cast<std::uint64_t>(share * static_cast<double>(listed_.bytes));
        }
    }

    TableContext context_;
    TableFile listed_;
    std::unique_ptr<File> file_;
    sstable::PagedFile pages_;
    TableInput input_{pages_};
    std::unique_ptr<typename Policy::Reader> reader_{};
    std::atomic<bool> is_obsolete_{false};
    Sequence measured_until_ = 0;
    std::uint64_t gain_bytes_ = 0; // from the range tombstones up to measured_until_
};

template <class Policy>
using CustomFiles = std::vector<std::shared_ptr<CustomFile<Policy>>>; // newest first

// Turns the policy's cursor into a source for Merge, whose keys survive one step. It may be moved only before its first
// seek.
template <class Policy>
class CustomCursor {
public:
    CustomCursor() = default; // never used
    explicit CustomCursor(const CustomFile<Policy>& file) : reader_(&file.reader()) {}
    template <class Tables, class Version>
    CustomCursor(const Tables&, const Version& version, std::size_t run) : CustomCursor(*version.open_files()[run]) {}

    void seek(Bytes key) {
        move([&] { return cursor_->seek(key); });
    }
    void seek_index(Bytes) noexcept {}
    void seek_block(Bytes) noexcept {}
    void seek_entry(Bytes key) { seek(key); }
    void seek_first() { seek(""); }
    void next() {
        move([&] { return cursor_->next(); });
    }

    void seek_before(Bytes key) {
        move([&]() -> Result<void> {
            KVILT_TRY(cursor_->seek(key));
            return current() != nullptr ? cursor_->previous() : cursor_->seek_last();
        });
    }
    void seek_last() {
        move([&] { return cursor_->seek_last(); });
    }
    void previous() {
        move([&] { return cursor_->previous(); });
    }

    const Record* peek_next(bool) const noexcept { return nullptr; }
    bool valid() const noexcept { return valid_; }
    const Record& record() const noexcept { return record_; }
    Result<void> status() const { return status_; }

private:
    const Record* current() const { return std::as_const(*cursor_).record(); }

    // An exception fails the cursor. If the caller could repeat the step instead, it might skip records.
    template <class Step>
    void move(Step step) {
        valid_ = false;
        status_ = detail::call_policy("read SSTable", [&]() -> Result<void> {
            if (cursor_ == nullptr) cursor_ = std::make_unique<typename Policy::Cursor>(*reader_);
            KVILT_TRY(step());
            if (const Record* const record = current()) load(*record);
            return {};
        });
    }

    void load(const Record& record) {
        record_ = record;
        turn_ = 1 - turn_;
        record_.key = keys_[turn_].assign(record_.key);
        // Scan::verify_current() computes the address before the stamp, which must therefore not be null.
        if (record_.cell.stamp.empty()) record_.cell.stamp = Bytes(" ").substr(1);
        valid_ = true;
    }

    const typename Policy::Reader* reader_ = nullptr;
    std::unique_ptr<typename Policy::Cursor> cursor_{}; // created by the first seek
    std::string keys_[2]{};
    std::size_t turn_ = 0;
    Record record_{};
    bool valid_ = false;
    Result<void> status_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
