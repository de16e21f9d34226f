// A write-ahead log that syncs by volume instead of by time. It collects commits in a buffer, and writes and syncs the
// buffer whenever it is full, so less than `bytes_max` of acknowledged commits are ever waiting for a sync. Unlike
// Sync::interval, this needs no background thread, and a burst of writes cannot raise the amount at risk.
#pragma once

#include <kvilt/log/file_log.hpp>

#include <cstddef>
#include <string>
#include <string_view>

namespace extending {

template <std::size_t bytes_max>
struct BoundedLog : kvilt::ext::FileLog {
    static constexpr std::string_view name = "BoundedLog";
    // A crash loses the buffer, so the policy does not add ext::Trait::survives_process.
    static constexpr kvilt::Capabilities provides{kvilt::Capability::durable, kvilt::Capability::syncs};

    class Writer {
    public:
        Writer(kvilt::File& file, std::size_t offset) : file_(file), offset_(offset) { buffer_.reserve(2 * bytes_max); }

        kvilt::Result<void> append(kvilt::Bytes bytes) {
            buffer_.append(bytes);
            if (buffer_.size() < bytes_max) return {};
            return flush();
        }

        // Also runs at the end of a segment, so only the newest segment has bytes that are not durable.
        kvilt::Result<void> flush() {
            if (buffer_.empty()) return {};
            // After an error, the buffer stays. A failed sync may have dropped the pages, so a retry writes them again.
            if (auto written = file_.write_at(offset_, buffer_); !written) return written;
            if (auto synced = file_.sync(); !synced) return synced;
            offset_ += buffer_.size();
            buffer_.clear();
            return {};
        }

        // The library flushes before each sync, and flush() leaves nothing to do.
        kvilt::Result<void> sync() const { return {}; }

    private:
        kvilt::File& file_;
        std::size_t offset_; // where buffer_ belongs in the file
        std::string buffer_;
    };
};

} // namespace extending
