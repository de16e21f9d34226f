// Builds the body of a block from records.
#pragma once

#include <kvilt/detail/table/block.hpp>

#include <string>
#include <vector>

namespace kvilt::table_file {

// Records must be added in ascending key order, and newest first within a key. Not thread-safe.
class BlockBuilder {
public:
    explicit BlockBuilder(std::size_t block_bytes) noexcept : block_bytes_(block_bytes) {}

    bool empty() const noexcept { return places_.empty(); }
    std::size_t count() const noexcept { return places_.size(); }
    std::size_t entries_bytes() const noexcept { return entries_.size(); }

    // Whether `record` can be added without exceeding the block size. An empty block accepts any record.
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

    // The last key added, valid until the next non-const call. The block must not be empty.
    Bytes key_last() const noexcept { return key_of(places_.back()); }

    // Completes the body and fills in `trailer` as if the block were uncompressed. The caller may append to the
    // returned string until it calls clear().
    std::string& finish(BlockTrailer& trailer);

    void clear() noexcept {
        if (entries_.capacity() > keep_bytes_max) entries_ = {};
        entries_.clear();
        places_.clear();
    }

private:
    static constexpr std::size_t keep_bytes_max = std::size_t{1} << 20; // clear() frees a larger buffer

    // The position of an entry and of its key in entries_.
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
