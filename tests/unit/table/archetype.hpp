// A table policy with exactly the members that the concept requires, from which one member at a time can be removed.
#pragma once

#include <kvilt/table/custom.hpp>

#include <algorithm>
#include <cstring>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace table_archetype {

using namespace kvilt;
using namespace kvilt::ext;

enum class Without { nothing, add, finish, open, seek, seek_last, next, previous, record };

// Lets tests plant bugs without compiling another store. The hooks may also throw.
inline std::function<void(Record&)> before_write;
inline std::function<void()> after_move;

// The file is a list of records, which the reader loads whole.
struct Contents {
    struct Head {
        std::uint64_t kind, sequence, key, stamp, value;
    };

    static void write(TableOutput& to, Record record) {
        if (before_write) before_write(record);
        const auto& [kind, stamp, value] = record.cell;
        const Head head{std::uint64_t(kind), record.sequence, record.key.size(), stamp.size(), value.size()};
        for (const Bytes part : {Bytes(reinterpret_cast<const char*>(&head), sizeof head), record.key, stamp, value})
            to.append(part);
    }

    Result<void> load(const TableInput& from) {
        KVILT_TRY(from.read(0, from.size(), bytes));
        for (Bytes rest = bytes; !rest.empty();) {
            Head head;
            std::memcpy(&head, rest.data(), sizeof head);
            rest.remove_prefix(sizeof head);
            const Cell cell{RecordKind(head.kind), rest.substr(head.key, head.stamp),
                            rest.substr(head.key + head.stamp, head.value)};
            records.push_back({rest.substr(0, head.key), head.sequence, cell});
            rest.remove_prefix(head.key + head.stamp + head.value);
        }
        return {};
    }

    std::size_t first_at(Bytes key) const {
        return std::size_t(std::ranges::lower_bound(records, key, {}, &Record::key) - records.begin());
    }

    std::string bytes;
    std::vector<Record> records;
};

struct Pinned { // neither copyable nor movable
    Pinned() = default;
    Pinned(const Pinned&) = delete;
};

// clang-format off
template <Without lacks = Without::nothing>
struct Archetype {
    using Options = NoOptions;
    static constexpr Slot slot = Slot::table;
    static constexpr std::string_view name = "Archetype";
    static constexpr std::string_view format = "archetype/1";
    static constexpr Capabilities provides{Capability::sstables};
    static Result<void> validate(const Options&) { return {}; }

    class Writer : Pinned {
    public:
        explicit Writer(TableOutput& output, const Options&) : output_(output) {}
        Result<void> add(const Record& record) requires(lacks != Without::add) {
            Contents::write(output_, record);
            return {};
        }
        Result<void> finish() requires(lacks != Without::finish) { return {}; }

    private:
        TableOutput& output_;
    };

    class Cursor;
    class Reader : Pinned {
    public:
        static Result<std::unique_ptr<Reader>> open(const TableInput& input, const Options&)
            requires(lacks != Without::open) {
            std::unique_ptr<Reader> reader(new Reader());
            KVILT_TRY(reader->contents_.load(input));
            return reader;
        }

    protected:
        friend Cursor;
        Reader() = default;
        Contents contents_;
    };

    class Cursor : Pinned {
    public:
        explicit Cursor(const Reader& reader) : contents_(reader.contents_) {}
        Result<void> seek(Bytes key) requires(lacks != Without::seek) { return move_to(contents_.first_at(key)); }
        Result<void> seek_last() requires(lacks != Without::seek_last) { return move_to(contents_.records.size() - 1); }
        Result<void> next() requires(lacks != Without::next) { return move_to(at_ + 1); }
        Result<void> previous() requires(lacks != Without::previous) { return move_to(at_ - 1); }
        const Record* record() const requires(lacks != Without::record) {
            return at_ < contents_.records.size() ? &contents_.records[at_] : nullptr;
        }

    private:
        Result<void> move_to(std::size_t at) {
            at_ = at;
            if (after_move) after_move();
            return {};
        }

        const Contents& contents_;
        std::size_t at_ = 0;
    };
};
// clang-format on

// The archetype with every extension.
struct Extended : Archetype<> {
    static constexpr TableExtensions extensions{.find = true, .approximate_size = true, .files_to_merge = true};

    // Merges the newest three files if their sizes are similar, and all files if there are six.
    static std::size_t files_to_merge(std::span<const TableFile> files, const Options&) {
        if (files.size() >= 6) return files.size();
        return files.size() >= 3 && files[2].bytes <= 4 * files[0].bytes ? 3 : 0;
    }

    struct Reader : Archetype<>::Reader {
        static Result<std::unique_ptr<Reader>> open(const TableInput& input, const Options&) {
            auto reader = std::make_unique<Reader>();
            KVILT_TRY(reader->contents_.load(input));
            return reader;
        }
        Result<std::optional<Record>> find(Bytes key, Sequence at, std::string&) const {
            const std::vector<Record>& all = contents_.records;
            for (std::size_t n = contents_.first_at(key); n < all.size() && all[n].key == key; ++n)
                if (all[n].sequence <= at) return std::optional(all[n]);
            return std::optional<Record>();
        }
        Result<std::uint64_t> approximate_size(const Range& range) const {
            const std::size_t count = contents_.records.size();
            const std::size_t end = range.to ? contents_.first_at(*range.to) : count;
            return (end - contents_.first_at(range.from)) * contents_.bytes.size() / count;
        }
    };
};

} // namespace table_archetype
