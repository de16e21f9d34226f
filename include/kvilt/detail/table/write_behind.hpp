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
    Result<void> write(File& file, std::uint64_t offset, std::vector<Page>& pages, std::size_t count) override {
        if (worker_ == nullptr)
            worker_ = executor_.start([this] {
                const std::lock_guard lock(mutex_);
                write_piece();
            });
        {
            const std::lock_guard lock(mutex_); // held while the worker writes
            KVILT_TRY(finish());
            std::swap(pages, pages_);
            file_ = &file;
            offset_ = offset;
            count_ = count;
        }
        worker_->wake();
        return {};
    }

    Result<void> wait() override {
        const std::lock_guard lock(mutex_);
        return finish();
    }

    void discard() noexcept override {
        const std::lock_guard lock(mutex_);
        file_ = nullptr;
        written_ = {};
    }

private:
    // The worker may not have begun.
    Result<void> finish() {
        write_piece();
        return std::exchange(written_, Result<void>());
    }
    // If this throws, the next call tries again.
    void write_piece() {
        if (file_ == nullptr) return;
        written_ = file_->write_direct(offset_, bytes_of(pages_, count_));
        file_ = nullptr;
    }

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
