// Writes pieces of table files that bypass the page cache.
// docs/decisions/0035-a-bulk-load-reserves-its-sequence.md
#pragma once

#include <kvilt/env/file_system.hpp>

#include <cstdint>
#include <utility>
#include <vector>

namespace kvilt::table_file {

struct alignas(4096) Page { // direct I/O needs the alignment
    char bytes[4096];
};

// Writes while the caller waits. Thread-safe.
class DirectWriter {
public:
    DirectWriter() = default;
    DirectWriter(const DirectWriter&) = delete;
    DirectWriter& operator=(const DirectWriter&) = delete;
    virtual ~DirectWriter() = default;

    // Writes the first `count` bytes of `pages`, or begins to, and then exchanges `pages` for others.
    virtual Result<void> write(File& file, std::uint64_t offset, std::vector<Page>& pages, std::size_t count) {
        return file.write_direct(offset, bytes_of(pages, count));
    }
    // Call it, or discard(), before the file is used in another way or closed: waits until all has been written.
    virtual Result<void> wait() { return {}; }
    virtual void discard() noexcept {}

protected:
    static Bytes bytes_of(const std::vector<Page>& pages, std::size_t count) noexcept {
        return {reinterpret_cast<const char*>(pages.data()), count};
    }
};

} // namespace kvilt::table_file
