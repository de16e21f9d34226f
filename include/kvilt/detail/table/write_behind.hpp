// Writes a piece of a table file while its caller makes the next one.
// docs/decisions/0035-a-bulk-load-reserves-its-sequence.md
#pragma once

#include <kvilt/detail/table/direct_writer.hpp>
#include <kvilt/env/executor.hpp>

#include <memory>
#include <mutex>

namespace kvilt::table_file {

// For one caller at a time. Its thread begins with the first piece.
class WriteBehind final : public DirectWriter {
public:
    explicit WriteBehind(Executor& executor) noexcept : executor_(executor) {}

    // Returns the error of the piece before, if that failed.
    KVILT_DECL Result<void> write(File& file, std::uint64_t offset, std::vector<Page>& pages,
                                  std::size_t count) override;

    KVILT_DECL Result<void> wait() override;

    KVILT_DECL void discard() noexcept override;

private:
    // The worker may not have begun.
    KVILT_DECL Result<void> finish();
    // If this throws, the next call tries again.
    KVILT_DECL void write_piece();

    Executor& executor_;
    std::mutex mutex_{};   // guards what follows
    File* file_ = nullptr; // null if no piece waits
    std::uint64_t offset_ = 0;
    std::vector<Page> pages_{};
    std::size_t count_ = 0;
    Result<void> written_{};           // the last piece
    std::unique_ptr<Worker> worker_{}; // the last member: its thread uses the others
};

} // namespace kvilt::table_file

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/table/write_behind.ipp>
#endif
