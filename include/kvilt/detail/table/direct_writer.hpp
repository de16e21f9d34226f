// Writes chunks of an SSTable with direct I/O, bypassing the page cache.
// docs/decisions/0035-a-bulk-load-reserves-its-sequence.md
#pragma once

#include <kvilt/env/file_system.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace kvilt::table_file {

struct alignas(4096) Page { // direct I/O requires aligned buffers
    char bytes[4096];
};

// The base class writes synchronously and is thread-safe.
class DirectWriter {
public:
    DirectWriter() = default;
    DirectWriter(const DirectWriter&) = delete;
    DirectWriter& operator=(const DirectWriter&) = delete;
    virtual ~DirectWriter() = default;

    // Writes the first `count` bytes of `pages`. An asynchronous writer starts the write and swaps in another buffer.
    virtual Result<void> write(File& file, std::uint64_t offset, std::vector<Page>& pages, std::size_t count) {
        return file.write_direct(offset, bytes_of(pages, count));
    }
    // Waits for pending writes. Call wait() or discard() before closing the file or using it in any other way.
    virtual Result<void> wait() { return {}; }
    virtual void discard() noexcept {}

protected:
    static Bytes bytes_of(const std::vector<Page>& pages, std::size_t count) noexcept {
        return {reinterpret_cast<const char*>(pages.data()), count};
    }
};

} // namespace kvilt::table_file
