// Writes one chunk of an SSTable in the background while the caller fills the next.
// docs/decisions/0035-bulk-load-by-writing-sstables-with-reserved-sequence-numbers.md
#pragma once

#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/table/direct_writer.hpp>
#include <kvilt/env/executor.hpp>

#include <memory>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail::sstable {

// Supports one caller at a time. The background thread starts on the first write.
class WriteBehind final : public DirectWriter {
public:
    explicit WriteBehind(Executor& executor) noexcept : executor_(executor) {}

    // Returns the previous chunk's error, if that write failed.
    KVILT_DECL Result<void> write(File& file, std::uint64_t offset, detail::ZeroedPages& pages,
                                  std::size_t count) override;

    KVILT_DECL Result<void> wait() override;

    KVILT_DECL void discard() noexcept override;

private:
    // Returns the result of the last write, first performing it on this thread if the worker has not yet done so.
    KVILT_DECL Result<void> finish();
    // If this throws, the chunk stays pending and the next call retries it.
    KVILT_DECL void write_piece();

    Executor& executor_;
    std::mutex mutex_{};   // guards the fields below
    File* file_ = nullptr; // null if no chunk is pending
    std::uint64_t offset_ = 0;
    detail::ZeroedPages pages_{};
    std::size_t count_ = 0;
    Result<void> written_{};           // the result of the last write
    std::unique_ptr<Worker> worker_{}; // declared last, because its thread uses the other fields
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/write_behind.ipp>
#endif
