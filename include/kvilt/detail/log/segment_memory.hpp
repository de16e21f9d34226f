// The two places for a segment's bytes: anonymous memory, and a mapping of its file. Both classes provide:
//
//   bool appends() const                             true if commits must go through the policy's Writer
//   void allow_mapping(bool)                         applies Options::map_files to create() and load()
//   Result<void> create(File&, capacity)             sets up memory for a new file of this length
//   Result<void> load(File&, bytes, bool read_only)  sets up memory for an existing file
//   void use_small_pages(File&, end) const           evicts large folios from `end` on, and prevents new ones
//   char* data() const
//   Result<void> flush_view(begin, end) const        makes File::sync() cover the stores to [begin, end); any thread
//   void will_sync(begin, end) const                 hints that [begin, end) is about to be synced; any thread
//   void will_append(begin, end) const               hints that [begin, end) is about to be written; any thread
//   Result<StoredBytes> stored(File&, end)           returns the first `end` bytes of the file
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/log/segment_file.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

class AnonymousMemory {
public:
    static constexpr bool appends() noexcept { return true; }
    static void allow_mapping(bool) noexcept {}

    Result<void> create(File&, std::size_t capacity) {
        KVILT_TRY_BLOCK { pages_ = detail::ZeroedPages(capacity); }
        KVILT_CATCH(const std::bad_alloc&) { return failure(Errc::full, "open segment", "out of memory"); }
        return {};
    }

    Result<void> load(File& file, std::size_t bytes, bool) {
        KVILT_TRY(create(file, bytes));
        KVILT_TRY_ASSIGN(count, file.read_at(0, pages_.data(), bytes));
        if (count != bytes) return failure(Errc::io, "open segment", "a log file became shorter while it was read");
        return {};
    }

    void use_small_pages(File& file, std::size_t end) const noexcept { file.drop_cache(folio_begin(end)); }

    static Result<void> flush_view(std::size_t, std::size_t) noexcept { return {}; }
    static void will_sync(std::size_t, std::size_t) noexcept {}
    static void will_append(std::size_t, std::size_t) noexcept {}

    char* data() const noexcept { return pages_.data(); }

    static Result<StoredBytes> stored(File& file, std::size_t end) {
        AnonymousMemory copy;
        KVILT_TRY(copy.load(file, end, true));
        const Bytes bytes{copy.data(), end};
        return StoredBytes{.copy = std::move(copy.pages_), .bytes = bytes};
    }

private:
    detail::ZeroedPages pages_{};
};

// Stands in for a private mapping if Options::map_files is false. It never touches the disk after of() has returned.
class HeapMapping final : public Mapping {
public:
    // Holds the first `bytes` bytes of the file if `loads` is true, and otherwise zeros.
    static Result<std::unique_ptr<Mapping>> of(File& file, std::size_t bytes, bool loads) {
        auto copy = std::make_unique<HeapMapping>(); // as a Mapping, g++ 16 would guess its destructor and warn
        copy->bytes_ = bytes;
        KVILT_TRY(loads ? copy->memory_.load(file, bytes, true) : copy->memory_.create(file, bytes));
        return std::unique_ptr<Mapping>(std::move(copy));
    }

    char* data() const noexcept override { return memory_.data(); }
    std::size_t bytes() const noexcept override { return bytes_; }
    bool advise(Advice, std::size_t, std::size_t) const noexcept override { return false; }

private:
    AnonymousMemory memory_;
    std::size_t bytes_ = 0;
};

// A store into a shared mapping raises SIGBUS if it needs disk space and there is none. A file on which that can happen
// is therefore mapped privately, and written with system calls.
class MappedMemory {
public:
    bool appends() const noexcept { return appends_; }

    void allow_mapping(bool allowed) noexcept { maps_ = allowed; }

    Result<void> create(File& file, std::size_t bytes) { return set_up(file, bytes, false, false); }
    Result<void> load(File& file, std::size_t bytes, bool read_only) { return set_up(file, bytes, read_only, true); }
    char* data() const noexcept { return data_; }

    Result<void> flush_view(std::size_t begin, std::size_t end) const { return mapping_->flush(begin, end - begin); }
    bool release_descriptor(File& file) const noexcept { return !appends_ && file.release_descriptor(*mapping_); }

    // Switches the rest of the segment to small pages, so that syncing a small commit writes back little data.
    //
    // A mapping gets large folios only through readahead, so this function turns readahead off. It then unmaps and
    // evicts the existing pages. That can also evict records before `end`, so the kernel is asked to read those back in
    // the background.
    void use_small_pages(File& file, std::size_t end) const noexcept {
        const std::size_t begin = folio_begin(end);
        mapping_->advise(Mapping::Advice::random, begin, mapping_->bytes() - begin);
        mapping_->advise(Mapping::Advice::dont_need, begin, mapping_->bytes() - begin);
        file.drop_cache(begin);
        mapping_->advise(Mapping::Advice::will_need, begin, end - begin);
    }

    // Unmaps the range to be synced, and the prepared pages after it, in a single call.
    //
    // If the pages stayed mapped, the kernel would write-protect each one before writing it back, interrupting every
    // thread once per page. In a virtual machine, that took a quarter of the time of an overwrite workload with
    // threads::Many.
    void will_sync(std::size_t begin, std::size_t end) const noexcept {
        if (end - begin >= rests_bytes_min)
            mapping_->advise(Mapping::Advice::dont_need, begin, mapping_->bytes() - begin);
    }

    // Faults the pages in ahead of the writer. In a virtual machine, each page fault would cost the writer about two
    // microseconds.
    void will_append(std::size_t begin, std::size_t end) const noexcept {
        mapping_->advise(Mapping::Advice::will_write, begin, end - begin);
    }

    Result<StoredBytes> stored(File& file, std::size_t end) const {
        if (appends_) return AnonymousMemory::stored(file, end);
        return StoredBytes{.copy = {}, .bytes = {data(), end}};
    }

private:
    static constexpr std::size_t rests_bytes_min = 64 << 10;

    Result<void> set_up(File& file, std::size_t bytes, bool read_only, bool loads) {
        appends_ = !maps_ || (!read_only && !file.overwrites_in_place());
        const MapMode mode = read_only || appends_ ? MapMode::copy : MapMode::write;
        KVILT_TRY_ASSIGN(mapping, maps_ ? file.map(mode) : HeapMapping::of(file, bytes, loads));
        mapping_ = std::move(mapping);
        data_ = mapping_->data();
        return {};
    }

    std::unique_ptr<Mapping> mapping_;
    char* data_ = nullptr;
    bool appends_ = false;
    bool maps_ = true;
};

template <class Policy>
using MemoryOf = std::conditional_t<Policy::maps_files, MappedMemory, AnonymousMemory>;

} // namespace kvilt::inline KVILT_ABI::log::detail
