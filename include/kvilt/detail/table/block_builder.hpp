// Builds the body of a block from records.
#pragma once

#include <kvilt/detail/table/block.hpp>

#include <string>
#include <vector>

namespace kvilt::table_file {

// The caller must add records by ascending key and descending sequence. For one thread at a time.
class BlockBuilder {
public:
    explicit BlockBuilder(std::size_t block_bytes) noexcept : block_bytes_(block_bytes) {}

    bool empty() const noexcept { return places_.empty(); }
    std::size_t count() const noexcept { return places_.size(); }
    std::size_t entries_bytes() const noexcept { return entries_.size(); }

    // Whether the block would keep within its size with `record` in it. An empty block accepts any record.
    bool fits(const Record& record) const noexcept {
        return empty() || (count() < entries_max && entries_.size() + entry::bytes(record) +
                                                            BlockView::tail_bytes(count() + 1) + BlockTrailer::bytes <=
                                                        block_bytes_);
    }

    // Returns the offset of the entry in the body.
    std::size_t add(const Record& record) {
        Place place{.at = entries_.size(), .key_bytes = record.key.size()};
        const std::size_t size = entry::bytes(record);
        entries_.resize_and_overwrite(place.at + size, [&](char* entries, std::size_t) noexcept {
            place.key_at = static_cast<std::size_t>(entry::write(entries + place.at, record, size) - entries);
            return place.at + size; // not the second argument: libstdc++ 12 passes the capacity
        });
        places_.push_back(place);
        return place.at;
    }

    // The key of the last record, valid until the next call that is not const. The block must not be empty.
    Bytes key_last() const noexcept { return key_of(places_.back()); }

    // Completes the body and fills the trailer as for an uncompressed block. The caller may append to the string until
    // clear().
    std::string& finish(BlockTrailer& trailer);

    void clear() noexcept {
        if (entries_.capacity() > keep_bytes_max) entries_ = {};
        entries_.clear();
        places_.clear();
    }

private:
    static constexpr std::size_t keep_bytes_max = std::size_t{1} << 20; // clear() frees a larger buffer

    // Where an entry and its key begin.
    struct Place {
        std::size_t at = 0;
        std::size_t key_at = 0;
        std::size_t key_bytes = 0;
    };
    Bytes key_of(const Place& place) const noexcept { return {entries_.data() + place.key_at, place.key_bytes}; }

    std::size_t block_bytes_;
    std::string entries_;
    std::vector<Place> places_;
};

inline std::string& BlockBuilder::finish(BlockTrailer& trailer) {
    const std::size_t end = entries_.size();
    trailer.count = count();
    trailer.skip = std::min(skip_max, common_prefix(key_of(places_.front()), key_last()));
    entries_.resize(end + BlockView::tail_bytes(count()));
    char* to = entries_.data() + end;
    for (const Place& place : places_) {
        coding::store(to, coding::head(key_of(place).substr(trailer.skip)));
        to += 8;
    }
    for (const Place& place : places_) {
        coding::store(to, static_cast<std::uint16_t>(place.at / entry_unit));
        to += 2;
    }
    trailer.body_bytes = trailer.payload_bytes = entries_.size();
    return entries_;
}

} // namespace kvilt::table_file
