// Definitions for table_scanner.hpp.
#pragma once

#include <kvilt/detail/salvage/table_scanner.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

KVILT_DECL TableScanner::TableScanner(FileSystem& files, Table table, std::uint64_t identity,
                                      compression::Codecs decompressor)
    : files_(&files), table_(std::move(table)), identity_(identity), decompressor_(decompressor) {
    if (table_.listed) lost_from_ = table_.listed->key_first;
}

KVILT_DECL Result<void> TableScanner::next(std::vector<Record>& records, std::vector<SalvageLoss>& losses) {
    records.clear();
    bodies_.clear();
    keys_.clear();
    KVILT_TRY_ASSIGN(file, DamagedFile::open(*files_, table_.path));
    if (searched_ == 0) KVILT_TRY(read_footer(file));
    const std::uint64_t end = footer_ ? footer_->data_bytes : file.size() / 8 * 8;
    while (records.empty() && searched_ < end) {
        const std::uint64_t from = searched_ - std::min<std::uint64_t>(searched_, Trailer::bytes);
        // Keep the first read small, because a merge holds the first records of every file in memory at once.
        KVILT_TRY_ASSIGN(window,
                         file.read(from, std::min<std::uint64_t>(searched_ == 0 ? 8_KiB : 256_KiB, end - from)));
        if (from + window.size() < searched_ + 8) break; // the file has shrunk
        for (; searched_ + 8 <= from + window.size(); searched_ += 8)
            KVILT_TRY(try_block(file, Bytes(window).substr(0, searched_ + 8 - from), records, losses));
    }
    if (records.empty() && !complete())
        add_loss(losses, table_.listed ? std::optional(after(table_.listed->key_last)) : std::nullopt);
    return {};
}

KVILT_DECL Result<void> TableScanner::read_footer(const DamagedFile& file) {
    using sstable::Footer;
    KVILT_TRY_ASSIGN(tail, file.read(file.size() - std::min<std::uint64_t>(file.size(), Footer::bytes), Footer::bytes));
    const auto footer = Footer::read(tail, file.size());
    if (!footer) return {};
    if (!footer->is_supported())
        return failure(Errc::incompatible, "salvage", table_.path + " was written by a newer version of kvilt");
    footer_ = *footer;
    return {};
}

KVILT_DECL Result<void> TableScanner::try_block(const DamagedFile& file, Bytes before, std::vector<Record>& records,
                                                std::vector<SalvageLoss>& losses) {
    if (before.size() < Trailer::bytes || coding::load<std::uint32_t>(before.data() + before.size() - 12) != 0)
        return {};
    const Trailer trailer = Trailer::read(before);
    const std::uint64_t end = searched_ + 8;
    const std::size_t size = Trailer::padded(trailer.payload_bytes, trailer.body_bytes) + Trailer::bytes;
    const bool packed = trailer.compression != compression::Kind::none;
    if (size > end - taken_ || sstable::BlockView::entries_bytes(trailer.body_bytes, trailer.count) == 0 ||
        (packed ? trailer.payload_bytes >= trailer.body_bytes : trailer.payload_bytes != trailer.body_bytes))
        return {};
    KVILT_TRY_ASSIGN(body, size <= before.size() ? std::string(before.substr(before.size() - size))
                                                 : file.read(end - size, size));
    if (body.size() != size || trailer.check(body, sstable::seed(identity_, table_.number, end - size))) return {};
    if (packed) {
        KVILT_TRY_ASSIGN(unpacked, unpack(trailer, body));
        if (!unpacked) return {};
    }
    const Bytes kept = bodies_.emplace_back(std::move(body));
    const sstable::BlockView block(kept.substr(0, trailer.body_bytes), trailer.count, trailer.skip);
    if (block.check_body() != nullptr) return {};
    if (end - size != taken_) { // the lost blocks may have held a newer version of this block's first key
        const Bytes first = block.first_record(0).key;
        add_loss(losses, footer_ && footer_->single_version ? std::string(first) : after(first));
    }
    block.for_each([&](Record record) {
        if (!detail::has_inline_key(record)) record.key = keys_.emplace_back(record.key);
        records.push_back(record);
    });
    lost_from_ = after(records.back().key);
    taken_ = end;
    return {};
}

KVILT_DECL Result<bool> TableScanner::unpack(const Trailer& trailer, std::string& block) const {
    if (!decompressor_.has(trailer.compression))
        return failure(Errc::incompatible, "salvage",
                       table_.path + " is compressed with " + std::string(name_of(trailer.compression)) +
                           ": for a Database, " + detail::how_to_link(trailer.compression) +
                           "; a Store needs that compression policy, or the option table.codecs");
    const std::string stored = std::exchange(block, std::string(trailer.body_bytes, '\0'));
    return decompressor_[trailer.compression].decompress(Bytes(stored).substr(0, trailer.payload_bytes), block.data(),
                                                         block.size());
}

KVILT_DECL bool TableScanner::complete() const {
    if (footer_) return taken_ == footer_->data_bytes;
    return table_.listed && lost_from_ > table_.listed->key_last;
}

KVILT_DECL void TableScanner::add_loss(std::vector<SalvageLoss>& losses, std::optional<std::string> to) const {
    Range keys{lost_from_, std::move(to)};
    if (!keys.empty()) // an empty range means that only old versions of one key were lost
        losses.push_back(
            {.kind = SalvageLoss::Kind::blocks, .file = table_.path, .offset = taken_, .keys = std::move(keys)});
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
