// Writes an export of a whole store, and turns an export back into a store.
//
// An export holds the stored bytes of every key, including the catalogue, so neither direction interprets a row. That
// is why older schemas, custom codecs and catalogue keys from newer releases need no special handling.
// docs/formats/export.md
#pragma once

#include <kvilt/detail/salvage/salvager.hpp>

#include "json.hpp"
#include <algorithm>
#include <charconv>
#include <istream>
#include <ostream>

namespace tool {

inline constexpr kvilt::Bytes export_magic = "{\"kvilt_export\":";
inline constexpr std::uint64_t export_version = 1;

// Fails unless an import can create a store with these formats.
inline kvilt::Result<void> check_export_formats(const kvilt::detail::engine::Formats& formats) {
    const auto of = [&](const char* slot) { return kvilt::detail::salvage::format_of(formats, slot); };
    const bool has_log = of("log") == "log/1";
    const bool has_tables = of("table") == "lsm/1";
    const bool known_files = has_log ? has_tables || of("table") == "none" : has_tables && of("log").empty();
    if (known_files && of("conflict") == "overwrite" && of("replication").empty()) return {};
    std::string listed;
    for (const auto& [slot, format] : formats) listed += " " + slot + "=" + format;
    return kvilt::failure(kvilt::Errc::incompatible, "export",
                          "this version of the tool cannot create a store with the formats" + listed);
}

// The last line of an export. `checksum` covers all earlier lines.
inline std::string export_trailer(std::uint64_t entries, std::uint64_t checksum) {
    return "{\"entries\":" + std::to_string(entries) + ",\"checksum\":\"" + std::to_string(checksum) + "\"}";
}

// Call begin(), then add_shard() for each shard in order, and then finish(). An unsharded store counts as one shard.
class ExportWriter {
public:
    explicit ExportWriter(std::ostream& out) : out_(out) {}

    // `stored` are the formats in the store's top-level manifest.
    kvilt::Result<void> begin(const kvilt::detail::engine::Formats& stored, bool has_siblings = false) {
        const kvilt::detail::engine::Formats formats = kvilt::detail::salvage::of_composition(stored);
        KVILT_TRY(check_export_formats(formats));
        line_ = std::string(export_magic) + std::to_string(export_version) + ",\"formats\":{";
        for (const auto& [slot, format] : formats) {
            append_json_string(line_, slot);
            line_ += ':';
            append_json_string(line_, format);
            line_ += ',';
        }
        line_.back() = '}';
        if (has_siblings) line_ += ",\"siblings\":true";
        return end_line();
    }

    // `rows` is a cursor over all keys of the shard. Calls progress(entries written so far) after each entry.
    template <class Rows, class Progress>
    kvilt::Result<void> add_shard(Rows& rows, Progress progress) {
        line_ = "{\"shard\":" + std::to_string(shards_++);
        KVILT_TRY(end_line());
        for (std::optional<std::string> previous; rows.next(); previous = rows.key()) {
            const bool is_sibling = previous == rows.key();
            append_json_string(line_ = is_sibling ? "{\"sibling\":" : "{\"key\":", rows.key());
            append_json_string(line_ += ",\"value\":", rows.value());
            if (const kvilt::Deadline deadline = kvilt::ext::DeadlineStamp::read(rows.cell());
                deadline != kvilt::no_deadline)
                line_ += ",\"expires_at\":" + std::to_string(deadline);
            KVILT_TRY(end_line());
            progress(++entries_);
        }
        return rows.status();
    }

    kvilt::Result<void> finish() {
        out_ << export_trailer(entries_, checksum_) << '\n' << std::flush;
        return status();
    }

private:
    kvilt::Result<void> end_line() {
        line_ += '}';
        checksum_ = kvilt::ext::checksum64(line_, checksum_);
        out_ << line_ << '\n';
        return status();
    }

    kvilt::Result<void> status() const {
        if (out_) return {};
        return kvilt::failure(kvilt::Errc::io, "export", "cannot write the export");
    }

    std::ostream& out_;
    std::string line_{};
    std::uint64_t shards_ = 0;
    std::uint64_t entries_ = 0;
    std::uint64_t checksum_ = 0;
};

// Creates a store from an export.
//
// Invariants:
//   1. The directory is marked as unfinished before it gets any data, so a killed import never opens as a store.
//   2. The top-level manifest removes that mark. It is written last, after the checksum has been verified and all other
//      files are durable.
//   3. An import that fails removes what it has written, and the mark last of all.
class ExportReader {
public:
    ExportReader(std::istream& in, const kvilt::Environment& environment, const std::string& directory)
        : in_(in), environment_(environment), files_(*environment.files), directory_(files_.absolute(directory)) {}

    // Returns the number of entries. Calls progress(entries read so far) after each line. May be called only once.
    template <class Progress>
    kvilt::Result<std::uint64_t> run(Progress progress) {
        KVILT_TRY_ASSIGN(existed, files_.exists(directory_));
        if (existed) KVILT_TRY(check_empty());
        KVILT_TRY(read_header());
        KVILT_TRY(kvilt::detail::engine::prepare_checkpoint(environment_, directory_, {}));
        kvilt::Result<bool> more = true;
        for (; more.ok() && *more; progress(entries_)) more = take_line();
        const kvilt::Result<void> done = more.ok() ? finish() : std::unexpected(more.error());
        if (done) return entries_;
        static_cast<void>(remove_files(existed));
        return std::unexpected(done.error());
    }

private:
    using Errc = kvilt::Errc;
    using ShardWriter = kvilt::detail::salvage::ShardWriter;

    static std::unexpected<kvilt::Error> refuse(Errc code, std::string why) {
        return kvilt::failure(code, "import", std::move(why));
    }
    std::unexpected<kvilt::Error> damaged(const std::string& why) const {
        return refuse(Errc::corruption, "the export is damaged at line " + std::to_string(lines_) + ": " + why +
                                            "; nothing was imported");
    }

    static std::optional<std::uint64_t> number_in(const Json& json) {
        std::uint64_t number = 0;
        const char* const end = json.text.data() + json.text.size();
        const auto parsed = std::from_chars(json.text.data(), end, number);
        if (json.kind != Json::Kind::number || parsed.ec != std::errc() || parsed.ptr != end) return std::nullopt;
        return number;
    }

    kvilt::Result<void> check_empty() const {
        KVILT_TRY_ASSIGN(names, files_.list(directory_));
        if (names.empty()) return {};
        return refuse(Errc::exists,
                      directory_ + " is not empty: choose a new directory, or name a collection to import rows into");
    }

    kvilt::Result<void> read_line() {
        if (lines_++ != 0) checksum_ = kvilt::ext::checksum64(line_, checksum_);
        if (std::getline(in_, line_) && !in_.eof()) return {};
        if (in_.bad()) return refuse(Errc::io, "cannot read the export; nothing was imported");
        return refuse(Errc::corruption,
                      "the export is truncated at line " + std::to_string(lines_) + "; nothing was imported");
    }

    kvilt::Result<void> read_header() {
        const kvilt::Result<void> read = read_line();
        if (!export_magic.starts_with(kvilt::Bytes(line_).substr(0, export_magic.size())))
            return refuse(Errc::invalid_argument, "the input is not from kvilt export: to import the output of kvilt "
                                                  "scan, name a collection of an existing store");
        KVILT_TRY(read);
        const auto header = Json::parse(line_);
        if (!header) return damaged("invalid JSON");
        if (number_in(header->items[0]) != export_version)
            return refuse(Errc::incompatible, "the export has format version " + header->items[0].text +
                                                  ", but this tool reads only version " +
                                                  std::to_string(export_version));
        if (header->names.back() == "siblings")
            return refuse(Errc::siblings, "some keys have concurrent values, but a store can hold only one: merge them "
                                          "in the ring's program and export it again; nothing was imported");
        if (header->items.size() != 2) return damaged("the header has no formats");
        const Json& formats = header->items[1];
        for (std::size_t n = 0; n < formats.names.size(); ++n)
            formats_.emplace_back(formats.names[n], formats.items[n].text);
        formats_ = kvilt::detail::salvage::of_composition(std::move(formats_));
        sharded_ = kvilt::detail::salvage::format_of(formats_, "partition") != "single";
        return check_export_formats(formats_);
    }

    // Returns false after the last line.
    kvilt::Result<bool> take_line() {
        KVILT_TRY(read_line());
        const auto json = Json::parse(line_);
        if (!json || json->names.empty()) return damaged("not a JSON object");
        if (json->names[0] == "entries") {
            if (line_ != export_trailer(entries_, checksum_) || shards_ == 0)
                return damaged("the checksum does not match, so lines have been changed, lost or added");
            if (in_.peek() != std::istream::traits_type::eof()) return damaged("more data follows the last line");
            return false;
        }
        KVILT_TRY(json->names[0] == "shard" ? begin_shard(*json) : add_entry(*json));
        return true;
    }

    kvilt::Result<void> begin_shard(const Json& json) {
        if (number_in(json.items[0]) != shards_ || (shards_ != 0 && !sharded_)) return damaged("unexpected shard");
        if (later_shard_) KVILT_TRY(later_shard_->finish(formats_, 0, true));
        const std::string directory =
            sharded_ ? kvilt::detail::shards::shard_directory(directory_, shards_) : directory_;
        if (sharded_)
            KVILT_TRY(kvilt::detail::engine::prepare_checkpoint(environment_, directory, {files_, directory_}));
        const bool tables = kvilt::detail::salvage::format_of(formats_, "table") != "none";
        (shards_++ == 0 ? first_shard_ : later_shard_).emplace(environment_, directory, tables);
        sequence_ = 0;
        return {};
    }

    kvilt::Result<void> add_entry(const Json& json) {
        const std::vector<std::string>& names = json.names;
        const bool expires = names.size() == 3 && names[2] == "expires_at";
        if (shards_ == 0 || (names.size() != 2 && !expires) || names[0] != "key" || names[1] != "value" ||
            json.items[0].kind != Json::Kind::string || json.items[1].kind != Json::Kind::string)
            return damaged("not an entry");
        const std::string& key = json.items[0].text;
        const std::string& value = json.items[1].text;
        const kvilt::Deadline deadline = expires ? number_in(json.items[2]).value_or(0) : kvilt::no_deadline;
        if (deadline == 0) return damaged("invalid expiry time");
        if (!kvilt::detail::check_sizes(key.size(), value.size())) return damaged("the key or value is too large");
        if (sequence_ != 0 && key <= last_key_) return damaged("the keys are out of order");
        last_key_ = key;
        has_deadlines_ |= expires;
        ++entries_;
        const kvilt::ext::DeadlineStamp stamp(deadline);
        return (later_shard_ ? later_shard_ : first_shard_)
            ->add({key, ++sequence_, {.stamp = stamp.bytes(), .value = value}});
    }

    kvilt::Result<void> finish() {
        if (later_shard_) KVILT_TRY(later_shard_->finish(formats_, 0, true));
        kvilt::detail::engine::Formats first_formats = formats_;
        if (has_deadlines_) {
            const kvilt::detail::engine::ExpiryClock<kvilt::threads::One> clock(*environment_.clock);
            KVILT_TRY(clock.copy_to(files_, first_shard_->directory()));
            first_formats.emplace_back(kvilt::detail::engine::expiry_format, "1");
        }
        KVILT_TRY(first_shard_->finish(std::move(first_formats), 0, true));
        if (sharded_)
            KVILT_TRY(kvilt::detail::engine::Manifest::create(environment_, directory_, {.formats = formats_}));
        return {};
    }

    kvilt::Result<void> remove_files(bool keeps_directory) {
        first_shard_.reset();
        later_shard_.reset();
        KVILT_TRY(kvilt::detail::engine::remove_copy(files_, directory_));
        return keeps_directory ? kvilt::Result<void>() : files_.remove(directory_);
    }

    std::istream& in_;
    kvilt::Environment environment_;
    kvilt::FileSystem& files_;
    std::string directory_;
    std::string line_{};
    std::uint64_t lines_ = 0;
    std::uint64_t checksum_ = 0; // of the lines before line_
    std::uint64_t entries_ = 0;
    kvilt::detail::engine::Formats formats_{};
    bool sharded_ = false;
    bool has_deadlines_ = false;
    std::size_t shards_ = 0;
    // The first shard is finished last, because its manifest records whether any shard has TTLs.
    std::optional<ShardWriter> first_shard_{};
    std::optional<ShardWriter> later_shard_{};
    kvilt::Sequence sequence_ = 0; // of the current shard's last entry
    std::string last_key_{};
};

} // namespace tool
