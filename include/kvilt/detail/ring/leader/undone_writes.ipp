// Definitions for undone_writes.hpp.
#pragma once

#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/leader/undone_writes.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A file with one line of JSON for each change: see docs/formats/stamps.md. It gets its name only when it is complete
// and durable. Not thread-safe.
class UndoneFile {
public:
    // The name depends only on the writes.
    UndoneFile(const engine::StoreDirectory& disk, const GroupTail& tail, Bytes suffix)
        : files_(*disk.environment.files), after_(tail.after), is_guess_(tail.is_guess), directory_(disk.directory),
          path_(join_path(directory_, undone_prefix + std::to_string(tail.group) + "-" +
                                          std::to_string(tail.last.term) + "-" + std::to_string(tail.last.sequence) +
                                          std::string(suffix))) {}

    bool exists() const { return files_.exists(path_).value_or(false); }
    bool is_too_large() const noexcept { return is_guess_ && bytes_ > guess_bytes_max; }

    // These take stored keys.
    void put(Bytes key, Bytes value, Deadline deadline) {
        field("{\"key\":", StoredKey::key_of_data(key));
        field(",\"value\":", value);
        end_line(deadline == no_deadline ? "" : ",\"expires_at\":" + std::to_string(deadline));
    }
    void cell(Bytes key, const Cell& stored) {
        if (!LeaderStamp::well_formed(stored)) return unreadable(key);
        if (LeaderStamp::position(stored).sequence <= after_) return;
        LeaderStamp::erased(stored) ? erase(key) : put(key, stored.value, LeaderStamp::deadline(stored));
    }
    void erase(Bytes key) { field("{\"erase\":", StoredKey::key_of_data(key)), end_line(); }
    void erase_range(Bytes from, Bytes to) {
        field("{\"erase_from\":", StoredKey::key_of_data(from));
        if (const Bytes end = StoredKey::key_of_data(to); !end.empty()) field(",\"to\":", end); // or the shard's end
        end_line();
    }
    void unreadable(Bytes key) { field("{\"unreadable\":", StoredKey::key_of_data(key)), end_line(); }
    void note_missing(Bytes what) { field("{\"missing\":", what), end_line(); }

    // Returns the first error, after which there is no file.
    Result<void> finish(Result<void> listed) {
        if (written_) written_ = std::move(listed);
        flush();
        if (written_) written_ = publish();
        file_.reset();
        if (!written_) ext::remove_if_possible(files_, path_ + ".new");
        return written_;
    }

private:
    // Python's surrogateescape reads this back as the same bytes, as it does with an export.
    void field(Bytes name, Bytes bytes) {
        (lines_ += name) += '"';
        for (const char one : bytes) {
            const auto byte = static_cast<unsigned char>(one);
            if (byte >= ' ' && byte <= '~' && one != '"' && one != '\\') {
                lines_ += one;
                continue;
            }
            lines_ += byte < 0x80 ? "\\u00" : "\\udc";
            (lines_ += "0123456789abcdef"[byte >> 4]) += "0123456789abcdef"[byte & 15];
            if (lines_.size() >= buffer_bytes) flush();
        }
        lines_ += '"';
    }
    void end_line(Bytes rest = {}) {
        (lines_ += rest) += "}\n";
        if (lines_.size() >= buffer_bytes) flush();
    }

    void flush() {
        if (written_) written_ = append();
        lines_.clear();
    }
    Result<void> append() {
        if (!file_) {
            KVILT_TRY_ASSIGN(created, recreate(files_, path_ + ".new"));
            file_ = std::move(created);
        }
        const std::uint64_t offset = std::exchange(bytes_, bytes_ + lines_.size());
        if (is_too_large()) return failure(Errc::full, "save writes", path_ + " would be too large");
        return file_->write_at(offset, lines_);
    }
    Result<void> publish() {
        KVILT_TRY(file_->sync());
        KVILT_TRY(file_->close());
        KVILT_TRY(files_.rename(path_ + ".new", path_));
        return files_.sync_directory(directory_);
    }

    static constexpr std::size_t buffer_bytes = 256_KiB, guess_bytes_max = 4_MiB;

    FileSystem& files_;
    std::uint64_t after_;
    bool is_guess_;
    std::string directory_, path_, lines_{};
    std::unique_ptr<File> file_{};
    std::uint64_t bytes_ = 0;
    Result<void> written_{};
};

inline Range key_log_of(const GroupTail& tail) {
    const auto entry_after = [&](std::uint64_t sequence) {
        return std::string(Bytes(StoredKey::key_log(tail.group, log_entry_after(sequence))));
    };
    return {entry_after(tail.after), entry_after(tail.last.sequence)};
}

// `floor` is the group's log_record().
inline bool is_logged(const GroupTail& tail, Bytes floor) {
    coding::Reader reader(floor);
    return reader.fixed<std::uint64_t>() <= tail.after && reader.done();
}

// Erased ranges come first, so applying the changes in order has the effect of the writes.
inline Result<void> list_undone_writes(NodeEngine& engine, const GroupTail& tail, const RangeSet& own,
                                       UndoneFile& file) {
    KeySet named;
    const Result<void> logged =
        engine.scan(key_log_of(tail), [&](const Record& entry) { return named.add_list(entry.cell.value); });
    if (!logged && logged.error() != Errc::corruption) return logged;
    for (const auto& [from, to] : named.ranges.within(own)) file.erase_range(from, to);
    for (const std::string& key : named.keys) {
        if (!own.contains(key)) continue;
        const Result<bool> exists = engine.view_cell(key, [&](const Cell& cell) { file.cell(key, cell); });
        if (!exists.ok() && exists.error() != Errc::corruption) return std::unexpected(exists.error());
        if (!exists.ok()) file.unreadable(key); // a catch-up can still replace the value
        if (!exists.value_or(true)) file.erase(key);
    }
    KVILT_TRY_ASSIGN(floor, NodeMetadata(engine).read_text(log_record(tail.group)));
    if (logged && is_logged(tail, floor)) return {};
    // Unless it is damaged, the key log is truncated only once these writes rival the data in size.
    file.note_missing("erases");
    for (const auto& [from, to] : own) {
        const Result<void> read = engine.scan({from, to}, [&](const Record& record) -> Result<void> {
            if (!named.keys.contains(record.key)) file.cell(record.key, record.cell);
            return {};
        });
        if (!read && read.error() != Errc::corruption) return read;
        if (!read) file.note_missing("damaged data");
    }
    return {};
}

inline Result<void> list_undone_writes(const DamagedRecords& records, const GroupTail& tail, const RangeSet& own,
                                       UndoneFile& file) {
    const std::string floor_key(Bytes(StoredKey::own(log_record(tail.group))));
    KeySet named;
    bool has_floor = false, is_well_formed = true;
    KVILT_TRY(records.read({{floor_key, floor_key + '\0'}, key_log_of(tail)}, [&](const Record& record) {
        if (record.key == floor_key)
            has_floor = is_logged(tail, record.cell.value);
        else if (!named.add_list(record.cell.value))
            is_well_formed = false;
        return Result<void>();
    }));
    const bool has_all_keys = has_floor && is_well_formed && records.is_intact(key_log_of(tail));
    if (!has_all_keys) file.note_missing("erases");
    for (const auto& [from, to] : named.ranges.within(own)) file.erase_range(from, to);
    std::vector<Range> ranges;
    for (const auto& [from, to] : own) ranges.push_back({from, to});
    KVILT_TRY(records.read(ranges, [&](const Record& record) {
        named.keys.erase(std::string(record.key));
        file.cell(record.key, record.cell);
        return Result<void>();
    }));
    for (const std::string& key : named.keys)
        if (own.contains(key)) records.is_intact({key, key + '\0'}) ? file.erase(key) : file.unreadable(key);
    if (!has_all_keys && !std::ranges::all_of(ranges, records.is_intact)) file.note_missing("damaged data");
    return {};
}

// The other replicas almost certainly have a guessed tail, so its copy must not take the room that the node needs to
// catch up. The last writes are the likeliest to have been lost.
Result<void> save_tail(auto& records, GroupTail tail, const RangeSet& own, const engine::StoreDirectory& disk,
                       Bytes suffix) {
    for (bool is_cut = false;; is_cut = true) {
        UndoneFile file(disk, tail, suffix);
        if (file.exists()) return disk.environment.files->sync_directory(disk.directory); // its key log was no shorter
        if (is_cut) file.note_missing("earlier writes");
        const std::uint64_t count = tail.last.sequence - tail.after;
        Result<void> saved = file.finish(count == 0 ? Result<void>() : list_undone_writes(records, tail, own, file));
        if (!file.is_too_large()) return saved;
        tail.after = tail.last.sequence - (count == 1 ? 0 : (count + 7) / 8);
    }
}

KVILT_DECL Result<void> save_undone_writes(const DamagedRecords& records, const GroupTail& tail, const RangeSet& own,
                                           const engine::StoreDirectory& disk, Bytes suffix) {
    return save_tail(records, tail, own, disk, suffix);
}

KVILT_DECL Result<void> save_undone_writes(NodeEngine& engine, const GroupTail& tail, const RangeSet& own,
                                           const engine::StoreDirectory& disk, Bytes suffix) {
    return save_tail(engine, tail, own, disk, suffix);
}

KVILT_DECL std::uint64_t count_undone_files(const NodeEngine& engine) {
    const engine::StoreDirectory* const disk = engine.disk();
    if (disk == nullptr) return 0;
    const auto names = disk->environment.files->list(disk->directory);
    return names ? static_cast<std::uint64_t>(std::ranges::count_if(*names, is_undone_file)) : 0;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
