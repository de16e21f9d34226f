// Writes chunks of an SSTable with direct I/O, which bypasses the page cache, or with early writeback.
// docs/decisions/0035-bulk-load-by-writing-sstables-with-reserved-sequence-numbers.md
#pragma once

#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/env/file_system.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// The base class writes synchronously and is thread-safe.
class DirectWriter {
public:
    DirectWriter() = default;
    DirectWriter(const DirectWriter&) = delete;
    DirectWriter& operator=(const DirectWriter&) = delete;
    virtual ~DirectWriter() = default;

    // Writes the first `count` bytes of `pages`. An asynchronous writer starts the write and swaps in another buffer.
    virtual Result<void> write(File& file, std::uint64_t offset, detail::ZeroedPages& pages, std::size_t count) {
        return file.write_direct(offset, bytes_of(pages, count));
    }
    // Waits for pending writes. Call wait() or discard() before closing the file or using it in any other way.
    virtual Result<void> wait() { return {}; }
    virtual void discard() noexcept {}

protected:
    static Bytes bytes_of(const detail::ZeroedPages& pages, std::size_t count) noexcept {
        return {pages.data(), count};
    }
};

// Writes through the page cache, and starts the writeback of each chunk at once. The device then works while the next
// chunk is built, and the sync at the end of the file has little left to wait for.
class EarlyWriteback final : public DirectWriter {
public:
    Result<void> write(File& file, std::uint64_t offset, detail::ZeroedPages& pages, std::size_t count) override {
        KVILT_TRY(file.write_at(offset, bytes_of(pages, count)));
        file.start_writeback(offset, count);
        return {};
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
