// Creates and opens the SSTables of an LSM tree.
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/table/builder.hpp>
#include <kvilt/detail/table/reader.hpp>
#include <kvilt/detail/table/retention.hpp>
#include <kvilt/detail/table/table_files.hpp>
#include <kvilt/detail/table/version.hpp>
#include <kvilt/table/concept.hpp>

#include <memory>
#include <string>

namespace kvilt::inline KVILT_ABI::table::detail {

// Any thread may call create() and open().
template <class Filter, class Compression, class Reads, ThreadsTag Threads, class Retention_ = detail::Retention>
class TableDirectory : public TableFiles<Threads> {
public:
    using Retention = Retention_;
    using Builder = sstable::TableBuilder<Filter, Compression>;
    using Reader = sstable::TableReader<Filter, Compression, Reads, Threads>;
    using Cache = typename Reader::Cache;

    detail::LeanVector<OpenFile<Reader>> pending{}; // finished files that are not in a Version yet

    TableDirectory(TableContext context, sstable::TableFileOptions options, std::shared_ptr<Cache> cache)
        : TableFiles<Threads>(std::move(context)), options_(options), cache_(std::move(cache)) {
        options_.suffix = sstable::new_table_suffix;
    }

    Result<void> check_leftovers(Sequence newest) const {
        return TableFiles<Threads>::check_leftovers(
            newest, [this](std::uint64_t number) { return highest_sequence_in(number); });
    }

    // Whether the file predates a change of the store's compression option.
    bool has_other_compression([[maybe_unused]] const Reader& file) const noexcept {
        if constexpr (std::same_as<Compression, compression::Selectable>)
            return file.compressed_with() != options_.compression;
        return false;
    }

    // For compression::Selectable. Must precede the first create().
    void compress_with(compression::Kind kind) noexcept { options_.compression = kind; }

    Result<Builder> create() {
        return this->create_with(
            [this](std::uint64_t number) { return Builder::create(this->context(), number, options_); });
    }

    Result<std::shared_ptr<Reader>> open(const TableFile& file) const {
        auto reader = Reader::open(this->context(), file, cache_);
        if (!reader && reader.error() == Errc::not_found) return this->missing(file.number);
        return reader;
    }

    const std::shared_ptr<Cache>& cache() const noexcept { return cache_; }

private:
    // The highest sequence number in the SSTable, or 0 if the file is incomplete or was never in a manifest.
    Result<Sequence> highest_sequence_in(std::uint64_t number) const {
        auto file = this->files().open(this->path(number), OpenMode::read);
        if (!file && file.error() == Errc::not_found) return 0;
        if (!file) return std::unexpected(std::move(file).error());
        KVILT_TRY_ASSIGN(bytes, (*file)->size());
        if (bytes < sstable::Footer::bytes) return 0;
        const auto part = [&](std::uint64_t offset, std::uint64_t length) -> Result<std::string> {
            std::string text(static_cast<std::size_t>(length), '\0');
            KVILT_TRY_ASSIGN(count, (*file)->read_at(offset, text.data(), text.size()));
            text.resize(count);
            return text;
        };
        KVILT_TRY_ASSIGN(end, part(bytes - sstable::Footer::bytes, sstable::Footer::bytes));
        const auto footer = sstable::Footer::read(end, bytes);
        if (!footer || footer->identity != this->context().identity || footer->number != number) return 0;
        KVILT_TRY_ASSIGN(text, part(footer->properties_offset(), footer->properties_bytes));
        if (checksum64(text, footer->seed(footer->properties_offset())) != footer->properties_checksum) return 0;
        const auto properties = sstable::Properties::decode(text);
        return properties ? properties->sequence_highest : 0;
    }

    sstable::TableFileOptions options_;
    std::shared_ptr<Cache> cache_;
};

} // namespace kvilt::inline KVILT_ABI::table::detail
