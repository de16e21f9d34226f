// A segment of a log with files: its file, and its bytes in memory.
// docs/formats/log.md
#pragma once

#include <kvilt/detail/log/segment_file.hpp>

#include <atomic>
#include <memory>
#include <utility>

namespace kvilt::log::detail {

// `Memory` defines where the bytes of a segment are in memory, and how they get to the file:
//
//   static constexpr const char* policy;        name of the policy, for errors
//   static constexpr bool appends;              whether a commit must call append()
//   Result<void> create(File&, capacity)        for a new file of this length
//   Result<void> load(File&, bytes, bool read_only)   for an existing file
//   void reopen(end)                            after load(): appends will continue at `end`
//   void use_small_pages(File&, end) const      evicts the large folios around and behind `end`, and gets no new ones
//   char* data() const
//   Result<void> append(File&, from, count)     data()[from, from + count) is complete
//   Result<void> flush(File&)                   writes everything appended to the file; may run beside append()
//   void will_sync(begin, end) const            the file will be synced, and [begin, end) was not yet; for any thread
//   void will_append(begin, end) const          the writer will soon write to [begin, end); may run beside it
//   void file_replaced(end)                           another file now has [0, end); nothing will be appended
//   Result<Stored> stored(File&, end)           the part of [0, end) that has reached the file
//
// When the segment is freed, the log uses the object and its file again for a later segment. The mutex of the log
// guards all members that change, except `end`, which only the writer changes.
template <ThreadsTag Threads, class Memory>
struct LogSegment {
    std::string path{};
    std::unique_ptr<File> file{}; // null for a listed segment, so that a log of many files needs few descriptors
    std::size_t capacity = 0;
    Memory memory{};
    Result<void> written{};   // after the error of a write or sync, the content of the file is unknown
    bool recyclable = true;   // not if the file was closed or replaced, or if subscribers may still read it
    bool small_pages = false; // see SegmentLog::adapt_to_syncs(); for the writer only
    // A copy of the store, as `cp -al` makes it, may have a hard link to the file. So the file gets no new frames and
    // is not recycled, and its mapping is private, because the links between records are addresses in this process.
    bool shared = false;

    SegmentNumber number = 0;                                // 0 if the file has no segment
    typename Threads::template Atomic<std::uint32_t> end{0}; // end of the last frame
    std::uint32_t synced_end = 0;
    FileHeader header{};             // as recovery has found it; the next two are for recovery only, too
    bool listed = false;             // the manifest lists it as durable up to its end
    std::uint32_t rewritten_end = 0; // how far recovery has called rewrite()

    Bytes span() const noexcept { return {memory.data(), capacity}; }

    // Begins a segment without frames.
    Result<void> begin(const FileHeader& its_header) {
        number = its_header.number;
        end.store(FileHeader::bytes);
        synced_end = 0;
        listed = false;
        its_header.write(memory.data(), "log");
        return memory.append(*file, 0, FileHeader::bytes);
    }

    // Prepares a recovered, durable segment for more frames. Returns false if it must stay as it is.
    //
    // Everything behind the last frame must be zero. The remains of a torn tail carry this segment's number, so they
    // would become valid again as soon as new frames had filled the gap before them.
    bool reopen(FileSystem& files) {
        constexpr std::size_t room_min = 256; // less is used up by the first commits
        const std::uint32_t at = end.load(std::memory_order_relaxed);
        if (shared || capacity - at < room_min) return false;
        if (file == nullptr) file = files.open(path, OpenMode::write).value_or(nullptr);
        if (file == nullptr || !is_zero_from(span(), *file, at)) return false;
        if (!file->reserve(capacity)) return false; // a copy of the file may be sparse
        memory.reopen(at);
        listed = false;
        return true;
    }

    // Reads the part of the segment that has reached its file.
    Result<StoredBytes> stored(FileSystem& files) const {
        const std::uint32_t at = end.load(std::memory_order_acquire);
        if (file != nullptr) return memory.stored(*file, at);
        KVILT_TRY_ASSIGN(opened, files.open(path, OpenMode::read));
        return memory.stored(*opened, at);
    }

    // Stores no text, because that would need memory.
    void fail(const Error& error) noexcept { written = failure(error.code, error.operation, {}, error.os_code); }

    // After a failure, the owner does not call it again.
    Result<void> sync() {
        KVILT_TRY(memory.flush(*file));
        return file->sync();
    }

    // Returns the frame at a place where a valid one was found before.
    Frame known_frame(std::uint32_t offset) const noexcept {
        const char* at = memory.data() + offset;
        const auto synced_and_kind = coding::load<std::uint64_t>(at + 8);
        return {{number, offset},
                LogPosition::unpack(synced_and_kind),
                static_cast<FrameKind>(synced_and_kind & 7),
                {at + Frame::header_bytes, coding::load<std::uint32_t>(at + 4)}};
    }

    // Writes after the last frame how far the log is synced. This mark is not part of the log: the next frame, which
    // contains the same, overwrites it. If it cannot be written, nothing but this proof is missing.
    void write_synced_mark(std::uint64_t identity, LogPosition synced) {
        const std::uint32_t at = end.load(std::memory_order_relaxed);
        if (capacity - at < Frame::header_bytes) return;
        char* const frame = memory.data() + at;
        seal_frame(frame, identity, {number, at}, synced, FrameKind::records, 0);
        if constexpr (Memory::appends)
            if (memory.flush(*file)) static_cast<void>(file->write_at(at, {frame, Frame::header_bytes}));
    }

    // Writes recovered bytes again, so that the next sync covers them: they may come from the page cache after a sync
    // that failed. We use a system call even if the bytes are mapped pages of the file. To store to each page would
    // cost a page fault, and later a TLB flush when the kernel writes it back. The device starts to write them, while
    // recovery goes on with the next ones.
    Result<void> rewrite(std::uint32_t to) {
        if (listed || to <= rewritten_end) return {};
        const std::uint32_t from = std::exchange(rewritten_end, to);
        KVILT_TRY(file->write_at(from, {memory.data() + from, to - from}));
        file->start_writeback(from, to - from);
        return {};
    }
    Result<void> rewrite_in_steps(std::uint32_t to) {
        constexpr std::uint32_t often_bytes = 1 << 20;
        return to < rewritten_end + often_bytes ? Result<void>() : rewrite(to);
    }

    // Replaces the file by a new one with the same bytes. Its name is durable after a sync of the directory.
    Result<void> rewrite_to_new_file(FileSystem& files, std::uint32_t to) {
        const std::string fresh_path = path + new_file_suffix;
        static_cast<void>(files.remove(fresh_path));
        KVILT_TRY_ASSIGN(fresh, files.open(fresh_path, OpenMode::create));
        KVILT_TRY(fresh->write_at(0, {memory.data(), to}));
        KVILT_TRY(fresh->sync());
        KVILT_TRY(files.rename(fresh_path, path));
        file = std::move(fresh);
        memory.file_replaced(to);
        recyclable = false;
        return {};
    }
};

} // namespace kvilt::log::detail
