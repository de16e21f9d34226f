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
        : files_(*disk.environment.files), directory_(disk.directory),
          path_(join_path(directory_, undone_prefix + std::to_string(tail.group) + "-" +
                                          std::to_string(tail.last.term) + "-" + std::to_string(tail.last.sequence) +
                                          std::string(suffix))) {}

    bool exists() const { return files_.exists(path_).value_or(false); }

    // These take stored keys.
    void put(Bytes key, Bytes value, Deadline deadline) {
        field("{\"key\":", StoredKey::key_of_data(key));
        field(",\"value\":", value);
        end_line(deadline == no_deadline ? "" : ",\"expires_at\":" + std::to_string(deadline));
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
        return file_->write_at(std::exchange(bytes_, bytes_ + lines_.size()), lines_);
    }
    Result<void> publish() {
        KVILT_TRY(file_->sync());
        KVILT_TRY(file_->close());
        KVILT_TRY(files_.rename(path_ + ".new", path_));
        return files_.sync_directory(directory_);
    }

    static constexpr std::size_t buffer_bytes = 256_KiB;

    FileSystem& files_;
    std::string directory_, path_, lines_{};
    std::unique_ptr<File> file_{};
    std::uint64_t bytes_ = 0;
    Result<void> written_{};
};

// Erased ranges come first, so applying the changes in order has the effect of the writes.
inline Result<void> list_undone_writes(NodeEngine& engine, const GroupTail& tail, const RangeSet& own,
                                       UndoneFile& file) {
    const auto list_cell = [&](Bytes key, const Cell& cell) {
        if (!LeaderStamp::well_formed(cell)) return file.unreadable(key);
        if (LeaderStamp::position(cell).sequence <= tail.after) return;
        LeaderStamp::erased(cell) ? file.erase(key) : file.put(key, cell.value, LeaderStamp::deadline(cell));
    };
    const auto entry_after = [&](std::uint64_t sequence) {
        return std::string(Bytes(StoredKey::key_log(tail.group, log_entry_after(sequence))));
    };
    KeySet named;
    const Result<void> logged = engine.scan({entry_after(tail.after), entry_after(tail.last.sequence)},
                                            [&](const Record& entry) { return named.add_list(entry.cell.value); });
    if (!logged && logged.error() != Errc::corruption) return logged;
    for (const auto& [from, to] : named.ranges.within(own)) file.erase_range(from, to);
    for (const std::string& key : named.keys) {
        if (!own.contains(key)) continue;
        const Result<bool> exists = engine.view_cell(key, [&](const Cell& cell) { list_cell(key, cell); });
        if (!exists.ok() && exists.error() != Errc::corruption) return std::unexpected(exists.error());
        if (!exists.ok()) file.unreadable(key); // a catch-up can still replace the value
        if (!exists.value_or(true)) file.erase(key);
    }
    KVILT_TRY_ASSIGN(encoded, NodeMetadata(engine).read_text(log_record(tail.group)));
    coding::Reader floor(encoded);
    if (logged && floor.fixed<std::uint64_t>() <= tail.after && floor.done()) return {};
    // Unless it is damaged, the key log is truncated only once these writes rival the data in size.
    file.note_missing("erases");
    for (const auto& [from, to] : own) {
        const Result<void> read = engine.scan({from, to}, [&](const Record& record) -> Result<void> {
            if (!named.keys.contains(record.key)) list_cell(record.key, record.cell);
            return {};
        });
        if (!read && read.error() != Errc::corruption) return read;
        if (!read) file.note_missing("damaged data");
    }
    return {};
}

KVILT_DECL Result<void> save_undone_writes(NodeEngine& engine, const GroupTail& tail, const RangeSet& own,
                                           const engine::StoreDirectory& disk, Bytes suffix) {
    UndoneFile file(disk, tail, suffix);
    if (file.exists()) return disk.environment.files->sync_directory(disk.directory); // its key log was no shorter
    return file.finish(list_undone_writes(engine, tail, own, file));
}

KVILT_DECL std::uint64_t count_undone_files(const NodeEngine& engine) {
    const engine::StoreDirectory* const disk = engine.disk();
    if (disk == nullptr) return 0;
    const auto names = disk->environment.files->list(disk->directory);
    return names ? static_cast<std::uint64_t>(std::ranges::count_if(*names, is_undone_file)) : 0;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
