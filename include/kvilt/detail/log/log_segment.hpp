// One segment of a file-backed log, consisting of a file and its bytes in memory.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/log/frame_index.hpp>
#include <kvilt/detail/log/segment_memory.hpp>
#include <kvilt/detail/log/segment_writer.hpp>
#include <kvilt/detail/log/verify_frames.hpp>

#include <atomic>
#include <memory>
#include <utility>

namespace kvilt::inline KVILT_ABI::log::detail {

// After a segment is freed, the log may reuse this object and its file for a later segment. The log's mutex guards all
// mutable fields except `end`, which only the writer modifies, and `frames`.
template <ThreadsTag Threads, class Policy, class Memory>
struct LogSegment {
    std::string path{};           // read without a lock for error messages, so it never changes
    std::string moved_to{};       // see move_to()
    std::unique_ptr<File> file{}; // null if `listed`, and after close_file()
    std::size_t capacity = 0;
    Memory memory{};
    Result<void> written{};   // holds the error after a failed write or sync
    bool recyclable = true;   // false if the file was closed or replaced, or subscribers or a sync may use it
    bool small_pages = false; // see SegmentLog::adapt_to_syncs(); writer only
    // True if the file has other hard links, as in a copy of the store made with `cp -al`. Such a file is never
    // appended to or recycled. It is mapped privately, because the links between records are addresses in this process.
    bool shared = false;

    SegmentNumber number = 0;                                // 0 if the file does not hold a segment
    typename Threads::template Atomic<std::uint32_t> end{0}; // end of the last frame
    std::uint32_t synced_end = 0;
    FileHeader header{};                     // as read by recovery
    bool listed = false;                     // recovery found it in the manifest, so it is fully durable
    std::uint32_t rewritten_end = 0;         // how far recovery has rewritten it
    SegmentWriter<Threads, Policy> writer{}; // refers to `file`, so it is declared later

    // Has its own mutex, so that extending it does not stall the writer.
    mutable FrameIndex frames{};
    mutable detail::CheckedMutex<typename Threads::Mutex> frames_mutex{};

    const std::string& current_path() const noexcept { return moved_to.empty() ? path : moved_to; }
    Bytes span() const noexcept { return {memory.data(), capacity}; }

    // Starts an empty segment by writing its header.
    Result<void> begin(const FileHeader& new_header) {
        KVILT_ASSERT(written.has_value() && !shared); // such files are never recycled
        number = new_header.number;
        end.store(FileHeader::bytes);
        synced_end = 0;
        listed = false;
        new_header.write(memory.data(), "log");
        if (!memory.appends()) return {};
        writer.start(*file, 0);
        return writer.append({memory.data(), FileHeader::bytes});
    }

    // Prepares a recovered, durable segment for further appends. Returns false if the segment cannot be reused.
    //
    // Everything after the last frame must be zero. The remnants of a torn tail carry this segment's number, so they
    // would become valid again once new frames had filled the gap before them.
    bool reopen(FileSystem& files) {
        constexpr std::size_t room_min = 256; // with less room, the segment would fill up after a few commits
        const std::uint32_t at = end.load(std::memory_order_relaxed);
        if (shared || capacity - at < room_min) return false;
        if (file == nullptr) file = files.open(current_path(), OpenMode::write).value_or(nullptr);
        if (file == nullptr || !is_zero_from(span(), *file, at)) return false;
        // Allocate the disk space again, because the file may be sparse if the store was copied.
        if (!file->reserve(capacity)) return false;
        if (memory.appends()) writer.start(*file, at);
        listed = false;
        return true;
    }

    // Reads the part of the segment that has reached its file.
    Result<StoredBytes> stored(FileSystem& files) const {
        const std::size_t at = writer.written(end.load(std::memory_order_acquire));
        if (file != nullptr) return memory.stored(*file, at);
        KVILT_TRY_ASSIGN(opened, files.open(current_path(), OpenMode::read));
        return memory.stored(*opened, at);
    }

    // Drops the error's text, because copying it could fail to allocate.
    void fail(const Error& error) noexcept { written = failure(error.code, error.operation, {}, error.os_code); }

    // Makes the frames up to `to` durable, and a sync mark after them. Those before `from` must be durable already. The
    // log never calls this again after it has failed.
    Result<void> sync(std::size_t from, std::size_t to) {
        if (file == nullptr) return {}; // it was synced before it was closed
        KVILT_TRY(writer.flush());
        KVILT_TRY(memory.flush_view(from, to + Frame::header_bytes));
        return writer.sync(*file);
    }

    // Saves a descriptor. Everything that was written through it must be durable, unless the segment has failed.
    void close_file() noexcept {
        writer.stop();
        file.reset();
        recyclable = false;
    }

    // Decodes the frame at `offset`, which must already have been validated.
    Frame known_frame(std::uint32_t offset) const noexcept {
        const char* at = memory.data() + offset;
        const auto synced_and_kind = coding::load<std::uint64_t>(at + 8);
        return {{number, offset},
                LogPosition::unpack(synced_and_kind),
                static_cast<FrameKind>(synced_and_kind & 7),
                {at + Frame::header_bytes, coding::load<std::uint32_t>(at + 4)}};
    }

    // Verifies the frame that contains the byte at `offset`, and returns its records. Any thread may call this.
    Result<Bytes> verify_at(std::uint64_t identity, std::uint32_t offset) const {
        const Bytes bytes = span().substr(0, end.load(std::memory_order_acquire));
        LogPosition start{number, 0};
        {
            const detail::MutexLock lock(frames_mutex);
            start.offset = frames.find(bytes, {number, offset});
        }
        const auto frame = frame_at(bytes, identity, start);
        if (frame && offset < frame->end()) return frame->records;
        return search_frame_around(bytes, identity, {number, offset}, path);
    }

    // Records the synced position in an empty frame after the end of the log, so that recovery can tell corruption from
    // a torn tail. The next real frame carries the same information and overwrites this mark. Write errors are ignored,
    // because the mark holds no data.
    void write_synced_mark(std::uint64_t identity, LogPosition synced) {
        const std::uint32_t at = end.load(std::memory_order_relaxed);
        if (capacity - at < Frame::header_bytes) return;
        char* const frame = memory.data() + at;
        seal_frame(frame, identity, {number, at}, synced, FrameKind::records, 0);
        if (memory.appends() && without_throwing([this] { return writer.flush(); }))
            static_cast<void>(file->write_at(at, {frame, Frame::header_bytes}));
    }

    // Rewrites recovered bytes so that the next sync covers them. After a failed sync, they may exist only as clean
    // pages in the page cache. This uses a system call even for a mapped file, because dirtying each page through the
    // mapping would cost a page fault and a later TLB flush. Writeback starts immediately and overlaps the rest of
    // recovery.
    Result<void> rewrite(FileSystem& files, std::uint32_t to) {
        if (listed || to <= rewritten_end) return {};
        if (file == nullptr) {
            KVILT_TRY_ASSIGN(opened, files.open(path, OpenMode::write));
            file = std::move(opened);
        }
        const std::uint32_t from = std::exchange(rewritten_end, to);
        KVILT_TRY(file->write_at(from, {memory.data() + from, to - from}));
        file->start_writeback(from, to - from);
        return {};
    }
    Result<void> rewrite_in_steps(FileSystem& files, std::uint32_t to) {
        constexpr std::uint32_t step_bytes = 1 << 20;
        return to < rewritten_end + step_bytes ? Result<void>() : rewrite(files, to);
    }

    // Replaces the file with a shorter one that has the same frames. The caller must sync the directory afterwards.
    // unused_path() returns the path of a log file that does not exist.
    Result<void> rewrite_to_new_file(FileSystem& files, std::uint64_t identity, std::uint32_t to,
                                     detail::FunctionRef<std::string()> unused_path) {
        std::string fresh_path = current_path() + new_file_suffix;
        KVILT_TRY_ASSIGN(fresh, detail::create_temporary(files, fresh_path));
        auto copied = fresh->write_at(0, {memory.data(), to});
        char trailer[trailer_bytes];
        write_trailer(trailer, identity, {number, to});
        if (copied) copied = fresh->write_at(to, {trailer, trailer_bytes});
        if (copied) copied = fresh->sync();
        if (!copied) remove_if_possible(files, fresh_path); // the disk may be full
        KVILT_TRY(copied);
        auto replaced = files.rename(fresh_path, current_path());
        if (!replaced && replaced.error().os_code == os::in_use) replaced = move_to(files, fresh_path, unused_path());
        KVILT_TRY(replaced);
        writer.stop();
        file = std::move(fresh);
        recyclable = false;
        return {};
    }

    // Windows may refuse to replace an open file, so the copy gets a name of its own. While both files exist, either
    // holds everything that was durable, and recovery keeps one of them.
    Result<void> move_to(FileSystem& files, const std::string& fresh_path, std::string new_path) {
        KVILT_TRY(files.rename(fresh_path, new_path));
        auto moved = files.sync_directory(std::string(detail::directory_of(path)));
        if (moved) moved = files.remove(current_path());
        if (moved)
            moved_to = std::move(new_path);
        else
            remove_if_possible(files, new_path);
        return moved;
    }
};

} // namespace kvilt::inline KVILT_ABI::log::detail
