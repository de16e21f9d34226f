// A point-in-time view of an engine's files, which a backup or a checkpoint copies while the engine keeps running.
// docs/decisions/0038-make-backups-incremental-by-hard-linking-files-between-them.md
#pragma once

#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/engine/store_copies.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

template <class P>
class Engine;

// Pins the SSTables and log segments that were live at construction. The engine must outlive this object.
template <class P>
    requires P::on_disk
class LiveFiles final : public PinnedFiles {
public:
    // The caller holds the maintainer lock and the writer lock.
    explicit LiveFiles(State<P>& state) : state_(&state), manifest_(state.manifest().state()) {
        const LogState stored = std::exchange(manifest_.log, {});
        if constexpr (P::durable) {
            segments_in_use_.emplace(state);
            for (const SegmentNumber number : state.log->segments())
                if (stored.counts(number)) add_segment(number);
            manifest_.log.unlisted_from = state.log->next_number();
        }
        if constexpr (P::tables) tables_ = state.tables->prepare({}).version;
    }

    std::uint64_t bytes() const override {
        std::uint64_t sum = 0;
        for (const Segment& segment : segments_) sum += segment.end;
        if constexpr (P::tables)
            for (const TableFile& table : state_->tables->files(*tables_)) sum += table.bytes;
        return sum;
    }

    std::uint64_t identity() const noexcept override { return manifest_.identity; }

    Result<void> write(BackupTarget& to, const std::string& place) override {
        KVILT_TRY(manifest_.required.check_write(state_->disk.directory));
        KVILT_TRY(copy_segments([&](const Segment& segment) { return write_segment(to, place, segment); }));
        if constexpr (P::tables)
            for (const TableFile& table : state_->tables->files(*tables_)) {
                std::string name;
                KVILT_TRY_ASSIGN(file, state_->tables->open_to_copy(table.number, name));
                KVILT_TRY(to.add_file(place + name, table.bytes, *file));
                KVILT_TRY(state_->tables->verify_copy(table.number, *to.environment().files,
                                                      detail::join_path(to.directory(), place + name)));
            }
        KVILT_TRY(copy_settings(*to.environment().files, detail::join_path(to.directory(), place),
                                [&](const char* name) { return to.add_existing(place + name); }));
        return to.add_manifest(place, manifest_);
    }

    // Writes a copy that can be opened as a store, and shares the SSTables if they can be hard-linked.
    Result<void> checkpoint(const std::string& directory) {
        const StoreDirectory& disk = state_->disk;
        FileSystem& files = *disk.environment.files;
        const std::string to = disk.resolve_user_path(directory);
        const auto copy = [&](const Segment& segment) -> Result<void> {
            KVILT_TRY_ASSIGN(file, files.open(detail::join_path(to, name_of(segment.number)), OpenMode::create));
            std::uint64_t at = 0;
            KVILT_TRY(read_segment(segment, 0, segment.end, [&](Bytes part) {
                return file->write_at(std::exchange(at, at + part.size()), part);
            }));
            return file->sync();
        };
        return write_checkpoint(disk.environment, to, disk.permissions(), manifest_, [&]() -> Result<void> {
            KVILT_TRY(disk.copy_catalogue_to(directory));
            KVILT_TRY(copy_segments(copy));
            if constexpr (P::tables) KVILT_TRY(state_->tables->link(*tables_, to));
            return copy_settings(files, to, [](const char*) { return Result<void>(); });
        });
    }

private:
    struct Segment {
        SegmentNumber number;
        std::uint32_t end;
        const char* begin; // the segment's bytes, which every log policy keeps in memory
    };

    static std::string name_of(SegmentNumber number) {
        std::string digits = std::to_string(number);
        return "log-" + std::string(digits.size() < 6 ? 6 - digits.size() : 0, '0') + digits;
    }

    void add_segment(SegmentNumber number) {
        const Bytes contents = state_->log->contents(number);
        if (contents.size() <= FileHeader::bytes + Frame::header_bytes) return; // it contains at most a seal
        const auto end = static_cast<std::uint32_t>(contents.size());
        segments_.push_back({number, end, contents.data()});
        manifest_.log.sealed.push_back({number, end});
    }

    Result<void> copy_segments([[maybe_unused]] detail::FunctionRef<Result<void>(const Segment&)> copy) {
        if constexpr (P::durable) {
            for (const Segment& segment : segments_) {
                // Verify before copying, because a corrupt record length would derail the copy.
                KVILT_TRY(verify(segment));
                KVILT_TRY(copy(segment));
                KVILT_TRY(verify(segment));
            }
            segments_in_use_.reset(); // the log may now free the segments
        }
        return {};
    }

    // Writes the TTL clock and the settings of the change feed, and reports the name of each file.
    Result<void> copy_settings([[maybe_unused]] FileSystem& files, [[maybe_unused]] const std::string& to,
                               [[maybe_unused]] detail::FunctionRef<Result<void>(const char*)> written) const {
        if constexpr (P::expires)
            if (has_format(manifest_.formats, expiry_format)) {
                KVILT_TRY(state_->snapshots.clock().copy_to(files, to));
                KVILT_TRY(written("CLOCK"));
            }
        if constexpr (P::keeps_history) {
            KVILT_TRY_ASSIGN(copied, state_->log->history().copy_settings_to(files, to));
            if (copied) return written("HISTORY");
        }
        return {};
    }

    Result<void> verify(const Segment& segment) const {
        if (!FileHeader::read({segment.begin, segment.end}, "log"))
            return failure(Errc::corruption, "back up",
                           state_->disk.directory + ": the header of WAL segment " + std::to_string(segment.number) +
                               " is damaged" + damage_cure);
        KVILT_TRY(state_->log->verify_frames({segment.number, 0}, segment.end));
        return {};
    }

    // A segment can grow between backups, so it is stored in parts that are named after their offsets, and only the new
    // tail is written. A part that is small compared with the data after it is merged into the new part. Otherwise,
    // frequent backups would accumulate many small files.
    static Result<void> write_segment(BackupTarget& to, const std::string& place, const Segment& segment) {
        constexpr std::uint64_t smallest_share = 16;
        for (std::uint64_t at = 0; at < segment.end;) {
            const std::string path = place + name_of(segment.number) + "." + std::to_string(at);
            const std::uint64_t rest = segment.end - at;
            const std::uint64_t known = to.earlier_bytes(path);
            const std::uint64_t bytes = known <= rest && known >= rest / smallest_share && known > 0 ? known : rest;
            KVILT_TRY(
                to.add(path, bytes, [&](BackupTarget::Use use) { return read_segment(segment, at, at + bytes, use); }));
            at += bytes;
        }
        return {};
    }

    // Reads bytes [begin, end) of a segment, with the version-chain links zeroed. The links change at run time and are
    // meaningless on disk, and zeroing them makes a segment's bytes identical in every backup.
    static Result<void> read_segment(const Segment& segment, std::size_t begin, std::size_t end,
                                     BackupTarget::Use use) {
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

// Pins the files of all engines at a single point in time. The results are in shard order. `inspect` may read
// the engines at that point.
template <class P>
std::vector<std::unique_ptr<PinnedFiles>> pin_live_files(const std::vector<Engine<P>*>& engines,
                                                         detail::FunctionRef<void()> inspect) {
    std::vector<std::unique_lock<decltype(State<P>::maintainer)>> maintainers;
    for (Engine<P>* const engine : engines) maintainers.emplace_back(engine->state().maintainer);
    std::vector<std::unique_lock<typename State<P>::WriterMutex>> writers;
    for (Engine<P>* const engine : engines) writers.emplace_back(engine->state().writer);
    std::vector<std::unique_ptr<PinnedFiles>> pinned;
    for (Engine<P>* const engine : engines)
        pinned.push_back(std::unique_ptr<PinnedFiles>(new LiveFiles<P>(engine->state())));
    inspect();
    return pinned;
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
