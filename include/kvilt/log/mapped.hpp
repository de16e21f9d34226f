// The log whose segments are shared mappings of its files. A commit only writes to memory.
// docs/policies/log.md
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/log/segment_log.hpp>

namespace kvilt::log {

namespace detail {

class MappedMemory {
public:
    static constexpr const char* policy = "log::Mapped";
    static constexpr bool appends = false;

    Result<void> create(File& file, std::size_t) { return map(file, MapMode::write); }
    Result<void> load(File& file, std::size_t, bool read_only) {
        return map(file, read_only ? MapMode::copy : MapMode::write);
    }
    char* data() const noexcept { return data_; }

    Result<void> append(File&, std::size_t, std::size_t) noexcept { return {}; }
    Result<void> flush(File&) noexcept { return {}; }
    void reopen(std::size_t) noexcept {}
    void file_replaced(std::size_t) noexcept {}

    // Only readahead creates large folios for a mapping, and only unmapped pages can be evicted. The records before
    // `end` that are evicted along with them are read again in the background.
    void use_small_pages(File& file, std::size_t end) const noexcept {
        const std::size_t begin = folio_begin(end);
        mapping_->advise(Mapping::Advice::random, begin, mapping_->bytes() - begin);
        mapping_->advise(Mapping::Advice::dont_need, begin, mapping_->bytes() - begin);
        file.drop_cache(begin);
        mapping_->advise(Mapping::Advice::will_need, begin, end - begin);
    }

    // To write back a page, the kernel first makes it read-only for every thread, one page at a time, and interrupts
    // the threads each time. In a virtual machine that took a quarter of the time of overwriting with threads::Many. So
    // we unmap all bytes at once that will be synced, and the prepared ones after them.
    void will_sync(std::size_t begin, std::size_t end) const noexcept {
        if (end - begin >= rests_bytes_min)
            mapping_->advise(Mapping::Advice::dont_need, begin, mapping_->bytes() - begin);
    }

    // The first write to a page causes a page fault, which costs the writer about two microseconds in a virtual
    // machine.
    void will_append(std::size_t begin, std::size_t end) const noexcept {
        mapping_->advise(Mapping::Advice::will_write, begin, end - begin);
    }

    Result<StoredBytes> stored(File&, std::size_t end) const { return StoredBytes{.copy = {}, .bytes = {data(), end}}; }

private:
    static constexpr std::size_t rests_bytes_min = 64 << 10;

    Result<void> map(File& file, MapMode mode) {
        KVILT_TRY_ASSIGN(mapping, file.map(mode));
        mapping_ = std::move(mapping);
        data_ = mapping_->data();
        return {};
    }

    std::unique_ptr<Mapping> mapping_;
    char* data_ = nullptr;
};

} // namespace detail

// Commits survive a killed process without a system call, and power loss once sync() has returned. The file system must
// support coherent shared mappings: for network and user-space file systems use log::Written.
// Provides: durable, syncs. Needs: nothing.
struct Mapped {
    using Options = log::Options;
    static constexpr Slot slot = Slot::log;
    static constexpr std::string_view name = "log::Mapped";
    static constexpr std::string_view format = "log/1";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, Capability::survives_process};
    static constexpr Capabilities needs{};
    static constexpr bool survives_process = true;
    static Result<void> validate(const Options& options) { return options.validate("log::Mapped"); }

    template <ThreadsTag Threads>
    using Log = detail::SegmentLog<Threads, detail::MappedMemory>;
};

KVILT_PRECOMPILED(detail::SegmentLog<threads::One, detail::MappedMemory>);
KVILT_PRECOMPILED(detail::SegmentLog<threads::Many, detail::MappedMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::One, detail::MappedMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::Many, detail::MappedMemory>);

} // namespace kvilt::log
