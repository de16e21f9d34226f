// What an engine has on disk, as of one moment, for a copy that takes longer.
// docs/decisions/0038-backups-share-files.md
#pragma once

#include <kvilt/detail/engine/backup_files.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// Keeps the tables and the log segments of the moment, while the engine goes on. The engine must outlive it.
template <class P>
    requires P::on_disk
class LiveFiles {
public:
    // The caller holds the maintainer lock and the writer lock.
    explicit LiveFiles(State<P>& state) : state_(&state), manifest_(state.disk.manifest->state()) {
        const LogState stored = std::exchange(manifest_.log, {});
        if constexpr (P::durable) {
            segments_in_use_.emplace(state);
            for (const SegmentNumber number : state.log->segments())
                if (stored.counts(number)) add_segment(number);
            manifest_.log.unlisted_from = state.log->next_number();
        }
        if constexpr (P::tables) tables_ = state.tables->prepare({}).version;
    }

    std::uint64_t bytes() const {
        std::uint64_t sum = 0;
        for (const Segment& segment : segments_) sum += segment.end;
        if constexpr (P::tables)
            for (const TableFile& table : state_->tables->files(*tables_)) sum += table.bytes;
        return sum;
    }

    std::uint64_t identity() const noexcept { return manifest_.identity; }

    // The copy has the same content as the engine at that moment. `place` is empty, or the name of a directory with a
    // slash. It does not open as a store, because CURRENT says what it is. Errc::corruption: a file is damaged.
    Result<void> write(BackupWriter& to, const std::string& place) {
        if constexpr (P::durable) {
            for (const Segment& segment : segments_) {
                KVILT_TRY(verify(segment)); // so that the copy follows no damaged length
                KVILT_TRY(write_segment(to, place, segment));
                KVILT_TRY(verify(segment));
            }
            segments_in_use_.reset(); // the log may free them
        }
        if constexpr (P::tables)
            for (const TableFile& table : state_->tables->files(*tables_)) {
                std::string name;
                KVILT_TRY_ASSIGN(file, state_->tables->open_to_copy(table.number, name));
                KVILT_TRY(to.add(place + name, table.bytes, [&](auto use) { return read_parts(*file, use); }));
                KVILT_TRY(state_->tables->verify_copy(table.number, *to.environment().files,
                                                      to.directory() + "/" + place + name));
            }
        if constexpr (P::expires)
            if (has_format(manifest_.formats, expiry_format)) {
                KVILT_TRY(state_->snapshots.clock().copy_to(*to.environment().files, to.directory() + "/" + place));
                KVILT_TRY(to.add_present(place + "CLOCK"));
            }
        return write_manifest(to, place, manifest_);
    }

    static Result<void> write_manifest(BackupWriter& to, const std::string& place, const ManifestState& manifest) {
        const std::string directory = to.directory() + "/" + place; // ends with a slash
        auto made = Manifest::create(to.environment(), directory, manifest);
        if (!made) return std::unexpected(std::move(made).error());
        const std::string path = directory + manifest_name(1);
        KVILT_TRY_ASSIGN(file, to.environment().files->open(path, OpenMode::write));
        KVILT_TRY(file->resize(made->bytes())); // nothing will be added to it
        KVILT_TRY(file->sync());
        KVILT_TRY(to.add_present(place + manifest_name(1)));
        return Manifest::mark_backup(to.environment(), directory);
    }

private:
    struct Segment {
        SegmentNumber number;
        std::uint32_t end;
        const char* begin; // in memory, where all logs have them
    };

    static std::string name_of(SegmentNumber number) {
        std::string digits = std::to_string(number);
        return "log-" + std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits;
    }

    void add_segment(SegmentNumber number) {
        const Bytes contents = state_->log->contents(number);
        if (contents.size() <= FileHeader::bytes + Frame::header_bytes) return; // it has only a seal
        const auto end = static_cast<std::uint32_t>(contents.size());
        segments_.push_back({number, end, contents.data()});
        manifest_.log.sealed.push_back({number, end});
    }

    Result<void> verify(const Segment& segment) const {
        if (!FileHeader::read({segment.begin, segment.end}, "log"))
            return failure(Errc::corruption, "back up",
                           state_->disk.directory + ": the header of WAL segment " + std::to_string(segment.number) +
                               " is damaged" + damage_cure);
        KVILT_TRY(state_->log->verify_frames({segment.number, 0}, segment.end));
        return {};
    }

    // A segment grows from one backup to the next. So it is stored in parts, each of which has its offset in its name,
    // and only the new end is written. A part that is small beside what follows is written again together with it:
    // otherwise many small backups would leave many small files.
    static Result<void> write_segment(BackupWriter& to, const std::string& place, const Segment& segment) {
        constexpr std::uint64_t smallest_share = 16;
        for (std::uint64_t at = 0; at < segment.end;) {
            const std::string path = place + name_of(segment.number) + "." + std::to_string(at);
            const std::uint64_t rest = segment.end - at;
            const std::uint64_t known = to.earlier_bytes(path);
            const std::uint64_t bytes = known <= rest && known >= rest / smallest_share && known > 0 ? known : rest;
            KVILT_TRY(to.add(path, bytes, [&](auto use) { return read_segment(segment, at, at + bytes, use); }));
            at += bytes;
        }
        return {};
    }

    // Reads [begin, end) of a segment. The links of the records change while the program runs, and mean nothing in a
    // file: they become zeros. So the same segment has the same bytes in every backup.
    template <class Use>
    static Result<void> read_segment(const Segment& segment, std::size_t begin, std::size_t end, Use& use) {
        static constexpr char no_link[LogRecord::checksum_begin] = {};
        std::string part;
        const auto append = [&](std::size_t at, Bytes bytes) {
            const std::size_t from = std::max(at, begin);
            const std::size_t to = std::min(at + bytes.size(), end);
            if (from < to) part.append(bytes.substr(from - at, to - from));
        };
        append(0, {segment.begin, FileHeader::bytes});
        for (std::size_t at = FileHeader::bytes; at < std::min<std::size_t>(end, segment.end);) {
            std::size_t next = at + Frame::header_bytes;
            const std::size_t frame_end = next + coding::load<std::uint32_t>(segment.begin + at + 4);
            append(at, {segment.begin + at, Frame::header_bytes});
            at = frame_end;
            if (frame_end <= begin) continue;
            while (next < frame_end) {
                const char* const record = segment.begin + next;
                const std::size_t bytes = reinterpret_cast<const LogRecord*>(record)->bytes();
                append(next, {no_link, sizeof no_link});
                append(next + sizeof no_link, {record + sizeof no_link, bytes - sizeof no_link});
                next += bytes;
                if (part.size() < 1_MiB) continue;
                KVILT_TRY(use(Bytes(part)));
                part.clear();
            }
        }
        return part.empty() ? Result<void>() : use(Bytes(part));
    }

    State<P>* state_;
    ManifestState manifest_;
    std::vector<Segment> segments_{};
    std::optional<typename State<P>::SegmentPin> segments_in_use_{};
    std::shared_ptr<typename VersionOf<P>::type> tables_{};
};

// All engines of a store as of one moment, in the order of the shards.
template <class P>
std::vector<std::unique_ptr<LiveFiles<P>>> pin_live_files(const std::vector<Engine<P>*>& engines) {
    std::vector<std::unique_lock<decltype(State<P>::maintainer)>> maintainers;
    for (Engine<P>* const engine : engines) maintainers.emplace_back(engine->state().maintainer);
    std::vector<std::unique_lock<typename State<P>::Mutex>> writers;
    for (Engine<P>* const engine : engines) writers.emplace_back(engine->state().writer);
    std::vector<std::unique_ptr<LiveFiles<P>>> images;
    for (Engine<P>* const engine : engines) images.push_back(std::make_unique<LiveFiles<P>>(engine->state()));
    return images;
}

} // namespace kvilt::engine
