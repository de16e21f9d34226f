// A table policy that is not an LSM tree: all flushed data is in one sorted file, which each flush rewrites. A lookup
// reads a single block and no space is wasted, which suits data that is read often and changed rarely.
//
//   file   = blocks | index | u64 offset of the index
//   block  = records
//   record = u8 kind | u64 sequence | key | stamp | value      each string follows its length, a u32
//   index  = for each block: u64 offset of its end | its last key
//
// docs/policies/table.md explains it.
#pragma once

#include <kvilt/table/custom.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace sorted_file {

using kvilt::Bytes;
using kvilt::Result;
using kvilt::ext::Record;
using kvilt::ext::TableInput;
using kvilt::ext::TableOutput;

inline void put_number(std::string& to, std::uint64_t number, std::size_t bytes) {
    for (std::size_t at = 0; at < bytes; ++at) to += static_cast<char>(number >> (8 * at));
}
inline void put_string(std::string& to, Bytes text) {
    put_number(to, text.size(), 4);
    to += text;
}

// Takes fields from the front of `rest`, and never reads beyond its end.
struct Decoder {
    Bytes rest;
    bool ok = true;

    Bytes take(std::uint64_t count) {
        ok = ok && count <= rest.size();
        const Bytes taken = rest.substr(0, static_cast<std::size_t>(count));
        rest.remove_prefix(taken.size());
        return taken;
    }
    std::uint64_t number(std::size_t bytes) {
        std::uint64_t value = 0;
        const Bytes digits = take(bytes);
        for (std::size_t at = digits.size(); at-- > 0;) value = value << 8 | static_cast<unsigned char>(digits[at]);
        return value;
    }
    Bytes string() { return take(number(4)); }
};

struct Options {
    std::size_t block_bytes = 4000; // larger blocks shrink the index, but each lookup reads more
};

class Writer {
public:
    Writer(TableOutput& output, const Options& options) : output_(output), block_bytes_(options.block_bytes) {}

    Result<void> add(const Record& record) {
        if (block_.size() >= block_bytes_) end_block();
        put_number(block_, static_cast<std::uint8_t>(record.cell.kind), 1);
        put_number(block_, record.sequence, 8);
        for (const Bytes text : {record.key, record.cell.stamp, record.cell.value}) put_string(block_, text);
        last_key_ = record.key;
        return {};
    }

    Result<void> finish() {
        end_block();
        put_number(index_, output_.size(), 8);
        output_.append(index_);
        return {};
    }

private:
    void end_block() {
        output_.append(block_);
        block_.clear();
        put_number(index_, output_.size(), 8);
        put_string(index_, last_key_);
    }

    TableOutput& output_;
    std::size_t block_bytes_;
    std::string block_;
    std::string last_key_;
    std::string index_;
};

// Keeps the index in memory. It never changes after open(), so threads can share it.
class Reader {
public:
    static Result<std::unique_ptr<Reader>> open(const TableInput& input, const Options&) {
        std::string bytes;
        KVILT_TRY(input.read(input.size() - 8, 8, bytes));
        const std::uint64_t index_offset = Decoder{bytes}.number(8);
        KVILT_TRY(input.read(index_offset, input.size() - 8 - index_offset, bytes));
        auto reader = std::make_unique<Reader>(input);
        Decoder index{bytes};
        while (!index.rest.empty()) {
            reader->offsets_.push_back(index.number(8));
            reader->last_keys_.emplace_back(index.string());
        }
        if (!index.ok || reader->blocks() == 0) return input.corruption("the index is malformed");
        return reader;
    }

    explicit Reader(const TableInput& input) : input_(input) {}

    std::size_t blocks() const { return last_keys_.size(); }

    // Returns the first block with a key at or after `key`, or blocks() if there is none.
    std::size_t block_of(Bytes key) const {
        return static_cast<std::size_t>(std::lower_bound(last_keys_.begin(), last_keys_.end(), key) -
                                        last_keys_.begin());
    }

    // Reads a block into `bytes`, and lists its records, which point into `bytes`.
    Result<void> read_block(std::size_t block, std::string& bytes, std::vector<Record>& records) const {
        KVILT_TRY(input_.read(offsets_[block], offsets_[block + 1] - offsets_[block], bytes));
        Decoder decoder{bytes};
        while (!decoder.rest.empty()) {
            Record& record = records.emplace_back();
            record.cell.kind = static_cast<kvilt::RecordKind>(decoder.number(1));
            record.sequence = decoder.number(8);
            for (Bytes* text : {&record.key, &record.cell.stamp, &record.cell.value}) *text = decoder.string();
        }
        if (!decoder.ok || records.empty()) return input_.corruption("a block is malformed");
        return {};
    }

    // An extension. Without it, the store would read the whole range to estimate its size.
    Result<std::uint64_t> approximate_size(const kvilt::Range& range) const {
        return offsets_[range.to ? block_of(*range.to) : blocks()] - offsets_[block_of(range.from)];
    }

private:
    const TableInput& input_;
    std::vector<std::uint64_t> offsets_{0}; // where each block starts, and where the last one ends
    std::vector<std::string> last_keys_;
};

class Cursor {
public:
    explicit Cursor(const Reader& reader) : reader_(reader) {}

    Result<void> seek(Bytes key) {
        KVILT_TRY(enter(reader_.block_of(key)));
        while (at_ < records_.size() && records_[at_].key < key) ++at_;
        return {};
    }
    Result<void> seek_last() { return enter_at_end(reader_.blocks() - 1); }
    Result<void> next() { return ++at_ < records_.size() ? Result<void>() : enter(block_ + 1); }
    Result<void> previous() { return at_-- > 0 ? Result<void>() : enter_at_end(block_ - 1); }
    const Record* record() const { return at_ < records_.size() ? &records_[at_] : nullptr; }

private:
    // Moves to the first record of a block. If there is no such block, the cursor has no record.
    Result<void> enter(std::size_t block) {
        block_ = block;
        at_ = 0;
        records_.clear();
        return block < reader_.blocks() ? reader_.read_block(block, bytes_, records_) : Result<void>();
    }
    Result<void> enter_at_end(std::size_t block) {
        KVILT_TRY(enter(block));
        at_ = records_.size() - 1;
        return {};
    }

    const Reader& reader_;
    std::size_t block_ = 0;
    std::string bytes_;
    std::vector<Record> records_;
    std::size_t at_ = 0;
};

struct SortedFile {
    using Options = sorted_file::Options;
    using Writer = sorted_file::Writer;
    using Reader = sorted_file::Reader;
    using Cursor = sorted_file::Cursor;

    static constexpr kvilt::Slot slot = kvilt::Slot::table;
    static constexpr std::string_view name = "SortedFile";
    static constexpr std::string_view format = "sorted_file/1"; // a store with another format refuses to open
    static constexpr kvilt::Capabilities provides{kvilt::Capability::sstables};
    static constexpr kvilt::ext::TableExtensions extensions{.approximate_size = true};

    static Result<void> validate(const Options& options) {
        if (options.block_bytes != 0) return {};
        return kvilt::failure(kvilt::Errc::invalid_option, "SortedFile", "block_bytes must be at least 1");
    }
};

static_assert(kvilt::ext::TablePolicy<SortedFile>);

} // namespace sorted_file
